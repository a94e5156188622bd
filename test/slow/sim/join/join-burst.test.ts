// Join bursts: if many members join at once, additional push/pulls spread the member list faster than gossip alone.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster, type SimMemberOptions } from '../../../../src/sim/cluster.ts'
import { NO_PUSH_PULLS, openConnections } from '../../../support/sim/connections.ts'
import { seeds } from '../../../support/sim/seeds.ts'

const TAGS = { role: 'storage', version: '1.24.3', region: 'eu-central-1', rpc: '10.0.0.1:8400' }

/** Starts this many members within a second, and waits until all know each other. */
async function startAll(members: number, seed: number, options: SimMemberOptions): Promise<Cluster> {
  const cluster = new Cluster({ seed, transcript: 'off', keepsEvents: false, options: { tags: TAGS, ...options } })
  await cluster.start(members)
  await cluster.settle({ withinMs: 120_000 })
  return cluster
}

async function settledAfterMs(members: number, seed: number, options: SimMemberOptions): Promise<number> {
  await using cluster = await startAll(members, seed, options)
  return cluster.now
}

it('two halves of a partitioned cluster of 120 agree within 5 s after their first contact', async () => {
  // Each member has to learn that 60 others are alive. Gossip and periodic push/pulls alone take most of a minute.
  await using cluster = await startAll(120, 1, {})
  const { names } = cluster
  cluster.partition([names.slice(0, 60), names.slice(60)])
  await cluster.run(120_000)
  assert.ok(cluster.allSee('m-1', 'alive') === false, 'the other half considers m-1 dead')
  cluster.heal()
  const hasContact = (): boolean =>
    names.slice(60).some((name) => cluster.member('m-1').member(name)?.state === 'alive')
  await cluster.until(hasContact, { withinMs: 60_000 })
  await cluster.settle({ withinMs: 5_000 })
})

describe('members that join within a second', () => {
  it('120 agree in less than half the time that gossip alone takes, on average', async () => {
    // Gossip alone takes 3 to 6 s, depending on the seed, so the ratio of a single seed is a matter of luck.
    let [fastMs, slowMs] = [0, 0]
    for (const seed of seeds(4)) {
      fastMs += await settledAfterMs(120, seed, {})
      slowMs += await settledAfterMs(120, seed, { internal: { joinBurstSync: false } })
    }
    assert.ok(fastMs < slowMs / 2, `${fastMs} ms in all, with gossip alone ${slowMs} ms`)
  })

  it('start a few additional push/pulls each, and then no more', async () => {
    // No periodic push/pull runs during this test. So each stream is an additional one, apart from the two of a join, and
    // the connections to watchers, which stay open.
    await using cluster = await startAll(120, 1, NO_PUSH_PULLS)
    const { streams } = cluster.simulation.network.traffic
    await cluster.run(5_000)
    const perMember = (streams.dialled - openConnections(cluster)) / 120 - 2
    assert.ok(perMember > 0 && perMember < 4, `${perMember} per member`)
    const before = streams.dialled
    await cluster.run(20_000)
    assert.equal(streams.dialled, before)
  })

  it('25 start no additional push/pulls: the traffic is the same as with joinBurstSync off', async () => {
    for (const seed of seeds(3)) {
      const [first, other] = await Promise.all(
        [true, false].map(async (joinBurstSync) => {
          await using cluster = await startAll(25, seed, { internal: { joinBurstSync } })
          await cluster.run(10_000)
          const { sent, streams } = cluster.simulation.network.traffic
          return [sent, streams]
        }),
      )
      assert.deepEqual(first, other)
    }
  })
})
