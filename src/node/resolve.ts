// Resolves host names with the system's resolver, which also reads /etc/hosts. Such a lookup cannot be cancelled, and
// keeps the process alive until it ends. Lookups of `dns.Resolver` can be cancelled, but do not read that file. Results
// are not cached, because the addresses of seeds can change. The caller sets the time limit.
//
// Node.js runs only two such lookups at a time in a process. All instances of rollcall together run only one. If the
// name server does not answer, the application can thus still do its own lookups.
import { lookup } from 'node:dns/promises'
import { untilAborted } from '../base/abort.ts'
import { TransportError } from '../base/errors.ts'
import { parseIp } from '../wire/address.ts'
import { codeOf } from './socket-errors.ts'

/** Returns all addresses of a name, as text. */
type Lookup = (name: string, options: { all: true }) => Promise<readonly { readonly address: string }[]>

/** Resolves when the latest lookup has ended, even if its signal was aborted before. */
let latest: Promise<unknown> = Promise.resolve()

/**
 * Returns all addresses of `name` without duplicates, in the order of the resolver. If `name` is an IP address,
 * returns this address. Rejects with a `TransportError` if there is no address, and with the signal's reason if
 * `signal` is aborted first. If the lookup has not begun by then, it never starts.
 */
export async function resolveName(
  name: string,
  signal?: AbortSignal,
  lookupAll: Lookup = lookup,
): Promise<readonly Uint8Array[]> {
  signal?.throwIfAborted()
  const literal = parseIp(name)
  if (literal !== undefined) return [literal]
  const lookingUp = latest.then(() => {
    signal?.throwIfAborted()
    return addressesOf(name, lookupAll)
  })
  latest = lookingUp.catch(() => {})
  const found = [...(await untilAborted(lookingUp, signal))].flatMap((text) => parseIp(text) ?? [])
  if (found.length === 0) throw new TransportError(`can't resolve ${JSON.stringify(name)}: no addresses found`)
  return found
}

async function addressesOf(name: string, lookupAll: Lookup): Promise<ReadonlySet<string>> {
  try {
    const results = await lookupAll(name, { all: true })
    return new Set(results.map(({ address }) => address))
  } catch (cause) {
    throw new TransportError(`can't resolve ${JSON.stringify(name)}: ${codeOf(cause)}`, cause)
  }
}
