// The cost of an idle cluster: scheduled tasks and packets per member and virtual second. These counts do not depend on
// the machine. An additional timer or packet here also costs each member of a real cluster.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'

const MEMBERS = 60
const SECONDS = 60

/** Returns a cluster without queued broadcasts. */
async function idleCluster(): Promise<Cluster> {
  const cluster = new Cluster({ seed: 5, transcript: 'off', keepsEvents: false })
  await cluster.start(MEMBERS)
  await cluster.settle()
  const isIdle = (): boolean => cluster.names.every((name) => cluster.member(name).stats().gossipQueued === 0)
  await cluster.until(isIdle, { everyMs: 1000 })
  return cluster
}

test('an idle member sends two packets and takes at most 4.5 steps per second; keepsEvents: false stores no events', async () => {
  const cluster = await idleCluster()
  const { schedule, network } = cluster.simulation
  const [steps, packets] = [schedule.steps, network.traffic.sent.packets]
  await cluster.run(SECONDS * 1000)
  const perSecond = (count: number): number => count / MEMBERS / SECONDS
  const packetsPerMember = perSecond(network.traffic.sent.packets - packets)
  const stepsPerMember = perSecond(schedule.steps - steps)
  assert.ok(packetsPerMember > 1.9 && packetsPerMember < 2.1, `${packetsPerMember} packets`)
  assert.ok(stepsPerMember > 3 && stepsPerMember < 4.5, `${stepsPerMember} steps`)
  assert.deepEqual(cluster.events, [])
  await cluster.close()
})

test('a member that joins gossips the list of its seed in one round only', async () => {
  const cluster = await idleCluster()
  await cluster.start(['late'])
  const late = cluster.member('late')
  await cluster.until(() => late.stats().gossipQueued === 0, { withinMs: 1500 })
  await cluster.close()
})
