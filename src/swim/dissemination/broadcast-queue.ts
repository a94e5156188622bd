// The broadcast queue (SWIM §4.1). These rules decide which broadcast is sent first. Rules 2 and 3 are those of
// queue.go in memberlist.
// 1. Urgent broadcasts are sent before all others.
// 2. Broadcasts that were transmitted less often are sent first.
// 3. Longer broadcasts are sent first, if they still fit into the packet. Of broadcasts with the same length, the
//    newest is sent first.
// Within a packet, the newest broadcast comes first. Receivers handle the Serf messages of a packet from the last to
// the first, so they handle the oldest one first.
import { assert } from '../../base/assert.ts'
import { PART_OVERHEAD_BYTES } from '../../wire/layers/compound.ts'
import { MAX_MEMBERS } from '../members/member.ts'

/** Called when a broadcast has left its queue, but only after the current message, command or timer was handled. */
export type Done = () => void

export interface BroadcastOptions {
  /** The member that the broadcast is about. If another broadcast about this member is still queued, it is replaced. */
  readonly about?: string
  /**
   * Called when the broadcast has left the queue: it was transmitted often enough, replaced or dropped. If the
   * broadcast that replaces it has no `done`, this function is called when that broadcast leaves the queue.
   */
  readonly done?: Done | undefined
  /**
   * If true, the broadcast is sent before all broadcasts that are not urgent. Only for messages of this member about
   * itself.
   * Differs (D-58): in Serf, a member's own leave message has no priority. In a large cluster it may not be sent
   * before the process exits.
   */
  readonly urgent?: boolean
  /** How many transmissions are counted in advance, so that the broadcast is sent less often. Default 0. */
  readonly transmits?: number | undefined
}

/** The properties that decide the position in the queue. */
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
   * How many bytes of the next packet this queue can use even if other queues could fill the packet; see
   * `takeBroadcasts` in gossip.ts.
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

  /** The length of the first broadcast. 0 if the queue is empty. */
  get nextBytes(): number {
    return this.#sorted[0]?.length ?? 0
  }

  /** Returns true if a broadcast about the member is queued. */
  has(member: string): boolean {
    return this.#byMember.has(member)
  }

  /**
   * Queues a broadcast. The caller must not change `bytes` afterwards.
   * Differs (D-59): memberlist also queues messages that are too long for a packet. Such a message stays in the queue
   * forever.
   */
  push(bytes: Uint8Array, { about, done, urgent = false, transmits = 0 }: BroadcastOptions = {}): void {
    assert(bytes.length <= this.#maxBytes, 'a broadcast fits into a packet')
    const replaced = about === undefined ? undefined : this.#byMember.get(about)
    if (replaced !== undefined) {
      this.#remove(replaced)
      if (done === undefined) done = replaced.done
      else this.#finish(replaced)
    }

    this.#insert({ bytes, about, done, urgent, transmits, length: bytes.length, id: this.#nextId++ })
    while (this.size > this.maxEntries) {
      const last = this.#sorted.at(-1) as Broadcast
      this.#remove(last)
      this.#finish(last)
      this.pruned++
    }
  }

  /**
   * Returns broadcasts that fit into the given space, the newest first, and counts their transmissions.
   * Differs (D-103): memberlist returns the longest broadcast first.
   * @param budgetBytes the space for all broadcasts together; each takes its length and `PART_OVERHEAD_BYTES`
   * @param maxParts maximum number of broadcasts
   * @param limit a broadcast leaves the queue after this many transmissions; see `retransmitLimit`
   * @param transmissions how many transmissions to count for each broadcast: normally the number of members that
   * receive the result
   */
  draw(budgetBytes: number, maxParts: number, limit: number, transmissions: number): Uint8Array[] {
    const drawn: Broadcast[] = []
    /** Maximum length of the next broadcast. */
    let free = budgetBytes - PART_OVERHEAD_BYTES
    for (let at = 0; at < this.size && drawn.length < maxParts; ) {
      const next = this.#sorted[at] as Broadcast
      if (next.length > free) {
        // Skip all broadcasts that are too long and were transmitted as often as this one.
        at = this.#positionOf({ ...next, length: free, id: Number.POSITIVE_INFINITY })
      } else {
        drawn.push(next)
        free -= next.length + PART_OVERHEAD_BYTES
        at++
      }
    }

    if (transmissions > 0) {
      for (const broadcast of drawn) {
        this.#remove(broadcast)
        broadcast.transmits += transmissions
        if (broadcast.transmits < limit) this.#insert(broadcast)
        else this.#finish(broadcast)
      }
    }
    return drawn.sort((one, other) => other.id - one.id).map(({ bytes }) => bytes)
  }

  /** Returns the functions `done` of the broadcasts that have left the queue since the last call, in order. */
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

  /** Returns the index in `#sorted` for a broadcast with this rank. */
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

/** Returns a negative number if `one` is sent before `other`. */
function compare(one: Rank, other: Rank): number {
  return (
    Number(other.urgent) - Number(one.urgent) ||
    one.transmits - other.transmits ||
    other.length - one.length ||
    other.id - one.id
  )
}

/**
 * How often a broadcast is transmitted (λ log n in SWIM §4.1, rounded as in memberlist). With fewer than ten members,
 * there is at least one transmission for each other member.
 * Differs (D-92): in such a small cluster, memberlist transmits a broadcast less often, and some members miss it.
 * @param members the size of the member list, with members in every state
 */
export function retransmitLimit(mult: number, members: number): number {
  const limit = mult * Math.ceil(Math.log10(members + 1))
  return members < 10 ? Math.max(limit, members - 1) : limit
}
