// The database of a trial with objects, and a record of each copy of an object and each message. The invariants are
// checked here. trial.ts decides what happens.

export const OBJECT_INVARIANTS = {
  'one-copy': 'a key is open twice only if one of the two members was declared dead, or was kept from joining',
  'no-lost-write': 'a confirmed write is lost only in a crash or after a false positive, and never with versions',
  'no-stale-save': 'no save begins over newer data, except in a partition before the member has lost its quorum',
  'saved-before-close': "a member that wasn't declared dead saves each object before it closes it",
  'at-most-once': 'no message is handled twice',
  'in-order': 'the messages from one sender to one key that succeed are handled in the order they were sent',
  closed: 'each object gets its signal and then one call of close, and no handler starts after that',
  'one-copy-after-healing': 'once the faults have ended, no key is open twice',
  'no-dead-key': 'once the faults have ended, each key answers',
  'no-error': 'nothing throws or hangs, and a member that has left has no timer or socket open',
} as const

export type ObjectInvariant = keyof typeof OBJECT_INVARIANTS

export interface Violation {
  readonly invariant: ObjectInvariant
  readonly message: string
}

/** What the ledger needs to know about a process. */
export interface Owner {
  readonly name: string
  hasCrashed: boolean
  /** True from when a peer declares it dead while it's running, its join fails, or a partition hides it from a peer, until
   *  the members agree again. */
  isExcluded: boolean
}

/** One result of `open`. */
export interface Copy {
  readonly key: string
  readonly owner: Owner
  readonly signal: AbortSignal
  /** Counts the calls of `open` for this key. */
  readonly version: number
  /** The ids of the messages that it has loaded or handled. */
  readonly ids: number[]
  /** Whether its owner was excluded at any time while it was open. */
  isExcluded: boolean
  /** Whether its owner has lacked a quorum at any time while it was open. */
  lackedQuorum?: true
  isSaved: boolean
  isClosed: boolean
}

export interface Message {
  readonly id: number
  readonly sender: Owner
  readonly key: string
  /** The copy that has handled it, and how many messages were handled before it. */
  handled?: { readonly copy: Copy; readonly position: number }
  isConfirmed: boolean
}

interface Row {
  readonly copies: Copy[]
  /** The copy that has written last. */
  writer?: Copy
  ids: readonly number[]
}

export interface LedgerSetup {
  /** True if each change is written immediately, with a version number. Otherwise only `save` writes. */
  readonly usesVersions: boolean
  readonly hasPartitions: boolean
  log(subject: string, text: string): void
}

export class Ledger {
  /** The first one. */
  violation: Violation | undefined
  readonly #setup: LedgerSetup
  readonly #rows = new Map<string, Row>()
  readonly #messages: Message[] = []
  /** The ids that were overwritten because a `save` was already running when its member was replaced. */
  readonly #overwritten = new Set<number>()
  #handled = 0

  constructor(setup: LedgerSetup) {
    this.#setup = setup
  }

