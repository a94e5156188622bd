import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { LamportClock } from '../../../../src/serf/lamport/lamport-clock.ts'

describe('LamportClock', () => {
  it('starts with 1 and advances by one', () => {
    const clock = new LamportClock()
    assert.deepEqual([clock.increment(), clock.increment(), clock.time], [1, 2, 3])
  })

  it('a time below ours changes nothing, and any other time advances the clock to the next one', () => {
    for (const [seen, after] of [
      [0, 10],
      [9, 10],
      [10, 11],
      [11, 12],
      [500, 501],
      [2 ** 50, 2 ** 50 + 1],
    ] as const) {
      const clock = new LamportClock()
      clock.witness(9)
      assert.equal(clock.witness(seen), true)
      assert.equal(clock.time, after, `after seeing ${seen}`)
    }
  })

  it('D-27: a time above the limit changes nothing', () => {
    const clock = new LamportClock()
    for (const forged of [2 ** 50 + 1, BigInt(Number.MAX_SAFE_INTEGER) + 1n, 2n ** 64n - 1n]) {
      assert.equal(clock.witness(forged), false)
      assert.equal(clock.time, 1)
    }
  })

  it('the limit follows the time of day, also after a correction', () => {
    let timeOfDay = 5_100_100
    const clock = new LamportClock(() => timeOfDay)
    const limit = 2 ** 50 + timeOfDay * 1000
    assert.deepEqual([clock.witness(limit), clock.witness(limit + 1)], [true, false])
    timeOfDay--
    assert.equal(clock.witness(limit), false)
  })
})
