// Applies the checks of test/checkers to an instance: after each step, and for each event and packet.
import { resolveOptions } from '../../../src/membership/options.ts'
import { EVENT_TYPES } from '../../../src/sim/sim-member.ts'
import type { Simulation } from '../../../src/sim/simulation.ts'
import { MemberChecks } from '../../checkers/member-checks.ts'
import { watchChecks } from '../../checkers/watch-checks.ts'
import type { Instance } from './instance.ts'

/** @param all every instance so far, in an array that keeps growing */
export function checkEachStep(
  simulation: Simulation,
  instance: Instance,
  all: readonly Instance[],
  fail: (error: unknown) => void,
): void {
  const { membership, host, pod } = instance
  const memberChecks = new MemberChecks(membership, {
    ...resolveOptions({ name: pod.name }).settings,
    name: pod.name,
    now: () => host.clock.now(),
    pausedMs: () => 0,
    // A name can move, so the right address is that of the process that this member lists.
    addressOf: (name) => `${all[Number(membership.member(name)?.tags.instance)]?.pod.ip}:7946`,
    names: () => new Set(all.map((other) => other.pod.name)).size,
    startsOf: (name) => all.filter((other) => other.pod.name === name).length,
  })
  const checkWatches = watchChecks(pod.name, membership)
  const check = (run: () => void): void => {
    try {
      if (instance.exitedAt === undefined) run()
    } catch (error) {
      fail(error)
    }
  }
  for (const type of EVENT_TYPES) membership.on(type, (event) => check(() => memberChecks.checkEvent(event)))
  const checkStep = (): void => {
    memberChecks.checkState()
    checkWatches()
  }
  pod.machine.loop.afterTask = () => check(checkStep)
  simulation.network.links.addRule(({ from, carries, bytes }) => {
    if (from === pod.ip && carries === 'packet') check(() => memberChecks.checkPacket(bytes))
    return 'pass'
  })
}
