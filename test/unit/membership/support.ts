// One or two members on a simulated network, for tests of the methods of `Membership`.
import type { MembershipEvent } from '../../../src/membership/events/events.ts'
import { Membership } from '../../../src/membership/membership.ts'
import type { MembershipOptions } from '../../../src/membership/options.ts'
import type { SimHost } from '../../../src/sim/host.ts'
import { Simulation } from '../../../src/sim/simulation.ts'

/** Creates a simulated network with `host-1` at 10.0.0.1. Further hosts are created when they are used. */
export function setUp(expectedErrors = (_: unknown) => false) {
  const simulation = new Simulation({ seed: 1, expectedErrors })
  const hosts: SimHost[] = []
  const hostAt = (number: number): SimHost => {
    hosts[number - 1] ??= simulation.host(simulation.machine(`host-${number}`, `10.0.0.${number}`))
    return hosts[number - 1] as SimHost
  }
  const makeAt = (number: number, options: MembershipOptions = {}): Membership =>
    new Membership({ host: hostAt(number), name: `m-${number}`, bind: `10.0.0.${number}:7946`, ...options })
  return { simulation, hosts, host: hostAt(1), makeAt, make: (options?: MembershipOptions) => makeAt(1, options) }
}

/** Creates two members. `first` is started, `second` is not. */
export async function pair(expectedErrors?: (error: unknown) => boolean) {
  const { simulation, hosts, make, makeAt } = setUp(expectedErrors)
  const [first, second] = [make(), makeAt(2)]
  await simulation.finish(first.start())
  return { simulation, hosts, first, second }
}

export async function joinedPair(expectedErrors?: (error: unknown) => boolean) {
  const all = await pair(expectedErrors)
  await all.simulation.finish(all.second.join(['10.0.0.1']))
  return all
}

/** Returns a pair whose new cluster no longer holds its user events. */
export async function settledPair(expectedErrors?: (error: unknown) => boolean) {
  const all = await joinedPair(expectedErrors)
  await all.simulation.run(1000)
  return all
}

/** Collects the events of these types. */
export function log(membership: Membership, ...types: MembershipEvent['type'][]): MembershipEvent[] {
  const events: MembershipEvent[] = []
  for (const type of types) membership.on(type, (event: MembershipEvent) => void events.push(event))
  return events
}
