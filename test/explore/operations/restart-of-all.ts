// The known limits of a restart of all (events.md, "When all members restart together"). The checks ask this class
// before they report a problem. It excuses one only if its cause is really there, and only for a limited time.
//
// An "old" process ran before the restart began, and its "successor" is the new process in the same pod.
import type { Simulation } from '../../../src/sim/simulation.ts'
import type { Instance, Pod } from './instance.ts'

/** The longest time between two ticks of a member's timer for the seeds: 1.5 times `seedIntervalMs`. */
const SEED_TICK_MS = 3000
const PUSH_PULL_INTERVAL_MS = 30_000

/** Returns the peers that an instance lists. */
type ListOf = (instance: Instance) => ReadonlySet<Instance>

export class RestartOfAll {
  readonly #simulation: Simulation
  readonly #seeds: readonly Pod[]
  /** Every process so far. The platform adds the new ones as they start. */
  readonly #instances: readonly Instance[]
  readonly #old: readonly Instance[]
  readonly #listOf: ListOf
  readonly #beganAt: number

  /** Call this when the restart begins. */
  constructor(simulation: Simulation, seeds: readonly Pod[], instances: readonly Instance[], listOf: ListOf) {
    this.#simulation = simulation
    this.#seeds = seeds
    this.#instances = instances
    this.#old = [...instances]
    this.#listOf = listOf
    this.#beganAt = simulation.now
  }

  /** Whether the instance has other seeds than itself, and none of them is up. */
  hasNoSeedUp({ pod }: Instance): boolean {
    const seeds = this.#seeds.filter((seed) => seed !== pod)
    return seeds.length > 0 && !this.#instances.some((instance) => instance.isUp && seeds.includes(instance.pod))
  }

  /** A new process can miss a leave that began before its own start. */
  mayMissLeave(observer: Instance, { stoppedAt }: Instance): boolean {
    return stoppedAt !== undefined && stoppedAt < observer.startedAt
  }

  /** Peers can apply the leave of an old process to its successor. */
  mayInheritLeave(subject: Instance): boolean {
    return this.#old.some((old) => old !== subject && old.pod === subject.pod && old.stoppedAt !== undefined)
  }

  /**
   * Whether the seeds have started a second cluster, so that `one` and `other` are in different ones. That happens if a
   * member is back before a seed, and joins the old processes.
   */
  areSplit(one: Instance, other: Instance): boolean {
    const [, ...later] = this.#new()
    const hasLateSeed = later.some(({ pod }) => this.#seeds.includes(pod))
    return hasLateSeed && this.#hasTimeToMerge() && !this.#clusterOf(one).has(other)
  }

  /**
   * Whether a new process may still list an old one that has stopped. It can get the old process from an outdated
   * member list, and miss the gossip about its leave or crash. Probes don't help once the successor has started, because
   * that acks them. So the entry can last until the successor is in the same cluster.
   */
  mayListOldProcess(observer: Instance, peer: Instance): boolean {
    if (this.#old.includes(observer) || !this.#old.includes(peer) || peer.isUp) return false

    const hasMetSuccessor = [...this.#clusterOf(observer)].some(({ pod }) => pod === peer.pod)
    return !hasMetSuccessor && this.#hasTimeToMerge()
  }

  /** Whether a new process may add an old one that has exited, because a peer that still lists it passes it on. */
  mayGetOldProcess(observer: Instance, subject: Instance): boolean {
    if (this.#old.includes(observer) || !this.#old.includes(subject)) return false

    const peers = this.#instances.filter((peer) => peer !== observer && peer.exitedAt === undefined)
    return peers.some((peer) => this.#listOf(peer).has(subject)) && this.#hasTimeToMerge()
  }

  /**
   * If an event is sent before its sender lists all new processes, gossip may bring it to only a few of them. It then
   * spreads by push/pulls, which about double the number of members that have it in each interval. The last member gets
   * it from its own push/pull, in one more interval.
   * @returns how long an event that's sent now may take, or `undefined` if the usual limit applies
   */
  eventLimitMs(sender: Instance): number | undefined {
    const memberCount = this.#old.length
    const listed = [sender, ...this.#listOf(sender)].filter((instance) => !this.#old.includes(instance))
    if (listed.length === memberCount) return undefined

    return (Math.ceil(Math.log2(memberCount)) + 1) * PUSH_PULL_INTERVAL_MS
  }

  /**
   * Two clusters merge when a member of one contacts a seed in the other. In a cluster of n, each member does that at
   * every n-th tick (round-schedule.ts). So all of them have had their turn n ticks after the last seed's start.
   */
  #hasTimeToMerge(): boolean {
    const seeds = this.#new().filter(({ pod }) => this.#seeds.includes(pod))
    const since = Math.max(this.#beganAt, ...seeds.map(({ startedAt }) => startedAt))
    return this.#simulation.now - since <= this.#old.length * SEED_TICK_MS
  }

  /** Returns the new processes that `instance` lists or that list it, and so on, with the instance itself. */
  #clusterOf(instance: Instance): Set<Instance> {
    const cluster = new Set([instance])
    for (const member of cluster) {
      for (const other of this.#new()) {
        if (this.#listOf(member).has(other) || this.#listOf(other).has(member)) cluster.add(other)
      }
    }
    return cluster
  }

  /** In the order of their start. */
  #new(): Instance[] {
    return this.#instances.slice(this.#old.length)
  }
}
