// Decides which problems `rollcall members` reports, and contains the texts about them.

import { isAliveOrSuspect } from '../serf/members.ts'
import { type Address, isIpv4, sameEndpoint } from '../wire/address.ts'
import type { ListedMember, MemberList, TcpFailure } from './client.ts'

/** Each problem, and what to do about it. `*` stands for the names of other members. */
export const PROBLEMS = {
  'not-running': {
    what: 'nothing listens at this port',
    todo: 'The process has ended, it listens at another address or port, or a firewall rejects the connection.',
  },
  unreachable: {
    what: 'no answer by TCP or UDP',
    todo: 'The machine is down, or a firewall blocks the port.',
  },
  'no-route': {
    what: 'this machine has no route to this address',
    todo: 'If the other members have no route to it either, set `advertise` so that all members have IPv4 addresses, or all IPv6. Otherwise, run this command on another machine.',
  },
  'tcp-blocked': {
    what: 'UDP works, TCP is blocked',
    todo: 'Allow TCP connections to its port in the firewall.',
  },
  'udp-blocked': {
    what: 'TCP works, UDP is blocked',
    todo: 'Allow UDP from and to its port in the firewall, at least between this machine and the member.',
  },
  'long-packets': {
    what: 'long packets do not arrive',
    todo: 'The network drops them (MTU). Run `sysctl -w net.ipv4.tcp_mtu_probing=1` on all machines.',
  },
  'no-reply': {
    what: 'accepts connections, but does not answer',
    todo: 'The process is stopped, or its event loop is blocked. Look at its CPU usage. Or a proxy accepts the connections.',
  },
  closed: {
    what: 'closes the connection without an answer',
    todo: 'CLUSTER_LABEL is not the label of the cluster, the `allowedCidrs` of the member exclude this machine, or a forwarded port has no process.',
  },
  'closed-after-ack': {
    what: 'answers pings, but closes connections',
    todo: 'Its process may have too many open files. Compare `ls /proc/PID/fd | wc -l` with `ulimit -n` on its machine. Or its `allowedCidrs` exclude this machine, or a proxy closes the connections.',
  },
  encrypted: {
    what: 'the cluster is encrypted',
    todo: 'Set CLUSTER_KEY to its key, or use --keyring FILE.',
  },
  'wrong-key': {
    what: 'the key is wrong',
    todo: 'Set CLUSTER_KEY, or the first key in the file of --keyring, to a key of this member.',
  },
  'not-encrypted': {
    what: 'this member is not encrypted',
    todo: 'If no member is encrypted, unset CLUSTER_KEY and do not use --keyring.',
  },
  'not-a-member': {
    what: 'another program answers',
    todo: 'Check the port. The default port of members is 7946.',
  },
  'no-ack': {
    what: 'no answer by UDP',
    todo: 'TCP was not tried, because many members do not answer. Run this command with the address of this member.',
  },
  'other-member': {
    what: 'has the same address as *',
    todo: 'If it is running, set its option `advertise` to an address of its own. If it has ended, the members notice this within seconds.',
  },
  'local-address': {
    what: 'other machines cannot reach this address',
    todo: 'Set its option `advertise` to an address that the other members can reach.',
  },
  'not-listed': {
    what: 'does not list *',
    todo: 'Its log says why. Usually its option `allowedCidrs` rejects the other member.',
  },
  'old-address': {
    what: 'knows * at an old address',
    todo: 'The other member has restarted at a new address. Members accept it within seconds, Serf agents after about a minute.',
  },
  'listed-as-dead': {
    what: 'considers * dead',
    todo: 'The other member answers this command, but not this member. Look for a firewall between the two. If it has restarted at a new address, Serf agents accept it after about a minute.',
  },
  'other-ip-version': {
    what: 'does not see * as alive: one side has an IPv4 address, the other an IPv6 address',
    todo: 'All members need IPv4 addresses, or all need IPv6 addresses. Change the option `advertise`, or the network of the machine.',
  },
  suspects: {
    what: 'suspects *',
    todo: 'Some member got no answer from the other one. Call `String(cluster.explain(name))` in this process to see which.',
  },
} as const

export type ProblemCode = keyof typeof PROBLEMS

export interface Problem {
  readonly code: ProblemCode
  /** The names of the other members that the problem is about. */
  readonly others: readonly string[]
}

