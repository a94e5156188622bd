// A fake host for the tests of this folder. The test moves its clock, sends bytes through its streams, and reads what
// was sent. It also checks that the driver uses the host as driver/host.ts allows.
import assert from 'node:assert/strict'
import { NO_BYTES } from '../../../src/base/bytes.ts'
import { Random } from '../../../src/base/random.ts'
import { Driver, type DriverNotice, type DriverSetup } from '../../../src/driver/driver.ts'
import type { Host, Stream, StreamHandlers, Transport, TransportHandlers } from '../../../src/driver/host.ts'
import { SnapshotFile } from '../../../src/driver/snapshot-file.ts'
import { nodeCipher } from '../../../src/node/cipher.ts'
import { SERF_SETTINGS, type Settings } from '../../../src/serf/options.ts'
import { Serf } from '../../../src/serf/serf.ts'
import { SimDisk } from '../../../src/sim/machine/disk.ts'
import { PROFILES } from '../../../src/swim/options.ts'
import { Address, parseCidr } from '../../../src/wire/address.ts'
import { wrapCompressed } from '../../../src/wire/layers/compress.ts'
import { Keyring } from '../../../src/wire/layers/keyring.ts'
import { encodePushPull, encodeSwimMessage } from '../../../src/wire/messages/swim-messages.ts'
import { encodeTags } from '../../../src/wire/messages/tags.ts'
import { decodePacket, encodePacket, packetOverhead, type WireSecurity } from '../../../src/wire/packet.ts'
import { encodeStream, StreamReader } from '../../../src/wire/stream.ts'
import type { Alive, PacketMessage, PushPull, StreamMessage } from '../../../src/wire/types.ts'

/** The address of the member under test. */
export const SELF: Address = addressOf(1)
export const PEER: Address = addressOf(2)

export function addressOf(number: number): Address {
  return new Address(Uint8Array.of(10, 0, 0, number), 7946)
}

/** A stream. The test acts as the peer. */
export class FakeStream implements Stream {
  readonly peer: Address
  readonly written: Uint8Array[] = []
  handlers: StreamHandlers | undefined
  isEnded = false
  isDestroyed = false

  constructor(peer: Address, handlers?: StreamHandlers) {
    this.peer = peer
    this.handlers = handlers
  }

  get isOpen(): boolean {
    return !this.isEnded && !this.isDestroyed
  }

  write(bytes: Uint8Array): void {
    if (this.isOpen) this.written.push(bytes)
  }

  setReading(): void {}

  end(): void {
    this.isEnded = true
  }

  destroy(): void {
    this.isDestroyed = true
  }

  /** The stream is connected. This and the following events are not delivered once the stream has been destroyed. */
  open(): void {
    if (!this.isDestroyed) this.handlers?.opened?.()
  }

  /** Bytes arrive from the peer. */
  receive(bytes: Uint8Array): void {
    if (!this.isDestroyed) this.handlers?.data(bytes)
  }

  halfClose(): void {
    if (!this.isDestroyed) this.handlers?.ended?.()
  }

  close(error?: Error): void {
    if (!this.isDestroyed) this.handlers?.closed(error)
    this.handlers = undefined
  }
}

