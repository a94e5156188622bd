// Chooses the target of each probe. The paper's rule is round-robin (SWIM §4.3): go through the member list, and
// shuffle it after each pass, which we call a round. We add probes out of turn, because in a large cluster, a member's
// turn can be minutes away.

import { isPresent, type MemberRecord } from '../members/member.ts'
import { pingSuspect } from '../ping.ts'
import { isRecentlyLost, nextSeqNo } from '../state.ts'
import type { DetectorState } from './state.ts'

/**
 * Moves on to the next alive or suspect peer in the round, and returns that peer. On the way, it pings one member that
 * has recently died or left (see `isRecentlyLost`). Between two rounds, it reaps dead and left members.
 */
export function advanceRound(state: DetectorState): MemberRecord | undefined {
  let firstLost: MemberRecord | undefined
  const target = state.members.nextInRound(
    (member) => {
      if (isRecentlyLost(state, member)) firstLost ??= member
      return member !== state.self && isPresent(member)
    },
    (member) => releaseIfExpired(state, member),
  )

  // While looking for a target, we may have skipped members that recently died or left. We ping the first of them,
  // without waiting for an ack. Our peers do the same in their own rounds. In total, a member that recently died or
  // left gets about one ping every two probe intervals.
  if (firstLost !== undefined) pingSuspect(state, firstLost, nextSeqNo(state))

  return target
}

/**
 * Returns true if the member list should remove this peer, because the peer died or left more than `gossipToTheDeadMs`
 * ago. In that case, also removes the peer from `sync.tcpOnly`.
 */
function releaseIfExpired({ self, options, sync, now }: DetectorState, member: MemberRecord): boolean {
  if (member === self || isPresent(member)) return false
  if (now - member.changedAt <= options.gossipToTheDeadMs) return false

  sync.tcpOnly.delete(member)
  return true
}

/**
 * Picks a member to probe ahead of the round-robin order, or returns `undefined` to follow that order. There are two
 * reasons to skip ahead, both explained below, and successive calls take turns between them. So call this exactly once
 * for each probe.
 */
export function pickTargetOutOfTurn(state: DetectorState): MemberRecord | undefined {
  const { members, options, self, now } = state
  if (!options.targetedProbes) return undefined

  // With random targets alone, one failure in a hundred goes unnoticed for more than four probe intervals. So all
  // members form a ring, and every other probe goes to our successor on that ring. Each member is then normally probed
  // every two intervals, by its predecessor.
  // Differs (D-105): memberlist probes only in round-robin order.
  state.isSuccessorDue = !state.isSuccessorDue
  if (state.isSuccessorDue) return members.successorOf(self)

  // If a suspicion has outlasted the shortest suspicion timeout, we call the suspect overdue, and probe it now. The
  // suspect may have refuted without our hearing of it, and then the probe brings us the refutation. If the probe fails
  // instead, that confirms the suspicion.
  // Differs (D-21): memberlist waits for the suspect's turn, which can take minutes in a large cluster.
  if (members.suspectCount === 0) return undefined
  const isOverdue = ({ suspicion }: MemberRecord) => suspicion !== undefined && suspicion.ageMs(now) > suspicion.minMs
  return members.sample(1, isOverdue)[0]
}