/** A member, with its answers to a ping and to the request for its list. */
export interface Contacted {
  readonly member: ListedMember
  readonly udpMs: number | undefined
  /** Whether the member has acked a short ping, but no long one. */
  readonly losesLongPackets?: boolean
  /** The list that this member has sent, or why it has sent none. `undefined` if no list was requested. */
  readonly tcp?: MemberList | TcpFailure
}

/** Returns the problems of a member.
 *  @param members all members that were contacted
 *  @param canReach whether other machines can reach its address */
export function problemsOf(one: Contacted, members: readonly Contacted[], canReach: boolean): Problem[] {
  return [...answerProblems(one, canReach), ...listProblems(one, members)]
}

/** Returns the problem of a process that has not sent its list.
 *  @param hasAck whether it has acked a ping */
export function tcpProblem(failure: TcpFailure, hasAck: boolean): ProblemCode {
  if (failure === 'refused') return hasAck ? 'tcp-blocked' : 'not-running'
  if (failure === 'no-connection') return hasAck ? 'tcp-blocked' : 'unreachable'
  // A member with another label would not answer pings.
  if (failure === 'closed' && hasAck) return 'closed-after-ack'
  return failure === 'invalid' ? 'not-a-member' : failure
}

function answerProblems(one: Contacted, canReach: boolean): Problem[] {
  const { member, tcp } = one
  if (!shouldAnswer(one)) return []
  if (!canReach) return [{ code: 'local-address', others: [] }]
  if (one.losesLongPackets === true) return [{ code: 'long-packets', others: [] }]
  if (typeof tcp === 'string') return [{ code: tcpProblem(tcp, hasAck(one)), others: [] }]
  if (hasAck(one)) return []
  if (tcp === undefined) return [{ code: 'no-ack', others: [] }]
  const others = [...tcp.values()].filter(
    ({ name, state, address }) => name !== member.name && state === 'alive' && sameEndpoint(address, member.address),
  )
  return [{ code: others.length > 0 ? 'other-member' : 'udp-blocked', others: others.map(({ name }) => name) }]
}

/** Returns the problems in the list of a member: other members that answer, but are not alive in this list. */
function listProblems({ member, tcp }: Contacted, members: readonly Contacted[]): Problem[] {
  if (!isList(tcp)) return []
  const problems = new Map<ProblemCode, string[]>()
  for (const one of members) {
    const { name } = one.member
    if (one.member === member || tcp.get(name)?.state === 'alive' || !hasAck(one)) continue
    const isOtherVersion = isIpv4(one.member.address.ip) !== isIpv4(member.address.ip)
    const code = isOtherVersion ? 'other-ip-version' : listProblem(tcp, one.member)
    problems.set(code, [...(problems.get(code) ?? []), name])
  }
  return [...problems].map(([code, others]) => ({ code, others }))
}

/** Returns why a running member is not alive in a list.
 *  @param member the running member, with the address at which it answers */
function listProblem(list: MemberList, { name, address }: ListedMember): ProblemCode {
  const listed = list.get(name)
  if (listed === undefined) return list.longDead.includes(name) ? 'listed-as-dead' : 'not-listed'
  if (!sameEndpoint(listed.address, address)) return 'old-address'
  return listed.state === 'suspect' ? 'suspects' : 'listed-as-dead'
}

export function shouldAnswer(one: Contacted): boolean {
  return isAliveOrSuspect(one.member) || hasAck(one)
}

export function hasAck({ udpMs }: Contacted): boolean {
  return udpMs !== undefined
}

export function isList(tcp: MemberList | TcpFailure | undefined): tcp is MemberList {
  return typeof tcp === 'object'
}

export interface MemberReport extends Omit<ListedMember, 'state' | 'address'> {
  /** `undefined` if the member died more than about half a minute ago, because lists then contain only its name. */
  readonly address?: Address
  /** The state in the first list that was read. `unlisted` if only other lists have the member. */
  readonly state: ListedMember['state'] | 'unlisted'
  /** The round-trip time over UDP in milliseconds. `undefined` if no ping was acked. */
  readonly udpMs?: number | undefined
  /** The number of alive members in this member's own list. `undefined` if that list was not read. */
  readonly seesAlive?: number | undefined
  /** The owner of the key among the members with the same tag `role`, in this member's own list. `undefined` if no key
   *  was given, or if that list was not read. */
  readonly owner?: string | undefined
  readonly problems: readonly Problem[]
}
