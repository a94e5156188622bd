// Runs an everyday operation (plans.ts) on a simulated platform, and checks it (checks.ts).
import { Cluster } from '../../../src/sim/cluster.ts'
import type { Simulation } from '../../../src/sim/simulation.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { OperationChecks } from './checks.ts'
import { type Handovers, overlapsAndGaps } from './handovers.ts'
import { PRODUCTION } from './instance.ts'
import { membersBefore, type Operation, STEPS } from './plans.ts'
import { Platform } from './platform.ts'
import { checkEachStep } from './step-checks.ts'

/** How long the cluster has been running before the operation. */
const AGE_MS = 13_000
const DNS_LAG_MS = 2000
const TRAFFIC_MS = 2500
/** A restart of all is over in a few seconds, so it gets user events more often. */
const RESTART_EVENTS_MS = 200
/** A run is over once nothing has been wrong for this long, which leaves time for late events and warnings. */
const QUIET_MS = 9000
/** Longer than any lapse may last, so that the checks get to name the one that doesn't end. */
const RECOVERY_MS = 180_000

/** Returns the broken promises, the tasks' handovers, and how many packets and TCP segments the operation sent. */
export async function runOperation(plan: Operation, transcript: TranscriptDetail = 'off') {
  const cluster = new Cluster({ seed: plan.seed, transcript, options: plan.isProduction ? PRODUCTION : {} })
  const run = new OperationRun(cluster.simulation, plan)
  await withoutTimerSearch(() => run.play().catch(run.fail))
  const { problems, limits } = run.checks
  const { sent, handovers } = run
  return { problems: [...problems.values()], limits: [...limits], handovers, sent, transcript: cluster.transcript }
}

/** The simulator's search for real timers is slow. It skips the search if `setTimeout` has been replaced. */
export function withoutTimerSearch(run: () => Promise<void>): Promise<void> {
  const { setTimeout } = globalThis
  globalThis.setTimeout = setTimeout.bind(globalThis) as typeof setTimeout
  return run().finally(() => {
    globalThis.setTimeout = setTimeout
  })
}

class OperationRun {
  readonly checks: OperationChecks
  sent = 0
  readonly #simulation: Simulation
  readonly #plan: Operation
  readonly #platform: Platform

  constructor(simulation: Simulation, plan: Operation) {
    this.#simulation = simulation
    this.#plan = plan
    this.checks = new OperationChecks(simulation)
    const seedCount = plan.kind === 'restart in place' ? plan.members : undefined
    this.#platform = new Platform(simulation, { isProduction: plan.isProduction, seedCount, ...plan.restart })
    this.#platform.onStart = (instance) => {
      instance.hasPartitions = plan.hasPartitions === true
      instance.hasSlowTasks = plan.hasSlowTasks === true
      this.checks.observe(instance)
      if (plan.checksSteps) checkEachStep(simulation, instance, this.#platform.instances, this.fail)
    }
  }

  readonly fail = (error: unknown): void => this.checks.fail({ category: 'other broken promises', text: `${error}` })

  get handovers(): Handovers {
    const runs = this.#platform.instances.flatMap(({ taskRuns }) => taskRuns)
    return { speed: this.#plan.hasSlowTasks ? 'slow' : 'prompt', ...overlapsAndGaps(runs, this.#simulation.now) }
  }

  async play(): Promise<void> {
    const simulation = this.#simulation
    const { checks } = this
    await this.#startCluster()
    this.#every(100, () => checks.poll())
    await simulation.run(1500)
    await simulation.finish(this.#operate(), { withinMs: 180_000, what: 'the operation' })
    const endedAt = simulation.now
    const isQuiet = (): boolean => simulation.now - Math.max(endedAt, checks.lastLapseAt) >= QUIET_MS
    await simulation.until(isQuiet, { withinMs: RECOVERY_MS, everyMs: 500, what: 'nothing is wrong any more' })
  }

  async #startCluster(): Promise<void> {
    const simulation = this.#simulation
    const count = membersBefore(this.#plan)
    if (count === 0) return
    await simulation.finish(this.#platform.scaleTo(count))
    for (let sent = 0; sent < (this.#plan.restart?.earlierEvents ?? 0); sent++) this.checks.sendEvent()
    await simulation.run(AGE_MS + simulation.random('age').below(1000))
    this.#platform.dnsLagMs = DNS_LAG_MS
  }

  async #operate(): Promise<void> {
    const simulation = this.#simulation
    const { kind, members, lose, restart } = this.#plan
    simulation.transcript.log('*', `${kind} begins`)
    if (restart !== undefined) {
      const { pods, instances } = this.#platform
      this.checks.beginRestartOfAll(pods.slice(0, restart.seedCount), instances)
    }
    const stopMessages = this.#every(TRAFFIC_MS, () => this.checks.sendMessages())
    const stopEvents = this.#every(restart === undefined ? TRAFFIC_MS : RESTART_EVENTS_MS, () =>
      this.checks.sendEvent(),
    )
    const removeRule = simulation.network.links.addRule(({ from, to, carries, bytes }) => {
      if (this.sent++ !== lose) return 'pass'
      simulation.transcript.log(from, `LOSES ${bytes} B to ${to} (${carries})`)
      return 'drop'
    })
    await STEPS[kind](this.#platform, members, restart)
    await simulation.sleep(500)
    removeRule()
    stopMessages()
    stopEvents()
  }

  /** Returns a function that stops the calls. */
  #every(ms: number, action: () => void): () => void {
    const simulation = this.#simulation
    const repeat = (): void => {
      action()
      cancel = simulation.at(simulation.now + ms, repeat)
    }
    let cancel = simulation.at(simulation.now + ms, repeat)
    return () => cancel()
  }
}
