// Vivaldi compared to Go: sequences of coordinates, and the simulations of Serf's own tests.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Random } from '../../../../src/base/random.ts'
import { distance, freshCoordinate, Vivaldi } from '../../../../src/serf/coordinates/vivaldi.ts'
import type { Coordinate } from '../../../../src/wire/types.ts'
import { type Fields, vectorsOf } from '../../../support/unit/vectors.ts'

function coordinate(vector: readonly number[], more: Partial<Coordinate> = {}): Coordinate {
  return { vector, error: 1.5, adjustment: 0, height: 10e-6, ...more }
}

function decoded(from: Fields): Coordinate {
  const { Vec, Error: error, Adjustment: adjustment, Height: height } = from
  return { vector: Vec, error, adjustment, height } as unknown as Coordinate
}

function assertClose(actual: Coordinate, expected: Coordinate, what: string): void {
  const numbers = (one: Coordinate): number[] => [...one.vector, one.error, one.adjustment, one.height]
  const wanted = numbers(expected)
  assert.equal(numbers(actual).length, wanted.length, what)
  for (const [at, number] of numbers(actual).entries()) {
    assert.ok(Math.abs(number - (wanted[at] as number)) <= 1e-12, `${what}, number ${at}: ${number}, not ${wanted[at]}`)
  }
}

describe('golden sequences', () => {
  test('each update has the result of Go, and the same updates are rejected', (t) => {
    let accepted = 0
    let rejected = 0
    for (const { name, layer, decoded: vector } of vectorsOf('serf-coordinates')) {
      if (layer !== 'vivaldi') continue
      const vivaldi = new Vivaldi(new Random(1))
      for (const [at, step] of ((vector as Fields).steps as Fields[]).entries()) {
        const other = decoded(step.other as Fields)
        const before = vivaldi.own
        const problem = vivaldi.update(step.node as string, other, Number(step.rttNanoseconds) / 1e9)
        assert.equal(problem === undefined, step.error === undefined, `${name} ${at}: ${problem}`)
        if (problem === undefined) accepted++
        else {
          rejected++
          assert.equal(vivaldi.own, before)
        }
        assertClose(vivaldi.own, step.result ? decoded(step.result as Fields) : before, `${name} ${at}`)
        if (step.distanceNanoseconds === undefined) continue
        assert.ok(
          Math.abs(distance(vivaldi.own, other) * 1e9 - Number(step.distanceNanoseconds)) < 1.5,
          `${name} ${at}`,
        )
      }
    }
    t.diagnostic(`${accepted} updates accepted, ${rejected} rejected`)
    assert.deepEqual([accepted, rejected], [124, 10])
  })
})

/** The real round-trip times between all members, in seconds. */
type RttMatrix = readonly (readonly number[])[]

function rttMatrix(count: number, rtt: (one: number, other: number) => number): RttMatrix {
  const all = Array.from({ length: count }, (_, at) => at)
  return all.map((one) => all.map((other) => (one === other ? 0 : rtt(Math.min(one, other), Math.max(one, other)))))
}

/** In each round every member measures the round-trip time to one random peer, or to none. */
function simulate(members: readonly Vivaldi[], rtts: RttMatrix, rounds: number, random: Random): void {
  for (let round = 0; round < rounds; round++) {
    for (const [at, member] of members.entries()) {
      const peer = random.below(members.length)
      if (peer === at) continue
      const rtt = (rtts[at] as readonly number[])[peer] as number
      assert.equal(member.update(`m${peer}`, (members[peer] as Vivaldi).own, rtt), undefined)
    }
  }
}

function errorsOf(members: readonly Vivaldi[], rtts: RttMatrix): { average: number; maximum: number } {
  const errors: number[] = []
  for (const [one, member] of members.entries()) {
    for (const [other, peer] of members.entries()) {
      if (other <= one) continue
      const rtt = (rtts[one] as readonly number[])[other] as number
      errors.push(Math.abs(distance(member.own, peer.own) - rtt) / rtt)
    }
  }
  return { average: errors.reduce((sum, error) => sum + error, 0) / errors.length, maximum: Math.max(...errors) }
}

function fresh(count: number, random: Random, dimensions = 8): Vivaldi[] {
  return Array.from({ length: count }, () => new Vivaldi(new Random(random.uint32()), freshCoordinate(dimensions)))
}

/** The runs of each simulation. Serf's own bounds come from a single run of Go with one seed. */
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8, 9]

function normal(random: Random): number {
  return Math.sqrt(-2 * Math.log(1 - random.fraction())) * Math.cos(2 * Math.PI * random.fraction())
}

function symmetric(rtts: RttMatrix): RttMatrix {
  return rtts.map((row, one) =>
    row.map((rtt, other) => (other > one ? rtt : ((rtts[other] as number[])[one] as number))),
  )
}

function median(numbers: readonly number[]): number {
  return numbers.toSorted((one, other) => one - other)[Math.floor(numbers.length / 2)] as number
}

