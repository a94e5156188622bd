// The targets of a fuzz run that need no sockets: the decoders, and whole members. The same seed and number always give
// the same input, so a run can start at any number. After a fixed number of inputs (an epoch), the members are replaced
// with new ones.
import { Random } from '../../src/base/random.ts'
import { feedDecoders } from './decoders.ts'
import { inputAt } from './generate.ts'
import { type Channel, CLUSTERS, type ClusterKind, formatInput, type Input } from './input.ts'
import { FuzzedMember, type FuzzTotals, noTotals } from './member.ts'

export const TARGETS = ['packet', 'stream', 'serf', 'tags', 'payload', 'member'] as const
export type TargetName = (typeof TARGETS)[number]

/** The number of inputs in an epoch. The failure of a member is replayed from the start of its epoch. */
const EPOCH = 4000
/** After this many inputs, the event loop runs once, so that promises can settle. */
const TURN_EVERY = 64

export interface TargetReport {
  readonly target: string
  readonly inputs: number
  readonly ms: number
  readonly slowestMs: number
  /** The number of the slowest input. */
  readonly slowestAt: number
  readonly totals?: FuzzTotals
}

export interface TargetRun {
  readonly target: TargetName
  readonly seed: number
  /** The number of the first input. Members start with the first input of its epoch. */
  readonly from: number
  readonly inputs: number
  /** Called before each input. */
  began?(number: number): void
  /** Called after each input, with its outcome. */
  finished?(input: Input, to: string): void
}

/**
 * Runs the inputs.
 * @throws Violation if an invariant does not hold after an input
 */
export function runTarget(run: TargetRun): Promise<TargetReport> {
  return run.target === 'member' ? runMembers(run) : runDecoder(run, run.target)
}

async function runDecoder(run: TargetRun, channel: Exclude<TargetName, 'member'>): Promise<TargetReport> {
  const watch = new Stopwatch(run)
  for (let number = run.from; number < run.from + run.inputs; number++) {
    // A third of the inputs for TCP connections are responses.
    const channelOfInput = channel === 'stream' && number % 3 === 0 ? 'response' : channel
    const input = inputAt(run.seed, channelOfInput, number)
    const random = new Random(number)
    watch.begin(number)
    const outcome = feedDecoders(input, random)
    watch.end(number)
    run.finished?.(input, outcome)
    if (number % TURN_EVERY === 0) await turn()
  }
  return watch.report()
}

async function runMembers(run: TargetRun): Promise<TargetReport> {
  const watch = new Stopwatch(run)
  const totals = noTotals()
  const end = run.from + run.inputs
  for (let first = run.from - (run.from % EPOCH); first < end; first += EPOCH) {
    const members = new Map<ClusterKind, FuzzedMember>()
    for (const cluster of CLUSTERS) members.set(cluster, await FuzzedMember.start(cluster, run.seed ^ first, totals))
    for (let number = first; number < Math.min(end, first + EPOCH); number++) {
      const input = inputAt(run.seed, memberChannel(number), number)
      // Most inputs go to the kind of cluster that they are for.
      const cluster = number % 16 === 0 ? (CLUSTERS[(number >> 4) % CLUSTERS.length] as ClusterKind) : input.cluster
      const member = members.get(cluster) as FuzzedMember
      const random = new Random(number ^ run.seed)
      watch.begin(number)
      member.feed({ ...input, cluster }, random)
      watch.end(number)
      if (run.finished !== undefined) run.finished({ ...input, cluster }, member.takeWarned().join('; '))
      if (number % TURN_EVERY === 0) await turn()
    }
    for (const member of members.values()) await member.close()
  }
  return { ...watch.report(), totals }
}

/** Most inputs for members are UDP packets. */
function memberChannel(number: number): Channel {
  const place = number % 20
  if (place < 13) return 'packet'
  if (place === 13) return 'items'
  return place < 18 ? 'stream' : 'response'
}

/**
 * Runs the given inputs in the decoders, and in a member of each kind of cluster.
 * @throws Violation if an invariant does not hold
 */
export async function replay(inputs: readonly Input[]): Promise<string[]> {
  const lines = inputs.map((input) => `${formatInput(input).slice(0, 60)} -> ${feedDecoders(input, new Random(1))}`)
  for (const cluster of CLUSTERS) {
    const member = await FuzzedMember.start(cluster, 1, noTotals())
    for (const input of inputs) {
      if (input.channel === 'serf' || input.channel === 'tags' || input.channel === 'payload') continue
      if (input.channel === 'response') {
        // The response needs a connection that the member has opened.
        member.membership.join(['10.9.0.1']).catch(() => {})
        await turn()
      }
      member.feed({ ...input, cluster }, new Random(1))
    }
    // All timeouts expire, so that everything that has started also ends.
    member.host.run(120_000)
    await turn()
    lines.push(...member.takeWarned().map((warning) => `a ${cluster} member warns: ${warning}`))
    await member.close()
  }
  return lines
}

export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

class Stopwatch {
  readonly #run: TargetRun
  #count = 0
  #total = 0
  #began = 0
  #slowest = 0
  #slowestAt = 0

  constructor(run: TargetRun) {
    this.#run = run
  }

  begin(number: number): void {
    this.#run.began?.(number)
    this.#count++
    this.#began = performance.now()
  }

  end(number: number): void {
    const ms = performance.now() - this.#began
    this.#total += ms
    if (ms > this.#slowest) {
      this.#slowest = ms
      this.#slowestAt = number
    }
  }

  report(): TargetReport {
    const { target } = this.#run
    return { target, inputs: this.#count, ms: this.#total, slowestMs: this.#slowest, slowestAt: this.#slowestAt }
  }
}
