// Limits how many machines one round contacts at the same time. Each contact takes a slot, and there are 4 at first.
//
// If a contact hasn't connected after a second, it frees its slot, and the limit grows by one slot. So if the seeds are
// down, 8 more contacts start after a second, 16 more a second later, and then 32 more each second. That way, seeds
// that are down delay the rest only a little.
//
// If a contact has connected, it keeps its slot for longer, and the limit doesn't grow. Its seed is only slow, and more
// connections would make things worse for a cluster that's overloaded.
import type { Driver } from '../../../driver/driver.ts'

const INITIAL_SLOTS = 4
const MAX_SLOTS = 32
/** A contact that hasn't finished after this long is slow, and the round may start another alongside it. */
export const SLOW_MS = 1000
/** A seed may accept our connection and then hang, so we free its slot after `MAX_CHECKS * SLOW_MS` at the latest. */
const MAX_CHECKS = 5

export interface Contact {
  readonly done: Promise<unknown>
  isConnected(): boolean
}

export class ParallelLimit {
  readonly #driver: Pick<Driver, 'after'>
  #slotCount = INITIAL_SLOTS
  /**
   * Maps each contact that holds a slot to the function that cancels its timer. The timer fires after `SLOW_MS`, and
   * decides whether the contact keeps its slot (`#holdSlot`).
   */
  readonly #slotHolders = new Map<Contact, () => void>()
  /** One function for each contact that waits for a slot. Calling it starts the contact. */
  readonly #queue: (() => void)[] = []

  constructor(driver: Pick<Driver, 'after'>) {
    this.#driver = driver
  }

  /**
   * Calls `start` as soon as a slot is free, and resolves then, without waiting for the contact to finish.
   * @param start returns the contact that it has started, or `undefined` if there's nothing to contact
   */
  startWhenFree(start: () => Contact | undefined): Promise<void> {
    return new Promise((resolve) => {
      this.#queue.push(() => {
        const contact = start()
        resolve()
        if (contact === undefined) return

        this.#holdSlot(contact, MAX_CHECKS)
        const release = (): void => this.#releaseSlot(contact)
        contact.done.then(release, release)
      })
      this.#fillFreeSlots()
    })
  }

  #fillFreeSlots(): void {
    while (this.#slotHolders.size < this.#slotCount && this.#queue.length > 0) {
      this.#queue.shift()?.()
    }
  }

  /** Gives a contact a slot for `SLOW_MS`, and then checks whether the contact may keep that slot. */
  #holdSlot(contact: Contact, checksLeft: number): void {
    const cancelCheck = this.#driver.after(SLOW_MS, () => {
      if (!contact.isConnected()) this.#slotCount = Math.min(this.#slotCount + 1, MAX_SLOTS)

      if (contact.isConnected() && checksLeft > 1) this.#holdSlot(contact, checksLeft - 1)
      else this.#releaseSlot(contact)
    })
    this.#slotHolders.set(contact, cancelCheck)
  }

  #releaseSlot(contact: Contact): void {
    const cancelCheck = this.#slotHolders.get(contact)
    cancelCheck?.()
    this.#slotHolders.delete(contact)
    this.#fillFreeSlots()
  }
}
