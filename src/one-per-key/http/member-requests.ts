// Requests between members. They use the port of the member, and TLS with a key that both derive from the key of the
// cluster. So there is no other port, no certificate, and no header that a client could forge.
//
//   first member ──head──► other member: does it have the object?
//                ◄──100─── yes ──body──►  ◄──response──
//                ◄──101─── yes, for an upgrade. Then bytes pass in both directions
//                ◄──421─── no: the name of the member that has it
//
// The heads of the request and of the response travel as JSON in one header, and the bodies in chunks. So nothing that
// a client or a handler sends decides where a message ends, and all clients can share the connections.
import { hkdfSync } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Agent, createServer, request as newRequest, type RequestOptions, type Server } from 'node:https'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { getCiphers } from 'node:tls'
import { OptionsError } from '../../base/errors.ts'
import { EXTENSIONS, type ExtensionPoints } from '../../membership/extensions.ts'
import type { Membership } from '../../membership/membership.ts'
import type { Member } from '../../serf/members.ts'
import { type Address, parseAddress } from '../../wire/address.ts'
import type { Redirect } from '../router.ts'
import { Call, type Exchange, type Head, type HeaderList, isRepeatable, NodeCall, Upgrade } from './exchange.ts'

export interface PassedRequest extends Head {
  /** The name of the `OnePerKey`. */
  readonly name: string
  readonly key: string
  /** The member that the client has reached. */
  readonly from: string
  /** The data of the application, as JSON. */
  readonly data: string | undefined
}

/** Handles a request that this member has accepted. Must be called, because it holds the object open.
 *  @param sent resolves when the handler may run */
export type Handle = (exchange: Exchange, sent?: Promise<unknown>) => void

type Receiver = (passed: PassedRequest) => Promise<Handle | Redirect>

const TLS = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  // Without a certificate, OpenSSL would choose P-384, and a handshake would take four times as long.
  ecdhCurve: 'X25519',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const
const HANDSHAKE_MS = 10_000
/** The maximum number of inbound connections without a complete handshake. Above that, the oldest one is closed. */
const MAX_HANDSHAKES = 128
/** The maximum number of outbound connections to one member without a complete handshake. */
const MAX_DIALLING = 16
/** Enough for the largest data, as JSON in JSON in base64. */
const MAX_HEADER_BYTES = 4 * 1_048_576
const HEADER = 'rollcall'
const UPGRADE = { connection: 'upgrade', upgrade: 'rollcall' }

/** A request that another member handles. */
interface Passing {
  readonly to: string
  readonly exchange: Exchange
  /** Gives up the other member. */
  abort(): void
}

/** Begins only a few handshakes with one member at a time, because a member closes connections above its limit. */
class MemberAgent extends Agent {
  /** By address: the connections that are in their handshake, followed by those that wait for it. */
  readonly #queues = new Map<string, (() => void)[]>()

  override createConnection(options: RequestOptions, done?: (error: Error | null, socket: Duplex) => void): undefined {
    const address = `${options.host} ${options.port}`
    const queue = this.#queues.get(address) ?? []
    const connect = (): void => {
      const socket = super.createConnection(options) as Duplex
      const next = (): void => {
        socket.off('secureConnect', next).off('close', next)
        queue.splice(queue.indexOf(connect), 1)
        if (queue.length === 0) this.#queues.delete(address)
        queue[MAX_DIALLING - 1]?.()
      }
      done?.(null, socket.on('secureConnect', next).on('close', next))
    }
    this.#queues.set(address, queue)
    if (queue.push(connect) <= MAX_DIALLING) connect()
  }
}

const instances = new WeakMap<Membership, MemberRequests>()

