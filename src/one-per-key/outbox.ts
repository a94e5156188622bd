// Sends messages to objects. Each key has its own queue, which keeps its messages in order when the object moves, and
// keeps a busy key from filling the connection that all keys share.
//
// A queue sends in rounds. A round goes to one member, and has a window of messages in flight. Once that member has
// refused a message, it refuses the rest of the round too (inbox.ts), and the next round begins with that message.
import { RemoteError, TimeoutError, TransportError } from '../base/errors.ts'
import { packMessage } from '../membership/connections/message-frames.ts'
import { maybeHandled } from '../membership/connections/outgoing-connections.ts'
import { channelOf, type Envelope, type Message, type Reply } from './inbox.ts'
import { type Kind, quote } from './kind.ts'
import { WAIT_MS } from './objects.ts'
import type { Redirect, Router } from './router.ts'

/** Added to the size of each message, so that the limits below also apply to many small ones. */
const OVERHEAD_BYTES = 2048
/** How much can be in flight for one key: 125 small messages, or an eighth of what a receiver takes from one member. */
const WINDOW_BYTES = 256 * 1024
const MAX_QUEUED_BYTES = 64 * 1_048_576

interface Round {
  readonly id: number
  readonly to: string
  hasDelivered: boolean
  /** True if `to` was declared dead with messages in flight. */
  isDead?: boolean
  /** The first message that was refused, and where to try next. */
  refusal?: { readonly id: number; readonly redirect: Redirect }
}

/** A message's place in its queue. */
interface Ticket {
  readonly id: number
  readonly bytes: number
  /** Absent while the message isn't in flight. */
  round: Round | undefined
  start(round: Round): void
  fail(error: unknown): void
}

interface Queue {
  readonly tickets: Set<Ticket>
  bytes: number
  /** The highest id of a ticket that has reached the object. */
  delivered: number
  /** Tells the round that the tickets have changed. */
  wake(): void
}

export class Outbox {
  readonly #kind: Kind
  readonly #router: Router
  readonly #queues = new Map<string, Queue>()
  #lastId: number

  constructor(kind: Kind, router: Router) {
    this.#kind = kind
    this.#router = router
    this.#lastId = this.#kind.points.random() // so that a restarted member doesn't repeat the ids of its rounds
  }

