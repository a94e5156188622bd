// How soon all members know of a failed machine or a hung process, with the `lan` profile and no packet loss. The times
// are computed from the design and the formulas of the papers, not from measurements or from `src`.
//
//   - The first probe. A member's predecessor pings it every two probe intervals P. All others together ping it at
//     random, at a rate of 1 / 2P. So after t intervals, it's still unprobed with a probability of (1 - t/2) e^(-t/2).
//   - A failed machine is dead 4 P after that probe began, plus the last round of P/4. Peers are told directly.
//   - A hung process is suspected after P. The suspicion lasts 4 log10(N) P if two more members confirm it (Lifeguard
//     §IV-B). If they haven't by then, all members probe the suspect within 2 P, which takes another P.
//   - Gossip. With 3 targets every 200 ms, a message reaches N members in log4(N) + ln(N)/3 rounds (Pittel). With
//     ln(10^6)/3 more rounds, this fails in one of a million runs. The suspect message, the confirmations and the dead
//     message need this each.
const PROBE_INTERVAL_MS = 1_000
const GOSSIP_INTERVAL_MS = 200
const GOSSIP_FANOUT = 3
const SUSPICION_MULT = 4
const SUSPICION_MAX_MULT = 6
const UNREACHABLE_MULT = 4
const RISK = 1e-6
/** Solves (1 - t/2) e^(-t/2) = 1/2. */
const MEDIAN_PROBE_INTERVALS = 0.63

export type Failure = 'failed machine' | 'hung process'

/** Returns the milliseconds after which all members know. One of a million runs takes longer. */
export function allKnowWithinMs(members: number, failure: Failure = 'hung process'): number {
  const slackMs = failure === 'hung process' ? 3 * PROBE_INTERVAL_MS + 3 * gossipMs(members) : GOSSIP_INTERVAL_MS
  return 2 * PROBE_INTERVAL_MS + afterProbeMs(failure, members) + slackMs
}

/** Returns the bound for a bad case: the first probe takes 2N intervals, and no member confirms the suspicion. */
export function neverLaterThanMs(members: number): number {
  const suspicionMs = afterProbeMs('hung process', members) - PROBE_INTERVAL_MS
  return 2 * members * PROBE_INTERVAL_MS + SUSPICION_MAX_MULT * suspicionMs + 2 * gossipMs(members)
}

/** Returns the median of the time until a first member declares the death. */
export function medianFirstDeadMs(failure: Failure, members: number): number {
  return MEDIAN_PROBE_INTERVALS * PROBE_INTERVAL_MS + afterProbeMs(failure, members)
}

function afterProbeMs(failure: Failure, members: number): number {
  const suspicion = SUSPICION_MULT * Math.max(1, Math.log10(members))
  return PROBE_INTERVAL_MS * (failure === 'hung process' ? 1 + suspicion : UNREACHABLE_MULT + 1 / 4)
}

function gossipMs(members: number): number {
  const rounds =
    Math.log(members) / Math.log(GOSSIP_FANOUT + 1) + (Math.log(members) + Math.log(1 / RISK)) / GOSSIP_FANOUT
  return Math.ceil(rounds) * GOSSIP_INTERVAL_MS
}
