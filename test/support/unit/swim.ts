// Test harness for the SWIM state machine of one member. Messages go in and come out as objects. Time is a number, and
// random numbers come from a seed. Tests with several members are in test/sim.

import assert from 'node:assert/strict'
import { NO_BYTES, utf8 } from '../../../src/base/bytes.ts'
import type { WarningCode } from '../../../src/base/errors.ts'
import { Random } from '../../../src/base/random.ts'
import { SeedAddresses } from '../../../src/swim/address/seed-addresses.ts'
import type { SwimDelegate } from '../../../src/swim/delegate.ts'
import type { BroadcastQueue } from '../../../src/swim/dissemination/broadcast-queue.ts'
import { packetSpace, takeBroadcasts } from '../../../src/swim/dissemination/gossip.ts'
import type { MemberRecord } from '../../../src/swim/members/member.ts'
import { PROFILES, type SwimSettings } from '../../../src/swim/options.ts'
import { type Effect, Outbox } from '../../../src/swim/outbox.ts'
import { Swim } from '../../../src/swim/swim.ts'
import { Address, formatIp, parseAddress, parseCidr, parseIp } from '../../../src/wire/address.ts'
import {
  decodePacketMessage,
  encodeSwimMessage,
  StreamMessageReader,
} from '../../../src/wire/messages/swim-messages.ts'
import { encodeTags, PROCESS_SUFFIX, processIdOf, withProcessId } from '../../../src/wire/messages/tags.ts'
import type {
  Alive,
  Dead,
  IndirectPing,
  PacketMessage,
  Ping,
  PushPull,
  PushPullMember,
  StreamMessage,
  Suspect,
  WireState,
} from '../../../src/wire/types.ts'

/** The versions of a rollcall member. */
export const VERSIONS: Uint8Array = Uint8Array.of(1, 5, 3, 2, 5, 5)
/** The versions of a Serf agent. */
export const AGENT_VERSIONS: Uint8Array = Uint8Array.of(1, 5, 2, 2, 5, 5)

/** The address of `m<number>`. */
export function at(number: number, port = 7946): Address {
  return new Address(Uint8Array.of(10, 0, number >> 8, number & 0xff), port)
}

/** The 16-byte form of an IPv4 address, which Go's `net.IP` often has. */
export function mapped(ip: Uint8Array): Uint8Array {
  return Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, ...ip)
}

function addressOf(name: string): Address {
  return at(Number(name.slice(1)))
}

export function alive(node: string, incarnation: number, more: Partial<Alive> = {}): Alive {
  const { ip, port } = addressOf(node)
  return { type: 'alive', node, incarnation, addr: ip, port, meta: NO_BYTES, vsn: VERSIONS, ...more }
}

export function suspect(node: string, incarnation: number, from = 'm9'): Suspect {
  return { type: 'suspect', node, incarnation, from }
}

export function dead(node: string, incarnation: number, from = 'm9'): Dead {
  return { type: 'dead', node, incarnation, from }
}

/** A leave message. */
export function left(node: string, incarnation: number): Dead {
  return dead(node, incarnation, node)
}

export function ping(node: string, seqNo: number, more: Partial<Ping> = {}): Ping {
  return { type: 'ping', seqNo, node, sourceAddr: null, sourcePort: 0, sourceNode: '', ...more }
}

export function indirectPing(node: string, seqNo: number, more: Partial<IndirectPing> = {}): IndirectPing {
  const { ip, port } = addressOf(node)
  const source = { sourceAddr: null, sourcePort: 0, sourceNode: '' }
  return { type: 'indirect-ping', seqNo, node, target: ip, port, nack: true, ...source, ...more }
}

/** The source fields in a ping or an indirect ping from `m<number>`. */
export function source(name: string): Pick<Ping, 'sourceAddr' | 'sourcePort' | 'sourceNode'> {
  const { ip, port } = addressOf(name)
  return { sourceAddr: ip, sourcePort: port, sourceNode: name }
}

/** A member record of a push/pull. */
export function row(
  name: string,
  state: (typeof WireState)[keyof typeof WireState] | number,
  incarnation: number,
  more: Partial<PushPullMember> = {},
): PushPullMember {
  const { ip, port } = addressOf(name)
  return { name, addr: ip, port, meta: NO_BYTES, incarnation, state, vsn: VERSIONS, ...more }
}

