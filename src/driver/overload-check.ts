// Warns about frequent short local pauses. They mean that this process is too busy to handle messages in time, or gets
// too little CPU, for example because its container may use only 5 % of a core. Pauses longer than `BUSY_MS` don't
// count here, because each of them causes a warning of its own (swim/swim.ts).
import { BUSY_MS } from '../swim/swim.ts'

/**
 * We add up short pauses over a period of this length. The first short pause after that time ends the period: we check
 * the total and start a new period.
 */
const PERIOD_MS = 20_000

/**
 * If short pauses add up to this share of a period, we warn about a blocked event loop. With the `lan` profile, that
 * happens if each turn of the event loop takes 100 ms or longer.
 *
 * The share is small because we underestimate the pauses. We only see how late a timer fires, so we miss the part of a
 * pause that passes before the timer is due.
 */
const BUSY_SHARE = 0.15

/**
 * If short pauses add up to more than this share of a period, we check whether computing can explain them. If they add
 * up to more than all the CPU time that the process used in the period, the process must have been waiting. We then
 * warn about CPU throttling or synchronous I/O.
 */
const WAITING_SHARE = 0.04

interface Period {
  readonly startedAt: number
  /** The CPU time that the process had used when the period started. */
  readonly cpuMsAtStart: number
  totalPauseMs: number
  longestPauseMs: number
}

export class OverloadCheck {
  /**
   * The period in which we're adding up short pauses. The initial value is a placeholder that started infinitely long
   * ago. So the first short pause ends it, without a warning, and starts the first real period.
   */
  #period: Period = { startedAt: Number.NEGATIVE_INFINITY, cpuMsAtStart: 0, totalPauseMs: 0, longestPauseMs: 0 }

  /**
   * Adds a local pause to the total of the current period. Pauses longer than `BUSY_MS` are ignored. Once the period
   * has lasted `PERIOD_MS`, the next pause starts a new period instead. That call returns the text of a warning if the
   * old period's total was too high.
   * @param cpuMs the CPU time that this process has used since its start. The default assumes a fully used core
   */
  add(lengthMs: number, now: number, cpuMs: number = now): string | undefined {
    if (lengthMs > BUSY_MS) return undefined

    const period = this.#period
    const periodMs = now - period.startedAt
    if (periodMs < PERIOD_MS) {
      period.totalPauseMs += lengthMs
      period.longestPauseMs = Math.max(period.longestPauseMs, lengthMs)
      return undefined
    }

    this.#period = { startedAt: now, cpuMsAtStart: cpuMs, totalPauseMs: 0, longestPauseMs: 0 }

    const usedCpuMs = cpuMs - period.cpuMsAtStart
    const wasWaiting = period.totalPauseMs > Math.max(usedCpuMs, WAITING_SHARE * periodMs)
    if (wasWaiting) return stalledWarning(periodMs, usedCpuMs)
    if (period.totalPauseMs < BUSY_SHARE * periodMs) return undefined
    return blockedWarning(periodMs, period.longestPauseMs)
  }
}

function stalledWarning(periodMs: number, usedCpuMs: number): string {
  const seconds = Math.round(periodMs / 1000)
  const percent = Math.round((100 * usedCpuMs) / periodMs)
  return (
    `this process stalled repeatedly in the last ${seconds} s, but used only ${percent}% of a core. ` +
    'Check for CPU throttling (a low CPU limit) or synchronous I/O'
  )
}

function blockedWarning(periodMs: number, longestPauseMs: number): string {
  const seconds = Math.round(periodMs / 1000)
  return (
    `the event loop was blocked repeatedly over the last ${seconds} s, ` +
    `for up to ${Math.round(longestPauseMs)} ms at a time. Look for CPU-heavy synchronous code`
  )
}
