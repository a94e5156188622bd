// Vivaldi network coordinates (Dabek et al. 2004; serf-behaviour §34). Each measured round-trip time moves the
// coordinate of this member a little. In the end, the distance between two coordinates predicts the round-trip time
// between their members. As in the paper, coordinates have a height. Serf adds adjustments (Lee et al. 2010), a median
// filter and gravity (both Ledlie et al. 2007). All times are in seconds.
import type { Random } from '../../base/random.ts'
import type { Coordinate } from '../../wire/types.ts'

// The constants of Serf. All members of a cluster must use the same values.
const DIMENSIONS = 8
const MAX_ERROR = 1.5
/** The largest weight of one round-trip time in the error of a coordinate (`c_e` in the paper). */
const ERROR_SHARE = 0.25
/** The largest part of a wrong distance that one round-trip time corrects (`c_c` in the paper). */
const FORCE_SHARE = 0.25
const ADJUSTMENT_SAMPLES = 20
const MIN_HEIGHT = 10e-6
const FILTER_SAMPLES = 3
const GRAVITY_RHO = 150
/**
 * Coordinates count as equal if their distance is at most this many seconds. Shorter round-trip times are raised to
 * this value.
 */
const ZERO = 1e-6
/** The longest round-trip time that is accepted, in seconds. */
const MAX_RTT = 10

/**
 * No number in an accepted coordinate, or in the coordinate of this member, is larger than this.
 * Differs (D-33): Serf has no such limit.
 */
const MAX_DISTANCE = 2 * MAX_RTT

const NANOSECONDS = 1e9

/** Returns the coordinate of a new member: the origin, with the maximum error. */
export function freshCoordinate(dimensions: number = DIMENSIONS): Coordinate {
  return { vector: new Array<number>(dimensions).fill(0), error: MAX_ERROR, adjustment: 0, height: MIN_HEIGHT }
}

/**
 * Returns the predicted round-trip time between two coordinates with the same dimensions, truncated to nanoseconds as
 * in Serf.
 */
export function distance(one: Coordinate, other: Coordinate): number {
  const raw = rawDistance(one, other)
  const adjusted = raw + one.adjustment + other.adjustment
  return Math.trunc((adjusted > 0 ? adjusted : raw) * NANOSECONDS) / NANOSECONDS
}

/** The coordinate of this member, and the measurements from which it is computed. */
export class Vivaldi {
  readonly #random: Random
  readonly #origin: Coordinate
  /** The last round-trip times to each member. */
  readonly #filters = new Map<string, number[]>()
  readonly #adjustments: number[] = new Array<number>(ADJUSTMENT_SAMPLES).fill(0)
  #adjustmentAt = 0
  #own: Coordinate

  /**
   * @param random for the direction in which members with equal coordinates move apart
   * @param start the first coordinate of this member, which also sets the number of dimensions
   */
  constructor(random: Random, start: Coordinate = freshCoordinate()) {
    this.#random = random
    this.#origin = freshCoordinate(start.vector.length)
    this.#own = start
  }

  /** The coordinate of this member. Each change creates a new object. */
  get own(): Coordinate {
    return this.#own
  }

