// Lets a failed assertion fail the run if it's in a callback such as that of `whileOwner` or `onMessage`. A member
// catches the errors of those callbacks, and only turns them into a warning or a response. Without this file, such an
// assertion would check nothing.
import { messageOf } from '../base/errors.ts'
import { type Host, throwLater } from '../driver/host.ts'

export type Callback = (...args: unknown[]) => unknown

/** How a message from Jest's `expect` begins, with or without the escape sequence for dim text. */
const JEST_MESSAGE = /^(.\[2m)?expect\(/
const VITEST_FILE = /node_modules[\\/]@?vitest[\\/]/

/**
 * Returns a function that behaves like `callback`, but also fails the run if an assertion in it fails. The member still
 * gets every error, and handles it as in production.
 */
export function failingOnAssertions(callback: Callback, host: Host): Callback {
  const failIfAssertion = (error: unknown): void => {
    if (isFailedAssertion(error)) throwLater(host, error)
  }

  return (...args) => {
    try {
      const result = callback(...args)
      // `instanceof Promise` isn't enough, because under Jest the promises of Node.js have another class.
      if (typeof Object(result).then !== 'function') return result

      // We don't return the result of `catch`, because it settles later than `promise`, which could change the run.
      const promise = Promise.resolve(result)
      promise.catch(failIfAssertion)
      return promise
    } catch (error) {
      failIfAssertion(error)
      throw error
    }
  }
}

/** Returns true for an error from `node:assert`, Chai, `sim.error`, or the `expect` of Jest or Vitest. */
function isFailedAssertion(error: unknown): boolean {
  const { name, matcherResult, stack } = Object(error)
  if (name === 'AssertionError' || name === 'SimulationError' || matcherResult !== undefined) return true

  // Some matchers throw an ordinary error, as in `expect(undefined).toBeGreaterThan(0)`. We can only recognize Jest's
  // by its message, and Vitest's by the first frame of the stack trace that has a line number.
  const firstFrame = /^\s+at .*:\d+/m.exec(messageOf(stack))?.[0] ?? ''
  return JEST_MESSAGE.test(messageOf(error)) || VITEST_FILE.test(firstFrame)
}