  /** Resolves to the handler's result. Each call sends its own message, so that it stays in the caller's trace. */
  async send(message: Message, timeoutMs: number): Promise<unknown> {
    const { key } = message
    const { clock } = this.#kind.points
    const packed = packMessage(message, 'the message')
    const endsAt = clock.now() + timeoutMs
    const ticket: Ticket = {
      id: ++this.#lastId,
      bytes: packed.length + OVERHEAD_BYTES,
      round: undefined,
      start() {},
      fail() {},
    }
    for (;;) {
      const [queue, round] = await this.#turn(message, ticket, endsAt)
      const leftMs = Math.max(1, Math.round(endsAt - clock.now()))
      const envelope: Envelope = [round.id, Math.min(WAIT_MS, leftMs / 2), packed]
      let reply: Reply | undefined
      try {
        if (ticket.id < queue.delivered)
          throw new TransportError(`${this.#about(key)}: the message wasn't handled, because a later one overtook it`)
        reply = await this.#kind.cluster
          .send(round.to, channelOf(this.#kind.name), envelope, { timeoutMs: leftMs })
          .catch(retryIfUnsent)
        // `#round` has stopped waiting for this message, so later ones may have overtaken it.
        if (!queue.tickets.has(ticket) && (typeof reply === 'string' || round.isDead)) {
          const error = new TransportError(
            `${this.#about(key)}: later messages were sent while ${round.to} wasn't responding`,
          )
          throw typeof reply === 'string' ? error : maybeHandled(error)
        }
      } finally {
        ticket.round = undefined
        if (typeof reply === 'string') round.refusal ??= { id: ticket.id, redirect: reply }
        else this.#remove(queue, ticket)
      }
      if (typeof reply !== 'object') continue
      round.hasDelivered = true
      if (round.to !== this.#kind.cluster.local.name) this.#kind.counts.forwarded++
      queue.delivered = Math.max(queue.delivered, ticket.id)
      if (reply.error === undefined) return reply.response
      const error = Object.assign(
        new RemoteError(`${round.to}: ${reply.error}`),
        reply.status && { status: reply.status },
      )
      throw reply.isHandled ? maybeHandled(error) : error
    }
  }

  /** Queues a ticket unless it's queued already, and resolves when it may be sent. */
  #turn(message: Message, ticket: Ticket, endsAt: number): Promise<[Queue, Round]> {
    const { clock, after } = this.#kind.points
    const { key } = message
    // An eviction has its own queue, because it may be what the waiting messages need.
    const id = `${'evict' in message} ${key}`
    const known = this.#queues.get(id)
    const queue = known ?? { tickets: new Set<Ticket>(), bytes: 0, delivered: 0, wake() {} }
    return new Promise((resolve, reject) => {
      if (!queue.tickets.has(ticket)) {
        if (queue.bytes + ticket.bytes > MAX_QUEUED_BYTES)
          throw new TransportError(
            `${this.#about(key)}: ${queue.tickets.size} messages are waiting, so this one wasn't sent`,
          )
        queue.tickets.add(ticket)
        queue.bytes += ticket.bytes
      }
      const late = (): void =>
        ticket.fail(
          new TimeoutError(
            `${this.#about(key)}: the message timed out before it was handled. Check that a ready instance calls onePerKey with this name, and that open() and save() finish`,
          ),
        )
      const cancel = after(endsAt - clock.now(), late)
      ticket.start = (round) => {
        cancel()
        ticket.round = round
        resolve([queue, round])
      }
      ticket.fail = (error) => {
        cancel()
        this.#remove(queue, ticket)
        reject(error)
      }
      if (clock.now() >= endsAt) late()
      if (known === undefined) void this.#run(key, id, queue)
      else queue.wake()
    })
  }

  #remove(queue: Queue, ticket: Ticket): void {
    if (queue.tickets.delete(ticket)) queue.bytes -= ticket.bytes
    queue.wake()
  }

  async #run(key: string, id: string, queue: Queue): Promise<void> {
    const isEmpty = (): boolean => queue.tickets.size === 0
    this.#queues.set(id, queue)
    try {
      while (!isEmpty()) await this.#router.reach(key, (to) => this.#round(queue, to), isEmpty)
    } catch (error) {
      for (const ticket of queue.tickets) ticket.fail(error)
    }
    this.#queues.delete(id)
  }

  async #round(queue: Queue, to: string): Promise<true | Redirect> {
    const round: Round = { id: ++this.#lastId, to, hasDelivered: false }
    for (;;) {
      const isOpen = round.refusal === undefined && this.#router.isReachable(to)
      const inFlight: Ticket[] = []
      let bytes = 0
      for (const ticket of queue.tickets) {
        if (bytes >= WINDOW_BYTES) break
        bytes += ticket.bytes
        if (isOpen && ticket.round === undefined) ticket.start(round)
        if (ticket.round === round) inFlight.push(ticket)
      }
      // The next round waits neither for a dead member, nor for handlers that were running before the refusal.
      round.isDead = !isOpen && this.#kind.cluster.member(to)?.state === 'dead'
      const awaited = inFlight.filter(({ id }) => !round.isDead && id > (round.refusal?.id ?? 0))
      if (awaited.length === 0) {
        for (const ticket of inFlight) this.#remove(queue, ticket)
        return round.hasDelivered || (round.refusal?.redirect ?? '')
      }
      await new Promise<unknown>((resolve) => {
        queue.wake = () => resolve(undefined)
        if (inFlight.length < queue.tickets.size) void this.#kind.backOff(2).then(resolve)
      })
    }
  }

  #about(key: string): string {
    return `${this.#kind.title}, key ${quote(key)}`
  }
}

function retryIfUnsent(error: unknown): Redirect {
  const { code, maybeHandled } = Object(error)
  if (code !== 'ERR_TRANSPORT' || maybeHandled === true) throw error
  return ''
}
