// The faults that `maxPauseMs` and `maxOutageMs` ride out.
import assert from 'node:assert/strict'
import type { Cluster } from '../../../src/sim/cluster.ts'

/** Each starts a fault, and returns the function that ends it. */
const FAULTS = {
  pause(cluster: Cluster, name: string) {
    cluster.pause(name)
    return () => cluster.resume(name)
  },
  outage(cluster: Cluster, name: string) {
    cluster.partition([[name], cluster.names.filter((other) => other !== name)])
    return () => cluster.heal()
  },
  'frozen machine'(cluster: Cluster, name: string) {
    const ends: (() => void)[] = [FAULTS.outage(cluster, name), FAULTS.pause(cluster, name)]
    return () => {
      for (const end of ends) end()
    }
  },
  'partition into halves'(cluster: Cluster) {
    const half = cluster.names.length >> 1
    cluster.partition([cluster.names.slice(0, half), cluster.names.slice(half)])
    return () => cluster.heal()
  },
}

type Fault = keyof typeof FAULTS

export const ALL_FAULTS = Object.keys(FAULTS) as readonly Fault[]

/** Starts members, and returns at a phase of their probes that depends on the seed. */
export async function startAtSomePhase(cluster: Cluster, members: number): Promise<void> {
  await cluster.start(members)
  await cluster.settle()
  await cluster.run(4000 + ((cluster.seed * 737) % 2000))
}

/** The option that rides out a fault. */
export function optionFor(fault: Fault): 'maxPauseMs' | 'maxOutageMs' {
  return fault === 'pause' ? 'maxPauseMs' : 'maxOutageMs'
}

/** Lets a fault of m-2 last for `ms`. No member may report a death, up to the end of the longest suspicion timeout. */
export async function assertRidesOut(cluster: Cluster, fault: Fault, ms: number): Promise<void> {
  const end = FAULTS[fault](cluster, 'm-2')
  await cluster.run(ms)
  end()
  await cluster.run(24_000 * Math.max(1, Math.log10(cluster.names.length)))
  assert.deepEqual(
    cluster.events.filter(({ type }) => type === 'member-dead'),
    [],
  )
  assert.ok(
    cluster.names.every((name) => cluster.allSee(name, 'alive')),
    'a member is still suspect',
  )
}
