// Checks whether the members of a cluster agree, and calculates how long this can take after the last fault. The limit
// is a sum of worst cases. Where it depends on random decisions, it is exceeded once in a million cases.
//
//   recover     A member with the worst health score probes less often, and its score improves by one with each probe
//               (Lifeguard §IV-A).
//   detect      A dead member is probed last, after 2N - 1 intervals (SWIM §4.3), and no member confirms the suspicion
//               (Lifeguard §IV-B).
//   merge       Parts of the cluster that consider each other dead find each other again. See `mergeIntervals`.
//   push/pull   A push/pull with a dead member must time out before the next one starts.
//   broadcast   Gossip reaches all members (SWIM §5), first with the last suspicion and then with its refutation.
import type { Membership } from '../../../src/membership/membership.ts'
import type { MemberState } from '../../../src/serf/members.ts'
import type { Settings } from '../../../src/serf/options.ts'
import { suspicionMinMs } from '../../../src/swim/members/suspicion-timeout.ts'

const RISK = 1e-6
/** A member contacts its seeds again within this time. See src/membership/join/rounds/round-schedule.ts. */
const SEEDS_MS = 450_000
/** The phases of a push/pull, each with its own timeout: connecting, reading and responding. */
const PHASES = 3
/** After this many gossip rounds, a message has reached all members of a small cluster, but for one case in a million. */
const GOSSIP_ROUNDS = 12

export interface AgreementSetup {
  readonly settings: Settings
  /** The number of members that have ever existed. */
  readonly members: number
  /** The number of members that are running. */
  readonly running: number
  /**
   * True if a member has joined again through its seeds, or was marked as left. Possibly no other member tries to
   * reconnect to it, so that only its own seeds connect it again.
   */
  readonly needsSeeds: boolean
}

/** Returns the time after the last fault within which all running members must agree. */
export function agreeWithinMs({ settings, members, running, needsSeeds }: AgreementSetup): number {
  const { probeIntervalMs, awarenessMaxMultiplier, suspicionMult, suspicionMaxTimeoutMult } = settings
  const recoverMs = (probeIntervalMs * awarenessMaxMultiplier * (awarenessMaxMultiplier + 1)) / 2
  const extraMs = Math.max(0, Math.max(settings.maxPauseMs, settings.maxOutageMs) - suspicionMult * probeIntervalMs)
  const suspectMs = suspicionMaxTimeoutMult * suspicionMinMs(suspicionMult, members, probeIntervalMs) + extraMs
  const detectMs = 2 * members * probeIntervalMs + suspectMs
  const intervalMs = Math.max(settings.reconnectIntervalMs, settings.pushPullIntervalMs)
  const mergeMs = Math.max(intervalMs * mergeIntervals(members, running), needsSeeds ? SEEDS_MS : 0)
  const pushPullMs = PHASES * settings.tcpTimeoutMs
  const broadcastMs = 2 * GOSSIP_ROUNDS * settings.gossipIntervalMs
  return recoverMs + detectMs + mergeMs + pushPullMs + broadcastMs
}

/**
 * Returns the number of intervals until all parts of the cluster have found each other. In each interval, a member can
 * reconnect to a random member that it considers dead (serf-behaviour §31), or make a push/pull.
 *
 * The worst case is a part with one member:
 * - It tries once per interval, and fails if the chosen member is not running.
 * - Each of the other running members also tries once, and chooses this member with the probability `1 / others`.
 *
 * After enough intervals, each part has found another one, so at most half as many parts are left.
 */
function mergeIntervals(members: number, running: number): number {
  if (running < 2) return 1
  const others = running - 1
  let failure = (members - running) / (members - 1)
  for (let tries = 0; tries < others; tries++) failure *= 1 - 1 / others
  const intervals = failure === 0 ? 1 : Math.ceil(Math.log(RISK) / Math.log(failure))
  let halvings = 1
  while (2 ** halvings < running) halvings++
  return intervals * halvings
}

/**
 * Describes the first difference between the member lists, or returns `undefined` if all members agree:
 * - Each running member is alive in every list, with its current tags and incarnation.
 * - Each other member is dead in every list that contains it, or left in every list.
 */
export function disagreement(running: ReadonlyMap<string, Membership>): string | undefined {
  const stopped = new Map<string, MemberState>()
  for (const [observer, membership] of running) {
    let alive = 0
    for (const { name, state, incarnation, tags } of membership.members({ state: 'all' })) {
      const actual = running.get(name)?.local
      if (actual === undefined) {
        if (state !== 'dead' && state !== 'left') return `${observer} lists ${name} as ${state}, but it has stopped`
        const elsewhere = stopped.get(name) ?? state
        if (state !== elsewhere) return `${observer} lists ${name} as ${state}, another member as ${elsewhere}`
        stopped.set(name, state)
        continue
      }
      if (state !== 'alive') return `${observer} lists ${name} as ${state}`
      if (incarnation !== actual.incarnation) {
        return `${observer} lists ${name} with incarnation ${incarnation} instead of ${actual.incarnation}`
      }
      if (!haveSameTags(tags, actual.tags)) return `${observer} lists ${name} with outdated tags`
      alive++
    }
    if (alive !== running.size) return `${observer} lists ${alive} of ${running.size} running members`
  }
  return undefined
}

function haveSameTags(left: Readonly<Record<string, string>>, right: Readonly<Record<string, string>>): boolean {
  if (left === right) return true
  const names = Object.keys(left)
  return names.length === Object.keys(right).length && names.every((name) => left[name] === right[name])
}
