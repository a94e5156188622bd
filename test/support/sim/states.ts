// How the other members see one member.
import type { Cluster } from '../../../src/sim/cluster.ts'
import { allKnowWithinMs } from './bounds.ts'

/**
 * Returns true if all other running members list the member with this state, or do not list it if `state` is
 * `undefined`.
 */
export function everywhere(cluster: Cluster, name: string, state: string | undefined): boolean {
  return cluster.names.every((observer) => observer === name || cluster.member(observer).member(name)?.state === state)
}

/** Waits until all other members consider the member dead. Fails if that takes longer than the computed bound. */
export async function untilDead(cluster: Cluster, name: string): Promise<void> {
  const withinMs = allKnowWithinMs(new Set([...cluster.names, name]).size)
  await cluster.until(() => everywhere(cluster, name, 'dead'), { withinMs, what: `all consider ${name} dead` })
}
