// Forwards requests between members. They use the gossip port, and TLS with a pre-shared key (PSK) that's derived from
// the secret key. So there's no extra port, no certificate, and no header that a client could forge.
//
//   forwarder ──head──► peer: does it have the object?
//             ◄──100─── yes ──go-ahead, body──►  ◄──response──
//             ◄──101─── yes, for an upgrade. From here on, the connection is a tunnel
//             ◄──421─── no, with the name of the member to try next
//
// The request and response heads travel as JSON in one header, and bodies are chunked. So neither a client nor a handler
// controls where a message ends, which rules out request smuggling on the connections that all clients share.
import { constants, hkdfSync } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import https, { Agent, createServer, type RequestOptions, type Server } from 'node:https'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { createSecureContext, getCiphers } from 'node:tls'
import { OptionsError } from '../../base/errors.ts'
import { EXTENSIONS, type ExtensionPoints } from '../../membership/extensions.ts'
import type { Membership } from '../../membership/membership.ts'
import type { Member } from '../../serf/members.ts'
import { type Address, parseAddress } from '../../wire/address.ts'
import type { Redirect } from '../router.ts'
import { Call, type Exchange, type Head, type HeaderList, isRetryable, NodeCall, Upgrade } from './exchange.ts'

/** What the member with the object needs to know about a request. */
export interface Envelope extends Head {
  /** The name of the `OnePerKey`. */
  readonly name: string
  readonly key: string
  /** The member that the client is connected to. */
  readonly from: string
  /** The application's `data`, as JSON. */
  readonly data: string | undefined
}

/** Handles a request that this member has accepted. It must be called, or the object's lease is never released.
 *  @param sent resolves when the handler may run */
export type Handle = (exchange: Exchange, sent?: Promise<unknown>) => void

type Receiver = (envelope: Envelope) => Promise<Handle | Redirect>

const TLS = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  // Without a certificate, OpenSSL would choose P-384, and a handshake would take four times as long.
  ecdhCurve: 'X25519',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const
/** OpenSSL's errors for an unknown PSK identity, and for a known identity with the wrong PSK. */
const WRONG_KEY_CODES = new Set(['ERR_SSL_PSK_IDENTITY_NOT_FOUND', 'ERR_SSL_DECRYPTION_FAILED_OR_BAD_RECORD_MAC'])
const HANDSHAKE_MS = 10_000
const KEEP_ALIVE_MS = 15_000
/** How many inbound handshakes can be in progress. Beyond that, the oldest one is aborted. */
const MAX_HANDSHAKES = 128
/** How many outbound handshakes with one peer can be in progress. */
const MAX_CONNECTING = 16
/** Enough for the largest `data`, after it has been encoded as JSON twice and then as base64. */
const MAX_HEADER_BYTES = 4 * 1_048_576
const HEADER = 'rollcall'
/** Precedes the body, because the client may wait for the response before it sends anything. */
const GO_AHEAD = '.'
const UPGRADE = { connection: 'upgrade', upgrade: 'rollcall' }

/** A request that's been forwarded to a peer. */
interface Forwarded {
  readonly to: string
  readonly exchange: Exchange
  /** Stops waiting for the peer. */
  abort(): void
}

/** Queues new connections, so that a burst doesn't exceed the peer's `MAX_HANDSHAKES`. */
class MemberAgent extends Agent {
  /** By address: the connections whose handshake is in progress, followed by those that are waiting. */
  readonly #queues = new Map<string, ((error?: Error) => void)[]>()

  override createConnection(options: RequestOptions, done?: (error: Error | null, socket: Duplex) => void): undefined {
    const address = `${options.host} ${options.port}`
    const queue = this.#queues.get(address) ?? []
    const connect = (error?: Error): void => {
      if (error !== undefined) return void done?.(error, undefined as never)
      const socket = super.createConnection(options) as Socket
      const next = (): void => {
        socket.off('secureConnect', next).off('close', fail)
        queue.splice(queue.indexOf(connect), 1)
        if (queue.length === 0) this.#queues.delete(address)
        queue[MAX_CONNECTING - 1]?.()
      }
      // The waiting requests are retried, so an unreachable peer doesn't build up a queue.
      const fail = (): void => {
        for (const waiting of queue.splice(MAX_CONNECTING)) waiting(new Error(`can't connect to ${address}`))
        next()
      }
      // Detects a peer that vanishes without being declared dead, for example halfway through its leave.
      socket.once('connect', () => socket.setKeepAlive(true, KEEP_ALIVE_MS))
      done?.(null, socket.on('secureConnect', next).on('close', fail))
    }
    this.#queues.set(address, queue)
    if (queue.push(connect) <= MAX_CONNECTING) connect()
  }
}

const instances = new WeakMap<Membership, MemberRequests>()

