// A bound transport that logs all calls of its handlers, for the tests of this folder.
import type { Stream, StreamHandlers, Transport, TransportHandlers } from '../../../src/driver/host.ts'
import type { SimHost } from '../../../src/sim/host.ts'
import { Simulation, type SimulationOptions } from '../../../src/sim/simulation.ts'
import { Address } from '../../../src/wire/address.ts'

export interface Listener {
  readonly host: SimHost
  readonly transport: Transport
  readonly address: Address
  /** `<virtual ms> <what>`, in order. */
  readonly log: string[]
  /** The accepted streams. */
  readonly accepted: Stream[]
}

/** Returns stream handlers that log their calls under a name. */
export function streamLog(simulation: Simulation, log: string[], name: string): StreamHandlers {
  const add = (what: string): void => void log.push(`${simulation.now} ${name} ${what}`)
  return {
    opened: () => add('opened'),
    data: (bytes) => add(bytes.length > 20 ? `data ${bytes.length} B` : `data ${Buffer.from(bytes).toString()}`),
    ended: () => add('ended'),
    closed: (error) => add(error === undefined ? 'closed' : `closed: ${error.message}`),
  }
}

/**
 * Creates a host at `ip` that has bound port 7946.
 * @param refuses if true, it rejects all streams
 */
export async function listen(simulation: Simulation, name: string, ip: string, refuses = false): Promise<Listener> {
  const host = simulation.host(simulation.machine(name, ip))
  const log: string[] = []
  const accepted: Stream[] = []
  const ownIp = host.machine.ip
  const transport = await host.bind(new Address(ownIp, 7946), {
    packet: (bytes, from, at) => void log.push(`${at} packet ${Buffer.from(bytes).toString()} from ${from}`),
    stream: (stream) => {
      if (refuses) return undefined
      accepted.push(stream)
      log.push(`${simulation.now} accepted`)
      return streamLog(simulation, log, 'stream')
    },
    sendFailed: (error) => void log.push(`${simulation.now} failed: ${error.message}`),
    failed: (error) => void log.push(`${simulation.now} broken: ${error.message}`),
  })
  return { host, transport, address: new Address(ownIp, 7946), log, accepted }
}

export interface Pair {
  readonly simulation: Simulation
  readonly a: Listener
  readonly b: Listener
}

/** Creates `a` at 10.0.0.1 and `b` at 10.0.0.2, with a latency of 10 ms by default. */
export async function pair(
  options: Omit<SimulationOptions, 'seed'> & { readonly refuses?: boolean } = {},
): Promise<Pair> {
  const { refuses, ...network } = options
  const simulation = new Simulation({ seed: 1, latencyMs: 10, ...network })
  const a = await listen(simulation, 'a', '10.0.0.1')
  return { simulation, a, b: await listen(simulation, 'b', '10.0.0.2', refuses) }
}

/** Transport handlers that do nothing. */
export const silent: TransportHandlers = { packet() {}, stream: () => undefined, sendFailed() {}, failed() {} }
