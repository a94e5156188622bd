// Attacks on a member over real sockets. The member runs in a separate process with two healthy peers, and is pinged
// all the time. After each attack, its peers must still see it alive, it must have acked the pings in time, and it must
// not use more memory.
import assert from 'node:assert/strict'
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import type { MembershipOptions } from '../../../../src/index.ts'
import type { WireSecurity } from '../../../../src/wire/packet.ts'
import { targetOf } from '../../../fuzz/live.ts'
import type { LiveReport } from '../../../fuzz/live-member.ts'
import { LiveMember } from '../../../fuzz/live-process.ts'
import { PING_TIMEOUT_MS, Pinger, type PingResults, pingPacket, roundTrip } from '../../../fuzz/pinger.ts'
import { PATIENT_STREAMS } from '../../../support/loopback.ts'

export const VICTIM = 'victim'
const PEERS = ['peer-1', 'peer-2'] as const
/** The address of the attacker, which no member has. */
const OUTSIDER = '127.0.0.2'
/** Short intervals, so that each attack overlaps with some probes. */
const TIMING = { probeIntervalMs: 500, probeTimeoutMs: 450 } as const
const GOSSIP_INTERVAL_MS = 50
/** The time limit of an accepted stream. */
export const STREAM_TIMEOUT_MS = 1000
/** Allowed growth of memory during an attack, for compiled code and reused buffers. */
const MAX_GROWTH_BYTES = 8 * 2 ** 20
/**
 * Allowed growth of resident memory, which is released late: about twice the size of the largest decompressed
 * stream.
 */
const MAX_RESIDENT_GROWTH_BYTES = 200 * 2 ** 20
/** Bytes of datagrams that are sent without a pause. They fit into a socket buffer. */
const BURST_BYTES = 20_000
const WARNING_INTERVAL_MS = 10_000
/** An attack is repeated if the member was late, because the machine may have been busy. */
const MAX_ATTEMPTS = 3
const AT_REST_WITHIN_MS = 30_000
/** Turns of the event loop until the first bytes of a stream have been read, and one more. */
const TURNS_TO_READ = 4

/** The result of an attack. */
export interface Outcome {
  readonly before: LiveReport
  readonly after: LiveReport
  readonly answers: PingResults
  /** Returns how often a warning occurred during the attack, including suppressed ones. */
  readonly counted: (code: string) => number
}

export class AttackedMember {
  readonly host: string
  readonly port: number
  readonly #live: LiveMember
  readonly #peers: readonly LiveMember[]
  readonly #security: WireSecurity
  #nonces = 0

  private constructor(live: LiveMember, first: LiveReport, peers: readonly LiveMember[], security: WireSecurity) {
    const { host, port } = targetOf(first)
    this.host = host
    this.port = port
    this.#live = live
    this.#peers = peers
    this.#security = security
  }

  /** Starts the attacked member and two peers that have joined it, each in a separate process. */
  static async start(options: MembershipOptions, security: WireSecurity): Promise<AttackedMember> {
    const common = { ...options, ...TIMING, bind: '127.0.0.1:0' }
    const internal = { gossipIntervalMs: GOSSIP_INTERVAL_MS, tcpTimeoutMs: STREAM_TIMEOUT_MS }
    const { live, first } = await LiveMember.start({ ...common, name: VICTIM, internal })
    const patient = { ...common, internal: { ...internal, ...PATIENT_STREAMS.internal } }
    const peers = await Promise.all(PEERS.map((name) => LiveMember.start({ ...patient, name }, [first.address])))
    return new AttackedMember(
      live,
      first,
      peers.map((peer) => peer.live),
      security,
    )
  }

