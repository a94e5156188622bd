// Members with addresses, seeds and DNS names of the test's choice, and a record of what each one dials. Several
// can share a machine, and each has its own event loop.

import { it } from 'node:test'
import type { Stream } from '../../../src/driver/host.ts'
import { Membership, type MembershipOptions } from '../../../src/index.ts'
import { Cluster } from '../../../src/sim/cluster.ts'
import type { SimHost } from '../../../src/sim/host.ts'
import type { EventLoop } from '../../../src/sim/machine/event-loop.ts'
import type { Machine } from '../../../src/sim/machine/machine.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { Address, isWildcard, parseIp } from '../../../src/wire/address.ts'
import { withMessage } from './errors.ts'
import { seeds } from './seeds.ts'

/** With these options, a member opens connections only to its seeds, and to the peers that watch it. */
export const QUIET = { probeIntervalMs: 3_600_000, internal: { pushPullIntervalMs: 0, reconnectIntervalMs: 0 } }

const CLOSED_PORT = 1

/** No process here runs in the machine's default event loop, so a fault in that loop would do nothing. */
type SharedMachine = Omit<Machine, 'loop'>

export interface Pod extends Membership {
  readonly host: Omit<SimHost, 'machine'> & { readonly machine: SharedMachine }
  /** The event loop of this process alone. */
  readonly loop: EventLoop
  /** The `ip:port` of each connection that it has opened. */
  readonly dialled: string[]
  /** The `ip:port` of each address that it has sent a packet to. */
  readonly sentTo: Set<string>
  readonly warnings: string[]
}

export class World extends Cluster {
  /** Whether a firewall rejects TCP and UDP from one machine to another. Both have to exist (`machineAt`). */
  rejects: (fromIp: string, toIp: string) => boolean = () => false
  /** Addresses at which each machine reaches itself: Debian's address for its own name, and any that a test adds. */
  readonly loopbackIps = new Set(['127.0.1.1'])
  readonly #machines = new Map<string, Machine>()
  readonly #expectedMessages: RegExp[]

  constructor(seed = 1, transcript: TranscriptDetail = 'off') {
    const expected: RegExp[] = []
    super({ seed, transcript, expectedErrors: (error) => expected.some((pattern) => withMessage(pattern)(error)) })
    this.#expectedMessages = expected
  }

  /** Declares the errors with such a message, like `expectedErrors`. */
  expectErrors(pattern: RegExp): this {
    this.#expectedMessages.push(pattern)
    return this
  }

  /** Returns the machine with this IP address, which refuses connections from now on. Other addresses are silent. */
  machineAt(ip: string): SharedMachine {
    const machine = this.#machines.get(ip) ?? this.simulation.machine(ip, ip)
    this.#machines.set(ip, machine)
    return machine
  }

  /** Starts a proxy with nothing behind it, which accepts each connection and hangs up. */
  async proxyAt(ip: string): Promise<void> {
    const handlers = { packet() {}, stream: () => undefined, sendFailed() {}, failed() {} }
    await this.#newProcessAt(ip).bind(new Address(parseIp(ip) as Uint8Array, 7946), handlers)
  }

  /** Starts an HTTP server, which takes whatever a member sends for a bad request. */
  async httpServerAt(ip: string, port: number): Promise<void> {
    const stream = (accepted: Stream) => ({
      data() {
        accepted.write(Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'))
        accepted.end()
      },
      closed() {},
    })
    const handlers = { packet() {}, stream, sendFailed() {}, failed() {} }
    await this.#newProcessAt(ip).bind(new Address(parseIp(ip) as Uint8Array, port), handlers)
  }

  /** Creates a member at `ip`, on port 7946 unless the options have `bind`. */
  add(ip: string, options: MembershipOptions = {}): Pod {
    const host = this.#newProcessAt(ip)
    const [dialled, warnings]: [string[], string[]] = [[], []]
    const sentTo = new Set<string>()
    const bind = host.bind.bind(host)
    host.bind = async (address, handlers) => {
      const transport = await bind(address, handlers)
      const dial = transport.dial.bind(transport)
      transport.dial = (to, streamHandlers) => {
        dialled.push(to.key)
        return dial(this.#route(ip, to), streamHandlers)
      }
      const send = transport.send.bind(transport)
      transport.send = (packet, to, refused) => {
        sentTo.add(to.key)
        return send(packet, this.#route(ip, to), refused)
      }
      return transport
    }
    const member = new Membership({ bind: `${ip}:7946`, host, ...options })
    member.on('warning', ({ message }) => warnings.push(message))
    return Object.assign(member, { host, loop: host.loop, dialled, sentTo, warnings })
  }

  /** Starts members that have each other under the DNS name `name`, and waits until they know each other. */
  async deploy(name: string, ips: readonly string[], options: MembershipOptions = {}): Promise<Pod[]> {
    this.dns(name, ips)
    const pods = ips.map((ip) => this.add(ip, options))
    await this.finish(Promise.all(pods.map((pod) => pod.join([name]))))
    await this.until(() => pods.every(({ size }) => size >= pods.length))
    return pods
  }

  /** Blocks the event loop of one process, and resolves when that process runs again. */
  async block({ loop }: Pod, ms: number): Promise<void> {
    loop.pause()
    await this.sleep(ms)
    loop.resume()
  }

  /** Begins a graceful shutdown that takes 20 s, because a message handler never finishes. */
  async beginSlowLeave(pod: Pod): Promise<void> {
    pod.onMessage('work', () => new Promise(() => {}))
    pod.send(pod.local.name, 'work').catch(() => {})
    await this.run(1)
    void pod.leave()
  }

  dns(name: string, ips: readonly string[]): void {
    this.simulation.names.set(
      name,
      ips.map((ip) => parseIp(ip) as Uint8Array),
    )
  }

  /** Creates the host of a new process, which shares the machine's ports, disk, clock and network faults. */
  #newProcessAt(ip: string): SimHost {
    const machine = this.machineAt(ip) as Machine
    return this.simulation.host(machine, machine.createLoop())
  }

  /** The simulator has neither loopback nor a firewall that rejects, so we imitate them by changing the target. */
  #route(fromIp: string, to: Address): Address {
    if (this.loopbackIps.has(to.host)) {
      const { ip, sockets } = this.machineAt(fromIp)
      const socket = sockets.get(to.port)
      const isListening = socket !== undefined && isWildcard(socket.local.ip)
      return new Address(ip, isListening ? to.port : CLOSED_PORT)
    }
    return to.host !== fromIp && this.rejects(fromIp, to.host) ? new Address(to.ip, CLOSED_PORT) : to
  }
}

/** Declares a test that gets a new world. `SEED=17` in the environment runs it with another random seed. */
export function scenario(title: string, run: (world: World) => Promise<void>): void {
  it(title, async () => {
    for (const seed of seeds(1)) await run(new World(seed))
  })
}

/** Returns `count` addresses in the network 10.`net`.0.0. */
export function ips(net: number, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `10.${net}.0.${at + 1}`)
}
