// OpenTelemetry adds up the counters of all members in a process (opentelemetry-metrics.ts). But those members share
// an event loop, so each of them notices the same block. A member therefore reports only its share: the part of each
// block that no other member has counted yet.
import type { Clock } from '../../driver/host.ts'

/** When the latest block that any member has counted ended. The members of one event loop have the same clock. */
const countedUntil = new WeakMap<Clock, number>()

export class BlockedShare {
  readonly #clock: Clock
  #totalMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get totalMs(): number {
    return Math.round(this.#totalMs)
  }

  /** Call this when a block has just ended. */
  add(lengthMs: number): void {
    const now = this.#clock.now()
    const uncountedMs = now - (countedUntil.get(this.#clock) ?? Number.NEGATIVE_INFINITY)
    this.#totalMs += Math.min(lengthMs, uncountedMs)
    countedUntil.set(this.#clock, now)
  }
}
