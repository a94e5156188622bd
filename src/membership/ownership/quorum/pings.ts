// Pings peers for the quorum (quorum.ts), in rounds, and finds those that don't respond.
//
// The member list shows a peer as alive until a probe fails, and a member that's cut off probes one peer at a time, and
// ever more slowly. So when one of our own probes fails, we start a "check", much like CheckQuorum in etcd's Raft:
//
//   1. We ping a few peers, and more for each that doesn't ack.
//   2. If we'd have a majority even without the pinged peers that haven't acked, we forget them, and the check ends.
//   3. Otherwise the quorum is "in doubt", and we ping them again. A peer that keeps missing our pings is "silent", and
//      doesn't count toward the quorum.
//   4. We go on pinging the silent peers, a few at a time, until we have a majority again.
//
// A member without a quorum pings all its peers at once instead of step 1. These pings suspect nobody, and we tell no
// peer what they have found.
import type { RepeatablePing } from '../../../swim/failure-detector/ping-until-ack.ts'
import { isPresent, type MemberRecord } from '../../../swim/members/member.ts'
import type { Context } from '../../context.ts'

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

interface PingCallbacks {
  /** Returns true if this member's role has a majority even without the peers for which `isMissing` is true. */
  hasMajorityWithout(isMissing: (peer: MemberRecord) => boolean): boolean
  /** Called when we begin to wait for a peer's ack. */
  pinged(peer: MemberRecord): void
  /** Called with each ack, while the protocol is handling that input. */
  acked(peer: MemberRecord): void
  /** Called after each round, in which peers may have become silent. */
  roundEnded(): void
}

export class QuorumPings {
  readonly #context: Context
  readonly #callbacks: PingCallbacks
  /** The peers that the running check hasn't pinged, in random order. */
  #unchecked: MemberRecord[] = []
  /** How many of those the next round pings. */
  #dueCount = 0
  /** Rounds run for as long as this has entries. Silent peers take their turns in the order of this map. */
  readonly #awaited = new Map<MemberRecord, AwaitedPeer>()
  /** How many silent peers have acked in this round. */
  #acksOfSilent = 0

  constructor(context: Context, callbacks: PingCallbacks) {
    this.#context = context
    this.#callbacks = callbacks
  }

  get roundMs(): number {
    return this.#context.options.settings.probeIntervalMs / ROUNDS_PER_PROBE_INTERVAL
  }

  get isAnyAwaited(): boolean {
    return this.#awaited.size > 0
  }

  isSilent(peer: MemberRecord): boolean {
    return (this.#awaited.get(peer)?.misses ?? 0) >= MISSES_UNTIL_SILENT
  }

  /** Starts a check of these peers. */
  startCheck(peers: readonly MemberRecord[]): void {
    this.#unchecked = this.#context.random.shuffle(this.#notAwaited(peers))
    this.#dueCount += CHECK_BATCH

    // While we await a peer, the next round is already scheduled.
    if (!this.isAnyAwaited) this.#runRound()
  }

  /**
   * Pings these peers now, except those that we already await.
   * @param usesAllPaths whether to use helpers and TCP immediately, instead of from the next round
   */
  pingAll(peers: readonly MemberRecord[], { usesAllPaths }: { readonly usesAllPaths: boolean }): void {
    const due = this.#notAwaited(peers)
    if (due.length === 0) return

    if (!this.isAnyAwaited) this.#scheduleRound()
    this.#context.driver.command(() => {
      // If many members join at once and each pings all others, the push/pulls in return would double their
      // connections.
      this.#ping(due, { hidesName: true })
      if (usesAllPaths) for (const peer of due) this.#repeat(peer, due.length)
    })
  }

  /** If we await this peer, pings it now instead of in its turn. */
  repeatNow(peer: MemberRecord): void {
    if (this.#awaited.has(peer)) this.#context.driver.command(() => this.#repeat(peer, this.#awaited.size))
  }

  #scheduleRound(): void {
    this.#context.driver.schedule('quorum', this.roundMs, () => this.#runRound())
  }

  #runRound(): void {
    this.#context.driver.command(() => this.#sendPingsOfRound())
    if (this.isAnyAwaited) this.#scheduleRound()
    this.#callbacks.roundEnded()
  }

  #sendPingsOfRound(): void {
    const firstMisses = this.#endLastRound()

    // A peer that hasn't acked may just be busy. If all its healthy peers kept pinging it, it would fall further behind
    // and be declared dead. So we only repeat our pings while we have no majority without those peers.
    const isInDoubt = !this.#callbacks.hasMajorityWithout((peer) => this.#awaited.has(peer))
    if (isInDoubt) {
      for (const awaited of this.#awaited.values()) awaited.misses++
      this.#repeatPings(RETRY_BATCH * (1 + this.#acksOfSilent))
    }
    this.#acksOfSilent = 0

    const due = this.#unchecked.splice(0, this.#dueCount + CHECK_BATCH * firstMisses)
    this.#dueCount = 0
    if (due.length > 0) this.#ping(this.#notAwaited(due), { hidesName: false })
    else this.#endCheck({ isInDoubt })
  }

  /** Stops waiting for the peers that have died or left. Returns how many of the others have missed their first ping. */
  #endLastRound(): number {
    let firstMisses = 0
    for (const [peer, awaited] of this.#awaited) {
      if (!isPresent(peer)) this.#stopAwaiting(peer)
      else if (awaited.isNew) firstMisses++
      awaited.isNew = false
    }
    return firstMisses
  }

  /** Pings all awaited peers that aren't silent yet, and the next `silentCount` silent ones. */
  #repeatPings(silentCount: number): void {
    const all = [...this.#awaited]
    const notSilent = all.filter(([peer]) => !this.isSilent(peer))
    const silent = all.filter(([peer]) => this.isSilent(peer))
    const due = [...notSilent, ...silent.slice(0, silentCount)]

    for (const [peer, awaited] of due) {
      this.#repeat(peer, due.length)
      // Move the peer to the end of the map, so that the others have their turn first.
      this.#awaited.delete(peer)
      this.#awaited.set(peer, awaited)
    }
  }

  /** Pings no further peers. With a majority, we also forget the awaited ones, even those of earlier checks. */
  #endCheck({ isInDoubt }: { readonly isInDoubt: boolean }): void {
    this.#unchecked = []
    if (isInDoubt) return
    for (const peer of this.#awaited.keys()) this.#stopAwaiting(peer)
  }

  #notAwaited(peers: readonly MemberRecord[]): MemberRecord[] {
    return peers.filter((peer) => !this.#awaited.has(peer))
  }

  #ping(peers: readonly MemberRecord[], { hidesName }: { readonly hidesName: boolean }): void {
    const { swim } = this.#context.started()
    for (const peer of peers) {
      const ping = swim.startPing(peer, { hidesName, acked: () => this.#peerAcked(peer) })
      this.#awaited.set(peer, { ping, isNew: true, misses: 0 })
      this.#callbacks.pinged(peer)
    }
  }

  #repeat(peer: MemberRecord, pingsAtOnce: number): void {
    this.#awaited.get(peer)?.ping.repeat(pingsAtOnce, TCP_TIMEOUT_ROUNDS * this.roundMs)
  }

  #peerAcked(peer: MemberRecord): void {
    if (this.isSilent(peer)) this.#acksOfSilent++
    this.#awaited.delete(peer)
    this.#callbacks.acked(peer)
  }

  #stopAwaiting(peer: MemberRecord): void {
    this.#awaited.get(peer)?.ping.cancel()
    this.#awaited.delete(peer)
  }
}
