// Assertions. A failed assertion is a bug in rollcall. For bad input, throw a `DecodeError` (a malformed message) or
// an `OptionsError` (an invalid option) instead.

export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/**
 * Throws an `AssertionError` if `condition` is false.
 * @param fact the condition in words, for the error message
 */
export function assert(condition: boolean, fact: string): asserts condition {
  if (!condition) throw new AssertionError(`broken invariant: ${fact}`)
}

/** Call this in the `default` case of a `switch`, so that the compiler reports any value that has no `case`. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable case: ${String(value)}`)
}
