// The known limits of a restart of all ("Members disagree after all restart together" in known-issues.md).
// The checks ask this class before they report a problem. It excuses one only if its cause is really there, and no
// lapse may last forever.
//
// An "old" process ran before the restart began, and its "successor" is the new process in the same pod.
import type { Member } from '../../../src/index.ts'
import type { Simulation } from '../../../src/sim/simulation.ts'
import type { Instance, Pod } from './instance.ts'

/** The longest time between two ticks of a member's timer for the seeds: 1.5 times `seedIntervalMs`. */
const SEED_TICK_MS = 3000
const PUSH_PULL_INTERVAL_MS = 30_000
/** A member repeats a change of its tags, such as its readiness, after two probe intervals (`Swim.setMeta`). */
const REPEAT_TAGS_MS = 2000
/** How long a new process may take to open its port. */
const BIND_MS = 50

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
   * Whether two new processes are in different clusters, because one of those formed while no seed was back. Its
   * members have joined the old processes, or the peers in their snapshots. The seeds then started a cluster of their own.
   */
  areSplit(one: Instance, other: Instance): boolean {
    if (this.#old.includes(one) || this.#old.includes(other)) return false

    const cluster = this.#clusterOf(one)
    if (cluster.has(other)) return false
    return (
      this.#hasTimeToMerge() && (this.#formedWithoutSeeds(cluster) || this.#formedWithoutSeeds(this.#clusterOf(other)))
    )
  }

  /**
   * Whether a new process may still list a peer as not ready. That peer announced its readiness before the process
   * started, and the process has an older entry, from a member that missed the announcement. The repeat corrects that.
   */
  mayMissReadiness(observer: Instance, peer: Instance, readyAt: number): boolean {
    if (this.#old.includes(peer) || readyAt > observer.startedAt) return false
    return liveEntryOf(observer, peer)?.isReady === false && this.#simulation.now - readyAt <= REPEAT_TAGS_MS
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
    return peers.some((peer) => liveEntryOf(peer, subject) !== undefined) && this.#hasTimeToMerge()
  }

  /**
   * If an event's sender and a recipient don't list each other yet, gossip may bring it to only a few members. It then
   * spreads by push/pulls, which about double the number of members that have it in each interval. The last member gets
   * it from its own push/pull, in one more interval.
   * @returns how long an event that's sent now may take, or `undefined` if the usual limit applies
   */
  eventLimitMs(sender: Instance, recipients: readonly Instance[]): number | undefined {
    const peers = recipients.filter((recipient) => recipient !== sender)
    if (peers.every((peer) => this.#listOf(sender).has(peer) && this.#listOf(peer).has(sender))) return undefined

    return (Math.ceil(Math.log2(this.#old.length)) + 1) * PUSH_PULL_INTERVAL_MS
  }

  /** Whether a cluster has no seed, and has a member that was back too early to reach one. */
  #formedWithoutSeeds(cluster: ReadonlySet<Instance>): boolean {
    const seeds = this.#newSeeds()
    if (seeds.some((seed) => cluster.has(seed))) return false
    return [...cluster].some((member) => seeds.every((seed) => member.startedAt < seed.startedAt + BIND_MS))
  }

  /**
   * Two clusters merge when a member of one contacts a seed in the other. In a cluster of n, each member does that at
   * every n-th tick (round-schedule.ts). So all of them have had their turn n ticks after the last seed's start.
   */
  #hasTimeToMerge(): boolean {
    const since = Math.max(this.#beganAt, ...this.#newSeeds().map(({ startedAt }) => startedAt))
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

  #newSeeds(): Instance[] {
    return this.#new().filter(({ pod }) => this.#seeds.includes(pod))
  }

  #new(): Instance[] {
    return this.#instances.slice(this.#old.length)
  }
}

/** Returns the observer's entry for that very process, unless it says that the process is dead or has left. */
function liveEntryOf(observer: Instance, { pod, number }: Instance): Member | undefined {
  const member = observer.membership.member(pod.name)
  if (member?.tags.instance !== `${number}`) return undefined
  return member.state === 'dead' || member.state === 'left' ? undefined : member
}
