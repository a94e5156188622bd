// The value of a latency option such as `latencyMs`: its type, its validation, and how to draw a latency from it.
import { OptionsError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'

/** A random latency, uniformly distributed between two bounds. */
export interface UniformLatency {
  /** The lower bound, in milliseconds. */
  readonly minMs: number
  /** The upper bound, in milliseconds. */
  readonly maxMs: number
}

/**
 * A one-way latency in milliseconds: a fixed number, a uniform range, or a function that draws from your own
 * distribution, such as `(random) => 5 - 40 * Math.log(1 - random.fraction())`.
 */
export type Latency = number | UniformLatency | ((random: Random) => number)

/**
 * Draws one latency, in milliseconds.
 * @throws OptionsError if `latency` is a function that returns an invalid time
 */
export function drawLatency(latency: Latency, random: Random): number {
  if (typeof latency === 'number') return latency
  if (typeof latency === 'function') return checkedMs('latencyMs', latency(random))
  return latency.minMs + random.fraction() * (latency.maxMs - latency.minMs)
}

/**
 * Returns the latency if it's valid. A function is accepted as it is, because `drawLatency` checks each of its results.
 * @throws OptionsError
 */
export function checkLatency(option: string, latency: Latency): Latency {
  if (typeof latency === 'function') return latency
  if (typeof latency === 'number') return checkedMs(option, latency)
  if (typeof latency !== 'object' || latency === null) {
    throw new OptionsError(option, latency, 'must be milliseconds, a range or a function')
  }

  const { maxMs } = latency
  const minMs = checkedMs(`${option}.minMs`, latency.minMs)
  checkedMs(`${option}.maxMs`, maxMs, minMs)
  return latency
}

/** Describes a latency for the transcript. */
export function latencyInWords(latency: Latency): string {
  if (typeof latency === 'number') return `${latency} ms`
  if (typeof latency === 'function') return 'computed by a function'
  return `${latency.minMs} to ${latency.maxMs} ms`
}

function checkedMs(option: string, ms: number, atLeast = 0): number {
  if (typeof ms === 'number' && ms >= atLeast && ms < Number.POSITIVE_INFINITY) return ms
  throw new OptionsError(option, ms, `must be a finite number, ${atLeast} ms or more`)
}
