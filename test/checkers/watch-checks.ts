// Adds up what `watch` reports, as an application would, and compares the result with `members()`.
import type { Member, MemberFilter, Membership } from '../../src/index.ts'
import { InvariantError } from './invariants.ts'

const FILTERS: readonly MemberFilter[] = [
  { state: 'alive', ready: true },
  { state: ['alive', 'suspect', 'leaving'], ready: false },
  { state: 'all', ready: 'all' },
]

/** Returns a function to call after every step. It throws an `InvariantError`. */
export function watchChecks(observer: string, membership: Membership): () => void {
  let problem: string | undefined
  const copies = FILTERS.map((filter) => {
    const copy = new Map<string, Member>()
    const replace = (name: string, previous: Member | undefined, next: Member | undefined): void => {
      if (copy.get(name) !== previous) problem ??= `a change of ${name} doesn't follow from the last one`
      if (next === undefined) copy.delete(name)
      else copy.set(name, next)
    }
    membership.watch(filter, ({ peers, added, removed, updated }) => {
      for (const peer of removed) replace(peer.name, peer, undefined)
      for (const peer of added) replace(peer.name, undefined, peer)
      for (const { member, previous } of updated) replace(member.name, previous, member)
      if (!hasExactly(copy, peers)) problem ??= "the changes don't add up to `peers`"
    })
    return { filter, copy }
  })
  return () => {
    if (membership.status === 'closed') return
    for (const { filter, copy } of copies) {
      const peers = membership.members(filter).filter(({ isSelf }) => !isSelf)
      if (!hasExactly(copy, peers)) problem ??= `watch(${JSON.stringify(filter)}) differs from members()`
    }
    if (problem !== undefined) throw new InvariantError('watch-matches-members', observer, problem)
  }
}

function hasExactly(copy: ReadonlyMap<string, Member>, peers: readonly Member[]): boolean {
  return copy.size === peers.length && peers.every((peer) => isSame(copy.get(peer.name), peer))
}

/** A new incarnation alone isn't reported. */
function isSame(one: Member | undefined, other: Member | undefined): boolean {
  const describe = (member?: Member) => JSON.stringify([member?.state, member?.isReady, member?.address, member?.tags])
  return one === other || describe(one) === describe(other)
}
