// An HTTP request and its response, behind one interface. It can come from four places, and the other files treat them
// all alike:
//
//   fetch ──────────┐                ┌──► the handler, if this member has the object
//   forward ────────┼──► Exchange ───┤
//   upgrade ────────┤                └──► another member
//   another member ─┘
import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http'
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2'
import type { Socket } from 'node:net'
import { type Duplex, PassThrough, Readable, type Writable } from 'node:stream'
import { TimeoutError } from '../../base/errors.ts'
import type { ExtensionPoints } from '../../membership/extensions.ts'
import type { Use } from '../objects.ts'

/** A request from `node:http`, `node:http2` or Express. */
export type NodeRequest = IncomingMessage | Http2ServerRequest
/** A response from `node:http`, `node:http2` or Express. */
export type NodeResponse = ServerResponse | Http2ServerResponse
export type HeaderList = [name: string, value: string][]

/** Everything about a request except its body. */
export interface Head {
  /** `used` if the application has already read the body. */
  readonly body: 'none' | 'unread' | 'used'
  readonly method: string
  /** For an upgrade, the URL as the client sent it. Otherwise an absolute URL. */
  readonly url: string
  readonly headers: HeaderList
}

/** These describe a single connection, so a handler's response can't set them. */
const HOP_BY_HOP_HEADERS = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'trailer'])
/** A `Response` with one of these statuses can't have a body. */
const NULL_BODY_STATUSES = new Set([204, 205, 304])
/** `new URL` normalizes these paths, so the handler would see a different one than the application authorized. */
const AMBIGUOUS_PATH = /\\|\/(\.|%2e){1,2}(\/|$)/i
/** How long the caller of `fetch` can go without reading. After that, the response no longer keeps its object open. */
const UNREAD_MS = 60_000
/** How long a WebSocket's client has to close its side of the connection. */
const LINGER_MS = 1000

export abstract class Exchange implements Use {
  /** The request body, or what the client sends after an upgrade. */
  abstract readonly input: Readable
  /** The response body, or what the client receives after an upgrade. */
  abstract readonly output: Writable
  /** True once the response is complete or the client has disconnected. */
  isClosed = false
  readonly #listeners: (() => void)[] = []

  /** @throws an error with a `status` if the request is malformed */
  abstract head(): Head
  /** Ends a WebSocket or an event stream, which would never finish by itself. The client has to reconnect. */
  abstract end(): void
  /** Responds with this status and no body. If it's too late for that, aborts the response. */
  abstract fail(status: number): void

  destroy(): void {
    this.fail(502)
  }

  onClose(listener: () => void): void {
    if (this.isClosed) listener()
    else this.#listeners.push(listener)
  }

  protected readonly close = (): void => {
    this.isClosed = true
    for (const listener of this.#listeners.splice(0)) listener()
  }
}

/** An ordinary request, as opposed to an upgrade. */
export abstract class Call extends Exchange {
  #hasResponded = false
  #isEnding = false
  #eventStream: Readable | undefined

  protected abstract writeHead(status: number, headers: HeaderList, isEventStream: boolean): void

