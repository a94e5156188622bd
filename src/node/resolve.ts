// Resolves hostnames with the system's resolver. Its lookups can't be cancelled, and they keep the process alive until
// they finish. `dns.Resolver` can cancel lookups, but we don't use it, because it doesn't read /etc/hosts. We cache
// nothing, because the addresses of seeds can change. The caller is responsible for the timeout.
//
// Node.js runs only two system lookups at a time per process. We take just one of those two slots: our lookups run one
// after another, in a queue that every `Membership` shares. So if our lookup hangs, the application still has a slot.
import { lookup } from 'node:dns/promises'
import { untilAborted } from '../base/abort.ts'
import { TransportError } from '../base/errors.ts'
import { parseIp } from '../wire/address.ts'
import { codeOf } from './socket-errors.ts'

/** The part of `dns.lookup` that we use: it returns all addresses of a name, as strings. */
type Lookup = (name: string, options: { all: true }) => Promise<readonly { readonly address: string }[]>

/** Resolves when the last lookup in the queue has finished, even if that lookup's caller gave up earlier. */
let queueTail: Promise<unknown> = Promise.resolve()

/**
 * Returns all addresses of `name` without duplicates, in the order of the resolver. If `name` is an IP address,
 * returns this address. Rejects with a `TransportError` if there is no address, and with the signal's reason if
 * `signal` is aborted first. A lookup that's still queued at that point never starts.
 */
export async function resolveName(
  name: string,
  signal?: AbortSignal,
  lookupAll: Lookup = lookup,
): Promise<readonly Uint8Array[]> {
  signal?.throwIfAborted()
  const literal = parseIp(name)
  if (literal !== undefined) return [literal]

  const lookingUp = queueTail.then(() => {
    signal?.throwIfAborted()
    return lookUpAddresses(name, lookupAll)
  })
  queueTail = lookingUp.catch(() => {})

  const addresses = await untilAborted(lookingUp, signal)
  const found = [...addresses].flatMap((text) => parseIp(text) ?? [])
  if (found.length === 0) throw new TransportError(`can't resolve ${JSON.stringify(name)}: no addresses found`)
  return found
}

async function lookUpAddresses(name: string, lookupAll: Lookup): Promise<ReadonlySet<string>> {
  try {
    const results = await lookupAll(name, { all: true })
    return new Set(results.map(({ address }) => address))
  } catch (cause) {
    throw new TransportError(`can't resolve ${JSON.stringify(name)}: ${codeOf(cause)}`, cause)
  }
}
