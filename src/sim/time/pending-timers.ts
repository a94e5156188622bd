// The timers of one simulated process that have neither fired nor been cancelled. One that's left when the process has
// closed is a leak, unless a `whileOwner` task set it and may still be waiting for it. So we note who set each timer.
// biome-ignore lint/correctness/noNodejsModules: nothing else can follow a task's code through its promises
import { AsyncLocalStorage } from 'node:async_hooks'

/** The signal of the task whose code is running, even after an `await`. It stands for that run of the task. */
const currentTask = new AsyncLocalStorage<AbortSignal>()

interface Timer {
  readonly setBy: AbortSignal | undefined
}

export class PendingTimers {
  readonly #timers = new Set<Timer>()
  readonly #runningTasks = new Set<AbortSignal | undefined>()

  get size(): number {
    return this.#timers.size
  }

  get isAnyTaskRunning(): boolean {
    return this.#runningTasks.size > 0
  }

  /** True if there are timers, and each was set by a task that hasn't exited. */
  get areAllOfRunningTasks(): boolean {
    return this.size > 0 && this.#timers.values().every(({ setBy }) => this.#runningTasks.has(setBy))
  }

  add(): Timer {
    const timer = { setBy: currentTask.getStore() }
    this.#timers.add(timer)
    return timer
  }

  /** Returns false if the timer had already fired, or been cancelled. */
  delete(timer: Timer): boolean {
    return this.#timers.delete(timer)
  }

  /** Calls a task, or the listeners of its signal. */
  runAsTask<Result>(signal: AbortSignal, call: () => Result): Result {
    return currentTask.run(signal, call)
  }

  taskRunsUntil(signal: AbortSignal, exit: Promise<unknown>): void {
    const exited = (): boolean => this.#runningTasks.delete(signal)
    this.#runningTasks.add(signal)
    exit.then(exited, exited)
  }
}
