// The clock of one machine. It can run faster or slower than the simulation's virtual time (drift), but never jumps or
// goes backwards. Timers are set in this clock's time, but the schedule uses virtual time. So we convert each timer's
// due time, and convert it again whenever the clock's rate changes.
import { OptionsError } from '../../base/errors.ts'
import type { FaultCounters } from '../links/traffic.ts'
import type { Schedule, Scheduled } from '../time/schedule.ts'

/** The limits of a clock's `ratio`. A clock outside of these limits is broken rather than drifting. */
const SLOWEST = 0.1
const FASTEST = 10

/**
 * `#scheduleTimer` converts a timer's due time to virtual time. Rounding can make the result slightly too early, so the
 * method increases the result in tiny steps. Each step adds `ROUNDING_MS + result * ROUNDING_RATIO`. The second term is
 * there because larger numbers have larger rounding errors.
 */
const ROUNDING_MS = 1e-6
const ROUNDING_RATIO: number = 4 * Number.EPSILON

/** A placeholder for `Timer.scheduled`, because a timer has to exist before it can be scheduled. */
const NOT_SCHEDULED: Scheduled = { at: Number.POSITIVE_INFINITY }

/** A class instead of an object literal, for speed (see `Entry` in time/schedule.ts). */
class Timer {
  /** When the timer is due, on the machine's clock. */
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
   * The pending timers, in the order in which they were set. We use an array, because a `Set` is reallocated repeatedly
   * when entries come and go.
   */
  readonly #timers: Timer[] = []
  #ratio = 1
  /** What this clock showed when `ratio` was last set. */
  #baseClockTime = 0
  /** The virtual time at which `ratio` was last set. */
  #baseVirtualTime = 0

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

    // The new rate applies from the current reading on, so that the clock doesn't jump.
    this.#baseClockTime = this.now()
    this.#baseVirtualTime = this.#schedule.now
    this.#ratio = ratio

    for (const timer of this.#timers) {
      this.#schedule.cancel(timer.scheduled)
      timer.scheduled = this.#scheduleTimer(timer)
    }
  }

  /** The time of this clock, in milliseconds. */
  now(): number {
    return this.#clockTimeAt(this.#schedule.now)
  }

  /** Calls `wake` as soon as this clock has reached `at`. Returns a function that cancels the call. */
  wakeAt(at: number, wake: () => void): () => void {
    const timer = new Timer(at, wake, NOT_SCHEDULED)
    timer.scheduled = this.#scheduleTimer(timer)
    this.#timers.push(timer)
    return () => {
      if (this.#remove(timer)) this.#schedule.cancel(timer.scheduled)
    }
  }

  #clockTimeAt(virtualTime: number): number {
    return this.#baseClockTime + (virtualTime - this.#baseVirtualTime) * this.#ratio
  }

  #scheduleTimer(timer: Timer): Scheduled {
    const { now } = this.#schedule
    let virtualAt = this.#baseVirtualTime + (timer.at - this.#baseClockTime) / this.#ratio

    // Rounding can make `virtualAt` slightly too early, so that the timer would fire before this clock reaches
    // `timer.at`. We correct that by moving `virtualAt` forward in tiny steps.
    while (virtualAt >= now && this.#clockTimeAt(virtualAt) < timer.at) {
      virtualAt += ROUNDING_MS + virtualAt * ROUNDING_RATIO
    }

    return this.#schedule.at(virtualAt, () => this.#fire(timer))
  }

  #fire(timer: Timer): void {
    this.#remove(timer)
    if (this.#ratio !== 1) {
      for (const counters of this.#counters) counters.drifted++
    }
    timer.wake()
  }

  /**
   * Returns false if the timer was already removed. The linear search is fast enough, because a machine has few
   * timers.
   */
  #remove(timer: Timer): boolean {
    const timers = this.#timers
    const index = timers.indexOf(timer)
    if (index < 0) return false

    // Does what `splice(index, 1)` does, without allocating an array for the result.
    for (let next = index + 1; next < timers.length; next++) timers[next - 1] = timers[next] as Timer
    timers.pop()
    return true
  }
}