  async stop(): Promise<void> {
    for (const live of [...this.#peers, this.#live]) assert.equal(await live.stop(), 0, 'the process ended normally')
  }

  /**
   * Runs an attack, and checks everything that must hold after any attack. A busy machine can make the member late, so
   * an attack is repeated if it was. If the attack itself is the reason, each attempt fails.
   */
  async during(attack: () => Promise<void>): Promise<Outcome> {
    for (let left = MAX_ATTEMPTS - 1; ; left--) {
      const { late, ...outcome } = await this.#attack(attack)
      if (late === undefined) return outcome
      assert.ok(left > 0, late)
      console.error(`${left === MAX_ATTEMPTS - 1 ? 'FIRST' : 'ANOTHER'} ATTEMPT FAILED, trying again: ${late}`)
    }
  }

  async #attack(attack: () => Promise<void>): Promise<Outcome & { readonly late: string | undefined }> {
    const before = await this.#live.report()
    const suspicionsBefore = await this.#suspicions()
    const pinger = new Pinger(this, VICTIM, this.#security, () => this.nonce())
    pinger.start()
    const began = performance.now()
    await attack()
    const answers = await pinger.stop()
    const after = await this.#atRest(memoryOf(before))
    const tookMs = performance.now() - began
    assert.deepEqual(after.thrown, [], 'no uncaught error')
    assert.equal(after.state, 'alive')
    assert.ok(answers.asked > 0)
    const suspicions = (await this.#suspicions()).map((all, at) => all.slice(suspicionsBefore[at]?.length))
    const { longestTurnMs } = after
    const late = [
      answers.missed > 0 && `${answers.missed} of ${answers.asked} pings without an ack within ${PING_TIMEOUT_MS} ms`,
      suspicions.flat().length > 0 && `the member and its peers suspected each other: ${suspicions.flat().join(', ')}`,
      longestTurnMs >= TIMING.probeTimeoutMs && `a turn of ${longestTurnMs} ms, which is longer than the probe timeout`,
    ].find((one) => one !== false)
    const grown = memoryOf(after) - memoryOf(before)
    assert.ok(grown <= MAX_GROWTH_BYTES, `uses ${grown} bytes more`)
    const resident = after.residentBytes - before.residentBytes
    assert.ok(resident <= MAX_RESIDENT_GROWTH_BYTES, `${resident} bytes more are resident`)
    for (const [code, count] of Object.entries(after.warningEvents)) {
      const more = count - (before.warningEvents[code] ?? 0)
      assert.ok(
        more <= 1 + tookMs / WARNING_INTERVAL_MS,
        `${code} was emitted ${more} times in ${Math.round(tookMs)} ms`,
      )
    }
    const counted = (code: string): number => (after.stats.warnings[code] ?? 0) - (before.stats.warnings[code] ?? 0)
    return { before, after, answers, counted, late }
  }

  nonce(): Uint8Array {
    const nonce = new Uint8Array(12)
    new DataView(nonce.buffer).setUint32(0, ++this.#nonces)
    return nonce
  }

  /** Sends datagrams no faster than they are read, because it waits for the ack of a ping after each burst. */
  async packets(all: readonly Uint8Array[]): Promise<void> {
    const udp: UdpSocket = createSocket('udp4')
    const send = (packet: Uint8Array): Promise<void> =>
      new Promise((resolve) => udp.send(packet, this.port, this.host, () => resolve()))
    let burst = 0
    for (const packet of all) {
      await send(packet)
      burst += packet.length + 500
      if (burst < BURST_BYTES) continue
      burst = 0
      await this.#roundTrip()
    }
    await this.#roundTrip()
    await new Promise<void>((resolve) => udp.close(resolve))
  }

  /** Waits until the member has read all packets that were sent before. */
  #roundTrip(): Promise<void> {
    return roundTrip(this, () => pingPacket(VICTIM, 1, this.#security, () => this.nonce()))
  }

  /** Waits until the member has read the stream data that has arrived. */
  untilRead(): Promise<void> {
    return this.#live.turns(TURNS_TO_READ)
  }

  /**
   * Opens a stream, calls `use` with it, and waits until the member has closed it. Returns the bytes that the member
   * sent.
   */
  async stream(use: (socket: Socket) => Promise<void> | void): Promise<Uint8Array> {
    const socket = connect({ port: this.port, host: this.host, localAddress: OUTSIDER, allowHalfOpen: true })
    socket.on('error', () => {})
    const received: Buffer[] = []
    socket.on('data', (bytes: Buffer) => received.push(bytes))
    const ended = new Promise<void>((resolve) => {
      socket.once('end', resolve)
      socket.once('close', () => resolve())
    })
    await new Promise<void>((resolve) => {
      socket.once('connect', resolve)
      socket.once('close', () => resolve())
    })
    await use(socket)
    await ended
    socket.destroy()
    return new Uint8Array(Buffer.concat(received))
  }

  /**
   * Returns what the three members have reported about each other since they started: suspicions, deaths and
   * conflicts.
   */
  async #suspicions(): Promise<readonly (readonly string[])[]> {
    const reports = await Promise.all([this.#live, ...this.#peers].map((one) => one.report()))
    return reports.map(({ failureEvents }) => failureEvents)
  }

  /** Waits until only the connections between the three members are open, and returns the report of the member. */
  async #atRest(memoryBefore: number): Promise<LiveReport> {
    const until = performance.now() + AT_REST_WITHIN_MS
    let longestTurnMs = 0
    for (;;) {
      const report = await this.#live.report()
      longestTurnMs = Math.max(longestTurnMs, report.longestTurnMs)
      // A busy machine can still be working on the last messages when their streams are closed.
      const isAtRest = report.stats.streamsOpen <= 4 && memoryOf(report) - memoryBefore <= MAX_GROWTH_BYTES
      if (isAtRest || performance.now() > until) return { ...report, longestTurnMs }
      // Each report collects garbage, so frequent ones would leave the member no time to finish its merges.
      await pause(500)
    }
  }
}

function memoryOf({ heapBytes, outsideBytes }: LiveReport): number {
  return heapBytes + outsideBytes
}

/** Calls `one` `count` times at once. */
export function inParallel<Result>(count: number, one: (number: number) => Promise<Result>): Promise<Result[]> {
  return Promise.all(Array.from({ length: count }, (_, number) => one(number)))
}
