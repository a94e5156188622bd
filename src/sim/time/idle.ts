// Detects an idle simulation: one in which no task runs, because nobody is advancing virtual time. A test that awaits
// simulated code at that point would hang, so `Simulation.explainIdle` fails the test with a hint instead.
import { nodeClock } from '../../node/clock.ts'

/** How often we check whether a task has run, in milliseconds of real time. */
const CHECK_EVERY_MS = 50
/** The simulation counts as idle after this many checks in a row have found that no task ran. */
const MAX_IDLE_CHECKS = 20

/**
 * Calls `onIdle` if no task has run for about a second of real time. Calls it at most once, and returns a function that
 * cancels the call. We count checks instead of measuring the time, so that a test doesn't look idle just because its
 * own process was suspended for a second.
 * @param steps returns the number of steps so far, that is, how many tasks have run
 */
export function whenIdle(steps: () => number, onIdle: () => void): () => void {
  let lastSteps = steps()
  let idleChecks = 0

  const scheduleCheck = (): (() => void) => nodeClock.wakeAt(nodeClock.now() + CHECK_EVERY_MS, check)
  const check = (): void => {
    idleChecks = steps() === lastSteps ? idleChecks + 1 : 0
    lastSteps = steps()
    if (idleChecks < MAX_IDLE_CHECKS) cancelNextCheck = scheduleCheck()
    else onIdle()
  }

  let cancelNextCheck = scheduleCheck()
  return () => cancelNextCheck()
}
