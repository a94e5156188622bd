// The clock and timers of a user's service in a simulated process. They behave like `setTimeout` in a real process:
// timers are late after a pause, run at the wrong time if the clock of the machine drifts, and end with the process.
import { OptionsError } from '../../base/errors.ts'
import type { Clock } from '../../driver/host.ts'

/** The functions can also be called without the object: `const { every } = clock`. */
export class ServiceClock implements Clock {
  readonly #clock: Clock
  readonly #wrapSleep: (sleep: Promise<void>) => Promise<void>

  /** @param clock the clock of the process's host
   *  @param wrapSleep is called with each promise of `sleep`, and returns the promise for the caller */
  constructor(clock: Clock, wrapSleep: (sleep: Promise<void>) => Promise<void> = (sleep) => sleep) {
    this.#clock = clock
    this.#wrapSleep = wrapSleep
  }

  /** Milliseconds since an arbitrary start. Never decreases. */
  readonly now = (): number => this.#clock.now()

  /** Calls `wake` at the time `at`. Returns a function that cancels the call. */
  readonly wakeAt = (at: number, wake: () => void): (() => void) => this.#clock.wakeAt(at, wake)

  /** Calls `task` after `ms` milliseconds. Returns a function that cancels the call. */
  readonly after = (ms: number, task: () => void): (() => void) => this.#clock.wakeAt(this.now() + checkMs(ms, 0), task)

  /** Calls `task` every `ms` milliseconds, first after `ms`. Returns a function that stops the calls. After a pause,
   *  `task` is called once, however many calls were missed. */
  readonly every = (ms: number, task: () => void): (() => void) => {
    checkMs(ms, Number.MIN_VALUE)
    let cancel: () => void
    const run = (): void => {
      cancel = this.#clock.wakeAt(this.now() + ms, run)
      task()
    }
    cancel = this.#clock.wakeAt(this.now() + ms, run)
    return () => cancel()
  }

  /** Resolves after `ms` milliseconds. Rejects with the signal's reason if the signal is aborted before. If the process
   *  crashes, the promise never settles. */
  readonly sleep = (ms: number, signal?: AbortSignal): Promise<void> => {
    const sleep = new Promise<void>((resolve, reject) => {
      signal?.throwIfAborted()
      const abort = (): void => {
        cancel()
        reject(signal?.reason)
      }
      const cancel = this.after(ms, () => {
        signal?.removeEventListener('abort', abort)
        resolve()
      })
      signal?.addEventListener('abort', abort, { once: true })
    })
    return this.#wrapSleep(sleep)
  }
}

function checkMs(ms: number, atLeast: number): number {
  if (!(ms >= atLeast && ms < Number.POSITIVE_INFINITY))
    throw new OptionsError(
      'ms',
      ms,
      atLeast > 0 ? 'must be a finite number above 0' : 'must be a finite number, 0 or more',
    )
  return ms
}
