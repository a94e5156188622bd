// Runs a trial of a partial partition (plans.ts), and checks it while the links are still down. README.md has the
// measurements behind the bounds.
import { Cluster, type SimMemberOptions } from '../../../src/sim/cluster.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { PROFILES } from '../../../src/swim/options.ts'
import type { Problem } from '../operations/problems.ts'
import { withoutTimerSearch } from '../operations/run.ts'
import type { PartialPartition } from './plans.ts'

/** How long the members get to find their helpers. In a round, each member probes each of its peers at least once. */
const LEARNING_ROUNDS = 15
/** How long we then count suspicions, and how many we allow in the whole cluster. */
const QUIET_ROUNDS = 5
const MAX_SUSPICIONS = 3
/** For how long a running member may be listed as dead, in push/pull intervals. */
const MAX_DEAD_PUSH_PULLS = 5
/** How soon all survivors have to list a failed member as dead, in probe intervals. */
const DETECT_WITHIN = 60

const WRONG_EVENTS = 'wrong or late member events'
const SECRET_KEY = Buffer.alloc(32, 7).toString('base64')

/** Returns the broken promises, and the documented limits that the run has met. */
export async function runPartialPartition(plan: PartialPartition, transcript: TranscriptDetail = 'off') {
  const cluster = new Cluster({ seed: plan.seed, transcript, keepsEvents: false, options: optionsOf(plan) })
  const run = new PartialPartitionRun(cluster, plan)
  await withoutTimerSearch(() => run.play().catch((error) => run.report('the run failed', String(error))))

  return { problems: [...run.problems.values()], limits: [...run.limits], transcript: cluster.transcript }
}

function optionsOf({ zones, profile, hasSecretKey, hasQuorum }: PartialPartition): SimMemberOptions {
  return {
    profile,
    ...(hasSecretKey && { secretKey: SECRET_KEY }),
    ...(hasQuorum && { expectedMembers: Object.values(zones).flat().length }),
  }
}

class PartialPartitionRun {
  /** The first problem of each kind. */
  readonly problems = new Map<string, Problem>()
  readonly limits = new Set<string>()
  readonly #cluster: Cluster
  readonly #plan: PartialPartition
  readonly #intervalMs: number
  /** The members that haven't failed. */
  #healthy: readonly string[]
  /** Since when a member has listed a healthy peer as dead, by a sentence that names both. */
  readonly #deadSince = new Map<string, number>()

  constructor(cluster: Cluster, plan: PartialPartition) {
    this.#cluster = cluster
    this.#plan = plan
    this.#intervalMs = PROFILES[plan.profile].probeIntervalMs
    this.#healthy = Object.values(plan.zones).flat()
  }

  async play(): Promise<void> {
    await this.#cluster.start(this.#healthy)
    await this.#cluster.settle()
    await this.#run(10)

    this.#cutLinks()
    await this.#runRounds(LEARNING_ROUNDS)
    await this.#checkQuiet()
    await this.#checkDetection()

    await this.#cluster.close()
  }

  report(kind: string, detail: string, category: Problem['category'] = 'other broken promises'): void {
    if (!this.problems.has(kind)) this.problems.set(kind, { category, text: `${kind}: ${detail}` })
  }

  #cutLinks(): void {
    const { zones, cuts } = this.#plan
    for (const { from, to, ...options } of cuts) {
      for (const one of zones[from]!) {
        for (const other of zones[to]!) this.#cluster.cut(one, other, options)
      }
    }
  }

  async #checkQuiet(): Promise<void> {
    // Many members report the same suspicion. Each refutation raises the incarnation, which tells suspicions apart.
    const suspicions = new Set<string>()
    for (const name of this.#healthy) {
      this.#cluster.member(name).on('member-suspect', ({ member }) => {
        suspicions.add(`${member.name} at incarnation ${member.incarnation}`)
      })
    }

    await this.#runRounds(QUIET_ROUNDS)

    if (suspicions.size > MAX_SUSPICIONS) {
      this.report("suspicions didn't die down", `${suspicions.size} in ${QUIET_ROUNDS} rounds`, WRONG_EVENTS)
    } else if (suspicions.size > 0) {
      this.limits.add(`a member had no working helper after ${LEARNING_ROUNDS} rounds`)
    }
  }

  async #checkDetection(): Promise<void> {
    const cluster = this.#cluster
    const { name, how } = this.#plan.failure

    if (how === 'hung') cluster.pause(name)
    else cluster.crash(name, { how })
    this.#healthy = this.#healthy.filter((other) => other !== name)

    await this.#run(DETECT_WITHIN)
    if (!cluster.allSee(name, 'dead')) {
      this.report("a failure wasn't detected", `${name}, ${DETECT_WITHIN} probe intervals later`, WRONG_EVENTS)
    }
  }

  /** Only every other probe follows the round-robin order, so a round takes two probe intervals per peer. */
  #runRounds(rounds: number): Promise<void> {
    return this.#run(rounds * 2 * (this.#healthy.length - 1))
  }

  async #run(intervals: number): Promise<void> {
    for (let step = 0; step < intervals; step++) {
      await this.#cluster.run(this.#intervalMs)
      for (const name of this.#healthy) this.#checkNobodyStaysDead(name)
    }
  }

  #checkNobodyStaysDead(observer: string): void {
    const { now } = this.#cluster
    const limitMs = MAX_DEAD_PUSH_PULLS * PROFILES[this.#plan.profile].pushPullIntervalMs

    for (const peer of this.#healthy) {
      const mistake = `${observer} listed ${peer} as dead`
      const state = this.#cluster.member(observer).member(peer)?.state
      if (state === 'alive' || state === 'suspect') {
        this.#deadSince.delete(mistake)
        continue
      }

      const since = this.#deadSince.get(mistake) ?? now
      this.#deadSince.set(mistake, since)
      if (now - since > limitMs)
        this.report('a running member stayed dead', `${mistake} for ${limitMs} ms`, WRONG_EVENTS)
      else this.limits.add('a running member was dead for a while')
    }
  }
}
