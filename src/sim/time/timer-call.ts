// A call of `ServiceClock` that has set a timer, and its place in the service's code. If the timer leaks, the error
// names both.

export class TimerCall {
  readonly #text: string
  /** V8 only formats `stack` when we read it, which matters for a service that sets millions of timers. */
  readonly #trace: { stack?: string } = {}

  /**
   * @param text the call as the service wrote it, such as `sleep(500)`
   * @param method the method that's being called. Its caller is the place
   */
  constructor(text: string, method: (...args: never[]) => unknown) {
    this.#text = text
    Error.captureStackTrace?.(this.#trace, method)
  }

  /** Returns a text like `clock.sleep(500) at poll (service.ts:12:9)`. */
  describe(): string {
    const place = this.#trace.stack?.split('\n')[1]?.trim()
    return place === undefined ? `clock.${this.#text}` : `clock.${this.#text} ${place}`
  }
}
