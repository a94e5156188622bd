// Converts between our `Address` and the host strings and ports that Node.js uses. On a socket bound to `::`, Node.js
// writes an IPv4 address in its IPv4-mapped form, `::ffff:a.b.c.d`. `addressOf` turns that into a plain 4-byte address.
import { Address, canSendTo, isIpv4, parseIp } from '../../wire/address.ts'

const MAPPED_PREFIX = '::ffff:'

/** Caches the last result of `addressOf` for each host, so that we needn't parse the sender of every packet. */
const recent = new Map<string, Address>()
const MAX_RECENT = 1024

/** Returns the address of a peer. Returns `undefined` if Node.js reports none, as for a closed socket. */
export function addressOf(host: string | undefined, port: number | undefined): Address | undefined {
  if (host === undefined || port === undefined) return undefined

  const cached = recent.get(host)
  if (cached?.port === port) return cached

  const ip = parseIp(bareHost(host))
  if (ip === undefined) return undefined
  const address = new Address(ip, port)

  if (recent.size === MAX_RECENT) recent.clear()
  recent.set(host, address)
  return address
}

/**
 * Returns the host string that Node.js needs to send a packet to `to`. `local` is the IP address of our UDP socket.
 * Returns `undefined` if that socket can't send to the address family of `to`.
 */
export function sendableHost(local: Uint8Array, to: Address): string | undefined {
  if (!canSendTo(local, to.ip)) return undefined
  return local.length === 16 && isIpv4(to.ip) ? MAPPED_PREFIX + to.host : to.host
}

/** Removes the interface from a link-local address (`%eth0`), and `::ffff:` from an IPv4 address. */
function bareHost(host: string): string {
  if (host.startsWith(MAPPED_PREFIX) && host.includes('.')) return host.slice(MAPPED_PREFIX.length)
  const zone = host.indexOf('%')
  return zone < 0 ? host : host.slice(0, zone)
}
