// How tasks and checks ask who may own keys, and how often. ownership.ts gives the answers.
import type { Member } from '../../serf/members.ts'
import type { OwnerFilter } from './key-owner.ts'

/** The time between two checks of who owns the keys. */
export const CHECK_MS = 200

/**
 * The current time and `Driver.pausedMs`. We read them once, and reuse them for the rest of that event loop turn. No
 * messages arrive while the event loop is blocked. If every `isOwner` call read the clock again, a long turn would look
 * like silence from the peers. This member would then consider itself cut off, and lose its keys in the middle of the
 * turn. ownership.ts says when a turn ends.
 */
export interface Turn {
  readonly now: number
  readonly pausedMs: number
}

export interface CandidateOptions {
  /** Whether to emit the warning `owners-unknown` if this member can't tell who owns keys. */
  readonly warns: boolean
  /** Whether `tags` selects Serf agents even if it asks for none of their tags. */
  readonly includesAgents?: boolean
}

/** The methods of `Ownership` that tasks and checks call. Importing that class would create an import cycle. */
export interface Candidates {
  possibleOwners(filter: OwnerFilter | undefined, options: CandidateOptions, turn: Turn): readonly Member[]
  stoppingMembers(filter: OwnerFilter | undefined, turn: Turn): readonly Member[]
  peekTurn(): Turn
}