export class MemberRequests {
  readonly #points: ExtensionPoints
  readonly #agent = new MemberAgent({
    ...TLS,
    keepAlive: true,
    pskCallback: () => this.#keys()[0] ?? null,
    // If a request had this option, Node.js 24 would not use its connection again.
    checkServerIdentity: () => undefined,
  })
  readonly #receivers = new Map<string, Receiver>()
  readonly #passing = new Set<Passing>()
  /** The requests of other members, with the names of these members. */
  readonly #received = new Map<Exchange, string>()
  /** The inbound connections without a complete handshake, by the address and port of the other side. */
  readonly #handshakes = new Map<string, Socket>()

  /** @throws OptionsError if the cluster needs a key, or this runtime does not support these connections */
  static of(cluster: Membership): MemberRequests {
    if (!instances.has(cluster)) instances.set(cluster, new MemberRequests(cluster))
    return instances.get(cluster) as MemberRequests
  }

  private constructor(cluster: Membership) {
    this.#points = cluster[EXTENSIONS]
    if (this.#points.security.keyring === undefined && !this.#points.isLoopback) {
      const reason = 'anyone who reaches the port of this member could join, and receive the requests of your users'
      throw new OptionsError('secretKey', undefined, '', `requests to objects need the option secretKey: ${reason}`)
    }
    if (!getCiphers().includes(TLS.ciphers.toLowerCase())) {
      const problem = `requests to objects need TLS with ${TLS.ciphers}, which this runtime does not have`
      throw new OptionsError('fetch', undefined, '', problem)
    }
    const server = this.#createServer()
    this.#points.onTls((socket) => this.#accept(socket as Socket, server))
    // A suspected member keeps its objects, so its connections stay until it is dead.
    cluster.on('member-dead', ({ member }) => {
      for (const { to, abort } of this.#passing) if (to === member.name) abort()
      // Otherwise, the clients of a member that hangs would keep their objects open.
      for (const [exchange, from] of this.#received) if (from === member.name) exchange.destroy()
    })
    this.#points.onLeave(() => {
      const ended = Array.from(this.#passing, ({ exchange }) => {
        exchange.end()
        return new Promise<void>((resolve) => exchange.onClose(resolve))
      })
      return Promise.all(ended)
    })
    cluster.once('closed', () => {
      for (const { exchange } of this.#passing) exchange.destroy()
      this.#agent.destroy()
    })
  }

  receive(name: string, receiver: Receiver): void {
    this.#receivers.set(name, receiver)
  }

  /** Passes a request to another member, and its response to the client. Resolves to true when that member has accepted
   *  the request, or to the name of the member that has the object. Resolves to false if the request can be sent
   *  again. */
  pass(to: Member, passed: PassedRequest, exchange: Exchange): Promise<boolean | string> {
    // A request that must not be handled twice waits until the other member has accepted it.
    const waits = exchange instanceof Call && !isRepeatable(passed.method)
    const { host, port } = parseAddress(to.address) as Address
    const options: RequestOptions = {
      host,
      port,
      agent: this.#agent,
      method: waits ? 'POST' : 'GET',
      headers: { [HEADER]: encode(passed), ...(exchange instanceof Upgrade && UPGRADE) },
      maxHeaderSize: MAX_HEADER_BYTES,
    }
    return new Promise((resolve) => {
      const outgoing = newRequest(options)
      let isAccepted = false
      const settle = (result: boolean | string): void => {
        isAccepted = result === true
        if (!isAccepted) forget()
        resolve(result)
      }
      // After the other member has accepted the request, it may have handled it. So it is not sent again.
      const abort = (): void => (isAccepted ? exchange.destroy() : settle(false))
      const passing = { to: to.name, exchange, abort }
      const forget = (): void => {
        this.#passing.delete(passing)
        outgoing.destroy()
      }
      this.#passing.add(passing)
      outgoing.on('error', abort)
      outgoing.once('continue', () => {
        settle(true)
        if (passed.body === 'unread') exchange.input.pipe(outgoing)
        else if (waits) outgoing.end()
      })
      outgoing.once('response', (response) => {
        const head = decode(response) as string | [number, HeaderList] | undefined
        if (typeof head === 'string') settle(head)
        else if (head !== undefined && exchange instanceof Call) exchange.respond(...head, response, passed.method)
        else abort()
      })
      outgoing.once('upgrade', (response, socket, first) => {
        settle(true)
        const other = new Upgrade(response, socket, first)
        other.onClose(() => exchange.end())
        exchange.onClose(() => other.end())
        exchange.input.pipe(socket).pipe(exchange.output)
      })
      exchange.onClose(() => settle(false))
      if (waits) outgoing.flushHeaders()
      else outgoing.end()
    })
  }

  #accept(socket: Socket, server: Server): void {
    const key = endpointOf(socket)
    this.#handshakes.set(key, socket)
    socket.once('close', () => this.#handshakes.delete(key))
    if (this.#handshakes.size > MAX_HANDSHAKES) this.#handshakes.values().next().value?.destroy()
    server.emit('connection', socket)
  }

  /** The server for the requests of other members. It does not listen: the transport of this member passes the
   *  connections to it. */
  #createServer(): Server {
    const receive = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const call = new MemberCall(request, response)
      const handle = await this.#find(request)
      if (typeof handle === 'string') return void response.writeHead(421, { [HEADER]: encode(handle) }).end()
      response.writeContinue()
      // Until the body begins or ends, the first member may not have seen 100, and may send the request elsewhere.
      handle(call, request.method === 'GET' ? undefined : new Promise((sent) => request.once('readable', sent)))
    }
    const upgrade = async (request: IncomingMessage, socket: Duplex): Promise<void> => {
      socket.on('error', () => {})
      const handle = await this.#find(request)
      if (typeof handle === 'string') return void socket.end(`HTTP/1.1 421 \r\n${HEADER}: ${encode(handle)}\r\n\r\n`)
      socket.write('HTTP/1.1 101 \r\nconnection: upgrade\r\nupgrade: rollcall\r\n\r\n')
      handle(new Upgrade(request, socket, Buffer.alloc(0)))
    }
    return createServer({
      ...TLS,
      pskCallback: (_, identity) => this.#keys().find((key) => key.identity === identity)?.psk ?? null,
      handshakeTimeout: HANDSHAKE_MS,
      maxHeaderSize: MAX_HEADER_BYTES,
      requestTimeout: 0,
    })
      .on('secureConnection', (socket) => this.#handshakes.delete(endpointOf(socket)))
      .on('request', receive)
      .on('upgrade', upgrade)
      .on('tlsClientError', (error, { remoteAddress }) => {
        this.#points.warn('decrypt-failed', `TLS from ${remoteAddress}: ${error.message}`)
      })
  }

  /** As `Receiver`. Resolves to an empty name if no member is known to have the object. */
  async #find(request: IncomingMessage): ReturnType<Receiver> {
    const passed = decode(request) as PassedRequest | undefined
    if (typeof passed?.key !== 'string') return ''
    const receiver = this.#receivers.get(passed.name)
    const handle = (await receiver?.(passed).catch(() => '')) ?? ''
    if (typeof handle === 'string') return handle
    return (exchange, sent) => {
      this.#received.set(exchange, passed.from)
      exchange.onClose(() => this.#received.delete(exchange))
      handle(exchange, sent)
    }
  }

  /** The keys for TLS, one for each key of the cluster. The first one is for new connections. */
  #keys() {
    const { keyring, label } = this.#points.security
    return (keyring?.keys ?? [new Uint8Array(0)]).map((key) => {
      const derive = (purpose: string, bytes: number): Buffer =>
        Buffer.from(hkdfSync('sha256', key, label, `rollcall one-per-key ${purpose}`, bytes))
      return { identity: derive('identity', 8).toString('hex'), psk: derive('key', 32) }
    })
  }
}

/** A request that another member has passed to this one. */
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
