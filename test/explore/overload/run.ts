// Runs a trial under overload (plans.ts), and checks it (checks.ts).
import { Cluster } from '../../../src/sim/cluster.ts'
import type { Simulation } from '../../../src/sim/simulation.ts'
import { ServiceClock } from '../../../src/sim/time/service-clock.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { Platform } from '../operations/platform.ts'
import { withoutTimerSearch } from '../operations/run.ts'
import { OverloadChecks } from './checks.ts'
import { type Overload, TASKS } from './plans.ts'

/** Members join, leave and crash within this time after the overload has begun. */
const CHANGES_MS = 10_000

/** Returns the broken promises, and the documented limits that the run has met. */
export async function runOverload(plan: Overload, transcript: TranscriptDetail = 'off') {
  const { simulation } = new Cluster({ seed: plan.seed, transcript })
  const checks = new OverloadChecks(simulation, plan)
  await withoutTimerSearch(() => play(simulation, plan, checks).catch((error) => checks.runFailed(error)))
  return { problems: [...checks.problems.values()], limits: [...checks.limits], transcript: `${simulation.transcript}` }
}

async function play(simulation: Simulation, plan: Overload, checks: OverloadChecks): Promise<void> {
  const random = simulation.random('overload')
  const within = (ms: number, action: () => unknown) => simulation.at(simulation.now + ms * random.fraction(), action)
  const platform = new Platform(simulation, { isProduction: false })
  const unpicked = Array.from({ length: plan.members }, (_, number) => number)
  const pick = (): number => unpicked.splice(random.below(unpicked.length), 1)[0]!
  const turnsMs = new Map(plan.turnsMs.map((ms) => [pick(), ms]))
  let isBroadcasting = false
  platform.onStart = (instance) => {
    const isHub = plan.isAllToAll || turnsMs.has(instance.number) || random.below(20) === 0
    instance.tasks = TASKS
    instance.hasPartitions = plan.hasPartitions === true
    checks.observe(instance, isHub, turnsMs.get(instance.number) ?? 0)
    new ServiceClock(instance.host.clock).every(1000, () => isBroadcasting && checks.broadcast(instance))
  }
  const run = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 200) {
      await simulation.run(200)
      checks.poll()
    }
  }
  const { instances } = platform
  await simulation.finish(platform.scaleTo(plan.members))
  isBroadcasting = plan.isConnected
  await simulation.run(3000)

  simulation.transcript.log(
    '*',
    `the overload begins: ${[...turnsMs].map(([number, ms]) => `${instances[number]} ${ms} ms`)}`,
  )
  isBroadcasting = true
  for (const [number, ms] of turnsMs) within(100, () => instances[number]!.pod.machine.loop.busy(ms))
  for (let left = plan.joins; left > 0; left--) within(plan.joinWithinMs, () => platform.create())
  for (let left = plan.leaves; left > 0; left--) within(CHANGES_MS, () => platform.delete(instances[pick()]!.pod))
  for (let left = plan.crashes; left > 0; left--) within(CHANGES_MS, () => instances[pick()]!.crash())
  await run(plan.busyForMs)

  simulation.transcript.log('*', 'the overload ends')
  isBroadcasting = false
  for (const { pod } of instances) pod.machine.loop.busy(0)
  await run(4000)
  checks.checkBroadcasts()
}
