// Counts the members of this member's role, for the quorum (quorum.ts).
import type { SerfRecord } from '../../../serf/members.ts'
import type { SerfView } from '../../../serf/serf.ts'
import { isRollcall, type MemberRecord } from '../../../swim/members/member.ts'
import { canOwn, ownRoleOf } from '../possible-owners.ts'

/** The members with this member's role. */
export interface Count {
  /** How many count toward the quorum. */
  readonly responding: number
  /** How many more would count if they responded. */
  readonly unresponsive: number
  /** `expectedMembers`, or more if more members may be running. */
  readonly expected: number
}

/**
 * Counts the members with this member's role. A "lost" member is unresponsive or can't own keys. It may be running on
 * the other side of a partition, so it counts against the quorum.
 * @param isUnresponsive is only called for peers
 */
export function countOwnRole(
  state: SerfView,
  expectedMembers: number,
  now: number,
  isUnresponsive: (peer: MemberRecord) => boolean,
): Count {
  const ownRole = ownRoleOf(state)
  let responding = 0
  let unresponsive = 0
  const lost: SerfRecord[] = []

  for (const record of state.members.recentlyFailed(now)) {
    if (isInstance(record, ownRole)) lost.push(record)
  }

  for (const record of state.members.present()) {
    if (record.status === 'leaving' || !isInstance(record, ownRole)) continue

    if (!canOwn(state, record, now)) {
      lost.push(record)
    } else if (!record.member.isSelf && isUnresponsive(record.swim)) {
      lost.push(record)
      unresponsive++
    } else {
      responding++
    }
  }
  return { responding, unresponsive, expected: Math.max(expectedMembers, responding + mostAtOnce(lost)) }
}

export function hasMajority({ responding, expected }: Count): boolean {
  return 2 * responding > expected
}

export function noMajorityText({ responding, unresponsive, expected }: Count): string {
  const only = (count: number): string => `only ${count} of ${expected} members with its role`
  const rule = 'expectedMembers requires a majority'

  const alive = responding + unresponsive
  if (2 * alive <= expected) return `${only(alive)} are alive, and ${rule}`
  return `${only(responding)} respond, and ${rule}. members() also lists peers that don't respond to its pings`
}

export function peersWithOwnRole(state: SerfView): MemberRecord[] {
  const ownRole = ownRoleOf(state)
  const peers = [...state.members.present()].filter((record) => !record.member.isSelf && isInstance(record, ownRole))
  return peers.map(({ swim }) => swim)
}

/** A Serf agent runs no jobs, so it's no instance of the service, whatever its role. */
function isInstance({ member, swim }: SerfRecord, role: string | undefined): boolean {
  return member.tags.role === role && isRollcall(swim)
}

/**
 * Returns the largest number of the `lost` members that were alive at the same time. The quorum uses this number
 * instead of `lost.length`, because a partition can only separate members that were running together. For example, an
 * instance in a crash loop may appear in `lost` under many names, but it counts only once.
 */
function mostAtOnce(lost: readonly SerfRecord[]): number {
  const changes: { readonly at: number; readonly by: 1 | -1 }[] = []
  for (const { joinedAt, status, deadOrLeftAt } of lost) {
    changes.push({ at: joinedAt, by: 1 })
    if (status === 'failed') changes.push({ at: deadOrLeftAt, by: -1 })
  }
  // Sort by time. If a death and a join have the same time, the death comes first. Otherwise the loop below would count
  // the two members as running at the same time.
  changes.sort((one, other) => one.at - other.at || one.by - other.by)

  let most = 0
  let count = 0
  for (const { by } of changes) {
    count += by
    most = Math.max(most, count)
  }
  return most
}
