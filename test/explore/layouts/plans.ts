// A trial of a network layout: a deploy on two to four machines, and later a reload, restart or crash on one of them.
// One network reaches all machines, and the seeds are on it. Most machines also have addresses that lead nowhere, as
// real ones do. The members set no `advertise` and no address in `bind`, so they have to find the right address.
//
// These layouts are left out:
// - no network reaches all machines, as with a hub, a visiting laptop or a container behind NAT
// - two networks reach other machines, or the shared one has both IP versions (slow/real/start/ip-versions.test.ts)
// - the seeds are on different networks, or come from a DNS server, which can be slow
// - firewalls, packet loss, and addresses that appear or change while members run
// - Serf agents, older versions of rollcall, and snapshots
// - workers in separate processes: a machine's members share one, and a crash is a `destroy()`
import { Random } from '../../../src/base/random.ts'
import type { Extra, SharedNetwork, Uplink } from './networks.ts'

export interface Layout {
  readonly network: SharedNetwork
  readonly machines: readonly { readonly uplink: Uplink; readonly extra: Extra }[]
  /** Whether each machine resolves its own name to 127.0.1.1. */
  readonly hasLoopbackNames: boolean
  readonly seeds: 'all names' | 'first name' | 'one name for all' | 'all addresses' | 'first address'
  readonly membersEach: number
  /** The pause between the starts of two machines. */
  readonly machineGapMs: number
  readonly firstMachineStartsLast: boolean
  readonly change: 'reload' | 'restart' | 'crash'
  /** The index of the machine that has the change. */
  readonly changedMachine: number
}

/**
 * A wrong address is most likely if a member's best guess is a private network that leads nowhere, and its first
 * contact is a neighbor on loopback. So we list the choices that lead there several times.
 */
export function layoutOf(seed: number): Layout {
  const random = new Random(seed ^ 0x1a7007)
  const oneOf = <const Item>(...items: Item[]): Item => items[random.below(items.length)]!

  const anyUplink = (): Uplink => oneOf('shared', 'public', 'anchor', 'anchor', 'nat', 'nat', 'home', 'home')
  const usualUplink = anyUplink()
  const machines = Array.from({ length: oneOf(2, 3, 3, 4) }, () => ({
    uplink: random.below(4) === 0 ? anyUplink() : usualUplink,
    extra: oneOf('none', 'docker', 'tunnel'),
  }))

  const byName = oneOf('all names', 'all names', 'all names', 'first name', 'first name')
  const byAddress = oneOf('one name for all', 'all addresses', 'first address')
  return {
    network: oneOf('lan', 'routed', 'vpn', 'public', 'ipv6'),
    machines,
    hasLoopbackNames: oneOf(true, true, true, true, false),
    seeds: oneOf(byName, byName, byAddress),
    membersEach: oneOf(1, 1, 2, 2, 3),
    machineGapMs: oneOf(0, 300, 2000),
    firstMachineStartsLast: oneOf(false, false, true),
    change: oneOf('reload', 'reload', 'restart', 'crash'),
    changedMachine: random.below(machines.length),
  }
}
