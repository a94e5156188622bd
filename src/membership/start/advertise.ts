// Chooses the address that this member advertises to the others (serf-behaviour §3, steps 4 and 5). If neither the
// option `advertise` nor `bind` sets this address, the host chooses one. If its choice is wrong, a connection with
// another member can correct it (swim/self/own-address.ts).
import { TransportError, type WarningCode } from '../../base/errors.ts'
import type { Host } from '../../driver/host.ts'
import { type Cidr, formatIp, isWildcard, kindOf, NOT_PUBLIC, shortestIp } from '../../wire/address.ts'
import type { ResolvedOptions } from '../options.ts'

interface Advertised {
  readonly ip: Uint8Array
  /**
   * Returns true if `ip` is an address of this machine. Absent if `advertise` or `bind` sets the advertised address,
   * which then never changes.
   */
  readonly isOwnIp?: (ip: Uint8Array) => boolean
  /** The warnings to emit after the start. */
  readonly warnings: readonly { readonly code: WarningCode; readonly message: string }[]
}

/**
 * Returns the ranges of addresses that members may have, or `undefined` if all addresses are allowed. Without
 * `allowedCidrs`, a member that accepts plain text allows only private addresses and those of its machine.
 */
export function allowedRanges(
  { allowedCidrs, keyring, keyringPath, verifyIncoming, advertise, bind }: ResolvedOptions,
  host: Pick<Host, 'ownAddresses'>,
): readonly Cidr[] | undefined {
  const requiresKey = verifyIncoming && (keyring !== undefined || keyringPath !== undefined)
  if (allowedCidrs !== undefined || requiresKey) return allowedCidrs
  const own = [...host.ownAddresses(), advertise?.ip ?? bind.ip].map(shortestIp)
  return [...NOT_PUBLIC, ...own.filter((ip) => kindOf(ip) === 'public').map((ip) => ({ ip, bits: 8 * ip.length }))]
}

/**
 * Returns the address of the option `advertise`, or that of `bind`, or one that the host chooses if `bind` is a
 * wildcard.
 * @throws TransportError if the machine has no address that other members could reach
 */
export async function chooseAdvertised(
  { advertise, bind, keyring, keyringPath }: ResolvedOptions,
  host: Pick<Host, 'reachableAddress' | 'ownAddresses'>,
): Promise<Advertised> {
  const given = advertise?.ip ?? (isWildcard(bind.ip) ? undefined : bind.ip)
  const ip = given ?? (await host.reachableAddress(bind.ip))
  if (ip === undefined) {
    throw new TransportError(`couldn't find an address for ${bind.key} that peers can reach: set 'advertise'`)
  }

  const warnings: Advertised['warnings'][number][] = []
  if (kindOf(ip) === 'public' && keyring === undefined && keyringPath === undefined) {
    const message = `this member advertises the public address ${formatIp(ip)} without encryption, so peers reject it unless it's in their allowedCidrs. Set 'secretKey'`
    warnings.push({ code: 'unencrypted-public', message })
  }

  if (given !== undefined) return { ip, warnings }
  const isOwnIp = (wanted: Uint8Array): boolean => {
    const key = formatIp(wanted)
    const own = host.ownAddresses()
    // Some sandboxes list no address. There, each address counts as an address of this machine.
    return own.length === 0 || own.some((ip) => formatIp(ip) === key)
  }
  return { ip, isOwnIp, warnings }
}
