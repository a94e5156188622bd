// Receives the messages of outbox.ts, and calls their handlers in the order in which they were sent.
import { messageOf } from '../base/errors.ts'
import { unpack } from '../membership/payloads.ts'
import { type Kind, quote } from './kind.ts'
import { type Lease, type Objects, statusOf } from './objects.ts'
import type { Redirect } from './router.ts'

/** How many rounds are remembered. Refused ones stay until they're pushed out, since more of them may be on the way. */
const MAX_ROUNDS = 50_000

/** The handlers for `send`, by message name. Each receives the object and the payload, and returns the response. */
export type MessageHandlers<Item> = Readonly<Record<string, (item: Item, payload: never) => unknown>>

export type Message =
  | { readonly key: string; readonly name: string; readonly payload: unknown }
  | { readonly key: string; readonly evict: { readonly save: boolean } }

/** @param waitMs how long the message may wait for its object before it's refused */
export type Envelope = readonly [round: number, waitMs: number, message: Uint8Array]

export type Reply =
  | Redirect
  | {
      readonly response?: unknown
      readonly error?: string
      readonly status?: number | undefined
      readonly isHandled?: boolean
    }

/** The name of the `Membership` messages that carry the messages to objects of a kind. */
export function channelOf(name: string): string {
  return `objects:${name}`
}

export class Inbox<Item> {
  readonly #kind: Kind
  readonly #objects: Objects<Item>
  readonly #handlers: ReadonlyMap<string, MessageHandlers<Item>[string]>
  /** By sender and round: what becomes of the last message that hasn't reached its handler. */
  readonly #rounds = new Map<string, Promise<Lease<Item> | Reply>>()

  constructor(kind: Kind, objects: Objects<Item>, handlers: MessageHandlers<Item>) {
    this.#kind = kind
    this.#objects = objects
    this.#handlers = new Map(Object.entries(handlers))
    kind.cluster.onMessage(channelOf(kind.name), (envelope: Envelope, { from }) => this.#receive(envelope, from))
  }

  async #receive([round, waitMs, packed]: Envelope, from: string): Promise<Reply> {
    const message = unpack(packed) as Message
    if (typeof message?.key !== 'string') throw new Error('the message has no key')
    if ('evict' in message) {
      const result = await this.#objects.evict(message.key, message.evict.save)
      return result === true ? {} : result
    }
    const handler = this.#handlers.get(message.name)
    if (handler === undefined) {
      const problem = `no handler for ${quote(message.name)}. Check the name, and that all instances are up to date`
      this.#kind.warn(problem, 'message-failed')
      return { error: `${this.#kind.title} has ${problem}` }
    }
    // A message waits for the one before it. If that one didn't reach its handler, this one gets the same reply.
    const id = `${round} ${from}`
    const admitted = Promise.resolve(this.#rounds.get(id)).then((before) =>
      before === undefined || isLease(before) ? this.#acquire(message.key, waitMs) : before,
    )
    if (this.#rounds.size >= MAX_ROUNDS) this.#rounds.delete(this.#rounds.keys().next().value as string)
    this.#rounds.set(id, admitted)
    const result = await admitted
    if (typeof result !== 'string' && this.#rounds.get(id) === admitted) this.#rounds.delete(id)
    return isLease(result)
      ? this.#handle(result, message, () => handler(result.item, message.payload as never))
      : result
  }

  #acquire(key: string, waitMs: number): Promise<Lease<Item> | Reply> {
    return this.#objects.acquire(key, waitMs).catch((error) => {
      if (statusOf(error) === undefined) this.#kind.warn(`open() failed for ${quote(key)}: ${messageOf(error)}`)
      return failure(error, false)
    })
  }

  async #handle(
    lease: Lease<Item>,
    { key, name }: { key: string; name: string },
    handler: () => unknown,
  ): Promise<Reply> {
    try {
      const response = await handler()
      await lease.confirm()
      return { response }
    } catch (error) {
      // An error with a status is an answer, such as "not found". Any other is a bug, which `onMessage` logs.
      if (statusOf(error) !== undefined) return failure(error, true)
      throw new Error(`handler ${quote(name)} failed for ${quote(key)}: ${messageOf(error)}`, { cause: error })
    } finally {
      lease.release()
    }
  }
}

function isLease<Item>(result: Lease<Item> | Reply): result is Lease<Item> {
  return typeof result === 'object' && 'item' in result
}

function failure(error: unknown, isHandled: boolean): Reply {
  return { error: messageOf(error).slice(0, 1000), status: statusOf(error), isHandled }
}
