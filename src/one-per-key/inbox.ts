// Receives the messages of outbox.ts, and calls their handlers in the order in which they were sent.
import { messageOf } from '../base/errors.ts'
import { unpack } from '../membership/payloads.ts'
import type { Kind } from './kind.ts'
import { type Lease, type Objects, statusOf } from './objects.ts'
import type { Redirect } from './router.ts'

/** How many rounds are remembered. Refused ones stay until they're pushed out, since more of them may be on the way. */
const MAX_ROUNDS = 50_000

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
  /** By sender and round: resolves when the last message has reached its handler, or to the reason it was refused. */
  readonly #rounds = new Map<string, Promise<Redirect | undefined>>()

  constructor(kind: Kind, objects: Objects<Item>, handlers: MessageHandlers<Item>) {
    this.#kind = kind
    this.#objects = objects
    this.#handlers = new Map(Object.entries(handlers))
    kind.cluster.onMessage(channelOf(kind.name), (envelope: Envelope, { from }) => this.#receive(envelope, from))
  }

  async #receive([round, waitMs, packed]: Envelope, from: string): Promise<Reply> {
    const message = unpack(packed) as Message
    if (typeof message?.key !== 'string') throw new Error('the message has no key')
    const id = `${round} ${from}`
    const admit = async (): Promise<Lease<Item> | Reply> =>
      (await this.#rounds.get(id)) ?? this.#admit(message, waitMs).catch((error) => failure(error, false))
    const admitted = admit()
    const refusal = admitted.then((result) => (typeof result === 'string' ? result : undefined))
    if (this.#rounds.size >= MAX_ROUNDS) this.#rounds.delete(this.#rounds.keys().next().value as string)
    this.#rounds.set(id, refusal)
    const lease = await admitted
    if (typeof lease === 'string') return lease
    if (this.#rounds.get(id) === refusal) this.#rounds.delete(id)
    return 'item' in lease && 'name' in message ? this.#handle(lease, message.name, message.payload) : (lease as Reply)
  }

  /** Resolves to a lease if there's a handler to call, and otherwise to the reply. */
  async #admit(message: Message, waitMs: number): Promise<Lease<Item> | Reply> {
    if ('evict' in message) {
      const result = await this.#objects.evict(message.key, message.evict.save)
      return result === true ? {} : result
    }
    if (this.#handlers.has(message.name)) return this.#objects.acquire(message.key, waitMs)
    const name = JSON.stringify(message.name)
    throw new Error(
      `${this.#kind.title} has no handler for ${name}. Check the name, and that all instances are up to date`,
    )
  }

  async #handle(lease: Lease<Item>, name: string, payload: unknown): Promise<Reply> {
    try {
      const response = await this.#handlers.get(name)?.(lease.item, payload as never)
      await lease.confirm()
      return { response }
    } catch (error) {
      // An error with a status is an answer, such as "not found". Any other is a bug, which `onMessage` logs.
      if (statusOf(error) === undefined) throw error
      return failure(error, true)
    } finally {
      lease.release()
    }
  }
}

function failure(error: unknown, isHandled: boolean): Reply {
  return { error: messageOf(error).slice(0, 1000), status: statusOf(error), isHandled }
}