/** The metadata of a rollcall process with this process ID, for an alive message or a record. */
export function processWith(id: number): Pick<Alive, 'meta'> {
  return { meta: withProcessId(Uint8Array.of(...encodeTags({}), ...PROCESS_SUFFIX), id) }
}

export function pushPull(members: readonly PushPullMember[], more: Partial<PushPull> = {}): PushPull {
  return { type: 'push-pull', join: false, members, userState: NO_BYTES, ...more }
}

/** Decodes a message that was sent over TCP. */
export function decodeStream(body: Uint8Array): StreamMessage {
  return new StreamMessageReader().read(body)
}

/** A delegate that records all calls. */
export class Recorder implements SwimDelegate {
  /** Changes of members, such as `joined m2` and `dead m2`. */
  readonly events: string[] = []
  readonly warnings: { readonly code: WarningCode; readonly message: string }[] = []
  readonly pings: { readonly name: string; readonly rttMs: number; readonly payload: Uint8Array | null }[] = []
  readonly userMessages: Uint8Array[] = []
  readonly merged: Uint8Array[] = []
  payload: Uint8Array | null = null
  state: Uint8Array = NO_BYTES

  memberJoined(member: MemberRecord): void {
    this.events.push(`joined ${member.name}`)
  }

  memberDeadOrLeft(member: MemberRecord): void {
    this.events.push(`${member.status} ${member.name}`)
  }

  memberChanged(member: MemberRecord, change: string): void {
    this.events.push(`${change} ${member.name}`)
  }

  /** Whether each leave message counts as announced by a leave intent. */
  announcesLeaves = true
  /** The exception: the local member, which has sent no leave intent. */
  stayingName = ''

  /** False during this member's first join. */
  hasBeenAccepted = true

  hasEverJoined(): boolean {
    return this.hasBeenAccepted
  }

  isLeaving(name: string): boolean {
    return this.announcesLeaves && name !== this.stayingName
  }

  nameConflict(existing: MemberRecord, address: Address): void {
    this.events.push(`conflict ${existing.name} ${address.key}`)
  }

  userMessage(bytes: Uint8Array): void {
    this.userMessages.push(bytes)
  }

  localState(): Uint8Array {
    return this.state
  }

  mergeRemoteState(state: Uint8Array): void {
    this.merged.push(state)
  }

  ackPayload(): Uint8Array | null {
    return this.payload
  }

  probeFailed(): void {}

  pingCompleted(member: MemberRecord, rttMs: number, payload: Uint8Array | null): void {
    this.pings.push({ name: member.name, rttMs, payload })
  }

  warn(code: WarningCode, message: string): void {
    this.warnings.push({ code, message })
  }

  /** Returns the events since the last call. */
  take(): string[] {
    return this.events.splice(0)
  }

  codes(): WarningCode[] {
    return this.warnings.map(({ code }) => code)
  }
}

/** A packet that was sent, with its decoded messages. */
export interface Sent {
  readonly to: Address
  readonly messages: readonly PacketMessage[]
  readonly parts: readonly Uint8Array[]
  readonly crc: boolean
}

export interface BenchSetup extends Partial<SwimSettings> {
  readonly seed?: number
  readonly name?: string
  /** The advertised IP address. Default: that of the name. */
  readonly address?: string
  readonly packetOverheadBytes?: number
  readonly meta?: Uint8Array
  readonly allowedCidrs?: readonly string[]
  /** The addresses of the machine. Absent if the advertised address is fixed. */
  readonly ownIps?: readonly string[]
  /** The addresses of the seeds, each as `ip:port`. */
  readonly seeds?: readonly string[]
  /** True if the cluster has a secret key. */
  readonly isAuthenticated?: boolean
}

const UNKNOWN_SENDER = at(999)

/** Calls `settle` after each input, as the layer above does. */
class SettledSwim extends Swim {
  /** The results of the calls of `pushPull`. */
  readonly pushPulls: { readonly id: number; readonly error: string | undefined }[] = []

  override pushPull(to: Address, join: boolean): number {
    const id = super.pushPull(to, join, (failure) => void this.pushPulls.push({ id, error: failure?.message }))
    return id
  }

  takeBroadcasts(most = 127): readonly Uint8Array[] {
    return takeBroadcasts(this.state, packetSpace(this.state), most, 1)
  }

