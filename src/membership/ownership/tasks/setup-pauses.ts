// Tells a `whileOwner` task that blocks the event loop at its start from a process that happens to hang.
//
// A long local pause restarts the tasks, because a peer may have run them meanwhile. But if a task causes that pause in
// its setup, it would restart forever. Such a task pauses in much the same way after each start, and hangs rarely do.

/** If a long pause begins within this time after a task's start, that task may have caused it by its setup. */
const SETUP_MS = 60_000

/** After this many runs in a row with a long pause in their setup, we blame the task, however the pauses differ. */
const MAX_PAUSED_RUNS = 3

/** Two times are alike if they differ by at most this much, plus `ALIKE_RATIO` of the longer one. */
const ALIKE_MS = 500
const ALIKE_RATIO = 0.2

/** A long pause that began `afterMs` after the start of a run. */
interface Pause {
  readonly afterMs: number
  readonly lengthMs: number
}

/** The long pauses in the recent runs of one task. */
export class SetupPauses {
  #runStartedAt = 0
  /** The first long pause of the latest run, if it began within `SETUP_MS`. */
  #latest: Pause | undefined
  /** The same for the runs before it, as far back as each had one, but at most `MAX_PAUSED_RUNS`. */
  #earlier: readonly Pause[] = []

  runStarted(now: number): void {
    this.#earlier = this.#latest === undefined ? [] : [...this.#earlier, this.#latest].slice(-MAX_PAUSED_RUNS)
    this.#latest = undefined
    this.#runStartedAt = now
  }

  /** Records a long pause of the running task, and returns its likely cause. */
  add(beganAt: number, lengthMs: number): 'setup' | 'hang' {
    const afterMs = beganAt - this.#runStartedAt
    if (afterMs >= SETUP_MS) return 'hang'

    // A setup can block several times, so the run's first pause decides for its later ones.
    this.#latest ??= { afterMs, lengthMs }
    const latest = this.#latest
    const isRepeat = this.#earlier.length === MAX_PAUSED_RUNS || this.#earlier.some((pause) => areAlike(pause, latest))
    return isRepeat ? 'setup' : 'hang'
  }
}

function areAlike(one: Pause, other: Pause): boolean {
  return isNear(one.afterMs, other.afterMs) && isNear(one.lengthMs, other.lengthMs)
}

function isNear(oneMs: number, otherMs: number): boolean {
  return Math.abs(oneMs - otherMs) <= ALIKE_MS + ALIKE_RATIO * Math.max(oneMs, otherMs)
}
