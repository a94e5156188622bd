// Detects that a test waits for a simulation in which no virtual time passes.
import { nodeClock } from '../../node/clock.ts'

/** The time between two checks, in milliseconds of real time. */
const CHECK_EVERY_MS = 50
const MAX_IDLE_CHECKS = 20

/**
 * Calls `onIdle` once if no task of a simulation has run for about a second of real time. Returns a function that
 * cancels the call. Counts checks instead of measuring the time, because this process may have been stopped for a
 * second.
 * @param steps returns the number of tasks that have run
 */
export function whenIdle(steps: () => number, onIdle: () => void): () => void {
  let lastSteps = steps()
  let idleChecks = 0
  const wait = (): (() => void) => nodeClock.wakeAt(nodeClock.now() + CHECK_EVERY_MS, check)
  const check = (): void => {
    idleChecks = steps() === lastSteps ? idleChecks + 1 : 0
    lastSteps = steps()
    if (idleChecks < MAX_IDLE_CHECKS) cancel = wait()
    else onIdle()
  }
  let cancel = wait()
  return () => cancel()
}
