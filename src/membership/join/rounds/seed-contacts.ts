// The contacts that a group of seeds has in progress. If an address is slow to respond, a later round waits for the
// same contact instead of opening a second connection.
//
// But while a machine is down, TCP waits up to 4 seconds between its attempts to connect. If no other seed is running,
// a seed that comes back in that time starts a second cluster. So such a round also pings the address, and dials again
// if there's an ack.
import type { RequestFailure } from '../../../swim/state.ts'
import type { Address } from '../../../wire/address.ts'
import { contact, pingSeed } from '../contact.ts'
import type { JoinContext } from '../join-context.ts'

interface ContactsSetup {
  /** The name of the member that has to be at each address. By default, any process will do. */
  readonly expectedNames: ReadonlyMap<string, string> | undefined
  hasRunningSeed(): boolean
}

export class SeedContacts {
  readonly #context: JoinContext
  readonly #setup: ContactsSetup
  /** The contacts in progress, by address. */
  readonly #pending = new Map<string, Promise<RequestFailure | undefined>>()
  /** The addresses that we're pinging, or dialing a second time. */
  readonly #redialing = new Set<string>()

  constructor(context: JoinContext, setup: ContactsSetup) {
    this.#context = context
    this.#setup = setup
  }

  /** Contacts an address, or returns the contact that an earlier round still has in progress there. */
  contactOrShare(address: Address, isTrusted: boolean): Promise<RequestFailure | undefined> {
    const { key } = address
    const pending = this.#pending.get(key)
    if (pending !== undefined) {
      void this.#redialIfBack(address, isTrusted)
      return pending
    }

    const started = this.#contact(address, isTrusted).finally(() => this.#pending.delete(key))
    this.#pending.set(key, started)
    return started
  }

  async #redialIfBack(address: Address, isTrusted: boolean): Promise<void> {
    if (!this.#needsRedial(address) || this.#redialing.has(address.key)) return

    this.#redialing.add(address.key)
    const ack = await pingSeed(this.#context, address)
    if (ack !== undefined && this.#needsRedial(address)) {
      await this.#contact(address, isTrusted).catch(() => {
        // A contact rejects only if this member has stopped running.
      })
    }
    this.#redialing.delete(address.key)
  }

  /** Whether our dial is still unanswered, and a new process at that address couldn't find our cluster by itself. */
  #needsRedial(address: Address): boolean {
    const { serf } = this.#context
    return !serf.isSearching && !serf.isConnected(address) && !this.#setup.hasRunningSeed()
  }

  #contact(address: Address, isTrusted: boolean): Promise<RequestFailure | undefined> {
    return contact(this.#context, address, { expectedName: this.#setup.expectedNames?.get(address.key), isTrusted })
  }
}