/** Returns the height of the first member, which is not on the circle, and the greatest height of the others. */
function heightsOf(members: readonly Vivaldi[]): { first: number; highest: number } {
  const [first, ...others] = members.map(({ own }) => own.height)
  return { first: first as number, highest: Math.max(...others) }
}

/** Returns a point on a circle of radius 1. */
function pointAt(at: number): [number, number] {
  const angle = (2 * Math.PI * at) / 25
  return [Math.cos(angle), Math.sin(angle)]
}

const random = new Random(1)

describe('simulations (serf coordinate/performance_test.go)', () => {
  /**
   * `go.median` is the median of the average errors of Go with the seeds 1 to 40. `go.within` is the number of these
   * 40 runs that are within both bounds.
   */
  const cases: {
    title: string
    rtts: RttMatrix
    dimensions?: number
    average: number
    maximum: number
    go: { median: number; within: number }
  }[] = [
    {
      title: 'ten members on a line, 10 ms apart',
      rtts: rttMatrix(10, (one, other) => (other - one) * 0.01),
      average: 0.0031,
      maximum: 0.013,
      go: { median: 0.0025, within: 22 },
    },
    {
      title: 'a grid of five by five, 10 ms apart',
      rtts: rttMatrix(
        25,
        (one, other) => 0.01 * Math.hypot((one % 5) - (other % 5), Math.floor(one / 5) - Math.floor(other / 5)),
      ),
      average: 0.0016,
      maximum: 0.023,
      go: { median: 0.00167, within: 19 },
    },
    {
      title: 'two groups, 1 ms inside and 11 ms across',
      rtts: rttMatrix(25, (one, other) => (one <= 12 === other <= 12 ? 0.001 : 0.011)),
      average: 0.00006,
      maximum: 0.00048,
      go: { median: 0.0000547, within: 31 },
    },
    {
      title: '24 members on a circle and one that is far from all of them, in two dimensions',
      rtts: rttMatrix(25, (one, other) => {
        if (one === 0) return 0.2
        const [[x, y], [u, v]] = [pointAt(one), pointAt(other)]
        return 0.1 * Math.hypot(x - u, y - v)
      }),
      dimensions: 2,
      average: 0.0028,
      maximum: 0.064,
      go: { median: 0.0032, within: 9 },
    },
    {
      title: 'random round-trip times of 100 ms with a deviation of 10 ms',
      rtts: symmetric(rttMatrix(25, () => 0.1 + 0.01 * normal(random))),
      average: 0.075,
      maximum: 0.33,
      go: { median: 0.051, within: 39 },
    },
  ]
  for (const { title, rtts, dimensions, average, maximum, go } of cases) {
    test(title, (t) => {
      const runs = SEEDS.map((seed) => {
        const random = new Random(seed)
        const members = fresh(rtts.length, random, dimensions)
        simulate(members, rtts, 1000, random)
        return { ...errorsOf(members, rtts), ...heightsOf(members) }
      })
      const isHeightRight = (run: (typeof runs)[number]): boolean =>
        dimensions !== 2 || (run.first >= 0.097 && run.highest <= 0.003)
      const within = runs.filter((run) => run.average <= average && run.maximum <= maximum && isHeightRight(run)).length
      const middle = median(runs.map((errors) => errors.average))
      t.diagnostic(`${within} of ${SEEDS.length} runs within the bounds, Go ${go.within} of 40; median ${middle}`)
      assert.ok(within > 0, JSON.stringify(runs))
      assert.ok(middle <= 1.15 * go.median, `${middle}, Go ${go.median}`)
    })
  }

  test('gravity moves a square towards the origin', (t) => {
    const side = 0.5
    const start = [
      [0, 0],
      [0, side],
      [side, side],
      [side, side],
    ]
    const random = new Random(1)
    const members = start.map((vector) => new Vivaldi(new Random(random.uint32()), coordinate(vector)))
    const rtts = rttMatrix(4, (one, other) => (one % 2 === 0 && other % 2 === 0 ? Math.SQRT2 * side : side))
    const offset = (): number => {
      const middle = [0, 1].map((axis) => {
        const places = members.map(({ own }) => own.vector[axis] as number)
        return (Math.min(...places) + Math.max(...places)) / 2
      })
      return Math.hypot(...middle)
    }
    simulate(members, rtts, 1000, random)
    const before = offset()
    simulate(members, rtts, 10_000, random)
    t.diagnostic(`${before.toFixed(4)} s, then ${offset().toFixed(4)} s`)
    assert.ok(offset() <= 0.8 * before)
  })
})