  override start(...given: Parameters<Swim['start']>): void {
    super.start(...given)
    this.settle()
  }

  override setMeta(...given: Parameters<Swim['setMeta']>): void {
    super.setMeta(...given)
    this.settle()
  }

  override leave(...given: Parameters<Swim['leave']>): void {
    super.leave(...given)
    this.settle()
  }

  override receivePacket(...given: Parameters<Swim['receivePacket']>): void {
    super.receivePacket(...given)
    this.settle()
  }

  override receiveRequest(...given: Parameters<Swim['receiveRequest']>): void {
    super.receiveRequest(...given)
    this.settle()
  }

  override receiveReply(...given: Parameters<Swim['receiveReply']>): void {
    super.receiveReply(...given)
    this.settle()
  }

  override advance(...given: Parameters<Swim['advance']>): void {
    super.advance(...given)
    this.settle()
  }
}

/** The member `m1`, started at time 0 with the `lan` profile. */
export class Bench {
  readonly delegate = new Recorder()
  readonly outbox = new Outbox<never>()
  readonly options: SwimSettings
  readonly swim: SettledSwim
  /** The broadcasts of the layer above. */
  readonly userQueue: BroadcastQueue
  readonly #transmitted: number[] = []

  constructor(setup: BenchSetup = {}) {
    const { seed = 1, name = 'm1', packetOverheadBytes = 0, meta = NO_BYTES, ...others } = setup
    const { allowedCidrs: ranges, ownIps, seeds = [], address: ip, isAuthenticated = false, ...overrides } = others
    const allowedCidrs = ranges?.map((text) => parseCidr(text) ?? assert.fail(text))
    this.options = { ...PROFILES.lan, ...overrides }
    const { options, delegate, outbox } = this
    delegate.stayingName = name
    const random = new Random(seed)
    const address = ip === undefined ? addressOf(name) : new Address(parseIp(ip) ?? assert.fail(ip), 7946)
    const setupParts = { random, delegate, outbox }
    this.swim = new SettledSwim({
      options,
      name,
      address,
      vsn: VERSIONS,
      processId: processIdOf(meta),
      isAuthenticated,
      packetOverheadBytes,
      allowedCidrs,
      listensAt: ownIps && ((ip) => ownIps.includes(formatIp(ip))),
      ...setupParts,
    })
    this.userQueue = this.swim.addQueue()

    const seedAddresses = new SeedAddresses()
    for (const text of seeds) seedAddresses.add(parseAddress(text) ?? assert.fail(text))
    this.swim.useSeeds(() => seedAddresses)
    this.swim.start(meta)
    this.delegate.take()
  }

  get now(): number {
    return this.swim.now
  }

  set now(now: number) {
    this.swim.now = now
  }

  /** Receives one packet from an unknown sender. */
  receive(...messages: PacketMessage[]): void {
    this.receiveFrom(UNKNOWN_SENDER, ...messages)
  }

  receiveFrom(from: Address, ...messages: PacketMessage[]): void {
    const received = messages.map((message) => ({ message, bytes: encodeSwimMessage(message) }))
    this.swim.receivePacket(received, from)
  }

  /**
   * Receives true messages one by one, and responds to the checks that they cause: a newcomer acks, and a dead member
   * refuses the TCP ping. The check of a dead member takes 50 ms. Discards the effects.
   */
  learn(...messages: PacketMessage[]): void {
    for (const message of messages) {
      this.effects()
      this.receive(message)
      this.ackNewcomers()
      const request = this.effects().find((effect) => effect.kind === 'request')
      const check = request && decodeStream(request.body())
      if (request === undefined || check?.type !== 'ping') continue
      this.swim.requestFailed(request.id, { reason: 'port-closed', message: 'refused' })
      this.effects()
      while (this.swim.state.acks.has(check.seqNo)) this.step()
    }
  }

  /** Acks the pings to newcomers, and removes them from the effects. */
  ackNewcomers(): void {
    const pinged = new Map([...this.swim.state.newcomers.values()].map(({ seqNo, address }) => [seqNo, address]))
    for (const effect of this.effects()) {
      const [first] = effect.kind === 'packet' ? readPacket(effect).messages : []
      const from = first?.type === 'ping' && pinged.get(first.seqNo)
      if (from) this.receiveFrom(from, { type: 'ack', seqNo: first.seqNo, payload: null })
      else this.outbox.push(effect)
    }
  }