  /** @param method the request's method */
  respond(status: number, headers: HeaderList, body?: Readable, method?: string): void {
    body?.on('error', () => this.fail(502))
    if (this.#hasResponded || this.isClosed) return void body?.destroy()
    const isEventStream = headers.some(([name, value]) => name === 'content-type' && /^text\/event-stream/i.test(value))
    const endToEnd = headers.filter(([name]) => !HOP_BY_HOP_HEADERS.has(name))
    this.onClose(() => body?.destroy())
    this.#hasResponded = true
    try {
      this.writeHead(status, endToEnd, isEventStream)
    } catch {
      return void this.destroy() // Node.js rejected a header, or the application has already responded.
    }
    if (body === undefined) return void this.output.end()
    body.pipe(this.output)
    // An EventSource reconnects. But an event stream that answers a POST carries a result, as in MCP, so it may finish.
    if (isEventStream && method === 'GET') this.#eventStream = body
    if (this.#isEnding) this.end()
  }

  end(): void {
    this.#isEnding = true
    if (this.#eventStream?.unpipe()) this.output.end()
  }

  fail(status: number): void {
    if (!this.#hasResponded) this.respond(status, [])
    else if (!this.isClosed) this.abort()
  }

  protected abort(): void {
    this.output.destroy()
  }
}

/** A request from `node:http` or `node:http2`. */
export class NodeCall extends Call {
  readonly input: NodeRequest
  readonly output: ServerResponse

  constructor(request: NodeRequest, response: NodeResponse) {
    super()
    this.input = request
    this.output = response as ServerResponse
    const { socket } = request
    const closers = closersOf(socket).add(this.close)
    this.output.once('close', this.close)
    // When its client resets the stream, an HTTP/2 request emits this and then ends as if the body were complete.
    request.once('aborted', this.close)
    this.onClose(() => {
      closers.delete(this.close)
      request.unpipe().resume() // The connection's next request is stuck behind the unread body.
    })
    if (socket.destroyed || response.writableEnded) this.close()
  }

  head(): Head {
    const { method = 'GET', url: target = '', headers, socket, readableDidRead } = this.input
    const [, path = '', query = ''] = /^(?:https?:\/\/[^/?#]*)?([^?#]*)([^#]*)/i.exec(target) ?? []
    if (!path.startsWith('/') || AMBIGUOUS_PATH.test(path)) throw withStatus(400, 'the path is malformed')
    const url = new URL(`${'encrypted' in socket ? 'https' : 'http'}://localhost${path}${query}`)
    url.host = `${headers[':authority'] ?? headers.host ?? ''}`
    const body = isRetryable(method) ? 'none' : readableDidRead ? 'used' : 'unread'
    return { method, url: url.href, headers: headersOf(this.input), body }
  }

  protected writeHead(status: number, headers: HeaderList, isEventStream: boolean): void {
    const { output } = this
    // Headers from middleware are kept unless the handler overrides them. Cookies are merged.
    for (const [name, value] of headers)
      output.setHeader(name, name === 'set-cookie' ? [output.getHeader(name) ?? [], value].flat().map(String) : value)
    output.writeHead(status)
    if (isEventStream) output.flushHeaders()
  }

  /** Without an error, HTTP/2 resets the stream with NO_ERROR, and clients take the response for complete. */
  protected override abort(): void {
    this.output.destroy('stream' in this.output ? new Error('onePerKey aborted the response') : undefined)
  }
}

/** A request from `OnePerKey.fetch`. */
export class FetchCall extends Call {
  readonly input: Readable
  readonly output: PassThrough = new PassThrough()
  readonly #request: Request
  readonly #isUsed: boolean
  readonly #resolve: (response: Response) => void
  readonly #points: ExtensionPoints
  #cancelTimer = (): void => {}

  constructor(request: Request, resolve: (response: Response) => void, points: ExtensionPoints) {
    super()
    this.#request = request
    this.#isUsed = request.bodyUsed || request.body?.locked === true
    this.#resolve = resolve
    this.#points = points
    this.input = request.body === null || this.#isUsed ? Readable.from([]) : Readable.fromWeb(request.body)
    const abort = (): void => this.fail(499)
    this.input.on('error', abort)
    request.signal.addEventListener('abort', abort)
    // A short response is complete even if nobody reads it.
    this.output.once('finish', this.close).once('close', this.close).on('error', this.close)
    this.onClose(() => {
      request.signal.removeEventListener('abort', abort)
      this.#cancelTimer()
    })
    if (request.signal.aborted) abort()
  }

  head(): Head {
    const { method, url, headers, body } = this.#request
    return { method, url, headers: [...headers], body: body === null ? 'none' : this.#isUsed ? 'used' : 'unread' }
  }

  protected writeHead(status: number, headers: HeaderList): void {
    const isEmpty = NULL_BODY_STATUSES.has(status)
    if (isEmpty) this.output.resume()
    const body = isEmpty ? null : webStreamOf(this.output, (isReading) => this.#setTimer(isReading))
    this.#resolve(new Response(body, { status, headers }))
    this.#setTimer(false)
  }

  #setTimer(isReading: boolean): void {
    this.#cancelTimer()
    if (isReading || this.isClosed) return
    this.#cancelTimer = this.#points.after(UNREAD_MS, () => {
      const problem = `onePerKey aborted a response from fetch(), because nobody read its body for ${UNREAD_MS / 1000} s`
      this.#points.warn('object-failed', `${problem}. Read the body, or call response.body.cancel()`)
      this.output.destroy(new TimeoutError(problem))
    })
  }
}

/** A request to switch protocols, typically to WebSocket. */
export class Upgrade extends Exchange {
  /** Not always a `net.Socket`: Node.js 26 wraps it if the request has a body. */
  readonly input: Duplex
  readonly output: Duplex
  readonly #request: IncomingMessage
  /** A keep-alive connection may have carried earlier responses. */
  readonly #writtenBefore: number
  readonly #points: ExtensionPoints

  constructor(request: IncomingMessage, socket: Duplex, first: Uint8Array, points: ExtensionPoints) {
    super()
    this.#points = points
    this.input = this.output = socket
    this.#request = request
    this.#writtenBefore = this.#bytesWritten()
    socket.on('error', () => {}).once('close', this.close)
    // The server allows half-open sockets, so a client that has disconnected would otherwise keep its object open.
    socket.once('end', () => this.#flushAndClose())
    if (socket.readableEnded) socket.destroy()
    if (socket.destroyed) this.close()
    else if (first.length > 0) socket.unshift(first)
  }

  head(): Head {
    const { method = 'GET', url = '' } = this.#request
    return { method, url, headers: headersOf(this.#request), body: 'none' }
  }

  /** Flushes pending writes first, such as a close frame.
   *  @param status for a client that's still waiting for its handshake */
  end(status = 503): void {
    if (this.#bytesWritten() !== this.#writtenBefore) return void this.#linger()
    const head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`
    if (this.output.writable) this.output.write(head)
    this.#flushAndClose()
  }

  fail(status: number): void {
    if (this.#bytesWritten() === this.#writtenBefore) this.end(status)
    else this.output.destroy()
  }

  #bytesWritten(): number {
    return (this.output as Partial<Socket>).bytesWritten ?? this.#request.socket.bytesWritten
  }

  /** Closing a socket while its client is still sending causes a reset, which can discard the close frame. */
  #linger(): void {
    this.input.unpipe().resume()
    this.output.end(() => this.onClose(this.#points.after(LINGER_MS, () => this.output.destroy())))
  }

  #flushAndClose(): void {
    this.output.end(() => this.output.destroy())
  }
}

/** Whether it's harmless to send a request again when it may already have been handled. */
export function isRetryable(method: string): boolean {
  return method === 'GET' || method === 'HEAD'
}

export function withStatus(status: number, message: string): Error {
  return Object.assign(new Error(message), { status })
}

/** Replaces `Readable.toWeb`, which on Node.js 20 can throw an uncaught error when its reader cancels.
 *  @param onRead called with true when a read starts, and with false when it has its result */
export function webStreamOf(source: Readable, onRead?: (isReading: boolean) => void): ReadableStream<Uint8Array> {
  const chunks = source[Symbol.asyncIterator]()
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    onRead?.(true)
    const { done, value } = await chunks.next()
    onRead?.(false)
    if (done) controller.close()
    else controller.enqueue(value)
  }
  return new ReadableStream({ pull, cancel: () => void source.destroy() }, { highWaterMark: 0 })
}

const closersBySocket = new WeakMap<Socket, Set<() => void>>()

/** Returns the functions to call when a socket closes. With pipelining, only the first response emits `close`, and a
 *  listener for each request would let a client trigger a MaxListenersExceededWarning. */
function closersOf(socket: Socket): Set<() => void> {
  const closers = closersBySocket.get(socket) ?? new Set()
  if (!closersBySocket.has(socket))
    socket.once('close', () => {
      for (const close of closers) close()
    })
  closersBySocket.set(socket, closers)
  return closers
}

/** Returns the headers as middleware left them, without HTTP/2's pseudo-headers. */
function headersOf({ headers }: NodeRequest): HeaderList {
  const all = Object.entries(headers).filter(([name, value]) => value !== undefined && !name.startsWith(':'))
  return all.map(([name, value]) => [name, [value].flat().join(', ')])
}
