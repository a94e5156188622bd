// The quorum: with `expectedMembers`, this member owns keys only while a majority of its role is alive and responds
// (docs/guide/split-brain.md).
//
// The member list alone can't tell us that. It shows a peer as alive until a probe fails, and a member that's cut off
// probes one peer at a time, and ever more slowly. So when one of our own probes fails, we start a "check", much like
// CheckQuorum in etcd's Raft. It pings peers with our role, in rounds:
//
//   1. We ping a few peers, and more for each that doesn't ack.
//   2. If we'd have a majority even without the pinged peers that haven't acked, we forget them, and the check ends.
//   3. Otherwise the quorum is "in doubt", and we ping them again. A peer that keeps missing our pings is "silent", and
//      doesn't count toward the quorum. The check ends once each pinged peer has acked or is silent.
//   4. We go on pinging the silent peers, a few at a time, until we have a majority again.
//
// A new member has its list from a seed, and that seed may be in a minority. So a member also runs a check when it has
// joined, and counts no peer until that peer has acked.
//
// The check suspects nobody, and tells no peer what it has found.
import type { SerfRecord } from '../../serf/members.ts'
import type { Serf, SerfView } from '../../serf/serf.ts'
import type { RepeatablePing } from '../../swim/failure-detector/ping-until-ack.ts'
import { isPresent, type MemberRecord } from '../../swim/members/member.ts'
import type { Context } from '../context.ts'
import { canOwn, ownRoleOf } from './possible-owners.ts'

/** For this long after a member was declared dead, we assume that it may still be running behind a partition. */
const LOST_MS = 60_000

const ROUNDS_PER_PROBE_INTERVAL = 2

const MISSES_UNTIL_SILENT = 4

/**
 * How long a TCP ping waits for its ack. If UDP is blocked, a busy peer can only ack over that connection, so closing
 * it after one round would make the peer silent. With the `lan` profile this is 4 s, which is what a probe's TCP ping
 * gets at the worst health score.
 */
const TCP_TIMEOUT_ROUNDS = 8

/**
 * How many peers a check starts with, and how many we add for each that misses its first ping. So the check soon covers
 * all peers if many are unreachable, and ends otherwise. If we always pinged all peers, their acks would keep a slow
 * member busy. A probe of that member would fail, which would start the next check, and so on without end.
 */
const CHECK_BATCH = 4

/** How many peers the first check starts with. */
const ALL_PEERS = Number.POSITIVE_INFINITY

/**
 * How many silent peers we ping in a round. It's only a few, because a partition can last long. An ack suggests that
 * the network has healed, so for each silent peer that acks, the next round pings this many more.
 */
const RETRY_BATCH = 3

/** A peer whose ack we're waiting for. */
interface AwaitedPeer {
  readonly ping: RepeatablePing
  /** True during the round of its first ping. */
  isNew: boolean
  /** How many rounds have ended without its ack while the quorum was in doubt. Other rounds repeat no pings. */
  misses: number
}

/** The members with this member's role. */
interface Count {
  /** How many count toward the quorum. */
  readonly responding: number
  /** How many more would count if they responded. */
  readonly unresponsive: number
  /** `expectedMembers`, or more if more members may be running. */
  readonly expected: number
}

export class Quorum {
  readonly #context: Context
  /** The peers that the running check hasn't pinged, in random order. */
  #unchecked = new Set<MemberRecord>()
  /** How many of those the next round pings. */
  #dueCount = 0
  /** Rounds run for as long as this has entries. Silent peers take their turns in the order of this map. */
  readonly #awaited = new Map<MemberRecord, AwaitedPeer>()
  /**
   * Whether a check is running, and if so, whether this member is without keys (see `ownershipDecided`). No peer counts
   * until the first check has started.
   */
  #check: 'before-first' | 'none' | 'running' | 'running-without-keys' = 'before-first'

  constructor(context: Context) {
    this.#context = context
  }

