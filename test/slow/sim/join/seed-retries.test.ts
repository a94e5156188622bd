// Members keep contacting their seeds, which reunites the halves of a partitioned cluster even without Serf's reconnect
// attempts. Those are off here.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { Random } from '../../../../src/base/random.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

const WITHOUT_RECONNECT = { internal: { reconnectIntervalMs: 0 } }
/**
 * Without push/pulls, each dialled stream is a join. Broadcasts are retransmitted twice as often, because no push/pull
 * makes up for a missed one. Otherwise a member would not know all others at the end in a quarter of these
 * clusters.
 */
const ONLY_JOINS = { internal: { reconnectIntervalMs: 0, pushPullIntervalMs: 0, retransmitMult: 8 } }
const LEFT = ['m-1', 'm-2', 'm-3']
const RIGHT = ['m-4', 'm-5', 'm-6']

/**
 * Longer than the longest suspicion in a cluster of six (24 s) and the time in which dead members still receive gossip
 * (30 s).
 */
const PARTITION_MS = 120_000

/**
 * The longest pause between two rounds of three members (9 s), the timeout of a push/pull that began during the
 * partition (10 s), and a second for gossip.
 */
const HEALED_WITHIN_MS = 9000 + 10_000 + 1000

const states = (cluster: Cluster, observer: string, names: readonly string[]): string =>
  [...new Set(names.map((name) => cluster.member(observer).member(name)?.state))].join()

const dials = (cluster: Cluster): number =>
  cluster.names.reduce((sum, name) => sum + cluster.host(name).machine.traffic.streams.dialled, 0)

async function partition(cluster: Cluster, forMs: number): Promise<void> {
  await cluster.start(6)
  await cluster.settle()
  cluster.partition([LEFT, RIGHT])
  await cluster.run(forMs)
  for (const name of LEFT) assert.equal(states(cluster, name, RIGHT), 'dead')
  for (const name of RIGHT) assert.equal(states(cluster, name, LEFT), 'dead')
}

describe('seeds that lead to one member, another one each time', () => {
  itForEachSeed(
    'two clusters become one within a minute, and nothing is sent afterwards',
    { file: import.meta.url, seeds: 3, options: ONLY_JOINS },
    async (cluster) => {
      // Only their addresses are needed at first.
      await cluster.start(6)
      const all = [...LEFT, ...RIGHT]
      for (const name of all) cluster.crash(name)
      await cluster.run(1000) // until no packet is on its way
      const restart = { joins: false, disk: 'lost' } as const
      await cluster.finish(Promise.all(all.map((name) => cluster.restart(name, restart))))
      const random = new Random(cluster.seed)
      let isComplete = false
      const joins = [LEFT, RIGHT].flatMap((half) =>
        half.map((name) => {
          const answer = () => random.shuffle([...(isComplete ? all : half)])[0] as string
          return cluster.member(name).join(() => [cluster.member(answer()).local.address])
        }),
      )
      await cluster.finish(Promise.all(joins))
      await cluster.run(60_000)
      for (const name of LEFT) assert.equal(states(cluster, name, RIGHT), '')
      isComplete = true
      await cluster.settle({ withinMs: 60_000 })
      await cluster.run(60_000)
      const before = dials(cluster)
      await cluster.run(1_800_000)
      assert.equal(dials(cluster), before)
    },
  )
})

describe('a cluster that was partitioned into two halves', () => {
  itForEachSeed(
    'is one cluster again within 20 s, because members join their seeds again',
    { file: import.meta.url, seeds: 5, options: WITHOUT_RECONNECT },
    async (cluster) => {
      await partition(cluster, PARTITION_MS)
      const warnings = cluster.events.filter(({ type, atMs }) => type === 'warning' && atMs > PARTITION_MS / 2)
      assert.deepEqual(warnings, [], 'unreachable seeds cause no warning while other members are alive')
      cluster.heal()
      await cluster.settle({ withinMs: HEALED_WITHIN_MS })
    },
  )

  itForEachSeed(
    'each member tries a silent seed about once per TCP timeout, and none after the cluster is complete again',
    { file: import.meta.url, seeds: 1, options: ONLY_JOINS },
    async (cluster) => {
      await partition(cluster, PARTITION_MS)
      const before = dials(cluster)
      await cluster.run(1_800_000)
      const perMinute = (dials(cluster) - before) / 30 / RIGHT.length
      assert.ok(perMinute > 3 && perMinute <= 6, `${perMinute} attempts per member and minute`)
      cluster.heal()
      await cluster.settle({ withinMs: HEALED_WITHIN_MS })
      await cluster.run(60_000)
      const complete = dials(cluster)
      await cluster.run(1_800_000)
      assert.equal(dials(cluster), complete)
    },
  )
})
