// Vivaldi network coordinates (Dabek et al. 2004; serf-behaviour §34). Each measured round-trip time moves the
// coordinate of this member a little. In the end, the distance between two coordinates predicts the round-trip time
// between their members. All times and distances are in seconds. A coordinate has four parts:
//
//   vector      a position in Euclidean space
//   height      a delay that's added to every distance from this member, for its access link (as in the paper)
//   error       how unsure the member is of its position. The larger the error, the further a measurement moves it
//   adjustment  a correction that Serf adds to every distance, from recent mispredictions (Lee et al. 2010)
//
// Serf also adds a median filter for the measurements, and gravity (both Ledlie et al. 2007).
import type { Random } from '../../base/random.ts'
import type { Coordinate } from '../../wire/types.ts'

// The constants of Serf. All members of a cluster must use the same values.
const DIMENSIONS = 8
const MAX_ERROR = 1.5
/** One measurement makes up at most this share of a coordinate's new `error` (`c_e` in the Vivaldi paper). */
const ERROR_SHARE = 0.25
/** One measurement corrects at most this share of a wrongly predicted distance (`c_c` in the Vivaldi paper). */
const FORCE_SHARE = 0.25
/** A coordinate's `adjustment` is computed from this many of the latest measurements. */
const ADJUSTMENT_SAMPLES = 20
const MIN_HEIGHT = 10e-6
/** We use the median of this many of the latest round-trip times to a member. */
const FILTER_SAMPLES = 3
/** Gravity pulls a coordinate towards the origin by `(distance / GRAVITY_RHO)²` seconds in each update. */
const GRAVITY_RHO = 150
/**
 * Coordinates count as equal if their distance is at most this many seconds. Shorter round-trip times are raised to
 * this value.
 */
const ZERO = 1e-6
/** The longest round-trip time that is accepted, in seconds. */
const MAX_RTT = 10

