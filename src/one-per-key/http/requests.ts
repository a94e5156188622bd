// Brings a request to the object of its key: calls the handler if this member has the object, and otherwise passes the
// request to the member that has it. The handler gets a copy in both cases, so it cannot tell where the client is.
import { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { type Duplex, PassThrough, Readable } from 'node:stream'
import { messageOf, TimeoutError } from '../../base/errors.ts'
import { EXTENSIONS } from '../../membership/extensions.ts'
import type { Membership } from '../../membership/membership.ts'
import { type Lease, type Objects, statusOf } from '../objects.ts'
import type { Redirect, Router } from '../router.ts'
import { Call, type Exchange, type Head, isRepeatable, webStreamOf, withStatus } from './exchange.ts'
import { type Handle, MemberRequests, type PassedRequest } from './member-requests.ts'

/** How long a request waits for an instance to take it. */
const REACH_MS = 15_000
const MAX_KEY_LENGTH = 1000
const MAX_DATA_BYTES = 1_048_576

/** The handlers run on the instance that has the object. If one throws, the client gets the `status` of the error, or
 *  500. */
export interface RequestHandlers<Item, Data> {
  /** Handles the requests of `fetch` and `forward`. */
  readonly fetch?: ((item: Item, request: Request, data: Data) => Response | Promise<Response>) | undefined
  /** Handles the WebSockets of `upgrade`, as a listener for the event `upgrade` of a server does. */
  readonly upgrade?:
    | ((item: Item, request: IncomingMessage, socket: Duplex, head: Buffer, data: Data) => unknown)
    | undefined
}

export class Requests<Item, Data> {
  readonly #name: string
  readonly #cluster: Membership
  readonly #router: Router
  readonly #objects: Objects<Item> | undefined
  readonly #handlers: RequestHandlers<Item, Data>

  /** @param objects absent if this member has none */
  constructor(
    name: string,
    cluster: Membership,
    router: Router,
    objects: Objects<Item> | undefined,
    handlers: RequestHandlers<Item, Data>,
  ) {
    this.#name = name
    this.#cluster = cluster
    this.#router = router
    this.#objects = objects
    this.#handlers = handlers
    if (handlers.fetch ?? handlers.upgrade) MemberRequests.of(cluster).receive(name, (passed) => this.#admit(passed))
  }

  /** Resolves when the request has reached its object, or has got a status instead. Never rejects. */
  async send(key: unknown, exchange: Exchange, data: unknown): Promise<void> {
    const [name, cluster] = [this.#name, this.#cluster]
    const { clock } = cluster[EXTENSIONS]
    try {
      const json: string | undefined = JSON.stringify(await data)
      if (Buffer.byteLength(json ?? '') > MAX_DATA_BYTES) throw withStatus(413, 'the data is too large')
      if (typeof (key ?? '') !== 'string') throw withStatus(500, 'the key must be a text')
      if (typeof key !== 'string' || key === '' || key.length > MAX_KEY_LENGTH) throw withStatus(404, 'no key')
      const passed: PassedRequest = { ...exchange.head(), name, key, from: cluster.local.name, data: json }
      const endsAt = clock.now() + REACH_MS
      const isOver = (): boolean => {
        if (clock.now() >= endsAt) throw new TimeoutError(`no instance took it within ${REACH_MS / 1000} s`)
        return exchange.isClosed
      }
      await this.#router.reach(key, (to) => this.#attempt(to, passed, exchange), isOver)
    } catch (error) {
      this.#fail(exchange, error, 503)
    }
  }

  async #attempt(to: string, passed: PassedRequest, exchange: Exchange): Promise<true | Redirect> {
    const member = this.#cluster.member(to)
    if (member?.isSelf) {
      const handle = await this.#admit(passed)
      if (typeof handle === 'string') return handle
      handle(exchange)
      return true
    }
    // An event stream that begins now would delay the leave.
    if (exchange instanceof Call && this.#cluster.status === 'leaving') exchange.end()
    return (member && (await MemberRequests.of(this.#cluster).pass(member, passed, exchange))) || ''
  }

  async #admit(passed: PassedRequest): Promise<Handle | Redirect> {
    try {
      const lease = (await this.#objects?.acquire(passed.key)) ?? ''
      return typeof lease === 'string' ? lease : (exchange, sent) => void this.#handle(lease, passed, exchange, sent)
    } catch (error) {
      return (exchange) => this.#fail(exchange, error, 503)
    }
  }

  /** Never rejects.
   *  @param sent resolves when the handler may run */
  async #handle(lease: Lease<Item>, passed: PassedRequest, exchange: Exchange, sent?: Promise<unknown>): Promise<void> {
    // A GET can wait for the signal of its object, as in long polling. Other requests end first, as messages do.
    const isWork = exchange instanceof Call && !isRepeatable(passed.method)
    lease.attach(isWork ? { destroy: () => exchange.destroy() } : exchange)
    exchange.onClose(lease.release)
    try {
      if (sent !== undefined) await sent
      if (exchange.isClosed) return
      const data = passed.data === undefined ? undefined : JSON.parse(passed.data)
      if (exchange instanceof Call) await this.#fetch(lease, passed, exchange, data)
      else await this.#upgrade(lease.item, passed, exchange.output as Socket, data)
    } catch (error) {
      if (!exchange.isClosed) this.#fail(exchange, error, 500)
    }
  }

  async #fetch(lease: Lease<Item>, head: Head, call: Call, data: Data): Promise<void> {
    const { fetch } = this.#handlers
    const { method, url, headers } = head
    if (fetch === undefined) throw withStatus(501, 'onePerKey has no option fetch')
    if (/^(connect|trace|track)$/i.test(method)) throw withStatus(405, 'a Request cannot have this method')
    const controller = new AbortController()
    const { signal } = controller
    const request = new Request(url, { method, headers, body: bodyOf(head, call), duplex: 'half', signal })
    let isComplete = false
    // This listener also keeps the request in memory. Otherwise its signal could miss the abort.
    call.onClose(() => isComplete || request.signal.aborted || controller.abort())
    const response = await fetch(lease.item, request, data)
    if (!(response?.status >= 200)) throw new Error('the option fetch must return a Response')
    await lease.confirm().catch(() => call.destroy())
    const body = response.body === null ? Readable.from([]) : Readable.fromWeb(response.body)
    body.once('end', () => {
      isComplete = true
    })
    if (method === 'HEAD') body.on('error', () => {}).destroy()
    call.respond(response.status, [...response.headers], method === 'HEAD' ? undefined : body, method)
  }

  #upgrade(item: Item, { method, url, headers }: Head, socket: Socket, data: Data): unknown {
    const { upgrade } = this.#handlers
    if (upgrade === undefined) throw withStatus(501, 'onePerKey has no option upgrade')
    const parts = { method, url, headers: Object.fromEntries(headers), rawHeaders: headers.flat(), httpVersion: '1.1' }
    return upgrade(item, Object.assign(new IncomingMessage(socket), parts), socket, Buffer.alloc(0), data)
  }

  #fail(exchange: Exchange, error: unknown, otherwise: number): void {
    const status = statusOf(error) ?? otherwise
    const problem = `onePerKey ${JSON.stringify(this.#name)}: a request failed with ${status}: ${messageOf(error)}`
    if (status >= 500) this.#cluster[EXTENSIONS].warn('object-failed', problem)
    exchange.fail(status)
  }
}

function bodyOf({ body }: Head, call: Call): ReadableStream<Uint8Array> | null {
  if (body === 'none') return null
  const used = 'the application has read the body before it passed on the request: put what you need into `data`'
  if (body === 'used') return new ReadableStream({ pull: () => Promise.reject(new Error(used)) }, { highWaterMark: 0 })
  const copy = call.input.pipe(new PassThrough())
  call.onClose(() => copy.writableEnded || copy.destroy())
  return webStreamOf(copy)
}
