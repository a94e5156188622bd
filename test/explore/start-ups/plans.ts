// Draws a start-up from a seed: which members are running, which ones start or leave, and what's wrong meanwhile.
// run.ts runs it.
import { Random } from '../../../src/base/random.ts'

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
  /** If true, members share machines, and take the first free port of a range. */
  readonly hasRange: boolean
  /** The most members that one machine has. */
  readonly perMachine: number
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
  /** When each member's event loop is blocked, in the order of `running` and of `newcomers`. */
  readonly blocks: Record<'running' | 'newcomers', readonly (Block | undefined)[]>
}

export interface Block {
  /**
   * `after join` is when the member's first `join` resolves, as if its application then loaded synchronously. A number is
   * the milliseconds since a newcomer's own start, or for a running member, since the start-up began.
   */
  readonly from: 'after join' | number
  readonly ms: number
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

  // On one machine, blocked processes take the place of network faults. A blocked pair is the most likely to be left in
  // a cluster of its own.
  const isOneMachine = random.fraction() < 0.2
  const count = isOneMachine ? oneOf(0, 2, 2, 2, 3) : oneOf(0, 0, 1, 3, 3, 5)
  const newCount = oneOf(1, 2, 2, 3, 4, 6)
  const runningOrNames = count > 0 ? 'two running members' : 'host names'
  const seeds = oneOf('name', 'name', 'function', 'host names', 'all addresses', runningOrNames)
  const hasLookup = seeds === 'name' || seeds === 'function'
  const hasRange = isOneMachine || random.fraction() < 0.4
  const perSharedMachine = isOneMachine ? count + newCount : 3
  const mayRestart = count >= 3 && !hasRange
  const restart = mayRestart ? sometimes(0.2, 'same address', 'new address') : undefined
  const outages = [...(hasLookup ? (['no DNS'] as const) : []), ...(count > 0 ? (['cut', 'no TCP'] as const) : [])]
  const outage = isOneMachine ? undefined : sometimes(0.4, 'no network', ...outages)
  const nameFault = seeds === 'host names' ? sometimes(0.3, 'unknown names') : undefined
  const firewallFault = sometimes(0.25, 'firewall rejects', 'firewall drops')
  const lastingFault = isOneMachine || outage || restart ? undefined : (nameFault ?? firewallFault)
  const spreadMs = oneOf(0, 0, 20, 500, 5000, 20_000)
  const leavingShare = sometimes(0.3, 0.5, 1) ?? 0
  const wrongShare = (count > 0 && sometimes(0.15, 0.5, 1)) || 0

  const drawBlocks = (length: number, chance: number, usualStart: Block['from']): (Block | undefined)[] => {
    // Processes that do the same work are blocked at the same point, and for as long.
    const how = sometimes(chance, 'all alike', 'all alike', 'each differently')
    const ms = oneOf(3000, 15_000, 15_000, 30_000)
    return Array.from({ length }, () => {
      if (how === undefined) return undefined
      if (how === 'all alike') return { from: usualStart, ms }
      return sometimes(0.7, { from: oneOf(usualStart, random.below(10), random.below(5000)), ms: random.below(30_000) })
    })
  }

  return {
    seed,
    running: Array.from({ length: count }, (_, at) => {
      const mayLeave = at > 0 && !(restart && at === count - 1)
      const leaves = mayLeave && random.fraction() < leavingShare
      return { leavesAtMs: leaves ? Math.round(random.fraction() * (spreadMs + 1000)) : undefined }
    }),
    newcomers: Array.from({ length: newCount }, (_, at) => ({
      atMs: Math.round(random.fraction() * spreadMs),
      hasWrongKey: random.fraction() < wrongShare && !(restart && at === 0),
      calls: sometimes(0.6, ...CALLS) ?? 'join',
      waitMs: oneOf(1, 100, 2000, 6000),
    })),
    seeds,
    bind: oneOf('own IP', 'wildcard'),
    hasAllowedCidrs: random.fraction() < 0.3,
    hasRange,
    perMachine: hasRange ? perSharedMachine : 1,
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
    blocks: {
      running: drawBlocks(count, isOneMachine ? 0.9 : 0.15, 0),
      newcomers: drawBlocks(newCount, isOneMachine ? 0.5 : 0.15, 'after join'),
    },
  }
}
