// Converts between `Address` and the hosts and ports of Node.js. On a socket bound to `::`, Node.js uses the form
// `::ffff:a.b.c.d` for IPv4 addresses. `addressOf` returns these addresses with 4 bytes.
import { Address, isIpv4, isWildcard, parseIp } from '../../wire/address.ts'

const MAPPED_PREFIX = '::ffff:'

/** The last result of `addressOf` for each host, because parsing the sender's address takes time for each packet. */
const recent = new Map<string, Address>()
const MAX_RECENT = 1024

/** Returns the address of a peer. Returns `undefined` if Node.js reports none, as for a closed socket. */
export function addressOf(host: string | undefined, port: number | undefined): Address | undefined {
  if (host === undefined || port === undefined) return undefined
  const known = recent.get(host)
  if (known?.port === port) return known
  const ip = parseIp(bareHost(host))
  if (ip === undefined) return undefined
  const address = new Address(ip, port)
  if (recent.size === MAX_RECENT) recent.clear()
  recent.set(host, address)
  return address
}

/**
 * Returns the host to pass to Node.js to send a packet to `to`. Returns `undefined` if a UDP socket that is bound to
 * `local` cannot send to the address family of `to`.
 */
export function sendableHost(local: Uint8Array, to: Address): string | undefined {
  if (local.length === 4) return isIpv4(to.ip) ? to.host : undefined
  if (!isIpv4(to.ip)) return to.host
  return isWildcard(local) ? MAPPED_PREFIX + to.host : undefined
}

/** Removes the interface from a link-local address (`%eth0`), and `::ffff:` from an IPv4 address. */
function bareHost(host: string): string {
  if (host.startsWith(MAPPED_PREFIX) && host.includes('.')) return host.slice(MAPPED_PREFIX.length)
  const zone = host.indexOf('%')
  return zone < 0 ? host : host.slice(0, zone)
}