  /** If this member needs a quorum and has none, returns the reason, worded for a warning. Otherwise `undefined`. */
  problem(state: SerfView, now: number): string | undefined {
    if (this.#context.options.expectedMembers === undefined) return undefined

    const count = this.#countOwnRole(state, now, (peer) => this.#isUnresponsive(peer))
    return hasMajority(count) ? undefined : noMajorityText(count)
  }

  /**
   * Call this each time you've decided whether this member may own keys.
   *
   * Halfway through a check, some unreachable peers still count. So if this member has just given up its keys, one
   * message from its own side of the partition could give them back for a moment, and restart its tasks. To prevent
   * that, a member without keys counts only the peers that have acked, until the check ends.
   */
  ownershipDecided({ mayOwnKeys }: { readonly mayOwnKeys: boolean }): void {
    if (this.#check.startsWith('running')) this.#check = mayOwnKeys ? 'running' : 'running-without-keys'
  }

  /** Starts the first check, if it's time for that. Call this when this member has joined, and for each new peer. */
  startFirstCheckIfDue(): void {
    const { options, started } = this.#context
    const serf = started()
    if (options.expectedMembers === undefined || this.#check !== 'before-first' || serf.joinState !== 'joined') return

    // A member that has started a cluster alone gets a seed's list only later, if it needs peers for its quorum.
    if (!serf.hasPeers() && options.expectedMembers > 1) return

    // Our peers already leave keys to us, so we ping them all at once.
    this.#check = 'running-without-keys'
    this.#startCheck(ALL_PEERS)
  }

  /** Starts a check. Call this when one of this member's own probes has failed. */
  probeFailed(): void {
    // Without `expectedMembers`, the first check never starts.
    if (this.#check === 'before-first') return

    if (this.#check === 'none') this.#check = 'running'
    this.#startCheck(CHECK_BATCH)
  }

  /**
   * Call this when a peer has rejoined or has refuted a suspicion. If we're waiting for its ack, we ping it now instead
   * of in its turn. We still need that ack, because we can hear from a peer that we can't reach.
   */
  peerReturned(name: string): void {
    const { driver, started } = this.#context
    const peer = started().swim.members.get(name)
    if (peer === undefined) return

    const awaited = this.#awaited.get(peer)
    if (awaited !== undefined) driver.command(() => awaited.ping.repeat(this.#awaited.size, this.#tcpTimeoutMs))
  }

  /** @param pingCount how many peers to start with */
  #startCheck(pingCount: number): void {
    const { random, started } = this.#context
    const peers = peersWithOwnRole(started().view)
    this.#unchecked = new Set(random.shuffle(peers.filter((peer) => !this.#awaited.has(peer))))
    this.#dueCount += pingCount

    // While we await a peer, the next round is already scheduled.
    if (this.#awaited.size === 0) this.#runRound()
  }

  /**
   * Counts the members with this member's role. A "lost" member is unresponsive or can't own keys. It may be running on
   * the other side of a partition, so it counts against the quorum.
   */
  #countOwnRole(state: SerfView, now: number, isUnresponsive: (peer: MemberRecord) => boolean): Count {
    const { expectedMembers = 0 } = this.#context.options
    const ownRole = ownRoleOf(state)
    let responding = 0
    let unresponsive = 0
    const lost: SerfRecord[] = []
    for (const record of state.members.failedAfter(now - LOST_MS)) {
      if (record.member.tags.role === ownRole) lost.push(record)
    }
    for (const record of state.members.present()) {
      if (record.status === 'leaving' || record.member.tags.role !== ownRole) continue

      if (!canOwn(state, record, now)) {
        lost.push(record)
      } else if (isUnresponsive(record.swim)) {
        lost.push(record)
        unresponsive++
      } else {
        responding++
      }
    }
    return { responding, unresponsive, expected: Math.max(expectedMembers, responding + mostAtOnce(lost)) }
  }

  #isUnresponsive(peer: MemberRecord): boolean {
    if (this.#check === 'before-first') return peer !== this.#context.started().swim.self
    if (this.#check !== 'running-without-keys') return this.#isSilent(peer)
    return this.#unchecked.has(peer) || this.#awaited.get(peer)?.ping.hasAcked === false
  }

  #isSilent(peer: MemberRecord): boolean {
    const awaited = this.#awaited.get(peer)
    return awaited !== undefined && awaited.misses >= MISSES_UNTIL_SILENT && !awaited.ping.hasAcked
  }

  get #roundMs(): number {
    return this.#context.options.settings.probeIntervalMs / ROUNDS_PER_PROBE_INTERVAL
  }

  get #tcpTimeoutMs(): number {
    return TCP_TIMEOUT_ROUNDS * this.#roundMs
  }

  #runRound(): void {
    const { driver } = this.#context
    driver.command((serf) => {
      const { firstMisses, acksOfSilent } = this.#endLastRound()

      // A peer that hasn't acked may just be busy. If all its healthy peers kept pinging it, it would fall further
      // behind and be declared dead. So we only repeat our pings while we have no majority without those peers.
      const isInDoubt = !hasMajority(this.#countOwnRole(serf.view, serf.now, (peer) => this.#awaited.has(peer)))
      if (isInDoubt) {
        for (const awaited of this.#awaited.values()) awaited.misses++
        this.#repeatPings(RETRY_BATCH * (1 + acksOfSilent))
      }

      this.#pingUnchecked(serf, this.#dueCount + CHECK_BATCH * firstMisses)
      this.#dueCount = 0

      this.#endCheckIfDone({ isInDoubt })
    })

    if (this.#awaited.size > 0) driver.schedule('quorum', this.#roundMs, () => this.#runRound())
  }

  /** Stops waiting for the peers that have acked, died or left. */
  #endLastRound(): { firstMisses: number; acksOfSilent: number } {
    let firstMisses = 0
    let acksOfSilent = 0
    for (const [peer, awaited] of this.#awaited) {
      if (awaited.ping.hasAcked) {
        this.#stopAwaiting(peer)
        if (awaited.misses >= MISSES_UNTIL_SILENT) acksOfSilent++
      } else if (!isPresent(peer)) {
        this.#stopAwaiting(peer)
      } else if (awaited.isNew) {
        awaited.isNew = false
        firstMisses++
      }
    }
    return { firstMisses, acksOfSilent }
  }

  /** Pings all awaited peers that aren't silent yet, and the next `silentCount` silent ones. */
  #repeatPings(silentCount: number): void {
    const all = [...this.#awaited]
    const notSilent = all.filter(([peer]) => !this.#isSilent(peer))
    const silent = all.filter(([peer]) => this.#isSilent(peer))
    const due = [...notSilent, ...silent.slice(0, silentCount)]

    for (const [peer, awaited] of due) {
      awaited.ping.repeat(due.length, this.#tcpTimeoutMs)
      // Move the peer to the end of the map, so that the others have their turn first.
      this.#awaited.delete(peer)
      this.#awaited.set(peer, awaited)
    }
  }

  #pingUnchecked({ swim }: Serf, count: number): void {
    // If many members join at once and each pings all others, the push/pulls in return would double their connections.
    const hidesName = count === ALL_PEERS
    for (const peer of [...this.#unchecked].slice(0, count)) {
      this.#unchecked.delete(peer)
      this.#awaited.set(peer, { ping: swim.startPing(peer, { hidesName }), isNew: true, misses: 0 })
    }
  }

  #endCheckIfDone({ isInDoubt }: { readonly isInDoubt: boolean }): void {
    const isWidening = [...this.#awaited.values()].some(({ isNew }) => isNew)
    if (isWidening) return

    // This also forgets the silent peers of earlier checks, once the network has healed.
    if (!isInDoubt) {
      for (const peer of this.#awaited.keys()) this.#stopAwaiting(peer)
    }

    const isEachPeerDecided = [...this.#awaited.keys()].every((peer) => this.#isSilent(peer))
    if (isEachPeerDecided) {
      this.#check = 'none'
      this.#unchecked.clear()
    }
  }

  #stopAwaiting(peer: MemberRecord): void {
    this.#awaited.get(peer)?.ping.cancel()
    this.#awaited.delete(peer)
  }
}

function hasMajority({ responding, expected }: Count): boolean {
  return 2 * responding > expected
}

function peersWithOwnRole(state: SerfView): MemberRecord[] {
  const ownRole = ownRoleOf(state)
  const peers = [...state.members.present()].filter(({ member }) => !member.isSelf && member.tags.role === ownRole)
  return peers.map(({ swim }) => swim)
}

/**
 * Returns the largest number of the `lost` members that were alive at the same time. The quorum uses this number
 * instead of `lost.length`, because a partition can only separate members that were running together. For example, an
 * instance in a crash loop may appear in `lost` under many names, but it counts only once.
 */
function mostAtOnce(lost: readonly SerfRecord[]): number {
  const changes: { readonly at: number; readonly by: 1 | -1 }[] = []
  for (const { joinedAt, status, deadOrLeftAt } of lost) {
    changes.push({ at: joinedAt, by: 1 })
    if (status === 'failed') changes.push({ at: deadOrLeftAt, by: -1 })
  }
  // Sort by time. If a death and a join have the same time, the death comes first. Otherwise the loop below would count
  // the two members as running at the same time.
  changes.sort((one, other) => one.at - other.at || one.by - other.by)

  let most = 0
  let count = 0
  for (const { by } of changes) {
    count += by
    most = Math.max(most, count)
  }
  return most
}

function noMajorityText({ responding, unresponsive, expected }: Count): string {
  const members = `only ${responding} of ${expected} members with its role`
  const rule = 'expectedMembers requires a majority'
  if (unresponsive === 0) return `${members} are alive, and ${rule}`
  return `${members} respond, and ${rule}. members() also lists peers that don't respond to its pings`
}
