// Helpers for tests that depend on who has dialled whom, or that count connections.
import type { Cluster, SimMemberOptions } from '../../../src/sim/cluster.ts'

/** Options without periodic push/pulls, whose connections would be counted too. */
export const NO_PUSH_PULLS: SimMemberOptions = { internal: { pushPullIntervalMs: 0 } }

/** Starts members one by one, so that each dials up to 24 earlier ones. The first five all dial each other. */
export async function startInTurn(cluster: Cluster, count: number): Promise<void> {
  while (cluster.names.length < count) {
    await cluster.start(1)
    await cluster.run(50)
  }
  await cluster.run(1000)
}

/** Returns how many TCP connections are open between members. Each one is a socket at both of its ends. */
export function openConnections(cluster: Cluster): number {
  const socketCounts = cluster.names.map((name) => cluster.member(name).stats().streamsOpen)
  return socketCounts.reduce((sum, count) => sum + count, 0) / 2
}
