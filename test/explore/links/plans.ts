// A trial of a partial partition: random links go down and stay down, but every two members still have a path or a
// common helper. Later, one member fails.
import { Random } from '../../../src/base/random.ts'
import type { CutOptions } from '../../../src/sim/faults.ts'
import type { Profile } from '../../../src/swim/options.ts'

/** Cuts the links from each member of one zone to each member of another. */
export interface Cut extends Required<CutOptions> {
  readonly from: string
  readonly to: string
}

export interface PartialPartition {
  readonly seed: number
  /** The members of each zone. With one member per zone, the cuts are single links. */
  readonly zones: Readonly<Record<string, readonly string[]>>
  readonly cuts: readonly Cut[]
  readonly failure: { readonly name: string; readonly how: 'killed' | 'unplugged' | 'hung' }
  readonly profile: Profile
  readonly hasSecretKey: boolean
  readonly hasQuorum: boolean
}

type Network = Pick<PartialPartition, 'zones' | 'cuts'>

export function partialPartitionOf(seed: number): PartialPartition {
  const random = new Random(seed ^ 0x11a45)
  const between = (min: number, max: number): number => min + random.below(max - min + 1)
  const oneOf = <const Item>(...items: Item[]): Item => items[random.below(items.length)]!

  const sizes = oneOf(
    Array.from({ length: between(4, 10) }, () => 1),
    Array.from({ length: between(3, 4) }, (_, index) => between(index === 0 ? 2 : 1, 4)),
  )
  // The names are random, because a member's name decides who probes it most.
  const namesIn = (zone: string, length: number) =>
    Array.from({ length }, () => `${zone}-${random.uint32().toString(16)}`)
  const zones = Object.fromEntries(sizes.map((size, index) => [letter(index), namesIn(letter(index), size)]))

  const names = Object.values(zones).flat()
  const failure = { name: oneOf(...names), how: oneOf('killed', 'unplugged', 'hung') }
  const survivors = names.filter((name) => name !== failure.name)

  // We try the pairs of zones in random order, and skip each cut that would leave two members without a helper.
  const pairs = random.shuffle(pairsOf(random.shuffle(Object.keys(zones))))
  const cuts: Cut[] = []
  const wantedCuts = between(1, pairs.length)
  for (const [from, to] of pairs) {
    const cut: Cut = { from, to, isOneWay: oneOf(false, false, true), kind: oneOf('all', 'all', 'all', 'packets') }
    const network = { zones, cuts: [...cuts, cut] }
    if (cuts.length < wantedCuts && canAllProbe(network, names) && canAllProbe(network, survivors)) cuts.push(cut)
  }

  const profile = oneOf('lan', 'lan', 'wan', 'local')
  return { seed, zones, cuts, failure, profile, hasSecretKey: oneOf(true, false), hasQuorum: oneOf(true, false) }
}

function letter(index: number): string {
  return String.fromCharCode('a'.charCodeAt(0) + index)
}

function pairsOf(items: readonly string[]): [string, string][] {
  return items.flatMap((one, index) => items.slice(index + 1).map((other): [string, string] => [one, other]))
}

/** Returns true if every two of these members can ping each other over UDP, over TCP, or through a third of them. */
function canAllProbe(network: Network, names: readonly string[]): boolean {
  const hasUdp = (one: string, other: string) => cutBetween(network, one, other) === undefined
  return pairsOf(names).every(([one, other]) => {
    const hasPath = cutBetween(network, one, other)?.kind !== 'all'
    return hasPath || names.some((helper) => hasUdp(one, helper) && hasUdp(helper, other))
  })
}

/** Returns the cut between two members, in either direction, because a ping needs both. */
function cutBetween({ zones, cuts }: Network, one: string, other: string): Cut | undefined {
  const leads = ({ from, to }: Cut, start: string, end: string) =>
    zones[from]!.includes(start) && zones[to]!.includes(end)
  return cuts.find((cut) => leads(cut, one, other) || leads(cut, other, one))
}
