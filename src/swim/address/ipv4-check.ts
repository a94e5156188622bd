// Warns if a member advertises IPv4, but only IPv6 leads to it. Members prefer IPv4 once one connection has worked that
// way (ip-version.ts), although that may have been to a neighbor on the same machine, and some machines may lack IPv4.
// Probes can't tell that from a crash, and helpers can hide it. But a push/pull over IPv6 gives us a second address of
// its sender, so we can compare the two:
//
//   TCP ping over IPv4 ─► no connection ─► ping over IPv6 ─► ack ─► warning
import { Address, isIpv4, whyOutside } from '../../wire/address.ts'
import { encodeSwimMessage } from '../../wire/messages/swim-messages.ts'
import type { PushPullMember } from '../../wire/types.ts'
import { awaitAck } from '../failure-detector/awaited-acks.ts'
import { pingOverTcp } from '../failure-detector/indirect-ping.ts'
import { hasAccepted } from '../members/member.ts'
import { ONLY_IPV6_SEEDS } from '../network-advice.ts'
import { addressOf, isConnected } from '../state.ts'
import { isIpv4Peer } from './ip-version.ts'
import { senderOf } from './sender.ts'
import type { AddressState } from './state.ts'

/** How long the machine has to accept the connection. That's enough for TCP to repeat a lost SYN. */
const WAIT_INTERVALS = 2

/** We skip the check while this many TCP requests are open, as when many members join at once. */
const MAX_OPEN_REQUESTS = 16

/**
 * Call this for a push/pull that has arrived.
 * @param records the members in the push/pull
 * @param remote the other end of the connection
 */
export function checkIpv4OfSender(state: AddressState, records: readonly PushPullMember[], remote: Address): void {
  const { members, requests, options, allowedCidrs, now: startedAt } = state
  if (isIpv4(remote.ip) || !state.seeds().hasVersion(4)) return
  if (!options.tcpPings || requests.size >= MAX_OPEN_REQUESTS) return

  const sender = senderOf(records)
  if (sender === undefined || !isIpv4Peer(state, sender)) return

  const { name } = sender
  const advertised = addressOf(state, sender)
  if (whyOutside(allowedCidrs, advertised.ip) !== undefined) return

  const missed = (): void => {
    // The sender may have switched to IPv6 since, or may only be too busy to ack.
    const member = members.at(advertised)
    if (member?.name !== name) return
    if (hasAccepted(member, startedAt) || isConnected(state, advertised)) return

    warnIfRunning(state, name, advertised, new Address(remote.ip, advertised.port))
  }

  const seqNo = awaitAck(state, { acked: () => {}, missed }, startedAt + WAIT_INTERVALS * options.probeIntervalMs)
  pingOverTcp(state, name, advertised, seqNo, options.tcpTimeoutMs)
}

/** The sender may have exited right after its push/pull, so we warn only if its IPv6 address still acks. */
function warnIfRunning(state: AddressState, name: string, advertised: Address, overIpv6: Address): void {
  const problem = `${name} responds over IPv6, but not at ${advertised.key}, which it advertises`
  const acked = (): void => state.delegate.warn('member-unreachable', `${problem}. ${ONLY_IPV6_SEEDS}`)
  const seqNo = awaitAck(state, { acked }, state.now + state.options.probeTimeoutMs)

  // A normal ping asks for the ack at our advertised address, which may be IPv4 too, so we leave that address out. We
  // also leave out the peer's name, because a named ping would make it believe that its advertised address works.
  const ping = encodeSwimMessage({ type: 'ping', seqNo, node: '', sourceAddr: null, sourcePort: 0, sourceNode: '' })
  state.outbox.push({ kind: 'packet', to: overIpv6, parts: [ping], crc: false })
}
