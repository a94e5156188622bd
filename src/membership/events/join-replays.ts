// A replay tells a new `member-join` listener of the peers that were already there. This file keeps the pending
// replays, and publisher.ts decides when they run.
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

export class JoinReplays {
  /** The peers that are neither dead nor left, by name, each as of its latest event. */
  readonly #presentPeers = new Map<string, Member>()
  /** The listeners that wait for their replay, each with the names of the peers that joined before it was added. */
  readonly #pending = new Map<JoinListener, readonly string[]>()

  /** The listeners that wait for their replay. */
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
    if (this.#presentPeers.size > 0) this.#pending.set(added, [...this.#presentPeers.keys()])
  }

  /** Cancels the replays of the listeners that were removed, even one that's in progress. */
  cancel(isRemoved: (pending: JoinListener) => boolean): void {
    for (const pending of this.#pending.keys()) {
      if (isRemoved(pending)) this.#pending.delete(pending)
    }
  }

  /**
   * Runs the replays that are pending now. Listeners that are added in the meantime stay pending, or this would never
   * return for a listener that removes and adds itself.
   */
  run(): void {
    for (const [pending, names] of [...this.#pending]) {
      for (const name of names) {
        if (!this.#pending.has(pending)) break

        const member = this.#presentPeers.get(name)
        if (member !== undefined) pending.listener.call(pending.context, { type: 'member-join', member })
      }
      this.#pending.delete(pending)
    }
  }

  /** `closed` is the last event, even for a listener that's added later. */
  close(): void {
    this.#presentPeers.clear()
    this.#pending.clear()
  }
}
