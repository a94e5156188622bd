// A simulated cluster that checks each member after each step, each event and each packet. The first violation ends the
// run. The rules are in member-checks.ts and watch-checks.ts.
import { resolveOptions } from '../../src/membership/options.ts'
import { Cluster, type ClusterOptions } from '../../src/sim/cluster.ts'
import { EVENT_TYPES } from '../../src/sim/sim-member.ts'
import { MemberChecks } from './member-checks.ts'
import { watchChecks } from './watch-checks.ts'

export function checkedCluster<Service = unknown>(
  options: Omit<ClusterOptions<Service>, 'observer'>,
): Cluster<Service> {
  const checks = new Map<string, MemberChecks>()
  const watches = new Map<string, () => void>()
  const starts = new Map<string, number>()
  // Thrown after the next step, because a member catches what its listeners throw.
  let violation: unknown
  const check = (run: () => void): void => {
    try {
      run()
    } catch (error) {
      violation ??= error
    }
  }
  const cluster = new Cluster<Service>({
    ...options,
    observer: {
      memberCreated: (name, membership) => {
        const own = typeof options.options === 'function' ? options.options(name) : options.options
        const { settings } = resolveOptions({ ...own, name })
        starts.set(name, (starts.get(name) ?? 0) + 1)
        const memberChecks = new MemberChecks(membership, {
          ...settings,
          name,
          now: () => cluster.host(name).clock.now(),
          pausedMs: () => cluster.host(name).machine.loop.lateMs,
          addressOf: (other) => (starts.has(other) ? cluster.address(other) : undefined),
          names: () => starts.size,
          startsOf: (other) => starts.get(other) ?? 0,
        })
        checks.set(name, memberChecks)
        watches.set(name, watchChecks(name, membership))
        for (const type of EVENT_TYPES) membership.on(type, (event) => check(() => memberChecks.checkEvent(event)))
        membership.serf.onQuery('*', (_, query) => check(() => memberChecks.checkQuery(query)))
      },
      afterStep: (name) => {
        check(() => checks.get(name)?.checkState())
        check(() => watches.get(name)?.())
        if (violation === undefined) return
        const error = violation
        violation = undefined
        throw error
      },
    },
  })
  cluster.simulation.network.links.addRule(({ from, carries, bytes }) => {
    if (carries === 'packet') check(() => checks.get(from)?.checkPacket(bytes))
    return 'pass'
  })
  return cluster
}
