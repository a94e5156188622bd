// Limits how many seeds a member contacts at the same time:
//
//   at first                     4
//   no connection for a second   8 more, a second later 16 more, then 32 more each second
//
// So seeds that are down delay the rest only a little. A seed that has accepted the connection is only slow, and more
// connections would make things worse for a cluster that's overloaded.
import type { Driver } from '../../driver/driver.ts'

const FIRST_LIMIT = 4
const MAX_LIMIT = 32
export const SLOW_MS = 1000
/** A seed that has accepted the connection counts for this many times `SLOW_MS`, because it may be hung. */
const CONNECTED_CHECKS = 5

export interface Contact {
  readonly done: Promise<unknown>
  isConnected(): boolean
}

/**
 * Returns a function that begins a contact as soon as the limit allows it, and resolves then. `begin` returns
 * `undefined` if there's nothing to do.
 */
export function parallelLimit(driver: Pick<Driver, 'after'>) {
  const waiting: (() => void)[] = []
  let limit = FIRST_LIMIT
  const counted = new Map<Contact, () => void>()
  const beginNext = (): void => {
    while (counted.size < limit && waiting.length > 0) waiting.shift()?.()
  }

  const release = (contact: Contact): void => {
    counted.get(contact)?.()
    counted.delete(contact)
    beginNext()
  }

  const count = (contact: Contact, checksLeft: number): void => {
    const check = (): void => {
      if (!contact.isConnected()) limit = Math.min(limit + 1, MAX_LIMIT)
      if (contact.isConnected() && checksLeft > 1) count(contact, checksLeft - 1)
      else release(contact)
    }
    counted.set(contact, driver.after(SLOW_MS, check))
  }

  return (begin: () => Contact | undefined): Promise<void> =>
    new Promise((resolve) => {
      waiting.push(() => {
        const contact = begin()
        resolve()
        if (contact === undefined) return
        count(contact, CONNECTED_CHECKS)
        const end = (): void => release(contact)
        contact.done.then(end, end)
      })
      beginNext()
    })
}
