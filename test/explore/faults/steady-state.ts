// The checks of a cluster that agrees and has no faults: nothing happens without a cause, broadcasts reach all members,
// and a paused member is detected in time and refutes the suspicion. The time limits follow from the options.
import { serfOf } from '../../../src/membership/membership.ts'
import type { Member, MemberState } from '../../../src/serf/members.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { SwimSettings } from '../../../src/swim/options.ts'
import { InvariantError, type InvariantName } from '../../checkers/invariants.ts'

/**
 * Advances the virtual time until `holds` returns true. Rejects with an `InvariantError` if that takes longer than
 * `withinMs`. `why` then describes the problem.
 */
export type WaitFor = (
  invariant: InvariantName,
  holds: () => boolean,
  withinMs: number,
  why: () => string,
) => Promise<void>

/** The name of the user event and of the query. */
const BROADCAST_NAME = 'test'
/** The Lamport clocks that must be equal first. A member whose clock is ahead can ignore an event or a query as old. */
const CLOCKS = ['events', 'queries'] as const
/**
 * Within this many push/pull intervals, an event reaches a member that gossip has missed, except once in a million
 * cases. Each member starts one push/pull per interval.
 */
const PUSH_PULLS = 20
/** The `retransmitMult` of the profiles `lan` and `wan`. With the smaller one of `local`, gossip is less reliable. */
const RELIABLE_RETRANSMIT_MULT = 4

/** Sends a user event and a query, and checks that nothing else happens during one push/pull interval. */
export async function checkSteadyState(cluster: Cluster, settings: SwimSettings, waitFor: WaitFor): Promise<void> {
  const { names, events } = cluster
  const steadySince = events.length
  const withinMs = PUSH_PULLS * settings.pushPullIntervalMs
  const differingClock = (): string | undefined => CLOCKS.find((clock) => !isEqualEverywhere(cluster, clock))
  await waitFor(
    'clocks-converge',
    () => differingClock() === undefined,
    withinMs,
    () => `the Lamport clocks of ${differingClock()} differ`,
  )
  const sentAt = events.length
  const [sender, requester] = [names[0], names.at(-1)] as [string, string]
  const query = cluster.member(requester).serf.query(BROADCAST_NAME, undefined, { ack: true })
  cluster.member(sender).sendEvent(BROADCAST_NAME)
  await cluster.run(settings.pushPullIntervalMs)
  const unexpected = events.slice(steadySince).find(({ type }) => type.startsWith('member-'))
  if (unexpected !== undefined) {
    const { type, observer, about, atMs } = unexpected
    throw new InvariantError('steady-state-is-stable', observer, `${type} about ${about} at ${atMs.toFixed(0)} ms`)
  }
  const missing = (): readonly string[] => {
    const received = events.slice(sentAt).filter(({ type, about }) => type === 'user-event' && about === BROADCAST_NAME)
    return names.filter((name) => !received.some(({ observer }) => observer === name))
  }
  const why = (): string => `${missing().join(' ')} did not receive the event`
  await waitFor('broadcasts-reach-all', () => missing().length === 0, withinMs, why)
  const acks = await cluster.finish(query.acks.collect())
  // Queries are sent only by gossip, which can miss a member. With `lan`, each member sends a query in four packets. It
  // then misses one of five members in one of 300 cases, as measured in the simulator. With `local`, each sends it in
  // two packets, and the query can reach very few members.
  if (settings.retransmitMult >= RELIABLE_RETRANSMIT_MULT && 2 * acks.length <= names.length) {
    throw new InvariantError('broadcasts-reach-all', requester, `${acks.length} of ${names.length} acked its query`)
  }
}

/**
 * Returns true if the Lamport clock has the same time at all members. Push/pulls synchronise the clocks
 * (serf-behaviour §21).
 */
function isEqualEverywhere(cluster: Cluster, clock: (typeof CLOCKS)[number]): boolean {
  return new Set(cluster.names.map((name) => serfOf(cluster.member(name))?.lamportTimes[clock])).size === 1
}

/**
 * Pauses a member until another suspects it, then resumes it. Checks that both the suspicion and the refutation arrive
 * in time.
 */
export async function checkRefutation(cluster: Cluster, settings: SwimSettings, waitFor: WaitFor): Promise<void> {
  const { names } = cluster
  if (names.length < 3) return // Two members have no third one for indirect pings.
  const paused = names[1] as string
  const others = names.filter((name) => name !== paused)
  const seenBy = (name: string): Member | undefined => cluster.member(name).member(paused)
  const incarnationBefore = cluster.member(paused).local.incarnation
  const states = (): readonly (MemberState | undefined)[] => others.map((name) => seenBy(name)?.state)
  const why = (): string => `the others consider ${paused} ${states().join(', ')}`
  cluster.pause(paused)
  // Each other member probes it within 2N - 1 intervals (SWIM §4.3), and suspects it at the end of that interval. The
  // first one does so much earlier.
  const detectedMs = (2 * names.length + 1) * settings.probeIntervalMs
  await waitFor('pause-is-detected', () => states().includes('suspect'), detectedMs, why)
  cluster.resume(paused)
  // Without the buddy system, the member learns of the suspicion only by gossip, which can miss it.
  if (!settings.buddySystem) return
  const hasRefuted = (): boolean => {
    // With `local`, gossip misses one of seven members in one of ten cases. The suspicion lasts three seconds, and
    // possibly no member pings the suspect meanwhile. It is then declared dead before it can refute.
    const isDeclaredDead = settings.retransmitMult >= RELIABLE_RETRANSMIT_MULT && states().includes('dead')
    if (isDeclaredDead) throw new InvariantError('refutation-reaches-most', paused, why())
    // Gossip can also miss a member with the refutation. That member receives it again after its next ping.
    const { incarnation } = cluster.member(paused).local
    const received = others.filter((name) => seenBy(name)?.incarnation === incarnation)
    return incarnation > incarnationBefore && states().includes('alive') && 2 * received.length > others.length
  }
  const refutedMs = detectedMs + settings.suspicionMult * settings.probeIntervalMs
  await waitFor('refutation-reaches-most', hasRefuted, refutedMs, why)
}
