// Decides which addresses mean this member, and which are on its machine. That matters when a machine runs several
// processes, as under PM2 or node:cluster. They have to find each other, but that mustn't hide a failure to find the
// other machines.
import { sameBytes } from '../../base/bytes.ts'
import { Address, isIpv4, isWildcard, kindOf, parseAddress, sameEndpoint, whyOutside } from '../../wire/address.ts'
import type { JoinContext } from './join-context.ts'

/** What we need to know about a seed, apart from its IP addresses. */
export interface ResolvedSeed {
  /** The seed as the application passed it, if it's a host name. `undefined` if it's an IP address. */
  readonly hostNameSeed: string | undefined
  readonly ports: readonly number[]
}

/** Reads the machine's IP addresses once, which takes a system call. They can change, so keep it for a round at most. */
export class OwnMachine {
  readonly #context: JoinContext
  readonly #interfaceIps: readonly Uint8Array[]

  constructor(context: JoinContext) {
    this.#context = context
    this.#interfaceIps = context.host.ownAddresses()
  }

  /**
   * True if the member list has nobody on another machine, not even a member that's dead or has left. This member may
   * then be cut off from its cluster, however many peers it has.
   */
  hostsAllKnownMembers(): boolean {
    return this.#context.serf.members().every(({ address }) => this.hasAddress(address))
  }

  /** Whether an `ip:port` is on this machine. False for any other string, such as a host name. */
  hasAddress(address: string): boolean {
    const ip = parseAddress(address)?.ip
    return ip !== undefined && (this.#isLocal(ip) || this.#isNatIp(ip))
  }

  /** Whether a seed that has resolved to `ip` means this member. */
  meansSelf(ip: Uint8Array, { hostNameSeed, ports }: ResolvedSeed): boolean {
    // A machine's own host name often resolves to a local address other than `bind`, such as 127.0.1.1 on Debian. Such
    // a seed still means this member.
    const isOwnHostName = hostNameSeed !== undefined && this.#isLocal(ip) && ports.includes(this.#context.bound.port)
    return isOwnHostName || ports.some((port) => this.isSelf(new Address(ip, port)))
  }

  /** Whether an address is this member's own: the bound one, the advertised one, or one that a wildcard bind covers. */
  isSelf(address: Address): boolean {
    const { serf, bound } = this.#context
    if (sameEndpoint(address, bound) || sameEndpoint(address, serf.address)) return true
    if (!isWildcard(bound.ip) || address.port !== bound.port) return false

    // A bind to `0.0.0.0` doesn't cover `::1`, but we count that too.
    return this.#listensAt(address.ip) || kindOf(address.ip) === 'loopback'
  }

  /**
   * Returns an IP address at which we can reach the other processes in this member's port range, preferably one of
   * `seedIps`. We assume that they listen where this member does. `undefined` if `allowedCidrs` leaves no such address.
   */
  portRangeIp(seedIps: readonly Uint8Array[]): Uint8Array | undefined {
    const { serf, bound, options } = this.#context
    const allowedIps = [...seedIps, bound.ip, serf.address.ip, ...this.#interfaceIps].filter(
      (ip) => whyOutside(options.allowedCidrs, ip) === undefined,
    )

    // Behind NAT, the outside address may not work from the inside, so a search prefers the inside address. But no
    // member is ever listed there, so later rounds would contact it forever. For those, the outside address is enough.
    const isEnough = (ip: Uint8Array): boolean => this.#listensAt(ip) || (this.#isNatIp(ip) && !serf.isSearching)
    return allowedIps.find(isEnough) ?? allowedIps.find((ip) => this.#isNatIp(ip))
  }

  #listensAt(ip: Uint8Array): boolean {
    const { bound } = this.#context
    if (!isWildcard(bound.ip)) return sameBytes(ip, bound.ip)

    // A bind to `::` covers every local address, and a bind to `0.0.0.0` covers the IPv4 ones.
    return this.#isLocal(ip) && (isIpv4(ip) || !isIpv4(bound.ip))
  }

  /** Whether this member advertises `ip` although no interface has it, as with the outside address of a NAT. */
  #isNatIp(ip: Uint8Array): boolean {
    return sameBytes(ip, this.#context.serf.address.ip) && !this.#isLocal(ip)
  }

  #isLocal(ip: Uint8Array): boolean {
    return kindOf(ip) === 'loopback' || this.#interfaceIps.some((interfaceIp) => sameBytes(interfaceIp, ip))
  }
}
