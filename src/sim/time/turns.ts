// Runs the tasks of a simulation, each in its own turn: a `setImmediate` callback. After each turn, Node runs all
// promise continuations. Code that awaits (`await membership.join(...)`) therefore continues at the virtual time at
// which its promise was resolved, before any later task. The order does not depend on real time, so a run can be
// replayed, unless its code awaits real timers or real I/O.
//
// Turns are queued in batches, because one iteration of Node's event loop takes ten times as long as a callback. With
// Node 20, a single turn takes 0.8 µs, and a turn in a batch 0.06 µs.
const { setImmediate } = globalThis // kept, because a test runner may replace it by a fake later
/**
 * Fake timers of Jest, Vitest and Sinon have a property `clock`. A fake `setImmediate` would never call its
 * callback.
 */
const IS_FAKE: boolean = 'clock' in setImmediate

const BATCH_TURNS = 64

/** Calls `turn` in one turn after another until it returns false. If it throws, rejects with that error. */
export function takeTurns(turn: () => boolean): Promise<void> {
  if (IS_FAKE) {
    const hint = "install fake timers after importing it, or don't fake setImmediate"
    return Promise.reject(new Error(`setImmediate was already faked when rollcall/sim was loaded: ${hint}`))
  }

  return new Promise((resolve, reject) => {
    let queued = 0
    let isDone = false
    const take = (): void => {
      queued--
      if (isDone) return
      try {
        isDone = !turn()
        if (isDone) resolve()
      } catch (error) {
        isDone = true
        reject(error)
      }
      if (!isDone && queued === 0) queue()
    }

    const queue = (): void => {
      for (; queued < BATCH_TURNS; queued++) setImmediate(take)
    }
    queue()
  })
}
