// Draws a start-up from a seed: which members are running, which ones start or leave, and what's wrong meanwhile.
// start-ups.ts runs it.
import { Random } from '../../src/base/random.ts'

export interface StartUp {
  readonly seed: number
  /** The members that are in a cluster before the start-up. The first one stays. */
  readonly running: readonly { readonly leavesAtMs: number | undefined }[]
  readonly newcomers: readonly Newcomer[]
  /**
   * A DNS name or a function lists each machine once its first member has started. With `host names`, each machine has a
   * name, which resolves to 127.0.1.1 on that machine, as on Debian.
   */
  readonly seeds: 'name' | 'function' | 'host names' | 'all addresses' | 'two running members'
  readonly bind: 'own IP' | 'wildcard'
  /** If true, `allowedCidrs` has every machine's address, but not loopback. */
  readonly hasAllowedCidrs: boolean
  /** If true, up to three members share a machine, and take the first free port of a range. */
  readonly hasRange: boolean
  readonly hasSnapshots: boolean
  /** The last running member crashes, and the first newcomer has its name. */
  readonly restart: 'same address' | 'new address' | undefined
  /** One more seed, at which no member is running. */
  readonly deadSeed: 'silent' | 'refuses' | 'hangs up' | undefined
  /** Lasts from the beginning until `outageMs`. `cut` and `no TCP` separate the newcomers from the running members. */
  readonly outage: 'no network' | 'no DNS' | 'cut' | 'no TCP' | undefined
  readonly outageMs: number
  /** Never ends, and separates each machine of the newcomers from all other machines. */
  readonly lastingFault: 'firewall rejects' | 'firewall drops' | 'unknown names' | undefined
  readonly lookupMs: number | undefined
  readonly latencyMs: number | undefined
  readonly lossRatio: number | undefined
  /** The length of each turn of the running members' event loops. */
  readonly busyMs: number | undefined
}

export interface Newcomer {
  readonly atMs: number
  readonly hasWrongKey: boolean
  /** What the application does. `waitMs` is the time until its second step. */
  readonly calls: (typeof CALLS)[number] | 'join'
  readonly waitMs: number
}

const CALLS = [
  'required',
  'required until it works',
  'required, then join',
  'abort',
  'abort, then join',
  'join twice',
  'start, then join',
  'join, then leave',
] as const

export function startUpOf(seed: number): StartUp {
  const random = new Random(seed)
  const oneOf = <const Value>(...values: Value[]): Value => values[random.below(values.length)] as Value
  const sometimes = <const Value>(chance: number, ...values: Value[]): Value | undefined =>
    random.fraction() < chance ? oneOf(...values) : undefined

  const count = oneOf(0, 0, 1, 3, 3, 5)
  const runningOrNames = count > 0 ? 'two running members' : 'host names'
  const seeds = oneOf('name', 'name', 'function', 'host names', 'all addresses', runningOrNames)
  const hasLookup = seeds === 'name' || seeds === 'function'
  const hasRange = random.fraction() < 0.4
  const mayRestart = count >= 3 && !hasRange
  const restart = mayRestart ? sometimes(0.2, 'same address', 'new address') : undefined
  const outages = [...(hasLookup ? (['no DNS'] as const) : []), ...(count > 0 ? (['cut', 'no TCP'] as const) : [])]
  const outage = sometimes(0.4, 'no network', ...outages)
  const nameFault = seeds === 'host names' ? sometimes(0.3, 'unknown names') : undefined
  const firewallFault = sometimes(0.25, 'firewall rejects', 'firewall drops')
  const lastingFault = outage || restart ? undefined : (nameFault ?? firewallFault)
  const spreadMs = oneOf(0, 0, 20, 500, 5000, 20_000)
  const leavingShare = sometimes(0.3, 0.5, 1) ?? 0
  const wrongShare = (count > 0 && sometimes(0.15, 0.5, 1)) || 0
  return {
    seed,
    running: Array.from({ length: count }, (_, at) => {
      const mayLeave = at > 0 && !(restart && at === count - 1)
      const leaves = mayLeave && random.fraction() < leavingShare
      return { leavesAtMs: leaves ? Math.round(random.fraction() * (spreadMs + 1000)) : undefined }
    }),
    newcomers: Array.from({ length: oneOf(1, 2, 2, 3, 4, 6) }, (_, at) => ({
      atMs: Math.round(random.fraction() * spreadMs),
      hasWrongKey: random.fraction() < wrongShare && !(restart && at === 0),
      calls: sometimes(0.6, ...CALLS) ?? 'join',
      waitMs: oneOf(1, 100, 2000, 6000),
    })),
    seeds,
    bind: oneOf('own IP', 'wildcard'),
    hasAllowedCidrs: random.fraction() < 0.3,
    hasRange,
    hasSnapshots: !hasRange && random.fraction() < 0.5,
    restart,
    deadSeed: sometimes(0.3, 'silent', 'refuses', 'hangs up'),
    outage,
    outageMs: outage === undefined ? 0 : oneOf(300, 3000, 12_000, 22_000, 40_000),
    lastingFault,
    lookupMs: hasLookup ? sometimes(0.25, 50, 2000, 5000, 10_500) : undefined,
    latencyMs: sometimes(0.25, 5, 40),
    lossRatio: sometimes(0.15, 0.05),
    busyMs: count > 0 ? sometimes(0.35, 5, 50, 200) : undefined,
  }
}
