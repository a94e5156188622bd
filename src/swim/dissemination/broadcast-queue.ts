// The broadcast queue, which is the paper's buffer of recent membership updates (SWIM §4.1). Each broadcast is
// transmitted about λ log n times (`retransmitLimit`), and then leaves the queue. If not all broadcasts fit into a
// packet, these rules decide which go first:
// 1. Urgent broadcasts. This rule is ours; see `BroadcastOptions.urgent`.
// 2. Those that were transmitted less often. This is the paper's rule.
// 3. Longer ones, if they still fit, and among equally long ones the newest. This rule is from memberlist's queue.go.
//
// The queue is an array that stays sorted by these rules. It's on the hot path, because most packets draw from it.
import { assert } from '../../base/assert.ts'
import { PART_OVERHEAD_BYTES } from '../../wire/layers/compound.ts'
import { MAX_MEMBERS } from '../members/member.ts'

/** Called when a broadcast has left its queue, once the current message, command or timer has been handled. */
export type Done = () => void

export interface BroadcastOptions {
  /** The member that the broadcast is about. The new broadcast replaces a queued one about the same member. */
  readonly about?: string
  /**
   * Called when the broadcast has left the queue, because it was transmitted often enough, replaced or dropped.
   * Exception: if a broadcast without a `done` replaces this one, the callback isn't called yet, but moves to that new
   * broadcast.
   */
  readonly done?: Done | undefined
  /**
   * If true, the broadcast goes before all that aren't urgent. Use this only for this member's messages about itself.
   * Differs (D-58): in Serf, a member's own leave message has no priority. In a large cluster it may not be sent
   * before the process exits.
   */
  readonly urgent?: boolean
  /** The broadcast starts as if it had already been sent this many times, so it leaves the queue sooner. Default 0. */
  readonly transmits?: number | undefined
}

/** The properties that decide a broadcast's position in the queue; see `compare`. */
interface Rank {
  readonly urgent: boolean
  readonly transmits: number
  readonly length: number
  /** Newer broadcasts have a higher number. */
  readonly id: number
}

interface Broadcast extends Rank {
  readonly bytes: Uint8Array
  readonly about: string | undefined
  readonly done: Done | undefined
  transmits: number
}

export class BroadcastQueue {
  /**
   * Several queues share the space in our packets. This is how many bytes of its share this queue has saved up. It may
   * spend them even if the other queues could fill the packet. `takeBroadcasts` in gossip.ts updates the number.
   */
  credit = 0
  /** Maximum number of queued broadcasts. Above this limit, `push` drops the broadcasts that would be sent last. */
  maxEntries: number = MAX_MEMBERS
  /** How many broadcasts were dropped because the queue was full. */
  pruned = 0
  /** The length of all broadcasts together. */
  bytes = 0
  /** The queued broadcasts, in the order in which they are sent. */
  readonly #sorted: Broadcast[] = []
  readonly #byMember = new Map<string, Broadcast>()
  /** The `done` callbacks that are due, until `takeFinished` collects them. */
  readonly #finished: Done[] = []
  readonly #maxBytes: number
  #nextId = 0

  /** @param maxBytes the longest broadcast that fits into a packet */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  get size(): number {
    return this.#sorted.length
  }

  /** The length of the broadcast that's next in line, or 0 if the queue is empty. */
  get nextBytes(): number {
    return this.#sorted[0]?.length ?? 0
  }

  /** Returns true if a broadcast about the member is queued. */
  has(member: string): boolean {
    return this.#byMember.has(member)
  }