describe('an update', () => {
  const near = coordinate([0.01, 0, 0, 0, 0, 0, 0, 0])

  test('members with equal coordinates move apart in random directions', () => {
    const directions = new Set<string>()
    for (let seed = 1; seed <= 20; seed++) {
      const vivaldi = new Vivaldi(new Random(seed))
      assert.equal(vivaldi.update('m2', freshCoordinate(), 0.02), undefined)
      const { vector, height } = vivaldi.own
      const length = Math.hypot(...vector)
      // The step is 0.25 (force) * 0.5 (equal errors) * 20 ms, minus a little gravity.
      assert.ok(length > 0.002 && length < 0.0026, `${length}`)
      assert.ok(height >= 10e-6)
      directions.add(vector.map((part) => (part / length).toFixed(3)).join())
    }
    assert.equal(directions.size, 20)
  })

  test('ignores a single outlier', () => {
    const [steady, withOutlier] = [1, 2].map(() => new Vivaldi(new Random(1))) as [Vivaldi, Vivaldi]
    for (const rtt of [0.01, 0.01, 0.01]) steady.update('m2', near, rtt)
    for (const rtt of [0.01, 0.01, 9]) withOutlier.update('m2', near, rtt)
    assert.deepEqual(withOutlier.own, steady.own)
  })

  test('does not use earlier round-trip times after remove', () => {
    const [kept, reset] = [1, 2].map(() => new Vivaldi(new Random(1))) as [Vivaldi, Vivaldi]
    for (const vivaldi of [kept, reset]) for (const rtt of [0.01, 0.01]) vivaldi.update('m2', near, rtt)
    reset.remove('m2')
    for (const vivaldi of [kept, reset]) vivaldi.update('m2', near, 5)
    assert.notDeepEqual(reset.own, kept.own)
  })

  test('rejects invalid coordinates without any change', () => {
    const vivaldi = new Vivaldi(new Random(1))
    const before = vivaldi.own
    const invalid: Partial<Coordinate>[] = [
      { vector: [1e308, 0, 0, 0, 0, 0, 0, 0] },
      { vector: [0, 0, 0, 0, 0, 0, 0, -20.1] },
      { height: 21 },
      { height: -1e-9 },
      { adjustment: -21 },
      { error: -0.1 },
      { error: 1.6 },
      { error: Number.POSITIVE_INFINITY },
    ]
    for (const part of invalid) {
      assert.notEqual(vivaldi.update('m2', { ...near, ...part }, 0.01), undefined, JSON.stringify(part))
    }
    assert.notEqual(vivaldi.update('m2', near, Number.NaN), undefined)
    assert.equal(vivaldi.own, before)
  })

  test('rejects a valid coordinate that would move this member too far, without any change', () => {
    const [us, untouched] = [1, 2].map(() => new Vivaldi(new Random(1))) as [Vivaldi, Vivaldi]
    for (const vivaldi of [us, untouched]) {
      for (let round = 0; round < 200; round++) vivaldi.update('m2', near, 0.01)
    }
    const before = us.own
    const [first, ...others] = before.vector as [number, ...number[]]
    // Almost at the same place, but with a great height that the adjustment hides: the height is divided by a tiny
    // distance.
    const adjustment = 1e-5 - 19 - before.height - before.adjustment
    const malicious = coordinate([first + 1.2e-6, ...others], { error: 0, adjustment, height: 19 })
    assert.match(us.update('malicious', malicious, 0.4) ?? '', /would move this member more than 20 s away/)
    assert.equal(us.own, before)
    assert.ok(Math.abs(distance(us.own, near) - 0.01) < 0.001)
    // The rejected update has changed neither the round-trip times nor the adjustments.
    for (const vivaldi of [us, untouched]) vivaldi.update('malicious', near, 0.02)
    for (const vivaldi of [us, untouched]) for (let round = 0; round < 30; round++) vivaldi.update('m2', near, 0.01)
    assert.deepEqual(us.own, untouched.own)
  })

  test('recovers after any number of false coordinates', () => {
    for (const attacks of [5, 20, 60]) {
      const vivaldi = new Vivaldi(new Random(1))
      for (let round = 0; round < attacks; round++) {
        // Valid coordinates at alternating ends of the allowed space, with an error of 0.
        const end = round % 2 === 0 ? 20 : -20
        vivaldi.update('malicious', coordinate(new Array<number>(8).fill(end), { error: 0, height: 20 }), 0.001)
      }
      for (let round = 0; round < 1000; round++) {
        assert.equal(vivaldi.update(`m${round % 10}`, near, 0.02), undefined, `round ${round} after ${attacks} attacks`)
      }
      assert.ok(Math.abs(distance(vivaldi.own, near) - 0.02) < 0.002, `${distance(vivaldi.own, near)} s`)
    }
  })

  test('resets the coordinate if the result is not finite', () => {
    const vivaldi = new Vivaldi(new Random(1), coordinate([1e300, 0, 0, 0, 0, 0, 0, 0]))
    assert.equal(vivaldi.update('m2', near, 0.01), undefined)
    assert.deepEqual(vivaldi.own, freshCoordinate())
  })
})