  /** Adds `m2` to `m<last>` with incarnation 1, and discards the resulting effects and events. */
  know(last: number): void {
    for (let number = 2; number <= last; number++) {
      this.learn(alive(`m${number}`, 1))
      // As if it had been listed for a while. The first ack to a new member has no broadcasts.
      this.swim.members.get(`m${number}`)!.repliedAt = Number.NEGATIVE_INFINITY
    }
    this.drain()
  }

  status(name: string): string | undefined {
    return this.swim.members.get(name)?.status
  }

  incarnation(name: string): number | undefined {
    return this.swim.members.get(name)?.incarnation
  }

  /** Returns all effects since the last call. */
  effects(): readonly Effect<never>[] {
    return this.outbox.take()
  }

  /** Returns a function for a broadcast. When it is called, `takeTransmitted` returns `id`. */
  done(id: number): () => void {
    return () => void this.#transmitted.push(id)
  }

  /** Returns the ids of the broadcasts that have left their queue since the last call. */
  takeTransmitted(): number[] {
    this.swim.settle()
    return this.#transmitted.splice(0)
  }

  /** Returns the packets among the effects since the last call. */
  packets(): Sent[] {
    return this.effects().flatMap((effect) => (effect.kind === 'packet' ? [readPacket(effect)] : []))
  }

  /** Returns the broadcasts for one packet. This transmits them once. */
  takeBroadcasts(most?: number): PacketMessage[] {
    this.outbox.take()
    return this.swim.takeBroadcasts(most).map(decodePacketMessage)
  }

  /** Transmits all queued broadcasts, and discards all effects and events. */
  drain(): void {
    for (let transmits = 0; this.swim.queued > 0; transmits++) {
      assert.ok(transmits < 1000, 'the queue becomes empty')
      this.takeBroadcasts()
    }
    this.outbox.take()
    this.delegate.take()
  }

  /** Advances the time, from timer to timer. */
  advanceTo(now: number): void {
    for (let next = this.swim.nextDeadline(); next !== undefined && next <= now; next = this.swim.nextDeadline()) {
      this.step()
    }
    this.now = now
  }

  /** Advances the time, and acks all pings. */
  passTo(until: number): void {
    for (let next = this.swim.nextDeadline(); next !== undefined && next <= until; next = this.swim.nextDeadline()) {
      this.step()
      for (const { messages } of this.packets()) {
        const [first] = messages
        if (first?.type === 'ping') this.ack(first.seqNo)
      }
    }
    this.now = until
  }

  /** Advances the time to the next timer. */
  step(): void {
    const next = this.swim.nextDeadline()
    assert.ok(next !== undefined, 'a timer is set')
    this.now = Math.max(this.now, next)
    this.swim.advance(this.now)
  }

  /** Starts a push/pull with `m2`, and gives the same response in each stage. */
  pull(response: PushPull, join = true): void {
    const id = this.swim.pushPull(at(2), join)
    while (this.swim.state.requests.has(id)) this.swim.receiveReply(id, response)
  }

  /** Advances the time to the next probe. Returns its ping. A ping to a dead or left member can come before it. */
  untilProbe(): Sent & { readonly seqNo: number } {
    for (let steps = 0; steps < 1000; steps++) {
      this.step()
      const sent = this.packets().findLast(({ messages }) => messages[0]?.type === 'ping')
      const first = sent?.messages[0]
      if (sent !== undefined && first?.type === 'ping') return { ...sent, seqNo: first.seqNo }
    }
    assert.fail('no probe has started')
  }

  ack(seqNo: number, payload: Uint8Array | null = null): void {
    this.receive({ type: 'ack', seqNo, payload })
  }
}

function readPacket(effect: Effect<never> & { kind: 'packet' }): Sent {
  return { ...effect, messages: effect.parts.map(decodePacketMessage) }
}

/** `text` as metadata. */
export function metaOf(text: string): Uint8Array {
  return utf8(text)
}

/** A member that knows `m2` to `m<last>`. */
export function bench(last = 5, setup: BenchSetup = {}): Bench {
  const made = new Bench(setup)
  made.know(last)
  return made
}

/** The target of a ping. */
export function named(sent: Sent): string {
  const [first] = sent.messages
  assert.ok(first?.type === 'ping')
  return first.node
}
