// One run of ../unusual-options.test.ts: the time limits that follow from its options, and the checks of each step.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { resolveOptions } from '../../../../src/membership/options.ts'
import type { Cluster, ClusterOptions, ServiceSetup, SimMemberOptions } from '../../../../src/sim/cluster.ts'

export const DAY_MS = 86_400_000
const KEYS = Array.from({ length: 12 }, (_, index) => `key-${index}`)
const REPORTED_CHANGES = ['member-join', 'member-update', 'member-dead', 'member-left']
/** A run crashes and restarts the same members again and again, so these warnings are correct. */
const RESTART_WARNINGS = ['member-flapping', 'no-leave']

export interface Variant {
  readonly options: SimMemberOptions
  /** The options that every second member has instead, as in the middle of a rollout. */
  readonly rollout?: SimMemberOptions
  readonly nameBytes?: number
  readonly processesPerMachine?: number
  /** The codes of the warnings that these options may cause in any step. */
  readonly warnings?: readonly string[]
}

/** What a step with a fault may cause, besides suspicions. */
interface Allowed {
  readonly deaths: readonly string[]
  readonly warnings: readonly string[]
}

/** The lowest and the highest value of a time limit among the members. They differ only in a rollout. */
interface Limit {
  readonly minMs: number
  readonly maxMs: number
}

interface Service {
  isTaskRunning: boolean
  readonly warnings: { readonly code: string; readonly message: string }[]
}

export function clusterOptions({
  options,
  rollout = options,
  processesPerMachine = 1,
}: Variant): Omit<ClusterOptions, 'seed'> {
  const isWan = options.profile === 'wan' || rollout.profile === 'wan'
  return {
    options: (name) => (Number(name.at(-1)) % 2 === 0 ? rollout : options),
    latencyMs: isWan ? { minMs: 20, maxMs: 60 } : { minMs: 0.1, maxMs: 0.4 },
    processesPerMachine,
    service: createService,
  }
}

function createService({ membership }: ServiceSetup): Service {
  const service: Service = { isTaskRunning: false, warnings: [] }
  membership.on('warning', (warning) => service.warnings.push(warning))
  membership.onMessage('echo', (payload) => payload)
  membership.whileOwner('task', async (signal) => {
    service.isTaskRunning = true
    await once(signal, 'abort')
    service.isTaskRunning = false
  })
  return service
}

export class Run {
  readonly cluster: Cluster
  readonly names: readonly string[]
  readonly first: string
  readonly second: string
  readonly last: string
  /** False if probes are so rare that the run has none. */
  readonly hasProbes: boolean
  /** The longest probe interval among the members, or a second if the run has no probes. */
  readonly intervalMs: number
  /** How soon the keys of a silent member must have a new owner. */
  readonly failoverMs: number
  /** How long a machine may be cut off before its member is declared dead. */
  readonly outage: Limit
  /** How long a process may hang before it's declared dead. */
  readonly pause: Limit
  readonly reapsSoon: boolean
  readonly #needsMajority: boolean
  readonly #usualWarnings: readonly string[]
  /** The members that hang or are cut off. We expect nothing of them. */
  readonly #silent = new Set<string>()
  #stepStartedAt = 0

  constructor(cluster: Cluster, { options, rollout = options, nameBytes = 0, warnings = [] }: Variant, size: number) {
    const nameOf = (number: number): string => `m-${number}`.padStart(nameBytes, 'm')
    this.cluster = cluster
    this.names = Array.from({ length: size }, (_, index) => nameOf(index + 1))
    this.first = nameOf(1)
    this.second = nameOf(2)
    this.last = nameOf(size)

    const settings = [options, rollout].map((given) => resolveOptions(given).settings)
    const longestIntervalMs = Math.max(...settings.map(({ probeIntervalMs }) => probeIntervalMs))
    this.hasProbes = longestIntervalMs < DAY_MS
    this.intervalMs = this.hasProbes ? longestIntervalMs : 1000
    this.failoverMs = 7 * this.intervalMs + 4000
    this.outage = limitOf(settings.map((one) => Math.max(one.suspicionMult * one.probeIntervalMs, one.maxOutageMs)))
    this.pause = limitOf(
      settings.map((one) => Math.max(one.suspicionMult * one.probeIntervalMs, one.maxOutageMs, one.maxPauseMs)),
    )

    this.reapsSoon = settings.some(({ reapAfterMs }) => reapAfterMs < DAY_MS)
    this.#needsMajority = [options, rollout].some(({ expectedMembers }) => expectedMembers !== undefined)
    this.#usualWarnings = [...RESTART_WARNINGS, ...warnings]
  }

