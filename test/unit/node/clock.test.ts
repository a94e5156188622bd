import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { afterEach, describe, it, mock } from 'node:test'
import type { Clock } from '../../../src/driver/host.ts'
import { nodeClock } from '../../../src/node/clock.ts'
import { timers } from '../../../src/node/timers.ts'

/** Controls the time and the timers of the clock. */
class ClockTest {
  readonly timers: { delayMs: number; fire: () => void }[] = []
  readonly clock: Clock = nodeClock
  now: number
  sleptMs = 0
  /** How much the time of day was corrected. */
  correctionMs = 0

  constructor(now = 0) {
    this.now = now
    mock.method(timers, 'now', () => this.now)
    mock.method(timers, 'timeOfDay', () => this.now + this.sleptMs + this.correctionMs)
    const awakeAt = timers.uptime() - performance.now()
    mock.method(timers, 'uptime', () => awakeAt + this.now + this.sleptMs)
    mock.method(timers, 'setTimeout', (fire: () => void, delayMs: number) => {
      const timer = { delayMs, fire }
      this.timers.push(timer)
      return timer
    })
    mock.method(timers, 'clearTimeout', (timer: (typeof this.timers)[number]) => {
      const at = this.timers.indexOf(timer)
      if (at >= 0) this.timers.splice(at, 1)
    })
  }

  /** Fires the next timer, `earlyMs` before its time. */
  fire(earlyMs = 0): void {
    const timer = this.timers.shift()
    assert.ok(timer, 'a timer is set')
    this.now += timer.delayMs - earlyMs
    timer.fire()
  }
}

describe('node/clock.ts', () => {
  afterEach(() => {
    mock.restoreAll()
    syncBuiltinESMExports()
  })

  it('uses whole milliseconds, rounded up', () => {
    const test = new ClockTest(10.25)
    test.clock.wakeAt(13, () => {})
    assert.equal(test.timers[0]?.delayMs, 3)
  })

  it('starts an early timer again', () => {
    const test = new ClockTest()
    let wokenAt: number | undefined
    test.clock.wakeAt(100, () => {
      wokenAt = test.now
    })
    test.fire(0.8)
    assert.equal(wokenAt, undefined)
    assert.equal(test.timers.length, 1)
    test.fire()
    assert.ok(wokenAt !== undefined && wokenAt >= 100)
    assert.equal(test.timers.length, 0)
  })

  it('for a time in the past, wakes in a later turn', () => {
    const test = new ClockTest(50)
    let wakes = 0
    test.clock.wakeAt(20, () => wakes++)
    assert.equal(wakes, 0)
    test.fire()
    assert.equal(wakes, 1)
  })

  it('supports longer delays than setTimeout', () => {
    const test = new ClockTest()
    const at = 2 ** 31 + 5000
    let wakes = 0
    test.clock.wakeAt(at, () => wakes++)
    assert.equal(test.timers[0]?.delayMs, 2 ** 31 - 1)
    test.fire()
    assert.equal(wakes, 0)
    assert.equal(test.timers[0]?.delayMs, 5001)
    test.fire()
    assert.equal(wakes, 1)
  })

  it('does not wake after it was cancelled, also if the timer had been started again', () => {
    const test = new ClockTest()
    const cancel = test.clock.wakeAt(100, () => assert.fail('woken'))
    test.fire(1)
    cancel()
    cancel()
    assert.equal(test.timers.length, 0)
  })

  it('includes the time that the machine has slept, but no corrections of the time of day', () => {
    const test = new ClockTest()
    const startedAt = test.clock.now()
    const passedMs = (): number => Math.round((test.clock.now() - startedAt) / 1000) * 1000
    for (const correctionMs of [10_000, -50_000, 1000]) {
      test.correctionMs += correctionMs
      assert.equal(passedMs(), 0)
    }
    test.sleptMs = 60_000
    assert.equal(passedMs(), 60_000)
    test.correctionMs = 100_000
    assert.equal(passedMs(), 60_000)
  })

  const BROKEN_UPTIMES = {
    throws: () => assert.fail('uv_uptime returned EPERM'),
    'is undefined': () => undefined,
  }
  for (const [how, uptime] of Object.entries(BROKEN_UPTIMES)) {
    it(`keeps running if the uptime ${how} when the time of day jumps`, () => {
      const before = nodeClock.now()
      mock.method(os, 'uptime', uptime)
      syncBuiltinESMExports()
      mock.method(timers, 'timeOfDay', () => Date.now() + 3_600_000)

      const passedMs = nodeClock.now() - before
      assert.ok(passedMs >= 0 && passedMs < 60_000, `${passedMs} ms have passed`)
    })
  }
})