  get keys(): string[] {
    return [...this.#rows.keys()]
  }

  get counts(): Record<string, number> {
    const copies = this.#copies()
    return {
      opens: copies.length,
      'opens on excluded members': copies.filter(({ isExcluded }) => isExcluded).length,
      messages: this.#messages.length,
      confirmed: this.#messages.filter(({ isConfirmed }) => isConfirmed).length,
    }
  }

  fail(invariant: ObjectInvariant, problem: string): void {
    this.#setup.log('*', `VIOLATION ${invariant}: ${problem}`)
    this.violation ??= { invariant, message: `${invariant}: ${problem}. Expected: ${OBJECT_INVARIANTS[invariant]}` }
  }

  exclude(owner: Owner): void {
    owner.isExcluded = true
    for (const copy of this.#copies()) if (copy.owner === owner && isOpen(copy)) copy.isExcluded = true
  }

  lackQuorum(owner: Owner): void {
    for (const copy of this.#copies()) if (copy.owner === owner && isOpen(copy)) copy.lackedQuorum = true
  }

  open(key: string, owner: Owner, signal: AbortSignal): Copy {
    const row = this.#row(key)
    const version = row.copies.length + 1
    const { isExcluded } = owner
    const copy: Copy = { key, owner, signal, version, ids: [...row.ids], isExcluded, isSaved: false, isClosed: false }
    this.#setup.log(owner.name, `opens ${key}, version ${version}`)
    const other = row.copies.find((each) => isOpen(each) && !each.isExcluded)
    if (other && !isExcluded) this.fail('one-copy', `${owner.name} opens ${nameOf(other)}, which is still open`)
    row.copies.push(copy)
    return copy
  }

  send(sender: Owner, key: string): Message {
    const message = { id: this.#messages.length, sender, key, isConfirmed: false }
    this.#messages.push(message)
    return message
  }

  /** Call this when a handler starts. */
  handle(copy: Copy, id: number): void {
    const message = this.#messages[id] as Message
    if (message.handled) this.fail('at-most-once', `message ${id} reaches ${nameOf(copy)} for the second time`)
    if (copy.isClosed) this.fail('closed', `message ${id} reaches ${nameOf(copy)} after close`)
    this.#setup.log(copy.owner.name, `handles message ${id} from ${message.sender.name} to ${copy.key}`)
    message.handled = { copy, position: this.#handled++ }
  }

  /** Returns false if the database refuses the change, because another copy was opened later. */
  change(copy: Copy, id: number): boolean {
    const row = this.#row(copy.key)
    if (this.#setup.usesVersions && copy.version < row.copies.length) return false
    copy.ids.push(id)
    if (this.#setup.usesVersions) Object.assign(row, { writer: copy, ids: [...copy.ids] })
    return true
  }

  /** Begins a save, and returns a function that completes it. With versions, there's nothing left to write. */
  save(copy: Copy): () => void {
    const row = this.#row(copy.key)
    const ids = [...copy.ids]
    this.#setup.log(copy.owner.name, `saves ${copy.key}, version ${copy.version}`)
    // The larger side of a partition can take over before the smaller one has noticed that it's cut off.
    const isUnaware = this.#setup.hasPartitions && !copy.lackedQuorum
    if (row.writer && row.writer.version > copy.version && !isUnaware)
      this.fail('no-stale-save', `the save of ${nameOf(copy)} begins after ${nameOf(row.writer)} has written`)
    return () => {
      copy.isSaved = true
      if (this.#setup.usesVersions) return
      if (copy.isExcluded || row.writer?.isExcluded)
        for (const id of row.ids) if (!ids.includes(id)) this.#overwritten.add(id)
      Object.assign(row, { writer: copy, ids })
    }
  }

  close(copy: Copy): void {
    this.#setup.log(copy.owner.name, `closes ${copy.key}, version ${copy.version}`)
    if (copy.isClosed) this.fail('closed', `${nameOf(copy)} is closed twice`)
    if (!copy.signal.aborted) this.fail('closed', `${nameOf(copy)} is closed before its signal`)
    // With versions, the service itself evicts an outdated copy without saving it.
    const isOutdated = this.#setup.usesVersions && copy.version < this.#row(copy.key).copies.length
    if (!copy.isSaved && !copy.isExcluded && !isOutdated)
      this.fail('saved-before-close', `${nameOf(copy)} is closed unsaved`)
    copy.isClosed = true
  }

  checkHealed(): void {
    for (const { copies } of this.#rows.values()) {
      const open = copies.filter(isOpen)
      if (open.length > 1) this.fail('one-copy-after-healing', `${open.map(nameOf).join(' and ')} are open`)
    }
  }

  /** Call this when all members have left. */
  checkEnd(): void {
    for (const copy of this.#copies()) if (isOpen(copy)) this.fail('closed', `${nameOf(copy)} was never closed`)
    const latest = new Map<Owner, Map<string, number>>()
    for (const { id, sender, key, handled, isConfirmed } of this.#messages) {
      if (!isConfirmed) continue
      if (handled === undefined) {
        this.fail('no-lost-write', `message ${id} to ${key} was confirmed, but never handled`)
        continue
      }
      const { copy, position } = handled
      const positions = latest.get(sender) ?? new Map<string, number>()
      if (position < (positions.get(key) ?? 0))
        this.fail('in-order', `message ${id} from ${sender.name} to ${nameOf(copy)} overtook an earlier one`)
      latest.set(sender, positions.set(key, position))
      const mayBeLost = (!copy.isSaved && (copy.owner.hasCrashed || copy.isExcluded)) || this.#overwritten.has(id)
      if (!this.#row(key).ids.includes(id) && (this.#setup.usesVersions || !mayBeLost))
        this.fail('no-lost-write', `message ${id} to ${nameOf(copy)} was confirmed, but isn't in the database`)
    }
  }

  #row(key: string): Row {
    const row = this.#rows.get(key) ?? { copies: [], ids: [] }
    this.#rows.set(key, row)
    return row
  }

  #copies(): Copy[] {
    return [...this.#rows.values()].flatMap(({ copies }) => copies)
  }
}

function isOpen({ isClosed, owner }: Copy): boolean {
  return !isClosed && !owner.hasCrashed
}

function nameOf({ key, version, owner }: Copy): string {
  return `${key} (version ${version} on ${owner.name})`
}
