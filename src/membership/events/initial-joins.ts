// A new `member-join` listener is first called once for each peer that's already there. These calls are its initial
// joins. This file keeps track of the listeners that still wait for theirs, and publisher.ts decides when they get
// them.
//
// We take the peers from the events emitted so far, because the member list can be ahead of them, and the listener
// would get a join twice.
import type { Member } from '../../serf/members.ts'
import type { MemberEvent } from './events.ts'

/** A `member-join` listener, and the `this` that it's called with. */
export interface JoinListener {
  readonly listener: (event: MemberEvent<'member-join'>) => void
  readonly context: unknown
}

/** The initial joins that one listener waits for. */
interface PendingJoins {
  /** The peers that joined before the listener was added. It gets later joins like any other listener. */
  readonly names: readonly string[]
  /** 0, or if the listener was added during another listener's initial joins, that listener's depth plus 1. */
  depth: number
}

/**
 * While a listener gets its initial joins, it can add further listeners, which need theirs before the next event too.
 * But with RxJS's `repeat`, every listener adds another, without end. So a listener at this depth has to wait for
 * `resetDepths`.
 */
const MAX_DEPTH = 4

export class InitialJoins {
  /** The peers that are neither dead nor left, by name, each as of its latest event. */
  readonly #presentPeers = new Map<string, Member>()
  readonly #pending = new Map<JoinListener, PendingJoins>()
  /** The depth for a listener that's added now. */
  #nextDepth = 0

  /** The listeners that wait for their initial joins. */
  get pending(): readonly JoinListener[] {
    return [...this.#pending.keys()]
  }

  get isAnyPending(): boolean {
    return this.#pending.size > 0
  }

  /** Call this just before each member event is emitted. */
  peerChanged(member: Member): void {
    if (member.state === 'dead' || member.state === 'left') this.#presentPeers.delete(member.name)
    else this.#presentPeers.set(member.name, member)
  }

  add(added: JoinListener): void {
    if (this.#presentPeers.size === 0) return
    this.#pending.set(added, { names: [...this.#presentPeers.keys()], depth: this.#nextDepth })
  }

  /** Drops the initial joins of the listeners that were removed, even if a listener has got some of them already. */
  cancel(isRemoved: (pending: JoinListener) => boolean): void {
    for (const pending of this.#pending.keys()) {
      if (isRemoved(pending)) this.#pending.delete(pending)
    }
  }

  /** Calls the waiting listeners, including any that they add, except those at `MAX_DEPTH`. */
  deliver(): void {
    for (const [pending, { names, depth }] of this.#pending) {
      if (depth >= MAX_DEPTH) continue

      this.#nextDepth = depth + 1
      this.#deliverTo(pending, names)
      this.#nextDepth = 0
    }
  }

  /** Lets the next `deliver` reach all waiting listeners. Call this only after the event loop has had a turn. */
  resetDepths(): void {
    for (const joins of this.#pending.values()) joins.depth = 0
  }

  /** `closed` is the last event, even for a listener that's added later. */
  close(): void {
    this.#presentPeers.clear()
    this.#pending.clear()
  }

  #deliverTo(pending: JoinListener, names: readonly string[]): void {
    for (const name of names) {
      if (!this.#pending.has(pending)) return

      const member = this.#presentPeers.get(name)
      if (member !== undefined) pending.listener.call(pending.context, { type: 'member-join', member })
    }
    this.#pending.delete(pending)
  }
}