/**
 * The largest absolute value of any number in a coordinate, whether it's a peer's or our own.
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
  /** The latest round-trip times to each member, for the median filter. */
  readonly #recentRtts = new Map<string, number[]>()
  /** A ring buffer of the latest mispredictions: the measured round-trip time minus the raw distance. */
  readonly #mispredictions: number[] = new Array<number>(ADJUSTMENT_SAMPLES).fill(0)
  #nextMispredictionAt = 0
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

    const samples = [...(this.#recentRtts.get(name) ?? []), rttSeconds].slice(-FILTER_SAMPLES)
    const rtt = medianOf(samples)

    // We work on a copy of our coordinate, because we may still have to reject the result.
    const { vector, error, adjustment, height } = this.#own
    const draft: Draft = { vector: vector.slice(), error, adjustment, height }
    this.#applyRtt(draft, other, rtt)

    // If the adjustment is too large, we clamp it and still accept the measurement. Rejecting it could get us stuck:
    // the adjustment comes from the stored mispredictions, and only an accepted measurement replaces one of them.
    const misprediction = rtt - rawDistance(draft, other)
    draft.adjustment = Math.max(-MAX_DISTANCE, Math.min(MAX_DISTANCE, this.#adjustmentWith(misprediction)))
    this.#applyGravity(draft)

    // The new coordinate can be out of range, because `#move` divides by our distance to the other coordinate when it
    // computes our new height. If that distance is tiny, the height can become huge.
    const isFiniteDraft = hasOnlyFiniteNumbers(draft)
    if (isFiniteDraft && !isInRange(draft)) return `it would move this member more than ${MAX_DISTANCE} s away`

    this.#recentRtts.set(name, samples)
    this.#mispredictions[this.#nextMispredictionAt] = misprediction
    this.#nextMispredictionAt = (this.#nextMispredictionAt + 1) % ADJUSTMENT_SAMPLES
    // If the computation has produced NaN or Infinity, we start over from the origin.
    this.#own = isFiniteDraft ? draft : this.#origin
    return undefined
  }

  remove(name: string): void {
    this.#recentRtts.delete(name)
  }

  /**
   * The Vivaldi step: moves `draft` towards `other` or away from it, and updates `draft.error`. A coordinate's `error`
   * says how unsure its member is of its position. If this member is much surer than the other one, it moves only a
   * little.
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
   * Returns the new `adjustment` of our coordinate: half the average of the recent mispredictions. `latest` isn't
   * stored in `#mispredictions` yet, so we count it in place of the oldest sample. As in Serf, missing samples count as
   * 0.
   */
  #adjustmentWith(latest: number): number {
    let sum = 0
    for (let at = 0; at < ADJUSTMENT_SAMPLES; at++) {
      sum += at === this.#nextMispredictionAt ? latest : (this.#mispredictions[at] as number)
    }
    return sum / (2 * ADJUSTMENT_SAMPLES)
  }

  /** Moves `draft` towards the origin, so that the cluster as a whole does not drift away from it. */
  #applyGravity(draft: Draft): void {
    const away = distance(this.#origin, draft)
    const share = away / GRAVITY_RHO
    // We multiply instead of using `share ** 2`, whose last digit can differ between JavaScript engines.
    this.#move(draft, -(share * share), this.#origin)
  }

  /**
   * Moves `draft` away from `other` by `force` seconds, or towards it if `force` is negative. If both are at the same
   * place, the direction is random.
   */
  #move(draft: Draft, force: number, other: Coordinate): void {
    const { vector, height } = draft
    const direction = vector.slice()
    for (let at = 0; at < vector.length; at++) direction[at] = (vector[at] as number) - (other.vector[at] as number)
    const length = lengthOf(direction)
    const isApart = length > ZERO
    const directionLength = isApart ? length : this.#randomise(direction)

    for (let at = 0; at < vector.length; at++) {
      vector[at] = (vector[at] as number) + ((direction[at] as number) / directionLength) * force
    }
    if (isApart) draft.height = Math.max(MIN_HEIGHT, ((height + other.height) * force) / length + height)
  }

  /** Replaces `direction` by a random one, and returns its length. */
  #randomise(direction: number[]): number {
    for (let at = 0; at < direction.length; at++) direction[at] = this.#random.fraction() - 0.5
    const length = lengthOf(direction)
    if (length > ZERO) return length

    // The random vector is too short to give a direction, so we use the first axis.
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

/** Returns the median. If there are two middle samples, returns the larger one. */
function medianOf(samples: readonly number[]): number {
  return samples.toSorted((one, other) => one - other)[Math.floor(samples.length / 2)] as number
}

/** Returns why a coordinate is invalid, or `undefined`. */
function problemOf(other: Coordinate, dimensions: number): string | undefined {
  const { vector, error, height } = other
  if (vector.length !== dimensions) return `it has ${vector.length} dimensions instead of ${dimensions}`
  if (!hasOnlyFiniteNumbers(other)) return 'it contains a number that is not finite'
  if (!isInRange(other)) return `it is more than ${MAX_DISTANCE} s away`
  if (error < 0 || error > MAX_ERROR || height < 0) return `its error (${error}) or height (${height}) is out of range`
  return undefined
}

function hasOnlyFiniteNumbers({ vector, error, adjustment, height }: Coordinate): boolean {
  return (
    vector.every(Number.isFinite) && Number.isFinite(error) && Number.isFinite(adjustment) && Number.isFinite(height)
  )
}

function isInRange({ vector, adjustment, height }: Coordinate): boolean {
  return vector.every(isNumberInRange) && isNumberInRange(adjustment) && isNumberInRange(height)
}

function isNumberInRange(part: number): boolean {
  return Math.abs(part) <= MAX_DISTANCE
}

/**
 * Returns the distance between two coordinates, with their heights but without their adjustments. This function and
 * `lengthOf` use loops, because with `map` and `reduce` an update takes three times as long.
 */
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