  /**
   * Corrects the coordinate of this member by the round-trip time to the member `name`. If a value is rejected,
   * changes nothing and returns the reason.
   * @param other the member's coordinate
   */
  update(name: string, other: Coordinate, rttSeconds: number): string | undefined {
    const problem = problemOf(other, this.#own.vector.length)
    if (problem !== undefined) return problem
    if (!(rttSeconds >= 0 && rttSeconds <= MAX_RTT)) return `the round-trip time is ${rttSeconds} s`

    const samples = [...(this.#filters.get(name) ?? []), rttSeconds].slice(-FILTER_SAMPLES)
    const rtt = medianOf(samples)
    const { vector, error, adjustment, height } = this.#own
    const draft: Draft = { vector: vector.slice(), error, adjustment, height }
    this.#applyRtt(draft, other, rtt)
    const sample = rtt - rawDistance(draft, other)

    // The adjustment is limited, not rejected. It depends on earlier samples, so the next round-trip times would be
    // rejected too.
    draft.adjustment = Math.max(-MAX_DISTANCE, Math.min(MAX_DISTANCE, this.#adjustmentWith(sample)))
    this.#applyGravity(draft)
    const isNumber = hasOnlyNumbers(draft)

    // The height can change too much if the other coordinate is very near, because the change is divided by the
    // distance.
    if (isNumber && !isNear(draft)) {
      return `it would move this member more than ${MAX_DISTANCE} s away`
    }
    this.#filters.set(name, samples)
    this.#adjustments[this.#adjustmentAt] = sample
    this.#adjustmentAt = (this.#adjustmentAt + 1) % ADJUSTMENT_SAMPLES
    this.#own = isNumber ? draft : this.#origin
    return undefined
  }

  remove(name: string): void {
    this.#filters.delete(name)
  }

  /**
   * The Vivaldi step: moves `draft` towards `other` or away from it, and updates the error. The move is short if the
   * error of this member is small compared to that of `other`.
   */
  #applyRtt(draft: Draft, other: Coordinate, measured: number): void {
    const { error } = draft
    const expected = distance(draft, other)
    const rtt = Math.max(measured, ZERO)
    const relativeError = Math.abs(expected - rtt) / rtt
    const weight = error / Math.max(error + other.error, ZERO)
    const corrected = ERROR_SHARE * weight * relativeError + error * (1 - ERROR_SHARE * weight)
    draft.error = Math.min(MAX_ERROR, corrected)
    this.#move(draft, FORCE_SHARE * weight * (rtt - expected), other)
  }

  /**
   * Returns half the average difference between measured and predicted round-trip times, including the new `sample`.
   * As in Serf, missing samples count as 0.
   */
  #adjustmentWith(sample: number): number {
    let sum = 0
    for (let at = 0; at < ADJUSTMENT_SAMPLES; at++) {
      sum += at === this.#adjustmentAt ? sample : (this.#adjustments[at] as number)
    }
    return sum / (2 * ADJUSTMENT_SAMPLES)
  }

  /** Moves `draft` towards the origin, so that the cluster as a whole does not drift away from it. */
  #applyGravity(draft: Draft): void {
    const away = distance(this.#origin, draft)
    const share = away / GRAVITY_RHO
    // Not `share ** 2`, because its last digit can differ between JavaScript engines.
    this.#move(draft, -(share * share), this.#origin)
  }

  /** Moves `draft` away from `other` by `force` seconds, or in a random direction if both are at the same place. */
  #move(draft: Draft, force: number, other: Coordinate): void {
    const { vector, height } = draft
    const direction = vector.slice()
    for (let at = 0; at < vector.length; at++) direction[at] = (vector[at] as number) - (other.vector[at] as number)
    const length = lengthOf(direction)
    const isApart = length > ZERO
    const unit = isApart ? length : this.#randomise(direction)
    for (let at = 0; at < vector.length; at++) {
      vector[at] = (vector[at] as number) + ((direction[at] as number) / unit) * force
    }
    if (isApart) draft.height = Math.max(MIN_HEIGHT, ((height + other.height) * force) / length + height)
  }

  /** Replaces `direction` by a random one, and returns its length. */
  #randomise(direction: number[]): number {
    for (let at = 0; at < direction.length; at++) direction[at] = this.#random.fraction() - 0.5
    const length = lengthOf(direction)
    if (length > ZERO) return length
    direction.fill(0)
    direction[0] = 1
    return 1
  }
}

/** The next coordinate of this member, while it is being computed. */
interface Draft extends Coordinate {
  readonly vector: number[]
  error: number
  adjustment: number
  height: number
}

/** Returns the median, or the larger of two samples. */
function medianOf(samples: readonly number[]): number {
  return samples.toSorted((one, other) => one - other)[Math.floor(samples.length / 2)] as number
}

/** Returns why a coordinate is invalid, or `undefined`. */
function problemOf(other: Coordinate, dimensions: number): string | undefined {
  const { vector, error, height } = other
  if (vector.length !== dimensions) return `it has ${vector.length} dimensions instead of ${dimensions}`
  if (!hasOnlyNumbers(other)) return 'it contains a number that is not finite'
  if (!isNear(other)) return `it is more than ${MAX_DISTANCE} s away`
  if (error < 0 || error > MAX_ERROR || height < 0) return `its error (${error}) or height (${height}) is out of range`
  return undefined
}

function hasOnlyNumbers({ vector, error, adjustment, height }: Coordinate): boolean {
  return (
    vector.every(Number.isFinite) && Number.isFinite(error) && Number.isFinite(adjustment) && Number.isFinite(height)
  )
}

function isNear({ vector, adjustment, height }: Coordinate): boolean {
  return vector.every(isNearNumber) && isNearNumber(adjustment) && isNearNumber(height)
}

function isNearNumber(part: number): boolean {
  return Math.abs(part) <= MAX_DISTANCE
}

// This function and `lengthOf` use loops. With `map` and `reduce`, an update takes three times as long.
function rawDistance(one: Coordinate, other: Coordinate): number {
  let sum = 0
  for (let at = 0; at < one.vector.length; at++) {
    const between = (one.vector[at] as number) - (other.vector[at] as number)
    sum += between * between
  }
  return Math.sqrt(sum) + one.height + other.height
}

function lengthOf(vector: readonly number[]): number {
  let sum = 0
  for (let at = 0; at < vector.length; at++) sum += (vector[at] as number) * (vector[at] as number)
  return Math.sqrt(sum)
}
