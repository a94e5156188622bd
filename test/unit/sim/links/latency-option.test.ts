// Latencies: the distribution of random values, errors, and descriptions.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Random } from '../../../../src/base/random.ts'
import { checkLatency, drawLatency, type Latency, latencyInWords } from '../../../../src/sim/links/latency-option.ts'

function sample(latency: Latency, count = 20_000, seed = 1): number[] {
  const random = new Random(seed)
  return Array.from({ length: count }, () => drawLatency(latency, random)).sort((left, right) => left - right)
}

const at = (sorted: readonly number[], share: number): number => sorted[Math.floor(share * sorted.length)] as number
const mean = (values: readonly number[]): number => values.reduce((sum, ms) => sum + ms, 0) / values.length

describe('sim/latency-option', () => {
  it('a latency is fixed, or evenly distributed in a range', () => {
    assert.deepEqual(sample(7, 2), [7, 7])
    const range = sample({ minMs: 2, maxMs: 4 })
    assert.ok(at(range, 0) >= 2 && (range.at(-1) as number) < 4)
    assert.ok(Math.abs(mean(range) - 3) < 0.02, `mean ${mean(range)}`)
  })

  it('rejects invalid latencies with an error that has the option and the limit', () => {
    const wrong: readonly [unknown, string, RegExp][] = [
      [-1, 'latencyMs', /0 ms or more/],
      [Number.NaN, 'latencyMs', /finite/],
      [Number.POSITIVE_INFINITY, 'latencyMs', /finite/],
      ['5', 'latencyMs', /a range/],
      [null, 'latencyMs', /a range/],
      [{ minMs: 5, maxMs: 4 }, 'latencyMs.maxMs', /5 ms or more/],
      [{ minMs: 5 }, 'latencyMs.maxMs', /5 ms or more/],
    ]
    for (const [latency, option, limit] of wrong) {
      assert.throws(
        () => checkLatency('latencyMs', latency as Latency),
        (error: Error & { option?: string }) => error.option === option && limit.test(error.message),
        JSON.stringify(latency),
      )
    }
    assert.throws(() => drawLatency(() => -1, new Random(1)), { code: 'ERR_OPTIONS' })
  })

  it('latencyInWords describes a latency', () => {
    const descriptions: readonly [Latency, string][] = [
      [5, '5 ms'],
      [{ minMs: 1, maxMs: 2 }, '1 to 2 ms'],
      [() => 1, 'computed by a function'],
    ]
    for (const [latency, text] of descriptions) assert.equal(latencyInWords(checkLatency('latencyMs', latency)), text)
  })
})
