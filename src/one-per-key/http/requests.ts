// Routes a request to its object: calls the handler if the object is here, and otherwise forwards the request to the
// member that has it. The handler gets a copy either way, so it behaves the same whichever instance the client reached.
import { IncomingMessage, validateHeaderValue } from 'node:http'
import type { Socket } from 'node:net'
import { type Duplex, PassThrough, Readable } from 'node:stream'
import { messageOf, TimeoutError } from '../../base/errors.ts'
import { type Kind, quote } from '../kind.ts'
import { type Lease, type Objects, statusOf } from '../objects.ts'
import type { Redirect, Router } from '../router.ts'
import { Call, type Exchange, type Head, isRetryable, webStreamOf, withStatus } from './exchange.ts'
import { type Envelope, type Handle, MemberRequests } from './member-requests.ts'

/** How long a request waits for an instance to accept it. */
const REACH_MS = 15_000
/** How long a handler that may be changing its object keeps it open after the client has disconnected. */
const ABANDONED_MS = 30_000
const MAX_KEY_LENGTH = 1000
const MAX_DATA_BYTES = 1_048_576

/** The handlers run on the instance that has the object. If one throws, the client gets the error's `status`, or
 *  500. */
export interface RequestHandlers<Item, Data> {
  /** Handles requests from `fetch` and `forward`. */
  readonly fetch?: ((item: Item, request: Request, data: Data) => Response | Promise<Response>) | undefined
  /** Handles WebSockets from `upgrade`, like a listener for a server's `upgrade` event. */
  readonly upgrade?:
    | ((item: Item, request: IncomingMessage, socket: Duplex, head: Buffer, data: Data) => unknown)
    | undefined
}

export class Requests<Item, Data> {
  readonly #kind: Kind
  readonly #router: Router
  readonly #objects: Objects<Item> | undefined
  readonly #handlers: RequestHandlers<Item, Data>
  /** The in-flight requests of this member's own clients. */
  readonly #inFlight = new Set<Exchange>()

