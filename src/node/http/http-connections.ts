// Tells which connections of an HTTP server are idle, from the server's public events. `closeIdleConnections` of
// Node.js isn't enough for a drain: it cuts a download as soon as `response.end()` was called, and it closes a
// connection just as its client reuses it.
import type { EventEmitter } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '../../driver/host.ts'

interface Connection {
  /** The response to the latest request, until it has been sent. It stays if that was before the upload had ended. */
  response?: ServerResponse | undefined
  /** When that last happened. */
  idleSince: number
  /**
   * How many bytes the socket had read by then. Later ones may be a new request, or another protocol. A pipelined
   * request that had only begun to arrive is among the earlier ones, so its connection counts as idle.
   */
  bytesRead: number
}

export class HttpConnections {
  readonly #clock: Clock
  readonly #open = new Map<Socket, Connection>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** How many responses the application has ended that their clients haven't received yet. */
  get unsentCount(): number {
    // On Bun, a socket's `writableLength` is always 0.
    const unsent = [...this.#open].filter(
      ([socket, { response }]) => socket.writableLength > 0 || (response?.writableEnded && !response.writableFinished),
    )
    return unsent.length
  }

  /**
   * With TLS, call this for both sockets of a connection. The `TLSSocket` has the requests, and the other one is idle
   * only until the handshake begins.
   */
  add(socket: Socket): void {
    this.#open.set(socket, { idleSince: Number.NEGATIVE_INFINITY, bytesRead: 0 })
    onClose(socket, () => this.#open.delete(socket))
  }

  /** Ignores HTTP/2, and connections from before `attach`, because their `request.socket` wasn't added. */
  readonly requestArrived = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request
    const connection = this.#open.get(socket)
    if (connection === undefined || connection.response === response) return

    connection.response = response
    onClose(response, () => {
      // A client can pipeline its requests, and then only the last one counts.
      if (connection.response !== response || !request.complete) return
      connection.response = undefined
      connection.idleSince = this.#clock.now()
      connection.bytesRead = socket.bytesRead
    })
  }

  /**
   * Closes the connections that have been idle for at least `minIdleMs`, or have never had a request. Returns true if
   * no connection has to be spared, because its response is unsent or more recent than that.
   */
  closeIdle(minIdleMs: number): boolean {
    let hasRecentResponse = false
    for (const [socket, { response, idleSince, bytesRead }] of this.#open) {
      if (this.#clock.now() - idleSince < minIdleMs) hasRecentResponse = true
      else if (response === undefined && socket.bytesRead === bytesRead) socket.destroy()
    }
    return !hasRecentResponse && this.unsentCount === 0
  }
}

/** Listens for `close`, without using up one of the listeners that the application can add before Node.js warns. */
export function onClose(emitter: EventEmitter, listener: () => void): void {
  const limit = emitter.getMaxListeners()
  const isUnlimited = limit === 0
  if (!isUnlimited) emitter.setMaxListeners(limit + 1)
  emitter.on('close', listener)
}
