// What the records of a push/pull say about the member that has sent it.
import { isIpv4 } from '../../wire/address.ts'
import type { PushPullMember } from '../../wire/types.ts'
import { isRollcall } from '../members/member.ts'

/**
 * Returns the sender's own record, if we can tell which that is. A rollcall member puts it first, but if the push/pull
 * may be a Serf agent's, the order is random. The empty fetch stage has no record, because its sender hasn't chosen an
 * address yet.
 */
export function senderOf(records: readonly PushPullMember[]): PushPullMember | undefined {
  return records.every(isRollcall) ? records[0] : undefined
}

/** Whether the sender advertises an IPv6 address. If any record could be the sender's, all of them have to. */
export function isSenderIpv6(records: readonly PushPullMember[]): boolean {
  const sender = senderOf(records)
  const candidates = sender === undefined ? records : [sender]
  return candidates.length > 0 && candidates.every(({ addr }) => !isIpv4(addr))
}
