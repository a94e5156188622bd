// Runs a trial: starts a cluster, runs the faults and ends them. All members are checked after every step. After the
// faults, the members must agree and pass the checks of steady-state.ts. A violation is part of the outcome and is not
// thrown. The same trial always gives the same outcome.
import { TimeoutError } from '../../../src/base/errors.ts'
import { resolveOptions } from '../../../src/membership/options.ts'
import type { Cluster, ServiceSetup } from '../../../src/sim/cluster.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { checkedCluster } from '../../checkers/checked-cluster.ts'
import { InvariantError, type InvariantName, invariantErrorIn } from '../../checkers/invariants.ts'
import { MessageChecks } from '../../checkers/message-checks.ts'
import { OwnerEventChecks } from '../../checkers/owner-event-checks.ts'
import { agreeWithinMs, disagreement } from './agreement.ts'
import { FaultRunner } from './fault-runner.ts'
import { lengthOf } from './faults.ts'
import type { MachineOptions, Trial } from './plans.ts'
import { ServiceChecks } from './service-checks.ts'
import { checkRefutation, checkSteadyState, type WaitFor } from './steady-state.ts'

/** The result of a trial. */
export interface Outcome {
  /** The first violation, or `undefined` if there is none. */
  readonly violation: Violation | undefined
  /** How often each kind of fault has happened. */
  readonly counts: ReadonlyMap<string, number>
  /** How often each effect on packets, TCP segments, timers and writes has occurred until the faults ended. */
  readonly effects: ReadonlyMap<string, number>
  /** Virtual milliseconds from the end of the faults until all members agreed, or `undefined` if they did not. */
  readonly agreedAfterMs: number | undefined
  /** Is equal for two runs of the same trial, also on different machines. */
  readonly fingerprint: string
  /** The transcript of the run, with the detail that was requested. */
  readonly transcript: string
}

export interface Violation {
  readonly invariant: InvariantName
  readonly message: string
  /** Virtual milliseconds since the start of the run. */
  readonly atMs: number
}

export interface TrialOptions {
  /** Default `off`. */
  readonly transcript?: TranscriptDetail
}

const CHECK_EVERY_MS = 100
/** While signs keep coming, `owners-changed` can take ten probe intervals, and then one more check. */
const OWNER_EVENT_INTERVALS = 12
/**
 * All calls to members must settle within this time after the faults. A leave takes up to 11 s, a query about as long,
 * and a join waits for connections. These timeouts do not run while the process is paused.
 */
const CALLS_WITHIN_MS = 120_000

/** After these faults, a member possibly finds the others again only through its seeds. */
const FAULTS_THAT_NEED_SEEDS: readonly string[] = ['restart: disk kept', 'restart: disk lost', 'force-leave']

/** Runs a trial. Rejects only if the trial is invalid. */
export async function runTrial(trial: Trial, { transcript = 'off' }: TrialOptions = {}): Promise<Outcome> {
  const run = new TrialRun(trial, transcript)
  return run.outcome()
}

class TrialRun {
  readonly #trial: Trial
  readonly #cluster: Cluster
  readonly #messages = new MessageChecks()
  readonly #ownerEvents: OwnerEventChecks = new OwnerEventChecks(() => this.#cluster)
  /** How many events there were when each member's latest process started. */
  readonly #startedAfter = new Map<string, number>()
  #faults: FaultRunner | undefined
  #effects: ReadonlyMap<string, number> | undefined
  #agreedAfterMs: number | undefined

  constructor(trial: Trial, transcript: TranscriptDetail) {
    this.#trial = trial
    const { seed, options, machines } = trial
    const service = (setup: ServiceSetup): void => {
      this.#startedAfter.set(setup.name, this.#cluster.events.length)
      this.#messages.handle(setup)
      this.#ownerEvents.listen(setup)
    }
    this.#cluster = checkedCluster({ ...machines, seed, options, transcript, service })
  }

  async outcome(): Promise<Outcome> {
    let violation: Violation | undefined
    try {
      await this.#run()
    } catch (error) {
      violation = this.#violationOf(error)
    }
    const { sent, delivered } = this.#cluster.simulation.network.traffic
    return {
      violation,
      counts: this.#faults?.counts ?? new Map(),
      effects: this.#effects ?? this.#effectsSoFar(),
      agreedAfterMs: this.#agreedAfterMs,
      fingerprint: `${this.#cluster.simulation.schedule.steps}/${sent.packets}/${sent.bytes}/${delivered.bytes}/${this.#cluster.now}`,
      transcript: this.#cluster.transcript,
    }
  }

  async #run(): Promise<void> {
    const cluster = this.#cluster
    await cluster.start(this.#trial.members)
    await this.#agree()
    const service = this.#trial.isOrdinary ? new ServiceChecks(cluster) : undefined
    const runner = new FaultRunner(cluster, service)
    this.#faults = runner
    for (const name of machineFaults(this.#trial.machines)) runner.count(name)
    let steps = 0
    const cancel = this.#everyStep(() => {
      service?.checkOwners()
      this.#messages.check()
      // Several times in a row, because a single message cannot arrive out of order.
      if (steps++ % 50 < 4) this.#messages.sendAll(cluster)
    })
    await this.#runFaults(runner)
    cancel()
    const endedAt = cluster.now
    await this.#endFaults(runner)
    await this.#agree()
    this.#agreedAfterMs = cluster.now - endedAt
    // Wait for the end of all probes that have started before.
    const { settings } = resolveOptions(this.#trial.options)
    await cluster.run(settings.probeIntervalMs * (settings.awarenessMaxMultiplier + 1))
    await this.#agree()
    this.#checkRestarts()
    await this.#checkOwnerEvents(settings.probeIntervalMs)
    const waitFor: WaitFor = (...args) => this.#waitFor(...args)
    await checkSteadyState(cluster, settings, waitFor)
    await checkRefutation(cluster, settings, waitFor)
    service?.checkEvents()
    this.#messages.check()
    await cluster.close()
  }

  #checkRestarts(): void {
    const { names, events } = this.#cluster
    for (const name of names) {
      const joins = events
        .slice(this.#startedAfter.get(name))
        .filter(({ type, about }) => type === 'member-join' && about === name)
      const unaware = names.find((peer) => peer !== name && !joins.some(({ observer }) => observer === peer))
      if (unaware !== undefined)
        throw new InvariantError('restarts-are-reported', unaware, `no member-join since ${name} started`)
    }
  }

  async #checkOwnerEvents(probeIntervalMs: number): Promise<void> {
    const missing = (): string => this.#ownerEvents.missingEvent(probeIntervalMs) ?? ''
    const withinMs = OWNER_EVENT_INTERVALS * probeIntervalMs
    await this.#waitFor('moved-keys-are-reported', () => missing() === '', withinMs, missing)
  }