  /**
   * Plays one step, lets the cluster settle, and checks what the members have reported.
   * @param allowed without it, not even a suspicion is allowed
   */
  async step(play: (run: Run) => Promise<void>, allowed?: Allowed): Promise<void> {
    const { cluster } = this
    cluster.events.length = 0
    this.#stepStartedAt = cluster.now

    try {
      await play(this)
      await cluster.settle({ withinMs: 70_000 })
      await cluster.until(() => this.#hasSingleOwners(), { withinMs: this.failoverMs, everyMs: 250 })
      await cluster.run(Math.min(2 * this.intervalMs, 2000))
      this.#checkReports(allowed)
    } catch (error) {
      throw new Error(`in the step ${play.name}: ${error}`, { cause: error })
    }
  }

  hang(name: string): void {
    this.#silent.add(name)
    this.cluster.pause(name)
  }

  resume(name: string): void {
    this.#silent.delete(name)
    this.cluster.resume(name)
  }

  cutOff(names: readonly string[]): void {
    for (const name of names) this.#silent.add(name)
    this.cluster.partition([this.#healthy, names])
  }

  heal(): void {
    this.#silent.clear()
    this.cluster.heal()
  }

  /** Runs for `untilMs`. From `afterMs` on, each key and the task must have exactly one owner. */
  async keepOwners({ afterMs, untilMs }: { readonly afterMs: number; readonly untilMs: number }): Promise<void> {
    await this.cluster.run(Math.min(afterMs, untilMs))
    for (let elapsedMs = afterMs; elapsedMs < untilMs; elapsedMs += 1000) {
      assert.ok(this.#hasSingleOwners(), `after ${elapsedMs} ms, a key or the task has no owner, or several`)
      await this.cluster.run(Math.min(1000, untilMs - elapsedMs))
    }
  }

  /** Waits until each healthy peer of `name` has reported exactly these changes about it in this step. */
  async untilAllReport(name: string, types: readonly string[], withinMs: number): Promise<void> {
    const hasReported = (peer: string): boolean => {
      const changes = this.cluster.events
        .filter(({ observer, about, type }) => observer === peer && about === name && REPORTED_CHANGES.includes(type))
        .map(({ type }) => type)
      return changes.join() === types.join()
    }

    const peers = this.#healthy.filter((peer) => peer !== name)
    const what = `all report ${types.join(' and ')} about ${name}`
    await this.cluster.until(() => peers.every(hasReported), { withinMs, everyMs: 100, what })
  }

  /** Waits until a member that has been silent since the start of this step is dead, neither too early nor too late. */
  async untilDead(name: string, { minMs, maxMs }: Limit): Promise<void> {
    const deadline = this.#stepStartedAt + maxMs + 12 * this.intervalMs + 1000
    await this.untilAllReport(name, ['member-dead'], Math.max(1, deadline - this.cluster.now))

    const deaths = this.cluster.events.filter(({ type, about }) => type === 'member-dead' && about === name)
    for (const { atMs } of deaths) assert.ok(atMs >= this.#stepStartedAt + minMs, `${name} is dead within ${minMs} ms`)
  }

  get #healthy(): readonly string[] {
    return this.cluster.names.filter((name) => !this.#silent.has(name))
  }

  #hasSingleOwners(): boolean {
    const healthy = this.#healthy
    const mayHaveNoOwners = this.#needsMajority && 2 * healthy.length <= this.names.length
    if (mayHaveNoOwners) return true

    const ownersOf = (key: string): string[] => healthy.filter((name) => this.cluster.member(name).isOwner(key))
    const runningTask = healthy.filter((name) => this.#serviceOf(name).isTaskRunning)
    return runningTask.length === 1 && KEYS.every((key) => ownersOf(key).length === 1)
  }

  #checkReports(allowed: Allowed | undefined): void {
    for (const { type, observer, about } of this.cluster.events) {
      if (type === 'member-dead') assert.ok(allowed?.deaths.includes(about), `${observer} reports ${about} as dead`)
      if (type === 'member-suspect') assert.ok(allowed !== undefined, `${observer} suspects ${about}`)
    }

    const allowedCodes = [...this.#usualWarnings, ...(allowed?.warnings ?? [])]
    for (const name of this.names) {
      for (const { code, message } of this.#serviceOf(name).warnings.splice(0)) {
        assert.ok(allowedCodes.includes(code), `${name} warns: ${code}: ${message}`)
      }
    }
  }

  #serviceOf(name: string): Service {
    return this.cluster.service(name) as Service
  }
}

function limitOf(valuesMs: readonly number[]): Limit {
  return { minMs: Math.min(...valuesMs), maxMs: Math.max(...valuesMs) }
}
