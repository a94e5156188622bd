// A trial of the quorum: a partition cuts off a minority of the workers, which set `expectedMembers`, and later heals.
// All times are in probe intervals.
import { Random } from '../../../src/base/random.ts'
import type { Profile } from '../../../src/swim/options.ts'

export type Side = 'minority' | 'majority'

/** What happens during the partition: a worker is killed and restarted, or one joins under a new name. */
export interface Change {
  readonly kind: 'restart' | 'join'
  readonly side: Side
  /** The time since the partition began. */
  readonly at: number
}

export interface Partition {
  readonly seed: number
  /** How many workers each side has at first. `expectedMembers` is their sum. */
  readonly workers: Readonly<Record<Side, number>>
  /** How many members of another role each side has. */
  readonly others: Readonly<Record<Side, number>>
  /** Which traffic is lost. */
  readonly drops: 'both ways' | 'to the minority' | 'from the minority'
  readonly duration: number
  readonly changes: readonly Change[]
  readonly profile: Profile
  readonly hasSecretKey: boolean
  /** `maxOutageMs`, in probe intervals. */
  readonly maxOutage: number
}

export function partitionOf(seed: number): Partition {
  const random = new Random(seed)
  const between = (min: number, max: number): number => min + random.below(max - min + 1)
  const oneOf = <const Item>(...items: Item[]): Item => items[random.below(items.length)]!

  const size = between(3, oneOf(5, 10, 10, 30))
  const minority = between(1, Math.floor((size - 1) / 2))
  const majority = size - minority
  const hasOthers = oneOf(false, false, true)

  const changes: Change[] = []
  for (const at of [between(1, 8), between(12, 20)]) {
    const change: Change = { kind: oneOf('restart', 'join'), side: oneOf('minority', 'majority'), at }
    const isWanted = oneOf(true, false)
    if (isWanted && keepsMajority({ minority, majority }, [...changes, change])) changes.push(change)
  }

  return {
    seed,
    workers: { minority, majority },
    others: { minority: hasOthers ? between(0, 4) : 0, majority: hasOthers ? between(0, 4) : 0 },
    drops: oneOf('both ways', 'both ways', 'to the minority', 'from the minority'),
    // The long partitions outlast the minute for which dead members count.
    duration: oneOf(40, 40, 40, 100),
    changes,
    profile: oneOf('lan', 'lan', 'wan', 'local'),
    hasSecretKey: oneOf(true, false),
    maxOutage: oneOf(0, 0, 0, 10),
  }
}

/** Returns true if the majority, and only the majority, is large enough for a quorum throughout these changes. */
function keepsMajority({ minority, majority }: Partition['workers'], changes: readonly Change[]): boolean {
  const joined = changes.filter(({ kind, side }) => kind === 'join' && side === 'minority').length
  const down = changes.some(({ kind, side }) => kind === 'restart' && side === 'majority') ? 1 : 0
  const expected = minority + majority
  return 2 * (minority + joined) <= expected && 2 * (majority - down) > expected + joined
}
