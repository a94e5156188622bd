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

interface Replay {
  /** The peers that joined before the listener was added. It gets later joins like any other listener. */
  readonly names: readonly string[]
  /** 0, or if the listener was added during another replay, that replay's depth plus 1. */
  depth: number
}

/**
 * A listener can add further listeners during its replay, and those need their replay before the next event too. But
 * RxJS's `repeat` adds one in every replay, without end. So a replay of this depth has to wait for `resetDepths`.
 */
const MAX_DEPTH = 4

export class JoinReplays {
  /** The peers that are neither dead nor left, by name, each as of its latest event. */
  readonly #presentPeers = new Map<string, Member>()
  readonly #pending = new Map<JoinListener, Replay>()
  /** The depth for a listener that's added now. */
  #nextDepth = 0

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
    if (this.#presentPeers.size === 0) return
    this.#pending.set(added, { names: [...this.#presentPeers.keys()], depth: this.#nextDepth })
  }

  /** Cancels the replays of the listeners that were removed, even one that's in progress. */
  cancel(isRemoved: (pending: JoinListener) => boolean): void {
    for (const pending of this.#pending.keys()) {
      if (isRemoved(pending)) this.#pending.delete(pending)
    }
  }

  /** Runs the pending replays, including those that they add, except those of `MAX_DEPTH`. */
  run(): void {
    for (const [pending, { names, depth }] of this.#pending) {
      if (depth >= MAX_DEPTH) continue

      this.#nextDepth = depth + 1
      this.#replay(pending, names)
      this.#nextDepth = 0
    }
  }

  /** Lets the next `run` include all pending replays. Call this only after the event loop has had a turn. */
  resetDepths(): void {
    for (const replay of this.#pending.values()) replay.depth = 0
  }

  /** `closed` is the last event, even for a listener that's added later. */
  close(): void {
    this.#presentPeers.clear()
    this.#pending.clear()
  }

  #replay(pending: JoinListener, names: readonly string[]): void {
    for (const name of names) {
      if (!this.#pending.has(pending)) return

      const member = this.#presentPeers.get(name)
      if (member !== undefined) pending.listener.call(pending.context, { type: 'member-join', member })
    }
    this.#pending.delete(pending)
  }
}
