// Chooses the address that this member advertises to its peers (serf-behaviour §3, steps 4 and 5), and the address
// ranges that it accepts peers from. If neither `advertise` nor `bind` names the address to advertise, the `Host` picks
// one. If the `Host` picks wrongly, a connection with a peer can correct the address (swim/address/own-address.ts).
import { TransportError } from '../../base/errors.ts'
import type { Host } from '../../driver/host.ts'
import { type Cidr, formatIp, isWildcard, kindOf, NOT_PUBLIC, shortestIp } from '../../wire/address.ts'
import type { ResolvedOptions } from '../options.ts'
import type { StartWarning } from './warnings.ts'

interface Advertised {
  readonly ip: Uint8Array
  /**
   * Returns true if an IP belongs to this machine. It's used to correct a wrong advertised address. Absent if the user
   * has set the address with `advertise` or `bind`, because then the address never changes.
   */
  readonly isOwnIp?: (ip: Uint8Array) => boolean
  /** The warnings to emit after the start. */
  readonly warnings: readonly StartWarning[]
}

/**
 * Returns the IP address to advertise. The `advertise` option comes first, then `bind`. If `bind` is a wildcard such as
 * `0.0.0.0`, the `Host` picks one of this machine's addresses.
 * @throws TransportError if the machine has no address that peers could reach
 */
export async function chooseAdvertised(
  { advertise, bind, keyring, keyringPath }: ResolvedOptions,
  host: Pick<Host, 'reachableAddress' | 'ownAddresses'>,
): Promise<Advertised> {
  const configuredIp = advertise?.ip ?? (isWildcard(bind.ip) ? undefined : bind.ip)
  const ip = configuredIp ?? (await host.reachableAddress(bind.ip))
  if (ip === undefined) {
    throw new TransportError(`couldn't find an address for ${bind.key} that peers can reach: set 'advertise'`)
  }

  const hasSecretKey = keyring !== undefined || keyringPath !== undefined
  const warnings = kindOf(ip) === 'public' && !hasSecretKey ? [unencryptedPublicWarning(ip)] : []

  if (configuredIp !== undefined) return { ip, warnings }
  return { ip, isOwnIp: (candidate) => belongsToMachine(candidate, host), warnings }
}

function unencryptedPublicWarning(ip: Uint8Array): StartWarning {
  const problem = `this member advertises the public address ${formatIp(ip)} without encryption`
  const result = "so peers reject it unless it's in their allowedCidrs"
  return { code: 'unencrypted-public', message: `${problem}, ${result}. Set 'secretKey'` }
}

function belongsToMachine(ip: Uint8Array, host: Pick<Host, 'ownAddresses'>): boolean {
  const ipText = formatIp(ip)
  const ownIps = host.ownAddresses()

  // Some sandboxes don't list any of the machine's addresses. There, we assume that every address is the machine's.
  if (ownIps.length === 0) return true
  return ownIps.some((ownIp) => formatIp(ownIp) === ipText)
}

/**
 * Returns the address ranges that members may be in, or `undefined` if any address is allowed. If `allowedCidrs` isn't
 * set and this member accepts unencrypted traffic, we allow only private addresses, this machine's addresses, and the
 * IP in the `advertise` option (or else in `bind`).
 */
export function allowedRanges(
  { allowedCidrs, keyring, keyringPath, verifyIncoming, advertise, bind }: ResolvedOptions,
  host: Pick<Host, 'ownAddresses'>,
): readonly Cidr[] | undefined {
  if (allowedCidrs !== undefined) return allowedCidrs

  const hasSecretKey = keyring !== undefined || keyringPath !== undefined
  if (hasSecretKey && verifyIncoming) return undefined

  const ownIps = [...host.ownAddresses(), advertise?.ip ?? bind.ip].map(shortestIp)
  const ownPublicIps = ownIps.filter((ip) => kindOf(ip) === 'public')
  const singleAddressRanges = ownPublicIps.map((ip) => ({ ip, bits: 8 * ip.length }))
  return [...NOT_PUBLIC, ...singleAddressRanges].map((range) => ({ ...range, isDefault: true }))
}
