// Helpers for tests on real sockets: free addresses, queues to wait for events, and the resources that are still open.
// No helper sleeps. A test waits for an event, and the time limit ends it if the event does not come.
import { networkInterfaces } from 'node:os'
import { freeAddresses } from '../../examples/demo/ports.ts'
import type { StreamHandlers, Transport, TransportHandlers } from '../../src/driver/host.ts'
import type { Membership, MembershipOptions } from '../../src/index.ts'
import { nodeHost } from '../../src/node/host.ts'
import { Address, parseIp } from '../../src/wire/address.ts'

/** The time limit of each test. No test needs nearly as long. */
export const LIMIT: { readonly timeout: number } = { timeout: 60_000 }

export function at(host: string, port = 0): Address {
  const ip = parseIp(host)
  if (ip === undefined) throw new Error(`${host} is no IP address`)
  return new Address(ip, port)
}

/** Options of a test that needs IPv6. It is skipped if loopback has no IPv6 address, but never in CI. */
export const WITH_IPV6: { readonly timeout: number; readonly skip: string | false } = {
  ...LIMIT,
  skip: hasIpv6() || process.env.CI === 'true' ? false : 'no ::1 on this machine',
}

function hasIpv6(): boolean {
  return Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1') ?? false)
}

export const IS_WINDOWS: boolean = process.platform === 'win32'

/** Options of a test that Windows can't run, and the reason that it prints. */
export function notOnWindows(reason: string): { readonly timeout: number; readonly skip: string | false } {
  return { ...LIMIT, skip: IS_WINDOWS && reason }
}

/** Options of a test that needs the system's report that a UDP port is closed (libuv/libuv#5242). */
export const WITH_REFUSALS = notOnWindows("Node.js on Windows doesn't report closed UDP ports")
export const WITH_MODES = notOnWindows('Windows has no file modes')
export const WITH_LINKS = notOnWindows('on Windows, symbolic links need Developer Mode')

/** A queue of received items. `take()` waits for the next one. */
export class Inbox<Item> {
  readonly #items: Item[] = []
  readonly #waiting: ((item: Item) => void)[] = []

  put(item: Item): void {
    const next = this.#waiting.shift()
    if (next === undefined) this.#items.push(item)
    else next(item)
  }

  take(): Promise<Item> {
    if (this.#items.length > 0) return Promise.resolve(this.#items.shift() as Item)
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  /** The number of items that have not been taken. */
  get size(): number {
    return this.#items.length
  }
}

/**
 * Waits for some turns of the event loop, each of which reads the sockets. Shows that an unwanted event does not
 * happen.
 */
export async function turns(count = 20): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve))
}

/** For members that join another process. On a busy machine, it may respond later than the `local` profile allows. */
export const PATIENT_STREAMS: Pick<MembershipOptions, 'internal'> = { internal: { tcpTimeoutMs: 10_000 } }

/** The addresses that `freeAddress` has returned. */
const usedAddresses = new Set<string>()

/**
 * Returns a free loopback address that the system gives to no other socket, even while it is not bound. Never returns
 * the same address twice.
 */
export async function freeAddress(): Promise<string> {
  const [address] = (await freeAddresses(1)) as [string]
  if (usedAddresses.has(address)) return freeAddress()
  usedAddresses.add(address)
  return address
}

/**
 * Returns the codes of the warnings from now on, in a list that grows. Leaves out `local-pause`, which any busy
 * machine can cause.
 */
export function warningsOf(membership: Membership): readonly string[] {
  const codes: string[] = []
  membership.on('warning', ({ code }) => {
    if (code !== 'local-pause') codes.push(code)
  })
  return codes
}

/** Returns the number of warnings so far by code, including suppressed ones, but without `local-pause`. */
export function warned(membership: Membership): Readonly<Record<string, number>> {
  const { 'local-pause': _, ...others } = membership.stats().warnings
  return others
}

/** Returns the open sockets and timers of this process, sorted. */
export function openResources(): string[] {
  return process
    .getActiveResourcesInfo()
    .filter((name) => /TCP|UDP|Timeout|Connect/.test(name))
    .sort()
}

/** Returns handlers that throw, except those that the test expects to be called. */
export function handlers(expected: Partial<TransportHandlers> = {}): TransportHandlers {
  const unexpected = (what: string) => (): never => {
    throw new Error(`unexpected ${what}`)
  }
  return {
    packet: unexpected('packet'),
    stream: unexpected('stream'),
    sendFailed: unexpected('sendFailed'),
    failed: unexpected('failed'),
    ...expected,
  }
}

const bound = new Set<Transport>()

/** Binds a transport. `closeAll` closes it if the test does not. */
export async function bind(address: Address, own: TransportHandlers): Promise<Transport> {
  const transport = await nodeHost().bind(address, own)
  bound.add(transport)
  return transport
}

/**
 * For `afterEach`: closes all transports, so that a failed test does not affect the next one or keep the process
 * running.
 */
export async function closeAll(): Promise<void> {
  for (const transport of bound) await transport.close()
  bound.clear()
  await turns()
}

/** Records the events of a stream, with a queue for each kind. */
export interface StreamLog extends StreamHandlers {
  readonly opens: Inbox<true>
  readonly texts: Inbox<string>
  /** The other side has half-closed. */
  readonly halfCloses: Inbox<true>
  readonly ends: Inbox<Error | undefined>
  /** All events in order: `opened`, the text of each piece of data, `ended` and `closed`. */
  readonly events: string[]
}

export function streamLog(): StreamLog {
  const log = {
    opens: new Inbox<true>(),
    texts: new Inbox<string>(),
    halfCloses: new Inbox<true>(),
    ends: new Inbox<Error | undefined>(),
    events: [] as string[],
    opened() {
      log.events.push('opened')
      log.opens.put(true)
    },
    data(bytes: Uint8Array) {
      const text = new TextDecoder().decode(bytes)
      log.events.push(text)
      log.texts.put(text)
    },
    ended() {
      log.events.push('ended')
      log.halfCloses.put(true)
    },
    closed(error?: Error) {
      log.events.push('closed')
      log.ends.put(error)
    },
  }
  return log
}