  /** Calls `check` regularly, until the returned function is called. */
  #everyStep(check: () => void): () => void {
    let cancel = (): void => {}
    const step = (): void => {
      check()
      cancel = this.#cluster.at(this.#cluster.now + CHECK_EVERY_MS, step)
    }
    step()
    return () => cancel()
  }

  async #runFaults(runner: FaultRunner): Promise<void> {
    const { faults, faultsMs } = this.#trial
    const startedAt = this.#cluster.now
    const actions = faults.flatMap((fault) => {
      const lengthMs = lengthOf(fault)
      const start = { atMs: Math.min(fault.atMs, faultsMs), act: () => runner.start(fault) }
      if (lengthMs === undefined || fault.atMs + lengthMs >= faultsMs) return [start]
      return [start, { atMs: fault.atMs + lengthMs, act: () => runner.end(fault) }]
    })
    for (const { atMs, act } of actions.sort((left, right) => left.atMs - right.atMs)) {
      await this.#cluster.run(Math.max(0, startedAt + atMs - this.#cluster.now))
      await act()
    }
    await this.#cluster.run(Math.max(0, startedAt + faultsMs - this.#cluster.now))
  }

  /** Ends all faults, and waits until all calls to members have settled. */
  async #endFaults(runner: FaultRunner): Promise<void> {
    await runner.endAll()
    this.#effects = this.#effectsSoFar()
    await this.#cluster.run(CHECK_EVERY_MS)
    const why = (): string => runner.openCalls.join(', ')
    const whyLeaving = (): string => `a leave has not finished, or resources are still open; ${why()}`
    await this.#waitFor('calls-settle', () => !runner.isLeaving, CALLS_WITHIN_MS, whyLeaving)
    await runner.endAll() // Restarts the members that have finished leaving meanwhile.
    await this.#waitFor('calls-settle', () => runner.openCalls.length === 0, CALLS_WITHIN_MS, why)
  }

  async #agree(): Promise<void> {
    const cluster = this.#cluster
    const { settings } = resolveOptions(this.#trial.options)
    const members = this.#trial.members
    const running = cluster.names.length
    const happened = [...(this.#faults?.counts.keys() ?? [])]
    const needsSeeds = happened.some((what) => FAULTS_THAT_NEED_SEEDS.includes(what))
    const withinMs = agreeWithinMs({ settings, members, running, needsSeeds })
    const why = (): string | undefined =>
      disagreement(new Map(cluster.names.map((name) => [name, cluster.member(name)])))
    await this.#waitFor(
      'healed-cluster-agrees',
      () => why() === undefined,
      withinMs,
      () => why() ?? '',
    )
  }

  /** Returns the effects on traffic, and the number of writes that each disk fault has affected. */
  #effectsSoFar(): ReadonlyMap<string, number> {
    const { traffic } = this.#cluster.simulation.network
    const effects = new Map<string, number>(Object.entries(traffic.effects))
    for (const [why, { packets }] of Object.entries(traffic.dropped)) effects.set(`dropped: ${why}`, packets)
    for (const { disk } of this.#cluster.simulation.network.machines) {
      for (const [fault, times] of Object.entries(disk.effects)) {
        const what = `disk: ${fault}`
        effects.set(what, (effects.get(what) ?? 0) + times)
      }
    }
    return effects
  }

  /** Implements `WaitFor`. */
  async #waitFor(invariant: InvariantName, holds: () => boolean, withinMs: number, why: () => string): Promise<void> {
    try {
      await this.#cluster.until(holds, { everyMs: CHECK_EVERY_MS, withinMs, what: invariant })
    } catch (error) {
      if (!(error instanceof TimeoutError)) throw error
      throw new InvariantError(
        invariant,
        '*',
        `not within ${Math.round(withinMs)} virtual ms: ${why()}\n${this.#cluster.summary()}`,
      )
    }
  }

  #violationOf(error: unknown): Violation {
    const known = invariantErrorIn(error)
    const message = error instanceof Error ? (known ?? error).message : String(error)
    const atMs = this.#cluster.now
    if (known !== undefined) return { invariant: known.invariant, message, atMs }
    const isLate = error instanceof TimeoutError
    const cause = error instanceof Error && error.cause instanceof Error ? `\n${error.cause.stack}` : ''
    return { invariant: isLate ? 'calls-settle' : 'nothing-throws', message: `${message}${cause}`, atMs }
  }
}

/** Returns the names under which unusual machines are counted, once per trial. */
function machineFaults(machines: MachineOptions = {}): readonly string[] {
  const names = { bufferBytes: 'small buffers', processesPerMachine: 'neighbours' }
  return Object.keys(machines).map((option) => names[option as keyof typeof names])
}
