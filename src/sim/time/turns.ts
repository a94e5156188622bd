// Runs the tasks of a simulation, each in its own real turn: one `setImmediate` callback of Node.js. The turns in this
// file have nothing to do with those of a simulated event loop (machine/event-loop.ts).
//
// After each real turn, Node.js runs all pending promise continuations. So code such as `await membership.join(...)`
// continues at the virtual time at which its promise was resolved, before any later task. That order doesn't depend on
// real time, so a run can be replayed, unless its code awaits real timers or real I/O.

// Captured when this module loads, because a test runner may replace the global with a fake later.
const { setImmediate } = globalThis

/**
 * Whether `setImmediate` was already a fake when this module loaded, in which case it would never call its callback.
 * The fakes of Jest, Vitest and Sinon all have a `clock` property.
 */
const IS_FAKE: boolean = 'clock' in setImmediate

/**
 * How many turns we queue at once, so that they share one iteration of the Node.js event loop. That's faster, because
 * an iteration costs ten times as much as a callback.
 */
const BATCH_TURNS = 64

/**
 * Calls `turn` repeatedly, each time in its own `setImmediate` callback, and resolves once `turn` returns false. If
 * `turn` throws, rejects with that error.
 */
export function takeTurns(turn: () => boolean): Promise<void> {
  if (IS_FAKE) {
    const hint = "install fake timers after importing it, or don't fake setImmediate"
    return Promise.reject(new Error(`setImmediate was already faked when the simulator was loaded: ${hint}`))
  }

  return new Promise((resolve, reject) => {
    let queued = 0
    let isDone = false

    const takeTurn = (): void => {
      queued--
      if (isDone) return // the rest of the last batch still fires, but has nothing to do

      try {
        isDone = !turn()
        if (isDone) resolve()
      } catch (error) {
        isDone = true
        reject(error)
      }
      if (!isDone && queued === 0) queueBatch()
    }

    const queueBatch = (): void => {
      for (; queued < BATCH_TURNS; queued++) setImmediate(takeTurn)
    }

    queueBatch()
  })
}