  /**
   * Queues a broadcast. The caller must not change `bytes` afterwards.
   * Differs (D-59): we queue only messages that fit into a packet. memberlist queues longer ones too, and they stay in
   * the queue forever.
   */
  push(bytes: Uint8Array, { about, done, urgent = false, transmits = 0 }: BroadcastOptions = {}): void {
    assert(bytes.length <= this.#maxBytes, 'a broadcast fits into a packet')

    const replaced = about === undefined ? undefined : this.#byMember.get(about)
    const inheritedDone = replaced?.done
    if (replaced !== undefined) {
      this.#remove(replaced)
      if (done !== undefined) this.#finish(replaced)
    }

    const id = this.#nextId++
    this.#insert({ bytes, about, done: done ?? inheritedDone, urgent, transmits, length: bytes.length, id })

    while (this.size > this.maxEntries) {
      const last = this.#sorted.at(-1) as Broadcast
      this.#remove(last)
      this.#finish(last)
      this.pruned++
    }
  }

  /**
   * Returns the next broadcasts that fit into the given space, and counts their transmissions. The newest comes first,
   * because receivers handle the Serf messages of a packet backwards, and should start with the oldest.
   * Differs (D-103): memberlist returns the longest broadcast first.
   * @param budgetBytes the space for all broadcasts together; each takes its length and `PART_OVERHEAD_BYTES`
   * @param maxParts maximum number of broadcasts
   * @param limit a broadcast leaves the queue after this many transmissions; see `retransmitLimit`
   * @param transmissions how many transmissions to count for each broadcast: normally the number of members that
   * receive the result
   */
  draw(budgetBytes: number, maxParts: number, limit: number, transmissions: number): Uint8Array[] {
    const drawn: Broadcast[] = []
    let maxLength = budgetBytes - PART_OVERHEAD_BYTES
    for (let at = 0; at < this.size && drawn.length < maxParts;) {
      const next = this.#sorted[at] as Broadcast
      if (next.length > maxLength) {
        // `next` doesn't fit. Broadcasts with the same urgency and transmit count are sorted from long to short, so one
        // binary search skips all of them that are too long. Among equal lengths, the highest `id` comes first. We
        // search with an infinite `id` so as not to skip a broadcast of exactly `maxLength`.
        at = this.#positionOf({ ...next, length: maxLength, id: Number.POSITIVE_INFINITY })
      } else {
        drawn.push(next)
        maxLength -= next.length + PART_OVERHEAD_BYTES
        at++
      }
    }

    if (transmissions > 0) {
      for (const broadcast of drawn) {
        // `transmits` is part of the sort order, so the broadcast has to be out of the array while it changes.
        this.#remove(broadcast)
        broadcast.transmits += transmissions
        if (broadcast.transmits < limit) this.#insert(broadcast)
        else this.#finish(broadcast)
      }
    }

    return drawn.sort((one, other) => other.id - one.id).map(({ bytes }) => bytes)
  }

  /** Takes the `done` callbacks of the broadcasts that have left the queue since the last call, earliest first. */
  takeFinished(): readonly Done[] {
    return this.#finished.splice(0)
  }

  #insert(broadcast: Broadcast): void {
    this.#sorted.splice(this.#positionOf(broadcast), 0, broadcast)
    if (broadcast.about !== undefined) this.#byMember.set(broadcast.about, broadcast)
    this.bytes += broadcast.length
  }

  #remove(broadcast: Broadcast): void {
    this.#sorted.splice(this.#positionOf(broadcast), 1)
    if (broadcast.about !== undefined) this.#byMember.delete(broadcast.about)
    this.bytes -= broadcast.length
  }

  #finish({ done }: Broadcast): void {
    if (done !== undefined) this.#finished.push(done)
  }

  /** Returns the index in `#sorted` at which a broadcast with this rank is, or would be inserted. */
  #positionOf(rank: Rank): number {
    let low = 0
    let high = this.size
    while (low < high) {
      const middle = (low + high) >> 1
      if (compare(this.#sorted[middle] as Broadcast, rank) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}

/** Returns a negative number if `one` is sent before `other`. Each `||` moves on to the next rule after a tie. */
function compare(one: Rank, other: Rank): number {
  return (
    Number(other.urgent) - Number(one.urgent) ||
    one.transmits - other.transmits ||
    other.length - one.length ||
    other.id - one.id
  )
}

/**
 * Returns how often a broadcast is transmitted: λ log n (SWIM §4.1), with `mult` as λ, and rounded as in memberlist.
 * With fewer than ten members, there's at least one transmission for each peer.
 * Differs (D-92): memberlist has no such minimum, so in a small cluster some members miss a broadcast.
 * @param members the size of the member list, with members in every state
 */
export function retransmitLimit(mult: number, members: number): number {
  const limit = mult * Math.ceil(Math.log10(members + 1))
  return members < 10 ? Math.max(limit, members - 1) : limit
}
