// The clock of one machine. It can run faster or slower than virtual time, but never jumps or goes backwards. Timers
// use the time of this clock, and are rescheduled when its rate changes. The clock belongs to the machine, so it
// outlasts the processes there.
import { OptionsError } from '../../base/errors.ts'
import type { FaultCounters } from '../links/traffic.ts'
import type { Schedule, Scheduled } from '../time/schedule.ts'

/** Limits of `ratio`. A clock outside of these limits is broken rather than drifting. */
const SLOWEST = 0.1
const FASTEST = 10
/**
 * Because of rounding, the virtual time that is computed for a timer can be slightly too early. This time is then
 * increased in steps until the timer is due. A step is `ROUNDING_MS` plus a share of the virtual time, because the
 * rounding error grows with the time.
 */
const ROUNDING_MS = 1e-6
const ROUNDING_RATIO: number = 4 * Number.EPSILON

/** A class instead of an object literal, for speed (see `Entry` in schedule.ts). */
class Timer {
  readonly at: number
  readonly wake: () => void
  scheduled: Scheduled

  constructor(at: number, wake: () => void, scheduled: Scheduled) {
    this.at = at
    this.wake = wake
    this.scheduled = scheduled
  }
}

export class HostClock {
  readonly #schedule: Schedule
  readonly #counters: readonly FaultCounters[]
  /**
   * All timers, in the order in which they were set. An array instead of a `Set`, because a `Set` is reallocated
   * repeatedly when entries come and go.
   */
  readonly #timers: Timer[] = []
  #ratio = 1
  /** At the last change of `ratio`: the time of this clock, and the virtual time. */
  #baseTime = 0
  #baseNow = 0

  constructor(schedule: Schedule, counters: readonly FaultCounters[] = []) {
    this.#schedule = schedule
    this.#counters = counters
  }

  get ratio(): number {
    return this.#ratio
  }

  /**
   * @param ratio milliseconds of this clock per virtual millisecond, 0.1 to 10
   * @throws OptionsError
   */
  set ratio(ratio: number) {
    if (!(ratio >= SLOWEST && ratio <= FASTEST)) {
      throw new OptionsError('ratio', ratio, `must be from ${SLOWEST} to ${FASTEST}, where 1 is an exact clock`)
    }
    this.#baseTime = this.now()
    this.#baseNow = this.#schedule.now
    this.#ratio = ratio
    for (const timer of this.#timers) {
      this.#schedule.cancel(timer.scheduled)
      timer.scheduled = this.#scheduleTimer(timer)
    }
  }

  /** The time of this clock, in milliseconds. */
  now(): number {
    return this.#baseTime + (this.#schedule.now - this.#baseNow) * this.#ratio
  }

  /** Calls `wake` as soon as this clock has reached `at`. Returns a function that cancels the call. */
  wakeAt(at: number, wake: () => void): () => void {
    const timer = new Timer(at, wake, NEVER)
    timer.scheduled = this.#scheduleTimer(timer)
    this.#timers.push(timer)
    return () => {
      if (this.#remove(timer)) this.#schedule.cancel(timer.scheduled)
    }
  }

  /**
   * Returns false if the timer was already removed. The linear search is fast enough, because a machine has few
   * timers.
   */
  #remove(timer: Timer): boolean {
    const timers = this.#timers
    const place = timers.indexOf(timer)
    if (place < 0) return false
    for (let at = place + 1; at < timers.length; at++) timers[at - 1] = timers[at] as Timer
    timers.pop()
    return true
  }

  #scheduleTimer(timer: Timer): Scheduled {
    const { now } = this.#schedule
    let virtualAt = this.#baseNow + (timer.at - this.#baseTime) / this.#ratio
    while (virtualAt >= now && this.#baseTime + (virtualAt - this.#baseNow) * this.#ratio < timer.at) {
      virtualAt += ROUNDING_MS + virtualAt * ROUNDING_RATIO
    }
    return this.#schedule.at(virtualAt, () => this.#fire(timer))
  }

  #fire(timer: Timer): void {
    this.#remove(timer)
    if (this.#ratio !== 1) for (const counters of this.#counters) counters.drifted++
    timer.wake()
  }
}

const NEVER: Scheduled = { at: Number.POSITIVE_INFINITY }
