// The TCP part of a transport: accepts and dials connections.
import net from 'node:net'
import { TransportError } from '../../base/errors.ts'
import { tracer } from '../../base/trace.ts'
import type { StreamHandlers } from '../../driver/host.ts'
import type { Address } from '../../wire/address.ts'
import { bindError, isTemporary } from '../socket-errors.ts'
import { addressOf } from './peer-address.ts'
import { TcpStream } from './stream.ts'

/**
 * The most accepted connections that can be open at a time. Node.js closes any further ones immediately, so that an
 * attacker can't use up our file descriptors. Only a flood reaches this limit, because a member keeps at most 127
 * streams (driver/streams.ts) and 512 connections for messages.
 */
const MAX_ACCEPTED = 1024
/**
 * The length of the accept queue, where new connections wait until we accept them. When many members join at once, the
 * queue can fill up. If our event loop is blocked and the queue is full, peers can't connect, and think that this
 * machine has failed. So we ask for the longest queue that Linux allows by default.
 */
const BACKLOG = 4096

const trace = tracer('node:tcp')

interface ListenerHandlers {
  /** Called for each accepted connection. The socket emits its events in later turns of the event loop. */
  accepted(socket: net.Socket, peer: Address): void
  /** Called when the listener has failed for good, and has closed itself. */
  failed(error: Error): void
}

/**
 * Binds TCP to `local`, exclusively. Port 0 selects any free port. Connections are rejected until `start` is called.
 * Rejects with a `TransportError` if the address can't be bound.
 */
export function listenTcp(local: Address, maxAccepted: number = MAX_ACCEPTED): Promise<TcpListener> {
  return new Promise((resolve, reject) => {
    // We allow half-open connections, because a peer can close its side after its request and still wait for the reply.
    const server = net.createServer({ allowHalfOpen: true })
    server.maxConnections = maxAccepted

    const fail = (cause: unknown): void => reject(bindError('TCP', local, cause))
    server.once('error', fail)

    const options = { host: local.host, port: local.port, exclusive: true, ipv6Only: false, backlog: BACKLOG }
    try {
      server.listen(options, () => {
        server.off('error', fail)
        resolve(new TcpListener(server))
      })
    } catch (cause) {
      fail(cause) // `listen` throws if the port is invalid
    }
  })
}

/** A bound listener, created by `listenTcp`. */
export class TcpListener {
  readonly port: number
  readonly #server: net.Server
  /** `undefined` before `start()` and after `close()`. Without handlers, we discard incoming connections. */
  #handlers: ListenerHandlers | undefined
  #closed: Promise<void> | undefined

  constructor(server: net.Server) {
    this.#server = server
    this.port = (server.address() as net.AddressInfo).port

    server.on('connection', (socket) => {
      const peer = addressOf(socket.remoteAddress, socket.remotePort)
      if (this.#handlers === undefined || peer === undefined) discard(socket)
      else this.#handlers.accepted(socket, peer)
    })
    server.on('drop', (peer) => {
      trace('rejected %s: %d connections are open', peer?.remoteAddress, server.maxConnections)
    })
    server.on('error', (error) => {
      const handlers = this.#handlers
      trace('accept: %s', error.message)
      if (handlers === undefined || isTemporary(error)) return

      void this.close()
      handlers.failed(new TransportError(`TCP port ${this.port} failed: ${error.message}`, error))
    })
  }

  /** Starts passing incoming connections to `handlers`. */
  start(handlers: ListenerHandlers): void {
    this.#handlers = handlers
  }

  /** Stops listening. Resolves when all accepted connections have closed. Idempotent. */
  close(): Promise<void> {
    this.#handlers = undefined
    this.#closed ??= new Promise((resolve) => this.#server.close(() => resolve()))
    return this.#closed
  }
}

/** Opens a stream to `to`. Never throws: a failure is reported to `closed(error)` in a later turn of the event loop. */
export function dialTcp(to: Address, handlers: StreamHandlers, onClose: (stream: TcpStream) => void): TcpStream {
  const socket = new net.Socket({ allowHalfOpen: true })
  const stream = new TcpStream(socket, to, 'dialled', onClose)
  stream.setHandlers(handlers)

  try {
    socket.connect({ host: to.host, port: to.port })
  } catch (error) {
    socket.destroy(error instanceof Error ? error : new Error(String(error)))
  }
  return stream
}

/** Closes an incoming connection that we don't want, and ignores its errors. */
function discard(socket: net.Socket): void {
  socket.on('error', () => {})
  socket.destroy()
}
