// Generates payloads of user events and queries: the results of `packPayload` for unusual values, and malformed
// MessagePack. All random numbers come from the `Random` of the caller.
import type { Random } from '../../src/base/random.ts'
import { packPayload } from '../support/unit/payload-values.ts'
import { joined, mutated, pick, randomBytes } from './mutate.ts'

const TEXTS = [
  '',
  'a',
  'role',
  '__proto__',
  'constructor',
  'toJSON',
  'then',
  'ünïcödé-名前-🦀',
  'x'.repeat(40),
  'y'.repeat(300),
]
const NUMBERS = [
  0,
  -1,
  127,
  128,
  -33,
  65_536,
  2 ** 32,
  2 ** 53,
  -(2 ** 53),
  0.5,
  1e300,
  Number.NaN,
  Number.POSITIVE_INFINITY,
]
const INTEGERS = [0n, 5n, 2n ** 53n + 1n, 2n ** 64n - 1n, -(2n ** 63n)]
/** Values that are incomplete, or whose header has a length that is too large. */
const MALFORMED_VALUES = [
  'c1',
  'c7',
  'd4',
  'd47200',
  'd6ff00000000',
  'dbffffffff',
  'ddffffffff',
  'dfffffffff',
  'de0002',
  '81c0',
  '8190',
  'a1ff',
  'a2c0af',
]

function value(random: Random, depth: number): unknown {
  switch (random.below(depth === 0 ? 6 : 9)) {
    case 0:
      return pick([null, true, false], random)
    case 1:
      return pick(NUMBERS, random)
    case 2:
      return pick(INTEGERS, random)
    case 3:
      return pick(TEXTS, random)
    case 4:
      return randomBytes(random.below(20), random)
    case 5:
      return (random.uint32() | 0) / pick([1, 3], random)
    case 6:
      return Array.from({ length: random.below(random.below(20) === 0 ? 300 : 5) }, () => value(random, depth - 1))
    default:
      return Object.fromEntries(
        Array.from({ length: random.below(random.below(20) === 0 ? 40 : 4) }, () => [
          pick(TEXTS, random),
          value(random, depth - 1),
        ]),
      )
  }
}

function packed(random: Random): Uint8Array {
  return packPayload([value(random, random.below(6))])
}

/** Returns random bytes, or a packed value that is unchanged, deeply nested, cut off, or mutated. */
export function structuredPayload(random: Random): Uint8Array {
  const choice = random.below(20)
  if (choice === 0) return randomBytes(random.below(80), random)
  if (choice <= 2) return packed(random)
  if (choice === 3) return joined(new Uint8Array(random.below(200)).fill(pick([0x91, 0x81], random)), packed(random))
  if (choice === 4)
    return joined(packed(random).slice(0, random.below(8)), Buffer.from(pick(MALFORMED_VALUES, random), 'hex'))
  return mutated(packed(random), random, () => packed(random))
}
