// Keeps chance from picking the IP version. A new member advertises the local address of its first connection
// (own-address.ts), and if the seeds have both versions, either can come first. So if the first response comes
// over IPv6, we give IPv4 a chance before we handle that response. The first matching row wins:
//
//   a member in the response has a seed's IPv4 address         ping it there over TCP, and wait for the ack
//   the sender advertises IPv4, and the seeds have IPv4 too    wait for a response from one of those seeds
//   otherwise, the seeds or the cluster have chosen IPv6       go on immediately
//
// An ack or a response over IPv4 then counts as our first connection. We wait for one probe timeout, even if the ping
// fails sooner, because that member may have crashed while other seeds still respond over IPv4. We only ping a seed's
// address, because the user has chosen that network. Any other address can be a member's wrong guess, which only its
// neighbors reach.
//
// Two simpler designs don't work:
//   - A head start for IPv4 leaves a race, because a seed can start between our two attempts. It also delays every
//     join where IPv4 is blocked.
//   - Using only a name's A records fails wherever those can't be reached, as when each machine's IPv4 address belongs
//     to a private network of its own.
import { isIpv4 } from '../../wire/address.ts'
import { type PushPullMember, WireState } from '../../wire/types.ts'
import { awaitAck } from '../failure-detector/awaited-acks.ts'
import { pingOverTcp } from '../failure-detector/indirect-ping.ts'
import { addressOf, isConnected, nextSeqNo } from '../state.ts'
import { wouldLeaveIpv4 } from './own-address.ts'
import { senderOf } from './sender.ts'
import type { AddressState } from './state.ts'

/**
 * Calls `proceed` once we may handle the response to a push/pull, which is normally immediately.
 * @param records the members in the response
 * @param localIp the address of this member on the connection
 */
export function tryIpv4First(
  state: AddressState,
  records: readonly PushPullMember[],
  localIp: Uint8Array | undefined,
  proceed: () => void,
): void {
  if (!wouldLeaveIpv4(state, records, localIp)) {
    proceed()
    return
  }

  const seeds = state.seeds()
  const sender = senderOf(records)
  const seed = records.find((record) => isIpv4Peer(state, record) && seeds.includes(addressOf(state, record)))
  const hasIpv4Sender = sender !== undefined && isIpv4Peer(state, sender)

  if (seed !== undefined) pingSeed(state, seed, { isSender: seed === sender }, proceed)
  else if (hasIpv4Sender && seeds.hasVersion(4)) waitForIpv4Seeds(state, proceed)
  else proceed()
}

/** Whether the record lists another member as alive, at an IPv4 address. */
export function isIpv4Peer({ self }: AddressState, record: PushPullMember): boolean {
  return record.state === WireState.alive && record.name !== self.name && isIpv4(record.addr)
}

/** Pings a seed over TCP, and calls `proceed` when it has acked, or we give up. */
function pingSeed(
  state: AddressState,
  seed: PushPullMember,
  { isSender }: { readonly isSender: boolean },
  proceed: () => void,
): void {
  const { probeTimeoutMs, tcpTimeoutMs } = state.options
  const to = addressOf(state, seed)
  const seqNo = nextSeqNo(state)

  const wait = (): void => {
    awaitAck(state, { acked: proceed, missed }, state.now + probeTimeoutMs, seqNo)
  }

  // If the sender's machine has accepted the connection, the sender is only busy, and the join has to wait for it
  // anyway. But any other member could be hung.
  const missed = (): void => {
    if (isSender && isConnected(state, to, seqNo)) wait()
    else proceed()
  }

  wait()
  pingOverTcp(state, seed.name, to, seqNo, tcpTimeoutMs)
}

/**
 * The sender may be behind a load balancer, or may have guessed the wrong network, so we don't know which IPv4 seed is
 * the sender's. But the join is contacting those seeds too, and if one responds meanwhile, its connection decides.
 */
function waitForIpv4Seeds(state: AddressState, proceed: () => void): void {
  // We send no ping, so this wait always ends with `missed`.
  awaitAck(state, { acked: proceed, missed: proceed }, state.now + state.options.probeTimeoutMs)
}
