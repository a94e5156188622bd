// Which member event can follow which state. member-checks.ts rejects any other, test/package/docs.test.ts compares the
// table with docs/reference/events.md#transitions, and test/sim/discovery/member-events.test.ts causes each transition.
import type { MemberEvent, MemberState } from '../../src/index.ts'

/** A peer is `unlisted` before its first `member-join`, and after `member-reap`. */
export type PreviousState = MemberState | 'unlisted'

interface Transition {
  readonly event: MemberEvent['type']
  readonly from: readonly PreviousState[]
  /** The event's `member.state`. */
  readonly to: MemberState | 'unchanged'
}

export const TRANSITIONS: readonly Transition[] = [
  { event: 'member-join', from: ['unlisted', 'dead', 'left'], to: 'alive' },
  { event: 'member-join', from: ['unlisted'], to: 'leaving' },
  { event: 'member-suspect', from: ['alive', 'leaving'], to: 'suspect' },
  { event: 'member-recover', from: ['suspect', 'leaving'], to: 'alive' },
  { event: 'member-dead', from: ['alive', 'suspect'], to: 'dead' },
  { event: 'member-leaving', from: ['alive', 'suspect'], to: 'leaving' },
  { event: 'member-left', from: ['alive', 'suspect', 'leaving'], to: 'left' },
  { event: 'member-left', from: ['dead'], to: 'left' },
  // A suspect's new tags arrive in a message that also refutes the suspicion, so `member-recover` comes first.
  { event: 'member-update', from: ['alive', 'leaving'], to: 'unchanged' },
  { event: 'member-reap', from: ['dead', 'left'], to: 'unchanged' },
]

/** Returns the states that a peer can have in this event. There are none if the event can't follow `previous`. */
export function statesAfter(previous: PreviousState, event: MemberEvent['type']): PreviousState[] {
  const rows = TRANSITIONS.filter((row) => row.event === event && row.from.includes(previous))
  return rows.map(({ to }) => (to === 'unchanged' ? previous : to))
}
