// After a partition, the halves become one cluster again, because members try to reconnect to dead members
// (serf-behaviour §31).
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { neverLaterThanMs } from '../../support/sim/bounds.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const INTERVAL_MS = 30_000
/**
 * Enough for one push/pull, the broadcasts and refutations that follow in a cluster of six, and a probe of members
 * that are still suspected.
 */
const AGREE_MS = 6_000

const isSplit = (cluster: Cluster, halves: readonly (readonly string[])[]): boolean =>
  halves.every((half) =>
    half.every((observer) =>
      halves
        .filter((other) => other !== half)
        .flat()
        .every((name) => cluster.member(observer).member(name)?.state === 'dead'),
    ),
  )

/**
 * Partitions the cluster, waits until each half considers the other dead and then for `longerMs`, and heals the
 * partition. All members must agree again within `withinMs`.
 */
async function partitionAndHeal(
  cluster: Cluster,
  halves: readonly (readonly string[])[],
  longerMs: number,
  withinMs: number,
): Promise<void> {
  cluster.partition(halves)
  const splitWithinMs = neverLaterThanMs(cluster.names.length)
  await cluster.until(() => isSplit(cluster, halves), {
    withinMs: splitWithinMs,
    what: 'each half considers the other dead',
  })
  await cluster.run(longerMs)
  cluster.heal()
  await cluster.settle({ withinMs })
}

describe('a partitioned cluster of six', () => {
  for (const longerMs of [1_000, 20_000, 120_000]) {
    itForEachSeed(
      `is one cluster again within a reconnect interval, ${longerMs / 1000} s after the members are considered dead`,
      { file: import.meta.url, seeds: 5 },
      async (cluster) => {
        await cluster.start(6)
        await cluster.settle()
        const [a, b, c, ...others] = cluster.names as [string, string, string]
        // Each member makes an attempt in each interval, because half of the members are dead.
        await partitionAndHeal(cluster, [[a, b, c], others], longerMs, INTERVAL_MS + AGREE_MS)
        await cluster.run(30_000)
        await cluster.settle({ withinMs: 0 })
      },
    )
  }

  // Without seeds to check again, only reconnecting can merge the halves.
  itForEachSeed(
    'is one cluster again after an hour',
    { file: import.meta.url, seeds: 1, checked: 0 },
    async (cluster) => {
      await cluster.start(6)
      await cluster.settle()
      for (const name of cluster.names) await cluster.finish(cluster.member(name).join([]))
      await partitionAndHeal(
        cluster,
        [cluster.names.slice(0, 3), cluster.names.slice(3)],
        3_600_000,
        INTERVAL_MS + AGREE_MS,
      )
    },
  )

  itForEachSeed(
    'is one cluster again without its seed, which is dead',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(7)
      await cluster.settle()
      cluster.crash('m-1')
      await cluster.run(60_000)
      const halves = [cluster.names.slice(0, 3), cluster.names.slice(3)]
      // A member tries one of four dead members, of which only m-1 has really crashed. That all six members choose m-1
      // in two intervals happens in one of 16 million runs.
      await partitionAndHeal(cluster, halves, 60_000, 2 * INTERVAL_MS + AGREE_MS)
    },
  )
})

describe('a member that is cut off alone', () => {
  itForEachSeed(
    'for three minutes is known to all again within a reconnect interval',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(8)
      await cluster.settle()
      const [isolated, ...others] = cluster.names as [string, ...string[]]
      cluster.partition([[isolated], others])
      // Its health score is bad, so it declares the others dead late (Lifeguard §IV-A), but within three minutes.
      await cluster.run(180_000)
      assert.equal(isSplit(cluster, [[isolated], others]), true)
      cluster.heal()
      await cluster.settle({ withinMs: INTERVAL_MS + AGREE_MS })
      assert.deepEqual(
        cluster.names.filter((name) => cluster.member(name).stats().warnings['name-conflict']),
        [],
      )
    },
  )
})

describe('a member that restarts without its disk and leaves during a partition', () => {
  itForEachSeed(
    'has left for the other side too after the partition, although that side knows a higher incarnation',
    { file: import.meta.url, seeds: 3 },
    async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      for (let version = 0; version < 4; version++) {
        await cluster.finish(cluster.member('m-3').setTags({ version: String(version) }))
        await cluster.finish(cluster.member('m-2').forceLeave('m-3')) // m-3 refutes this
      }
      await cluster.settle()
      const known = cluster.member('m-1').member('m-3')?.incarnation as number
      cluster.partition([['m-1'], ['m-2', 'm-3']])
      const isDead = (): boolean => ['m-2', 'm-3'].every((name) => cluster.member('m-1').member(name)?.state === 'dead')
      await cluster.until(isDead, { withinMs: 4 * neverLaterThanMs(3), what: 'm-1 considers the others dead' })
      cluster.crash('m-2')
      cluster.crash('m-3')
      for (const name of ['m-2', 'm-3']) await cluster.restart(name, { disk: 'lost', joins: false })
      await cluster.finish(cluster.member('m-3').join([cluster.member('m-2').local.address]))
      await cluster.leave('m-3')
      const seenBy = (name: string) => cluster.member(name).member('m-3')
      await cluster.until(() => seenBy('m-2')?.state === 'left', { withinMs: 60_000, what: 'm-2 considers m-3 left' })
      assert.ok((seenBy('m-2')?.incarnation as number) < known)
      assert.equal(seenBy('m-1')?.state, 'dead')
      cluster.heal()
      const isLeft = (): boolean => ['m-1', 'm-2'].every((name) => seenBy(name)?.state === 'left')
      await cluster.until(isLeft, { withinMs: 600_000, what: 'both consider m-3 left' })
    },
  )
})

describe('without a running seed', () => {
  const setup = { file: import.meta.url, seeds: 4 }

  /** Returns how many packets go to `name` in the next minute. */
  async function countPacketsTo(cluster: Cluster, name: string): Promise<number> {
    let count = 0
    cluster.simulation.network.links.addRule(({ to, carries }) => {
      if (to === name && carries === 'packet') count++
      return 'pass'
    })
    await cluster.run(60_000)
    return count
  }

  itForEachSeed('D-83: a split heals within seconds, although most dead members stay dead', setup, async (cluster) => {
    await cluster.start(5)
    await cluster.run(3000)
    for (const name of ['m-1', 'm-2', 'm-5']) cluster.crash(name)
    cluster.partition([['m-3'], ['m-4']])
    await cluster.run(70_000 + 1000 * cluster.seed)

    cluster.heal()
    await cluster.until(() => cluster.names.every((name) => cluster.member(name).size === 2), { withinMs: 2500 })
  })

  itForEachSeed('dead members get pings for only ten minutes', { ...setup, seeds: 1 }, async (cluster) => {
    await cluster.start(4)
    await cluster.run(3000)
    for (const name of ['m-3', 'm-4']) cluster.crash(name)
    await cluster.run(500_000)
    assert.ok((await countPacketsTo(cluster, 'm-4')) > 10)

    await cluster.run(60_000)
    assert.equal(await countPacketsTo(cluster, 'm-4'), 0)
  })

  itForEachSeed('they get none if fewer than half have died', { ...setup, seeds: 1 }, async (cluster) => {
    await cluster.start(5)
    await cluster.run(3000)
    for (const name of ['m-4', 'm-5']) cluster.crash(name)
    await cluster.run(60_000)
    assert.equal(await countPacketsTo(cluster, 'm-4'), 0)
  })
})