  /** @param objects absent if this member only forwards */
  constructor(kind: Kind, router: Router, objects: Objects<Item> | undefined, handlers: RequestHandlers<Item, Data>) {
    this.#kind = kind
    this.#router = router
    this.#objects = objects
    this.#handlers = handlers
    const closed = (exchange: Exchange) => new Promise<void>((resolve) => exchange.onClose(resolve))
    kind.points.onLeave(() => Promise.all(Array.from(this.#inFlight, closed)))
    if (handlers.fetch ?? handlers.upgrade)
      MemberRequests.of(kind.cluster).receive(kind.name, (envelope) => this.#admit(envelope))
  }

  /** Resolves when the request has reached its object, or has been answered with an error status. Never rejects. */
  async send(key: unknown, exchange: Exchange, data: unknown): Promise<void> {
    const { name, cluster, points } = this.#kind
    const { clock } = points
    this.#inFlight.add(exchange)
    exchange.onClose(() => this.#inFlight.delete(exchange))
    try {
      const json: string | undefined = toJson(await data)
      if (Buffer.byteLength(json ?? '') > MAX_DATA_BYTES) throw withStatus(413, 'data is larger than 1 MiB')
      if (typeof (key ?? '') !== 'string')
        throw withStatus(500, `the key must be a string, but its type is ${typeof key}`)
      if (typeof key !== 'string' || key === '' || key.length > MAX_KEY_LENGTH)
        throw withStatus(404, 'the key is missing or too long')
      const envelope: Envelope = { ...exchange.head(), name, key, from: cluster.local.name, data: json }
      const endsAt = clock.now() + REACH_MS
      const isOver = (): boolean => {
        if (clock.now() >= endsAt) throw new TimeoutError(`no instance accepted it within ${REACH_MS / 1000} s`)
        return exchange.isClosed
      }
      await this.#router.reach(key, (to) => this.#attempt(to, envelope, exchange, endsAt - clock.now()), isOver)
    } catch (error) {
      this.#fail(exchange, key, error, 503)
    }
  }

  async #attempt(to: string, envelope: Envelope, exchange: Exchange, limitMs: number): Promise<true | Redirect> {
    const member = this.#kind.cluster.member(to)
    if (member?.isSelf) {
      const handle = await this.#admit(envelope)
      if (typeof handle === 'string') return handle
      handle(exchange)
      return true
    }
    // A new event stream or WebSocket would hold up the leave.
    if (this.#kind.cluster.status === 'leaving') {
      exchange.end()
      if (!(exchange instanceof Call)) return true
    }
    const result = member && (await MemberRequests.of(this.#kind.cluster).forward(member, envelope, exchange, limitMs))
    if (result === true) this.#kind.counts.forwarded++
    return result || ''
  }

  async #admit(envelope: Envelope): Promise<Handle | Redirect> {
    try {
      const lease = (await this.#objects?.acquire(envelope.key)) ?? ''
      return typeof lease === 'string' ? lease : (exchange, sent) => void this.#handle(lease, envelope, exchange, sent)
    } catch (error) {
      return (exchange) => this.#fail(exchange, envelope.key, error, 503)
    }
  }

  /** Never rejects.
   *  @param sent resolves when the handler may run */
  async #handle(lease: Lease<Item>, envelope: Envelope, exchange: Exchange, sent?: Promise<unknown>): Promise<void> {
    // A long-polling GET may be waiting for the object's signal. Other requests finish before that signal, like messages.
    const isWork = exchange instanceof Call && !isRetryable(envelope.method)
    lease.attach(isWork ? { destroy: () => exchange.destroy() } : exchange)
    let isWorking = false
    let cancelTimer = (): void => {}
    exchange.onClose(() => {
      if (isWorking) cancelTimer = this.#kind.points.after(ABANDONED_MS, lease.release)
      else lease.release()
    })
    try {
      if (sent !== undefined) await sent
      if (exchange.isClosed) return
      isWorking = isWork
      const data = envelope.data === undefined ? undefined : JSON.parse(envelope.data)
      if (exchange instanceof Call) await this.#fetch(lease, envelope, exchange, data)
      else await this.#upgrade(lease.item, envelope, exchange.output as Socket, data)
    } catch (error) {
      if (!exchange.isClosed) this.#fail(exchange, envelope.key, error, 500)
    }
    isWorking = false
    cancelTimer()
    if (exchange.isClosed) lease.release()
  }

  async #fetch(lease: Lease<Item>, head: Head, call: Call, data: Data): Promise<void> {
    const { fetch } = this.#handlers
    const { method, url, headers } = head
    if (fetch === undefined) throw withStatus(501, 'there is no fetch handler. Add one to the options')
    if (/^(connect|trace|track)$/i.test(method)) throw withStatus(405, `the Fetch API doesn't allow ${method}`)
    const controller = new AbortController()
    const { signal } = controller
    const request = new Request(url, { method, headers, body: bodyOf(head, call), duplex: 'half', signal })
    let isComplete = false
    // Mentioning `request` keeps it from being garbage collected, which would disconnect its signal from ours.
    call.onClose(() => isComplete || request.signal.aborted || controller.abort())
    const response = await fetch(lease.item, request, data)
    if (!(response?.status >= 200)) throw new Error('the fetch handler must return a Response')
    await lease.confirm().catch(() => call.destroy())
    const body = response.body === null ? Readable.from([]) : Readable.fromWeb(response.body)
    body.on('error', (error) => call.isClosed || this.#warn(`a response was aborted, because its body failed`, error))
    call.onClose(() => body.destroy())
    // Node.js is stricter than `Headers`, and later on, a bad header could only drop the connection.
    for (const [name, value] of response.headers) validateHeaderValue(name, value)
    body.once('end', () => {
      isComplete = true
    })
    call.respond(response.status, [...response.headers], method === 'HEAD' ? undefined : body, method)
  }

  #upgrade(item: Item, { method, url, headers }: Head, socket: Socket, data: Data): unknown {
    const { upgrade } = this.#handlers
    if (upgrade === undefined) throw withStatus(501, 'there is no upgrade handler. Add one to the options')
    const parts = { method, url, headers: Object.fromEntries(headers), rawHeaders: headers.flat(), httpVersion: '1.1' }
    return upgrade(item, Object.assign(new IncomingMessage(socket), parts), socket, Buffer.alloc(0), data)
  }

  #fail(exchange: Exchange, key: unknown, error: unknown, otherwise: number): void {
    const status = statusOf(error) ?? otherwise
    if (status >= 500)
      this.#warn(`a request${typeof key === 'string' ? ` for ${quote(key)}` : ''} failed with ${status}`, error)
    exchange.fail(status)
  }

  #warn(problem: string, error: unknown): void {
    this.#kind.warn(`${problem}: ${messageOf(error)}`)
  }
}

/** @throws an error with the status 500 for what JSON can't hold, or would silently turn into `{}` */
function toJson(data: unknown): string | undefined {
  try {
    return JSON.stringify(data, (name, value) => {
      if (value instanceof Map || value instanceof Set || value instanceof Promise)
        throw new Error(`${name === '' ? 'it' : quote(name)} is a ${value.constructor.name}`)
      return value
    })
  } catch (error) {
    throw withStatus(500, `data must be JSON: ${messageOf(error)}`)
  }
}

function bodyOf({ body }: Head, call: Call): ReadableStream<Uint8Array> | null {
  if (body === 'none') return null
  const used = 'the request body was read before the request was forwarded. Pass the parsed body as `data`'
  if (body === 'used') return new ReadableStream({ pull: () => Promise.reject(new Error(used)) }, { highWaterMark: 0 })
  const copy = call.input.pipe(new PassThrough())
  call.onClose(() => copy.writableEnded || copy.destroy())
  return webStreamOf(copy)
}
