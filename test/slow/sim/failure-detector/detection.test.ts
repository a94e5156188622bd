// Failure detection with many seeds: how soon all members of a cluster of fifty know of a failed machine or a hung
// process, and that no other member is declared dead.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { allKnowWithinMs, medianFirstDeadMs } from '../../../support/sim/bounds.ts'
import { forEachSeed, seeds } from '../../../support/sim/seeds.ts'
import { inSeconds, spreadOf } from '../../../support/sim/timing.ts'

const MEMBERS = 50
const SEEDS = 50

describe('in a cluster of 50 with the lan profile', () => {
  for (const failure of ['failed machine', 'hung process'] as const) {
    const test = `a ${failure} is known to all within the computed time, and no other member is declared dead`
    it(test, async (context) => {
      const boundMs = allKnowWithinMs(MEMBERS, failure)
      const settled: number[] = []
      const first: number[] = []
      const all: number[] = []
      const startedAt = performance.now()
      await forEachSeed({ file: import.meta.url, test, checked: 3 }, SEEDS, {}, async (cluster) => {
        await cluster.start(MEMBERS)
        await cluster.settle({ withinMs: 180_000 })
        settled.push(cluster.now)
        // Any member but m-1, which the others have joined, at a random time.
        const random = cluster.simulation.random('victim')
        const victim = `m-${2 + random.below(MEMBERS - 1)}`
        await cluster.run(10_000 * random.fraction())
        const crashedAt = cluster.now
        const others = cluster.names.filter((name) => name !== victim)
        if (failure === 'hung process') cluster.pause(victim)
        else cluster.crash(victim, { how: 'unplugged' })
        await cluster.until(() => others.every((name) => cluster.member(name).member(victim)?.state === 'dead'), {
          withinMs: boundMs,
          what: `all know that ${victim} is dead`,
        })
        await cluster.run(5_000)
        const deaths = cluster.events.filter(({ type }) => type === 'member-dead')
        const wrong = deaths.filter(({ about, atMs }) => about !== victim || atMs < crashedAt)
        assert.deepEqual(wrong, [], 'no other member is declared dead')
        const observers = new Set(deaths.map(({ observer }) => observer))
        assert.equal(observers.size, MEMBERS - 1)
        assert.equal(deaths.length, MEMBERS - 1, 'each member emits it once')
        const times = deaths.map(({ atMs }) => atMs - crashedAt)
        first.push(Math.min(...times))
        all.push(Math.max(...times))
      })
      assert.equal(all.length, seeds(SEEDS).length)
      context.diagnostic(`${all.length} of ${all.length} seeds, p50 / p99 / max in virtual s, after the failure:`)
      context.diagnostic(`first death event ${inSeconds(spreadOf(first))}, all know ${inSeconds(spreadOf(all))}`)
      context.diagnostic(`bound ${boundMs / 1_000}`)
      context.diagnostic(`all know each other at ${inSeconds(spreadOf(settled))}`)
      context.diagnostic(`${((performance.now() - startedAt) / all.length).toFixed(0)} ms of real time per seed`)
      if (all.length < SEEDS) return // a single seed has no meaningful median
      const medianMs = medianFirstDeadMs(failure, MEMBERS)
      const offMs = Math.abs(spreadOf(first).p50 - medianMs)
      assert.ok(
        offMs < 400,
        `the median of the first death event is ${offMs.toFixed(0)} ms off the computed ${medianMs.toFixed(0)} ms`,
      )
    })
  }
})
