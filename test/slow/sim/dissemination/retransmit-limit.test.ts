// Broadcasts in small clusters with a low retransmit limit, where a single lost transmission matters.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { forEachSeed } from '../../../support/sim/seeds.ts'

const SEEDS = 100

describe('transmissions to dead members', () => {
  const test = 'D-55: do not count towards the limit, so a leave message reaches nearly all after a death'
  it(test, async (context) => {
    // In a cluster of six with the `local` profile, a broadcast is transmitted twice. If transmissions to the dead
    // member counted, 8 % of the members would miss the leave message, instead of 2 %.
    let [missed, expected] = [0, 0]
    await forEachSeed({ file: import.meta.url, test }, SEEDS, { options: { profile: 'local' } }, async (cluster) => {
      await cluster.start(6)
      await cluster.settle()
      cluster.crash('m-6')
      const isDead = (): boolean => cluster.names.every((name) => cluster.member(name).member('m-6')?.state === 'dead')
      await cluster.until(isDead, { withinMs: 30_000, what: 'm-6 is dead' })
      await cluster.run(200)
      await cluster.leave('m-5')
      await cluster.run(500)
      for (const name of cluster.names) {
        expected++
        if (cluster.member(name).member('m-5')?.state !== 'left') missed++
      }
    })
    context.diagnostic(`${missed} of ${expected} had missed the leave message after half a second`)
    assert.ok(missed <= 0.05 * expected, `${missed} of ${expected}`)
  })
})
