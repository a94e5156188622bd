// Warns if this process is often too busy to handle messages in time, or gets too little CPU, for example because its
// container may use only 5 % of a core. Pauses longer than `BUSY_MS` cause a warning each (swim/swim.ts).
import { BUSY_MS } from '../swim/swim.ts'

const PERIOD_MS = 20_000
/**
 * The share of a period that short pauses must take for a warning. With the `lan` profile, this happens if each turn
 * of the event loop takes 100 ms or longer. The shares are small, because only the part of a pause after a due timer
 * is measured.
 */
const BUSY_SHARE = 0.15
/** The same threshold for when the pauses exceed the process's CPU time, which means its own work isn't the cause. */
const WAITING_SHARE = 0.04

export class OverloadCheck {
  /** The values at the beginning of the period. */
  #start = { at: Number.NEGATIVE_INFINITY, cpuMs: 0 }
  #totalMs = 0
  #longestMs = 0

  /**
   * Counts a local pause. Returns a warning message if there were many short pauses in the last period.
   * @param cpuMs the CPU time that this process has used since its start. Default: a whole core
   */
  add(lengthMs: number, now: number, cpuMs: number = now): string | undefined {
    if (lengthMs > BUSY_MS) return undefined
    const [totalMs, longestMs] = [this.#totalMs, this.#longestMs]
    const periodMs = now - this.#start.at
    if (periodMs < PERIOD_MS) {
      this.#totalMs += lengthMs
      this.#longestMs = Math.max(longestMs, lengthMs)
      return undefined
    }

    const usedMs = cpuMs - this.#start.cpuMs
    this.#start = { at: now, cpuMs }
    this.#totalMs = 0
    this.#longestMs = 0
    const period = `${Math.round(periodMs / 1000)} s`
    if (totalMs > Math.max(usedMs, WAITING_SHARE * periodMs)) {
      const used = `${Math.round((100 * usedMs) / periodMs)}% of a core`
      const problem = `this process stalled repeatedly in the last ${period}, but used only ${used}`
      return `${problem}. Check for CPU throttling (a low CPU limit) or synchronous I/O`
    }

    if (totalMs < BUSY_SHARE * periodMs) return undefined
    const problem = `the event loop was blocked repeatedly over the last ${period}, for up to ${Math.round(longestMs)} ms at a time`
    return `${problem}. Look for CPU-heavy synchronous code`
  }
}
