// Tells which connections of an HTTP server are idle, from the server's public events. `closeIdleConnections` of
// Node.js can't do that for a drain: it cuts a download as soon as `response.end()` was called, and it closes a
// connection just as its client reuses it.
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '../driver/host.ts'

interface Connection {
  /** The response to the latest request, until it has been sent and the request has been read. */
  response?: ServerResponse | undefined
  /** When that last happened. */
  idleSince: number
  /** How many bytes the socket had read by then. Any more are a new request, or another protocol such as WebSocket. */
  bytesRead: number
}

export class HttpConnections {
  readonly #clock: Clock
  readonly #open = new Map<Socket, Connection>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the application has ended a response that its client hasn't received yet. */
  get hasUnsentResponse(): boolean {
    return [...this.#open.values()].some(({ response }) => response?.writableEnded && !response.writableFinished)
  }

  /**
   * With TLS, call this for both sockets of a connection. The `TLSSocket` has the requests, and the other one is idle
   * only until the handshake begins.
   */
  add(socket: Socket): void {
    this.#open.set(socket, { idleSince: Number.NEGATIVE_INFINITY, bytesRead: 0 })
    socket.once('close', () => this.#open.delete(socket))
  }

  /** Ignores HTTP/2, and connections from before `attach`, because their `request.socket` wasn't added. */
  readonly requestArrived = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request
    const connection = this.#open.get(socket)
    if (connection === undefined) return

    const ended = (): void => {
      // A client can pipeline its requests, and then only the last one counts.
      if (connection.response !== response) return
      connection.response = undefined
      connection.idleSince = this.#clock.now()
      connection.bytesRead = socket.bytesRead
    }
    connection.response = response
    // A response can end before an upload does, for example with an error.
    response.on('close', () => (request.complete ? ended() : request.once('close', ended)))
  }

  /** Closes the connections that have been idle for at least `minIdleMs`, or have never had a request. */
  closeIdle(minIdleMs: number): void {
    for (const [socket, { response, idleSince, bytesRead }] of this.#open) {
      const isIdle = response === undefined && socket.bytesRead === bytesRead
      if (isIdle && this.#clock.now() - idleSince >= minIdleMs) socket.destroy()
    }
  }

  closeAll(): void {
    for (const socket of this.#open.keys()) socket.destroy()
  }
}
