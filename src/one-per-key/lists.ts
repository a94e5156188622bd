// The two lists of keys between this member and one peer. directory.ts explains what they promise.
//
//   reader ──list──►  ◄──a page of open keys──
//          ──more──►  ◄──the next page──              until the list is complete
//          ──more──►  ◄──keys that have closed──      a long poll, until the list is empty
//
// Nothing is ever added to a complete list, and in a cluster without changes, all lists are empty.
import type { Kind } from './kind.ts'

/** A long poll gets an empty page after this long. */
export const POLL_MS = 5000
/** How long a list can be missing before there's a warning. */
const WARN_MS = 15_000
/** A page ends after this many characters. Each key that was looked at counts as `KEY_OVERHEAD` more. */
const PAGE_LENGTH = 100_000
const KEY_OVERHEAD = 16

/** The objects on this member. */
export interface Holder {
  readonly entries: ReadonlyMap<string, { readonly openedAt: number }>
  /** Closes an object immediately, without saving it. */
  drop(key: string, reason: string): void
  dropAll(reason: string): void
}

interface FirstRequest {
  readonly type: 'list'
  readonly roster: readonly string[]
  /** True if the reader has no objects. The request then counts as its own list, so a new member that accepts no
   *  connections blocks only its own share of the keys. This relies on requests arriving in order. */
  readonly isEmpty: boolean
}

interface NextRequest {
  readonly type: 'more'
  /** Keys on the last page of which the reader has a newer copy. */
  readonly outdated: readonly string[]
}

export type ListRequest = FirstRequest | NextRequest

interface Page {
  /** Each key with the milliseconds since its `open` began. */
  readonly opened: readonly (readonly [string, number])[]
  readonly closed: readonly string[]
  readonly isComplete: boolean
}

/** The list that this member is sending. */
interface OwnList {
  /** The keys that haven't been looked at. Absent once the list is complete. */
  rest: Iterator<string, undefined> | undefined
  /** The keys that were sent and are still open. */
  readonly sent: Set<string>
  readonly closed: string[]
  /** Ends the long poll. */
  wake?: () => void
}

export interface ListsSetup {
  roster(): readonly string[]
  theyOutrank(key: string): boolean
  /** Resolves to a page, or to nothing if the request failed or was refused. */
  call(request: ListRequest): Promise<unknown>
  /** Called when the peer has sent its complete list. */
  received(): void
}

export class Lists {
  /** The peer's list, once it's complete. */
  theirs: Set<string> | undefined
  readonly #kind: Kind
  readonly #peer: string
  readonly #holder: Holder
  readonly #setup: ListsSetup
  #own: OwnList | undefined
  /** Counts the calls of `read` and `stop`. Each one ends the `read` before it. */
  #reads = 0

  constructor(kind: Kind, peer: string, holder: Holder, setup: ListsSetup) {
    this.#kind = kind
    this.#peer = peer
    this.#holder = holder
    this.#setup = setup
  }

  /** Forgets the peer's list, reads it again, and follows it until it's empty. After a failed request it starts over,
   *  but a complete list stays in force meanwhile. */
  async read(): Promise<void> {
    const read = ++this.#reads
    const warnAt = this.#kind.now() + WARN_MS
    this.theirs = undefined
    await undefined // The caller may be in the middle of a protocol step.
    for (let attempt = 0; read === this.#reads; attempt++) {
      if ((await this.#readOnce(read)) || !(await this.#kind.backOff(attempt))) return
      if (this.theirs === undefined && this.#kind.now() > warnAt)
        this.#kind.warn(
          `can't open objects until ${this.#peer} reports which ones it holds. Check that both instances can reach each other and see the same members`,
        )
    }
  }

  stop(): void {
    this.#reads++
  }

  firstPage({ isEmpty }: FirstRequest): Page {
    if (isEmpty) this.theirs ??= new Set()
    this.#own?.wake?.()
    this.#own = { rest: this.#holder.entries.keys(), sent: new Set(), closed: [] }
    return this.#page(this.#own)
  }

  async nextPage({ outdated }: NextRequest): Promise<Page | null> {
    const own = this.#own
    if (own === undefined) return null
    for (const key of outdated) this.#holder.drop(key, `${this.#peer} has a newer copy`)
    if (own.rest === undefined && own.closed.length === 0)
      await new Promise<void>((resolve) => {
        const cancel = this.#kind.points.after(POLL_MS, resolve)
        own.wake = () => resolve(cancel())
      })
    return this.#page(own)
  }

  closed(key: string): void {
    if (!this.#own?.sent.delete(key)) return
    this.#own.closed.push(key)
    this.#own.wake?.()
  }

  /** Resolves to false if it has to start over. */
  async #readOnce(read: number): Promise<boolean> {
    const keys = new Set<string>()
    const isEmpty = this.theirs === undefined && this.#holder.entries.size === 0
    for (let request: ListRequest = { type: 'list', roster: this.#setup.roster(), isEmpty }; ; ) {
      const page = (await this.#setup.call(request)) as Page | null | undefined
      if (read !== this.#reads || !page) return false
      request = { type: 'more', outdated: this.#resolveDuplicates(page) }
      for (const [key] of page.opened) keys.add(key)
      for (const key of page.closed) keys.delete(key)
      if (!page.isComplete) continue
      this.theirs = keys
      this.#setup.received()
      if (keys.size === 0) return true
    }
  }

  /** Drops the local copies that are older than the peer's. Returns the keys for which the peer's copy is older. */
  #resolveDuplicates({ opened }: Page): string[] {
    const now = this.#kind.now()
    const outdated: string[] = []
    for (const [key, ageMs] of opened) {
      const entry = this.#holder.entries.get(key)
      if (entry === undefined) continue
      if (now - entry.openedAt < ageMs) outdated.push(key)
      else this.#holder.drop(key, `${this.#peer} has a newer copy`)
    }
    return outdated
  }

  #page(own: OwnList): Page {
    const now = this.#kind.now()
    const opened: [string, number][] = []
    let length = 0
    for (; own.rest !== undefined && length < PAGE_LENGTH; length += KEY_OVERHEAD) {
      const { value: key } = own.rest.next()
      if (key === undefined) own.rest = undefined
      else if (this.#setup.theyOutrank(key)) {
        own.sent.add(key)
        opened.push([key, now - (this.#holder.entries.get(key)?.openedAt ?? now)])
        length += key.length
      }
    }
    let count = 0
    for (; count < own.closed.length && length < PAGE_LENGTH; count++)
      length += (own.closed[count] as string).length + KEY_OVERHEAD
    return { opened, closed: own.closed.splice(0, count), isComplete: own.rest === undefined }
  }
}
