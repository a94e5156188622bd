// What `join` waits for once the member is in the cluster.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'
import { scenario } from '../../support/sim/world.ts'

const setup = { file: import.meta.url, seeds: 3, checked: 0 }

/** Starts four members, and replaces `m-4` with a process that its peers don't list, and that hasn't joined. */
async function withNewcomer(cluster: Cluster) {
  await cluster.start(4)
  await cluster.run(3000)
  await cluster.leave('m-4')
  await cluster.finish(cluster.member('m-1').forceLeave('m-4', { prune: true }))
  await cluster.run(5000)
  await cluster.restart('m-4', { joins: false })
  return { newcomer: cluster.member('m-4'), seeds: [cluster.address('m-1')] }
}

describe('when join has resolved', () => {
  for (const [what, slowDown] of Object.entries({
    busy: (cluster: Cluster) => cluster.busy('m-3', 50),
    distant: (cluster: Cluster) => cluster.link('m-4', 'm-3', { latencyMs: 60 }),
  })) {
    itForEachSeed(`a ${what} peer's next broadcast reaches the new member`, setup, async (cluster) => {
      const { newcomer, seeds } = await withNewcomer(cluster)
      const heard: unknown[] = []
      newcomer.onMessage('changed', (id) => void heard.push(id))

      slowDown(cluster)
      await cluster.finish(newcomer.join(seeds))
      await cluster.finish(cluster.member('m-3').sendToAll('changed', 7))
      assert.deepEqual(heard, [7])
    })
  }

  // With a key, peers list a new member without pinging it first.
  const withQuorum = { ...setup, options: { expectedMembers: 4, secretKey: new Uint8Array(32).fill(1) } }
  itForEachSeed('a member with expectedMembers owns keys, although its acks were slow', withQuorum, async (cluster) => {
    const { newcomer, seeds } = await withNewcomer(cluster)
    // The acks come over UDP, so they then take longer than the connections that `join` waits for too.
    cluster.simulation.network.links.addRule(({ from, to, carries }) =>
      from !== 'm-1' && to === 'm-4' && carries === 'packet' ? { delayMs: 150 } : 'pass',
    )

    await cluster.finish(newcomer.join(seeds))
    assert.equal(newcomer.stats().ownsKeys, true)
  })
})

describe('beside peers that hang', () => {
  const withQuorum = { ...setup, options: { expectedMembers: 4 } }

  itForEachSeed('join waits for them and for its quorum for one second in all', withQuorum, async (cluster) => {
    const { newcomer, seeds } = await withNewcomer(cluster)
    for (const name of ['m-2', 'm-3']) cluster.pause(name)

    await cluster.finish(newcomer.join(seeds), { withinMs: 1100 })
    assert.deepEqual([newcomer.isReady, newcomer.stats().ownsKeys], [true, false])
  })

  for (const how of ['an abort', 'destroy()']) {
    itForEachSeed(`${how} ends that wait, and join resolves`, withQuorum, async (cluster) => {
      const { newcomer, seeds } = await withNewcomer(cluster)
      for (const name of ['m-2', 'm-3']) cluster.pause(name)
      const controller = new AbortController()
      cluster.at(cluster.now + 200, () => (how === 'an abort' ? controller.abort() : newcomer.destroy()))

      const { joined } = await cluster.finish(newcomer.join(seeds, { signal: controller.signal }), { withinMs: 250 })
      assert.deepEqual(joined, how === 'an abort' ? seeds : [])
    })
  }
})

scenario("a cluster of one that aborts join still warns if the seed's cluster doesn't accept it", async (world) => {
  await world.deploy('web', ['10.0.0.1'])
  const pod = world.add('10.0.9.1', { advertise: '169.254.0.9' })
  await world.finish(pod.join([]))

  const controller = new AbortController()
  world.at(world.now + 0.01, () => controller.abort())
  await assert.rejects(world.finish(pod.join(['web'], { signal: controller.signal })), { name: 'AbortError' })
  await world.run(90_000)
  assert.match(pod.warnings.join(), /hasn't accepted this member/)
})