export class MemberRequests {
  readonly #points: ExtensionPoints
  readonly #agent: Agent
  readonly #receivers = new Map<string, Receiver>()
  readonly #forwarded = new Set<Forwarded>()
  /** Requests from peers, each with the peer's name. */
  readonly #received = new Map<Exchange, string>()
  /** Inbound connections whose handshake is in progress, by remote address and port. */
  readonly #handshakes = new Map<string, Socket>()

  /** @throws OptionsError if `secretKey` is missing, or this runtime doesn't support the cipher */
  static of(cluster: Membership): MemberRequests {
    if (!instances.has(cluster)) instances.set(cluster, new MemberRequests(cluster))
    return instances.get(cluster) as MemberRequests
  }

  private constructor(cluster: Membership) {
    this.#points = cluster[EXTENSIONS]
    if (this.#points.security.keyring === undefined && !this.#points.isLoopback) {
      const reason = "anyone who can reach this member's port could join and receive your users' requests"
      throw new OptionsError(
        'secretKey',
        undefined,
        '',
        `set secretKey to use onePerKey with HTTP. Without it, ${reason}`,
      )
    }
    if (!getCiphers().includes(TLS.ciphers.toLowerCase())) {
      const problem = `onePerKey forwards HTTP requests with the TLS cipher ${TLS.ciphers}, which this runtime lacks. Use Node.js`
      throw new OptionsError('fetch', undefined, '', problem)
    }
    this.#agent = new MemberAgent({
      // Otherwise each connection, and so each WebSocket, would create its own.
      secureContext: createSecureContext(TLS),
      keepAlive: true,
      pskCallback: () => this.#keys()[0] ?? null,
      // Set here, because Node.js 24 doesn't reuse the connection of a request that has this option.
      checkServerIdentity: () => undefined,
    })
    const server = this.#createServer()
    this.#points.onTls((socket) => this.#accept(socket as Socket, server))
    // A suspect keeps its objects, so its connections stay open until it's declared dead.
    cluster.on('member-dead', ({ member }) => {
      for (const { to, abort } of this.#forwarded) if (to === member.name) abort()
      // Otherwise the clients of a hung peer would keep their objects open.
      for (const [exchange, from] of this.#received) if (from === member.name) exchange.destroy()
    })
    this.#points.onLeave(async () => {
      for (const { exchange } of this.#forwarded) exchange.end()
    })
    cluster.once('closed', () => {
      for (const { exchange } of this.#forwarded) exchange.destroy()
      this.#agent.destroy()
    })
  }

  receive(name: string, receiver: Receiver): void {
    this.#receivers.set(name, receiver)
  }

  /** Forwards a request to a peer, and relays the response. Resolves to true once the peer has accepted the request, to
   *  a member's name if the peer redirects it, or to false if it's safe to retry.
   *  @param limitMs how long the peer has to accept the request */
  forward(to: Member, envelope: Envelope, exchange: Exchange, limitMs: number): Promise<boolean | string> {
    // For at-most-once delivery, the body is held back until the peer has accepted the request.
    const isAtMostOnce = exchange instanceof Call && !isRetryable(envelope.method)
    const { host, port } = parseAddress(to.address) as Address
    const options: RequestOptions = {
      host,
      port,
      agent: this.#agent,
      method: isAtMostOnce ? 'POST' : 'GET',
      headers: { [HEADER]: encode(envelope), ...(exchange instanceof Upgrade && UPGRADE) },
      maxHeaderSize: MAX_HEADER_BYTES,
    }
    return new Promise((resolve) => {
      // OpenTelemetry replaces this function to continue the trace, and a named import would keep the original.
      const outgoing = https.request(options)
      let isAccepted = false
      const settle = (result: boolean | string): void => {
        cancelTimer()
        isAccepted = result === true
        if (!isAccepted) forget()
        resolve(result)
      }
      // Once the peer has accepted the request, it may have handled it, so there's no retry.
      const abort = (): void => (isAccepted ? exchange.destroy() : settle(false))
      const cancelTimer = this.#points.after(limitMs, abort)
      const forwarded = { to: to.name, exchange, abort }
      const forget = (): void => {
        this.#forwarded.delete(forwarded)
        outgoing.destroy()
      }
      this.#forwarded.add(forwarded)
      outgoing.on('error', abort)
      outgoing.once('continue', () => {
        settle(true)
        if (!isAtMostOnce) return
        outgoing.write(GO_AHEAD)
        if (envelope.body === 'unread') exchange.input.pipe(outgoing)
        else outgoing.end()
      })
      outgoing.once('response', (response) => {
        const head = decode(response) as string | [number, HeaderList] | null | undefined
        if (typeof head === 'string') settle(head)
        else if (Array.isArray(head) && exchange instanceof Call) exchange.respond(...head, response, envelope.method)
        else abort()
      })
      outgoing.once('upgrade', (_, socket, first) => {
        settle(true)
        socket.unshift(first)
        socket.on('error', () => {}).once('close', () => (exchange as Upgrade).end(502))
        exchange.onClose(() => socket.destroySoon())
        exchange.input.pipe(socket).pipe(exchange.output, { end: false })
      })
      exchange.onClose(() => settle(false))
      if (isAtMostOnce) outgoing.flushHeaders()
      else outgoing.end()
    })
  }

  #accept(socket: Socket, server: Server): void {
    const key = endpointOf(socket)
    this.#handshakes.set(key, socket)
    socket.once('close', () => this.#handshakes.delete(key))
    server.emit('connection', socket)
    for (const [endpoint, oldest] of this.#handshakes) {
      if (this.#handshakes.size <= MAX_HANDSHAKES) break
      const problem = `onePerKey aborted a TLS handshake with ${oldest.remoteAddress}: ${MAX_HANDSHAKES} more are pending`
      this.#points.warn('limit-exceeded', `${problem}. If that isn't a member, block it in the firewall`)
      this.#handshakes.delete(endpoint)
      oldest.destroy()
    }
  }

  /** Creates the server for requests from peers. It doesn't listen, because its connections come from the transport. */
  #createServer(): Server {
    const receive = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const call = new MemberCall(request, response)
      const handle = await this.#find(request)
      if (typeof handle === 'string') return void response.writeHead(421, { [HEADER]: encode(handle) }).end()
      response.writeContinue()
      if (request.method === 'GET') return handle(call)
      // Until the go-ahead, the forwarder may have missed the 100, and may retry the request elsewhere.
      handle(call, new Promise((sent) => request.once('readable', () => sent(request.read(GO_AHEAD.length)))))
    }
    const upgrade = async (request: IncomingMessage, socket: Duplex): Promise<void> => {
      socket.on('error', () => {})
      const handle = await this.#find(request)
      if (typeof handle === 'string') return void socket.end(`HTTP/1.1 421 \r\n${HEADER}: ${encode(handle)}\r\n\r\n`)
      socket.write('HTTP/1.1 101 \r\nconnection: upgrade\r\nupgrade: rollcall\r\n\r\n')
      handle(new Upgrade(request, socket, Buffer.alloc(0), this.#points))
    }
    return createServer({
      ...TLS,
      pskCallback: (_, identity) => this.#keys().find((key) => key.identity === identity)?.psk ?? null,
      // A resumed session skips `pskCallback`, so it would outlive the removal of its key.
      secureOptions: constants.SSL_OP_NO_TICKET,
      handshakeTimeout: HANDSHAKE_MS,
      maxHeaderSize: MAX_HEADER_BYTES,
      requestTimeout: 0,
    })
      .on('secureConnection', (socket) => this.#handshakes.delete(endpointOf(socket)))
      .on('request', receive)
      .on('upgrade', upgrade)
      .prependListener('tlsClientError', (error, { remoteAddress = 'an unknown address' }) => {
        const { code = '' } = error as NodeJS.ErrnoException
        const problem = `onePerKey rejected a TLS connection from ${remoteAddress}`
        if (WRONG_KEY_CODES.has(code))
          this.#points.warn('decrypt-failed', `${problem}: wrong key. Give all members the same secretKey and label`)
        // Any other code is a reset or a timeout, which is normal when a peer crashes.
        else if (code.startsWith('ERR_SSL_'))
          this.#points.warn('message-invalid', `${problem}: ${code}. Only members should connect to the gossip port`)
      })
  }

  /** Asks the request's `Receiver`. If there's none, tells the forwarder to try again later. */
  async #find(request: IncomingMessage): ReturnType<Receiver> {
    const envelope = decode(request) as Envelope | undefined
    if (typeof envelope?.key !== 'string') return ''
    const receiver = this.#receivers.get(envelope.name)
    const handle = (await receiver?.(envelope).catch(() => '')) ?? ''
    if (typeof handle === 'string') return handle
    return (exchange, sent) => {
      this.#received.set(exchange, envelope.from)
      exchange.onClose(() => this.#received.delete(exchange))
      handle(exchange, sent)
    }
  }

  /** Returns a PSK for each key in the keyring. Outbound connections use the first, which is the primary key. */
  #keys() {
    const { keyring, label } = this.#points.security
    return (keyring?.keys ?? [new Uint8Array(0)]).map((key) => {
      const derive = (purpose: string, bytes: number): Buffer =>
        Buffer.from(hkdfSync('sha256', key, label, `rollcall one-per-key ${purpose}`, bytes))
      return { identity: derive('identity', 8).toString('hex'), psk: derive('key', 32) }
    })
  }
}

/** A request that a peer has forwarded to this member. */
class MemberCall extends NodeCall {
  protected override writeHead(status: number, headers: HeaderList, isEventStream: boolean): void {
    super.writeHead(200, [[HEADER, encode([status, headers])]], isEventStream)
  }
}

function encode(value: unknown): string {
  return Buffer.from(JSON.stringify(value)).toString('base64')
}

function decode({ headers }: IncomingMessage): unknown {
  try {
    return JSON.parse(Buffer.from(`${headers[HEADER]}`, 'base64').toString())
  } catch {
    return undefined
  }
}

function endpointOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
