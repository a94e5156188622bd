// `forceLeave()`, with and without `prune` (serf-behaviour §24).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { allKnowWithinMs } from '../../support/sim/bounds.ts'
import { forEachSeed, itForEachSeed } from '../../support/sim/seeds.ts'
import { everywhere, untilDead } from '../../support/sim/states.ts'

/** The time that a member has to refute: `BROADCAST_TIMEOUT_MS` and `leavePropagateDelayMs` together. */
const REFUTE_MS = 6_000

describe('forceLeave() of a running member', () => {
  for (const count of [2, 3, 12]) {
    itForEachSeed(
      `in a cluster of ${count} is refuted within a few rounds of gossip`,
      { file: import.meta.url, seeds: 5 },
      async (cluster) => {
        await cluster.start(count)
        await cluster.settle()
        const name = `m-${count}`
        const left = cluster.member('m-1').forceLeave(name)
        assert.equal(cluster.member('m-1').member(name)?.state, 'leaving')
        await cluster.settle({ withinMs: 5_000 })
        await cluster.finish(left)
        assert.equal(cluster.member(name).local.state, 'alive')
        await cluster.run(20_000)
        await cluster.settle({ withinMs: 0 })
      },
    )
  }
})

describe('forceLeave() of the only other member, which is running', () => {
  for (const prune of [false, true]) {
    itForEachSeed(
      `ends with both members alive${prune ? ', also with prune' : ''}`,
      { file: import.meta.url, seeds: 5 },
      async (cluster) => {
        await cluster.start(2)
        await cluster.settle()
        await cluster.finish(cluster.member('m-1').forceLeave('m-2', { prune }))
        await cluster.settle({ withinMs: 5_000 })
        await cluster.run(2 * REFUTE_MS)
        await cluster.settle({ withinMs: 0 })
        assert.deepEqual(
          cluster.events.filter(({ type }) => type === 'member-reap'),
          [],
        )
      },
    )
  }
})

describe('prune', () => {
  itForEachSeed(
    'of a dead member removes it from all lists, with one member-reap each, until it joins again',
    { file: import.meta.url, seeds: 3 },
    async (cluster) => {
      await cluster.start(6)
      await cluster.settle()
      cluster.crash('m-6')
      await untilDead(cluster, 'm-6')
      await cluster.finish(cluster.member('m-2').forceLeave('m-6', { prune: true }))
      await cluster.until(() => everywhere(cluster, 'm-6', undefined), { withinMs: 3_000, what: 'm-6 is removed' })
      await cluster.run(120_000)
      assert.equal(everywhere(cluster, 'm-6', undefined), true)
      for (const observer of cluster.names) {
        const types = cluster.events.filter((event) => event.observer === observer && event.about === 'm-6')
        assert.deepEqual(types.map(({ type }) => type).slice(-2), ['member-left', 'member-reap'], observer)
      }
      await cluster.restart('m-6')
      await cluster.settle({ withinMs: 5_000 })
    },
  )

  itForEachSeed(
    'of a dead member does not affect it if it restarts while the leave intent is still broadcast',
    { file: import.meta.url, seeds: 3 },
    async (cluster) => {
      await cluster.start(6)
      await cluster.settle()
      cluster.crash('m-6')
      await untilDead(cluster, 'm-6')
      await cluster.finish(cluster.member('m-2').forceLeave('m-6', { prune: true }))
      await cluster.restart('m-6')
      await cluster.settle({ withinMs: 5_000 })
      await cluster.run(2 * REFUTE_MS)
      await cluster.settle({ withinMs: 0 })
    },
  )

  itForEachSeed(
    'D-53: of a member that left minutes ago removes it from all lists',
    { file: import.meta.url, seeds: 4, checked: 0 },
    async (cluster) => {
      await cluster.start(6)
      await cluster.leave('m-6')
      await cluster.run(120_000)
      await cluster.finish(cluster.member('m-1').forceLeave('m-6', { prune: true }))
      await cluster.until(() => everywhere(cluster, 'm-6', undefined), { withinMs: 3_000, what: 'm-6 is removed' })
    },
  )

  const running = 'of a running member that cannot refute in time: in the end all members see it alive'
  it(running, async () => {
    let removals = 0
    await forEachSeed({ file: import.meta.url, test: running }, 5, {}, async (cluster) => {
      await cluster.start(6)
      await cluster.settle()
      // Nothing that m-6 sends arrives, so the others remove it.
      for (const name of cluster.names) {
        if (name !== 'm-6') cluster.cut('m-6', name, { isOneWay: true })
      }
      // Removals are counted as they happen, because the next ack adds the member again.
      for (const name of cluster.names) {
        cluster.member(name).on('member-reap', () => {
          removals++
        })
      }
      await cluster.finish(cluster.member('m-1').forceLeave('m-6', { prune: true }))
      await cluster.run(2 * REFUTE_MS)
      cluster.heal()
      // It is probed within 2N - 1 intervals, and a bad health score may triple the interval.
      await cluster.settle({ withinMs: 33_000 })
      await cluster.run(30_000)
      await cluster.settle({ withinMs: 0 })
    })
    assert.ok(removals > 0, 'at least one member removed it')
  })
})

describe('many leave intents at once', () => {
  itForEachSeed(
    'about a member that has left are soon no longer broadcast, and change nothing',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(6)
      await cluster.settle()
      await cluster.leave('m-6')
      const calls = cluster.names.flatMap((name) =>
        Array.from({ length: 5 }, () => cluster.member(name).forceLeave('m-6')),
      )
      await cluster.finish(Promise.all(calls))
      await cluster.run(10_000)
      assert.deepEqual(
        cluster.names.map((name) => cluster.member(name).stats().gossipQueued),
        cluster.names.map(() => 0),
      )
      assert.equal(everywhere(cluster, 'm-6', 'left'), true)
    },
  )
})

describe('forceLeave() in one half of a partition, with a Lamport time that is stale in the other half', () => {
  itForEachSeed(
    'is known to all soon after the partition if the member is really dead',
    { file: import.meta.url, seeds: 3 },
    async (cluster) => {
      await cluster.start(4)
      await cluster.settle()
      cluster.partition([['m-1'], ['m-2', 'm-3', 'm-4']])
      const withinMs = allKnowWithinMs(4)
      const isDead = (): boolean => cluster.member('m-1').member('m-4')?.state === 'dead'
      await cluster.until(isDead, { withinMs: 4 * withinMs, what: 'm-1 considers m-4 dead' })
      await cluster.finish(cluster.member('m-1').forceLeave('m-4'))
      assert.equal(cluster.member('m-1').member('m-4')?.state, 'left')
      // m-4 refutes each time, with a higher Lamport time.
      for (let count = 0; count < 3; count++) {
        await cluster.finish(cluster.member('m-2').forceLeave('m-4'))
        const isBack = (): boolean =>
          ['m-2', 'm-3'].every((name) => cluster.member(name).member('m-4')?.state === 'alive')
        await cluster.until(isBack, { withinMs: 5_000, what: 'm-4 is alive again' })
      }
      cluster.crash('m-4')
      await cluster.until(() => cluster.member('m-3').member('m-4')?.state === 'dead', { withinMs: 4 * withinMs })
      cluster.heal()
      await cluster.until(() => everywhere(cluster, 'm-4', 'left'), {
        withinMs: 300_000,
        what: 'all consider m-4 left',
      })
    },
  )
})
