// Warns if a member advertises IPv4, but only IPv6 leads to it. Members prefer IPv4 once one connection has worked that
// way (ip-version.ts), although that may have been to a neighbor on the same machine, and some machines may lack IPv4.
//
// Probes can't tell that from a crash, and helpers can hide it. But a push/pull over IPv6 shows that its sender is
// running, so the sender's machine should accept a connection at the advertised address too.
import { isIpv4 } from '../../wire/address.ts'
import type { PushPullMember } from '../../wire/types.ts'
import { awaitAck } from '../failure-detector/awaited-acks.ts'
import { pingOverTcp } from '../failure-detector/indirect-ping.ts'
import { hasAccepted, isPresent } from '../members/member.ts'
import { ONLY_IPV6_SEEDS } from '../network-advice.ts'
import { addressOf, isConnected } from '../state.ts'
import { isIpv4Peer, senderOf } from './ip-version.ts'
import type { PushPullState } from './state.ts'

/** How long the machine has to accept the connection. That's enough for TCP to repeat a lost SYN. */
const WAIT_INTERVALS = 2

/** We skip the check while this many TCP requests are open, as when many members join at once. */
const MAX_OPEN_REQUESTS = 16

/**
 * Call this for a push/pull that has arrived.
 * @param records the members in the push/pull
 * @param localIp the address of this member on the connection
 */
export function checkIpv4OfSender(
  state: PushPullState,
  records: readonly PushPullMember[],
  localIp: Uint8Array | undefined,
): void {
  const { members, requests, options, delegate, now: startedAt } = state
  if (localIp === undefined || isIpv4(localIp) || !options.tcpPings) return

  const sender = senderOf(records)
  if (sender === undefined || !isIpv4Peer(state, sender)) return

  const { name } = sender
  const to = addressOf(state, sender)
  if (!state.seeds().includes(to) || requests.size >= MAX_OPEN_REQUESTS) return

  const missed = (): void => {
    // The sender may have exited since, or switched to IPv6.
    const member = members.at(to)
    if (member?.name !== name || !isPresent(member)) return
    if (hasAccepted(member, startedAt) || isConnected(state, to)) return

    const problem = `${name} responds over IPv6, but not at ${to.key}, which it advertises`
    delegate.warn('member-unreachable', `${problem}. ${ONLY_IPV6_SEEDS}`)
  }

  const seqNo = awaitAck(state, { acked: () => {}, missed }, startedAt + WAIT_INTERVALS * options.probeIntervalMs)
  pingOverTcp(state, name, to, seqNo, options.tcpTimeoutMs)
}