export class FakeHost implements Host {
  readonly cipher = nodeCipher
  readonly storage = new SimDisk()
  readonly hostname = 'fake'
  readonly sent: { readonly packet: Uint8Array; readonly to: Address }[] = []
  readonly dialled: FakeStream[] = []
  /** All results of `entropy`. */
  readonly nonces: string[] = []
  readonly clock = { now: () => this.now, wakeAt: (at: number, wake: () => void) => this.#wakeAt(at, wake) }
  now = 1000
  /** The highest number of timers that were set at the same time. */
  mostTimers = 0
  isBound = false
  /** The deferred tasks, which run in the next turn. */
  #deferred: (() => void)[] = []
  #timers = new Set<{ at: number; wake: () => void }>()
  #handlers: TransportHandlers | undefined
  readonly #random = new Random(1)

  get handlers(): TransportHandlers {
    assert.ok(this.#handlers !== undefined, 'no transport is bound')
    return this.#handlers
  }

  get timers(): number {
    return this.#timers.size
  }

  get nextWake(): number | undefined {
    return [...this.#timers][0]?.at
  }

  entropy(into: Uint8Array): void {
    for (let at = 0; at < into.length; at++) into[at] = this.#random.below(256)
    this.nonces.push(into.join())
  }

  bind(address: Address, handlers: TransportHandlers): Promise<Transport> {
    this.#handlers = handlers
    this.isBound = true
    return Promise.resolve({
      local: address,
      send: (packet, to) => {
        assert.ok(this.isBound, 'no packet is sent after the transport was closed')
        this.sent.push({ packet, to })
      },
      dial: (to, streamHandlers) => {
        assert.ok(this.isBound, 'no stream is dialled after the transport was closed')
        const stream = new FakeStream(to, streamHandlers)
        this.dialled.push(stream)
        return stream
      },
      close: async () => {
        this.isBound = false
      },
    })
  }

  resolve(): Promise<readonly Uint8Array[]> {
    return Promise.reject(new Error('this host has no names'))
  }

  ownAddresses(): readonly Uint8Array[] {
    return []
  }

  timeOfDay(): number {
    return this.now
  }

  async reachableAddress(): Promise<undefined> {
    return undefined
  }

  defer(task: () => void): void {
    this.#deferred.push(task)
  }

  get deferred(): number {
    return this.#deferred.length
  }

  /** Runs the tasks that are deferred now, as one turn of the event loop. */
  turn(): void {
    for (const task of this.#deferred.splice(0)) task()
  }

  /**
   * Runs the due timers, as the event loop does first after a local pause. No deferred task runs, and no input is
   * read.
   */
  runDueTimers(): void {
    for (const timer of [...this.#timers]) {
      if (timer.at > this.now) continue
      this.#timers.delete(timer)
      timer.wake()
    }
  }

  /** Advances the clock by `ms`. Runs the timers that become due, and all deferred tasks. */
  run(ms: number): void {
    const end = this.now + ms
    for (;;) {
      while (this.#deferred.length > 0) this.turn()
      const timer = [...this.#timers].sort((left, right) => left.at - right.at)[0]
      if (timer === undefined || timer.at > end) break
      this.#timers.delete(timer)
      this.now = Math.max(this.now, timer.at)
      timer.wake()
    }
    this.now = end
  }

  /** A peer opens a stream to the member. */
  accept(from: Address = PEER): FakeStream {
    const stream = new FakeStream(from)
    stream.handlers = this.handlers.stream(stream)
    if (stream.handlers === undefined) stream.destroy()
    return stream
  }

  #wakeAt(at: number, wake: () => void): () => void {
    assert.ok(Number.isFinite(at), 'a timer needs a finite time')
    const timer = { at, wake }
    this.#timers.add(timer)
    this.mostTimers = Math.max(this.mostTimers, this.#timers.size)
    return () => void this.#timers.delete(timer)
  }
}

export interface RunningOptions extends Partial<Settings> {
  readonly secretKey?: Uint8Array
  readonly label?: Uint8Array
  readonly allowedCidrs?: readonly string[]
  /** If given, the key is also kept in a file. */
  readonly storeKeys?: NonNullable<DriverSetup['storeKeys']>
  readonly snapshotPath?: string
  /** Called with each notice, after it was added to `notices`. */
  readonly listener?: (notice: DriverNotice, running: Running) => void
}

export interface Running {
  readonly host: FakeHost
  readonly driver: Driver
  readonly serf: Serf
  readonly security: WireSecurity
  readonly notices: DriverNotice[]
}

export function securityOf({ secretKey, label = NO_BYTES }: RunningOptions = {}): WireSecurity {
  return { label, keyring: secretKey && new Keyring([secretKey]), cipher: nodeCipher }
}

/**
 * Starts a driver for a member named `us` at 10.0.0.1. Unless enabled by the options, it probes, but does not gossip
 * or start push/pulls.
 */
export async function startDriver(options: RunningOptions = {}): Promise<Running> {
  const { secretKey: _, label: __, storeKeys, snapshotPath, listener, ...given } = options
  const host = new FakeHost()
  const security = securityOf(options)
  const notices: DriverNotice[] = []
  const settings: Settings = {
    ...PROFILES.lan,
    ...SERF_SETTINGS,
    gossipIntervalMs: 0,
    pushPullIntervalMs: 0,
    ...given,
  }
  const setup: DriverSetup = {
    host,
    security,
    allowedCidrs: options.allowedCidrs?.map((text) => parseCidr(text) ?? assert.fail(text)),
    tcpTimeoutMs: settings.tcpTimeoutMs,
    extendOnPause: settings.extendOnPause,
    storeKeys,
    takeOver: () => undefined,
    notified: (notice) => {
      notices.push(notice)
      listener?.(notice, all)
    },
  }
  const driver = new Driver(setup)
  const serf = new Serf({
    name: 'us',
    address: SELF,
    settings,
    allowedCidrs: setup.allowedCidrs,
    packetOverheadBytes: packetOverhead(security),
    keyring: security.keyring,
    hasKeyringFile: storeKeys !== undefined,
    random: new Random(1),
  })
  const all: Running = { host, driver, serf, security, notices }
  await driver.open(SELF)
  if (snapshotPath !== undefined) {
    await driver.snapshot.attach(SnapshotFile.open(host.storage, snapshotPath, false, undefined))
  }
  driver.run(serf, {})
  return all
}

/** Lets the callbacks of settled promises run. */
export async function settled(): Promise<void> {
  for (let count = 0; count < 20; count++) await undefined
}

/** Creates a driver that is neither bound nor running. */
export function idleDriver(): {
  readonly host: FakeHost
  readonly driver: Driver
  readonly notices: DriverNotice[]
} {
  const host = new FakeHost()
  const notices: DriverNotice[] = []
  const driver = new Driver({
    host,
    security: securityOf(),
    tcpTimeoutMs: 1000,
    takeOver: () => undefined,
    notified: (notice) => void notices.push(notice),
  })
  return { host, driver, notices }
}

/** A packet from `PEER` arrives. */
export function receive(
  { host, security }: Running,
  messages: readonly PacketMessage[],
  as: WireSecurity = security,
): void {
  const nonce = as.keyring && new Uint8Array(12)
  const packet = encodePacket(messages.map(encodeSwimMessage), { security: as, nonce, compress: false, crc: false })
  host.handlers.packet(packet, PEER, host.now)
}

/**
 * Alive messages arrive, of the ghosts with these numbers or as given. Returns the acks to the pings that they cause,
 * and drops all sent packets.
 */
export function announce(running: Running, ...ghosts: (number | Alive)[]): PacketMessage[] {
  running.host.sent.length = 0
  receive(
    running,
    ghosts.map((ghost) => (typeof ghost === 'number' ? alive(ghost) : ghost)),
  )
  return sentMessages(running).flatMap(({ message }) =>
    message.type === 'ping' ? [{ type: 'ack', seqNo: message.seqNo, payload: null } as const] : [],
  )
}

/** Ghosts announce themselves and ack, so the member lists them. */
export function addGhosts(running: Running, ...ghosts: (number | Alive)[]): void {
  const acks = announce(running, ...ghosts)
  if (acks.length > 0) receive(running, acks)
}

/** Returns the messages sent in packets since the last call. */
export function sentMessages({ host, security }: Running): { readonly to: string; readonly message: PacketMessage }[] {
  return host.sent
    .splice(0)
    .flatMap(({ packet, to }) =>
      decodePacket(packet, security).messages.map(({ message }) => ({ to: to.key, message })),
    )
}

/** Returns the bytes that the side with `role` writes to a stream for `message`. */
export function streamBytes(
  security: WireSecurity,
  role: 'listener' | 'dialler',
  message: StreamMessage,
  isCompressed = false,
): Uint8Array {
  const body = message.type === 'push-pull' ? encodePushPull(message) : encodeSwimMessage(message)
  const content = isCompressed ? wrapCompressed(body) : body
  return encodeStream(content, { security, role, nonce: security.keyring && new Uint8Array(12) })
}

/** Returns the message that was written to a stream, as read by the side with `role`. */
export function readWritten(security: WireSecurity, role: 'listener' | 'dialler', stream: FakeStream): StreamMessage {
  const reader = new StreamReader({ security, role })
  let message: StreamMessage | undefined
  for (const bytes of stream.written) message ??= reader.push(bytes)?.message
  assert.ok(message !== undefined, 'a complete message was written')
  return message
}

/** A push/pull with `count` members. All have left, so that they are not probed. */
export function largeState(count: number): PushPull {
  const members = Array.from({ length: count }, (_, at) => ({
    name: `ghost-${at}`,
    addr: Uint8Array.of(10, 9, at >> 8, at & 0xff),
    port: 7946,
    meta: encodeTags({}),
    incarnation: 1,
    state: 3,
    vsn: Uint8Array.of(1, 5, 2, 2, 5, 5),
  }))
  return { type: 'push-pull', join: false, members, userState: NO_BYTES }
}

export function alive(number: number, incarnation = 1): Alive {
  const { ip: addr, port } = addressOf(number)
  const vsn = Uint8Array.of(1, 5, 2, 2, 5, 5)
  return { type: 'alive', node: `ghost-${number}`, incarnation, addr, port, meta: encodeTags({}), vsn }
}
