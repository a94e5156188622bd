// Generates the random trial of a seed, as plain data: the number of members, their options, and the faults with their
// times. Each trial uses only some kinds of faults, because some bugs need many faults of one kind (swarm testing:
// Groce et al., ISSTA 2012).
import { Random } from '../../../src/base/random.ts'
import type { ClusterOptions, SimMemberOptions } from '../../../src/sim/cluster.ts'
import { BREAKING, type DiskState, type Fault, type FaultKind } from './faults.ts'

/** The size of socket buffers, and the processes on each machine. */
export type MachineOptions = Pick<ClusterOptions, 'bufferBytes' | 'processesPerMachine'>

/** A trial as plain data. `runTrial` runs it. */
export interface Trial {
  readonly seed: number
  readonly members: number
  /** The options of all members. */
  readonly options: SimMemberOptions
  /** Options of the machines that differ from the defaults of the simulation. */
  readonly machines?: MachineOptions
  /** The duration of the phase with faults, which starts when all members have joined. */
  readonly faultsMs: number
  readonly faults: readonly Fault[]
  /** Processes are only busy or restarted, so service-checks.ts applies. */
  readonly isOrdinary?: boolean
}

const FAULTS_MS = 120_000
/** For the profile `wan`, which needs minutes to detect a crash. */
const WAN_FAULTS_MS = 300_000
/** Most leaves take less than this, also in a busy process. */
const LEAVE_MS = 4_000
const [MIN_MEMBERS, MAX_MEMBERS] = [5, 7]
const [MIN_KINDS, MAX_KINDS] = [3, 7]
/** The size of a small socket buffer, which holds between one and about ten packets. */
const [MIN_BUFFER_BYTES, MAX_BUFFER_BYTES] = [2_000, 20_000]
const SNAPSHOT_PATH = 'snapshot'
const SWITCHES = [
  'tcpPings',
  'buddySystem',
  'extendOnPause',
  'confirmDead',
  'targetedProbes',
  'checkMachines',
  'joinBurstSync',
  'reusesHelpers',
] as const
const KEY = 'cm9sbGNhbGwtZXhwbG9yZQ=='

/** Returns the trial of a seed. */
export function trialOf(seed: number): Trial {
  const random = new RandomValues(new Random(seed ^ 0x5eed))
  const members = random.between(MIN_MEMBERS, MAX_MEMBERS)
  const options = optionsOf(random, switchesOf(new RandomValues(new Random(seed ^ 0x5317c4))))
  const faultsMs = options.profile === 'wan' ? WAN_FAULTS_MS : FAULTS_MS
  const kinds = random.sample(
    BREAKING.filter((kind) => kind !== 'disk' || options.snapshotPath !== undefined),
    random.between(MIN_KINDS, MAX_KINDS),
  )
  const setup: TrialSetup = { members, options, faultsMs, kinds }
  const faults: Fault[] = kinds.map((kind) => faultOf(kind, random, setup))
  for (let more = random.between(2, 14); more > 0; more--) {
    faults.push(faultOf(random.pick(kinds), random, setup))
  }
  for (const kind of ['tags', 'event', 'query'] as const) {
    for (let more = random.between(1, 8); more > 0; more--) faults.push(faultOf(kind, random, setup))
  }
  const leaveRandom = new RandomValues(new Random(seed ^ 0x9b7e5))
  faults.push(...faults.flatMap((fault) => leaveDuring(fault, leaveRandom, faultsMs)))
  const busyRandom = new RandomValues(new Random(seed ^ 0xb0551))
  for (let more = busyRandom.between(0, 2); more > 0; more--) {
    faults.push(faultOf('busy', busyRandom, { members, options, faultsMs, kinds }))
  }
  const machines = machinesOf(new RandomValues(new Random(seed ^ 0xb0ffe2)))
  faults.push(...faults.flatMap((fault) => crashesOfNeighbours(fault, members, machines)))
  faults.sort((left, right) => left.atMs - right.atMs)
  return { seed, members, options, ...(machines === undefined ? {} : { machines }), faultsMs, faults }
}

/**
 * Returns a second trial of a seed, the ordinary day of a service: some processes are busy, the two seeds are
 * restarted one after the other, and other members are restarted, paused, cut off or behind a proxy that restarts. The seeds are not down at the same time:
 * the first events that they send could then be lost (docs/reference/known-issues.md).
 */
export function ordinaryTrialOf(seed: number): Trial {
  const random = new RandomValues(new Random(seed ^ 0x0bda7))
  const members = random.between(MIN_MEMBERS, MAX_MEMBERS)
  const faults: Fault[] = []
  for (let member = 1; member <= members; member++) {
    if (random.boolean(0.6)) continue
    const atMs = random.between(0, FAULTS_MS / 2)
    faults.push({ kind: 'busy', atMs, forMs: random.durationMs(FAULTS_MS), member, turnMs: random.durationMs(800) })
  }
  let atMs = random.between(0, FAULTS_MS / 2)
  for (const member of [1, 2]) {
    const downMs = random.durationMs(20_000)
    faults.push(restartOf(member, atMs, downMs, random))
    atMs += LEAVE_MS + downMs + random.between(5000, 15_000)
  }
  for (let more = random.between(0, 3); more > 0; more--) {
    const at = random.between(0, FAULTS_MS - 1000)
    faults.push(restartOf(random.between(3, members), at, random.durationMs(20_000), random))
  }
  const extra = new RandomValues(new Random(seed ^ 0x9e5e7))
  for (let more = extra.between(0, 6); more > 0; more--) {
    const member = extra.between(3, members)
    const at = extra.between(0, FAULTS_MS - 20_000)
    const interruption = { atMs: at, forMs: extra.durationMs(18_000), member }
    const isRestarted = faults.some((fault) => 'member' in fault && fault.member === member && fault.kind !== 'busy')
    const kind = extra.pick(['restart', 'proxy', 'pause', 'isolate'] as const)
    if (kind === 'proxy') {
      faults.push({ ...interruption, kind, rejects: extra.pick(['refused', 'closed', 'all'] as const) })
      // One kind for each member: the first events of a member that is cut off during its join can be lost
      // (docs/reference/known-issues.md).
    } else if (isRestarted) continue
    else if (kind === 'pause') faults.push({ kind, ...interruption })
    else if (kind === 'isolate') faults.push({ kind, ...interruption, side: 'both', cuts: 'all' })
    // As under PM2. The other members may not notice it.
    else faults.push({ kind: 'crash', how: 'killed', atMs: at, member, downMs: extra.between(10, 500), disk: 'kept' })
  }
  faults.sort((left, right) => left.atMs - right.atMs)
  const options = random.boolean(0.5) ? { snapshotPath: SNAPSHOT_PATH } : {}
  return { seed, members, options, faultsMs: FAULTS_MS, faults, isOrdinary: true }
}

function restartOf(member: number, atMs: number, downMs: number, random: RandomValues): Fault {
  const disk: DiskState = random.boolean(0.5) ? 'kept' : 'lost'
  if (random.boolean(0.7)) return { kind: 'leave', atMs, member, awayMs: LEAVE_MS + downMs, disk }
  return { kind: 'crash', how: 'killed', atMs, member, downMs, disk }
}

function optionsOf(random: RandomValues, switches: SimMemberOptions['internal']): SimMemberOptions {
  const profile = random.pick(['lan', 'lan', 'lan', 'local', 'wan'] as const)
  const [isEncrypted, hasLabel, hasSnapshot] = [random.boolean(0.3), random.boolean(0.2), random.boolean(0.6)]
  return {
    profile,
    ...(isEncrypted ? { secretKey: KEY } : {}),
    ...(hasLabel ? { label: 'explored' } : {}),
    ...(hasSnapshot ? { snapshotPath: SNAPSHOT_PATH } : {}),
    ...(hasSnapshot && random.boolean(0.3) ? { rejoinAfterLeave: true } : {}),
    ...(random.boolean(0.2) ? { maxPacketBytes: random.between(800, 1200) } : {}),
    ...(random.boolean(0.1) ? { maxPauseMs: random.between(3, 8) * 1000 } : {}),
    ...(random.boolean(0.1) ? { maxOutageMs: random.between(3, 8) * 1000 } : {}),
    internal: {
      ...switches,
      ...(random.boolean(0.1) ? { maxQueueDepth: random.between(2, 8) } : {}),
      ...(random.boolean(0.1) ? { gossipToTheDeadMs: random.between(2, 40) * 1000 } : {}),
      ...(random.boolean(0.1) ? { coordinates: false } : {}),
    },
  }
}

/**
 * Sometimes switches off pings over TCP, or parts of the failure detector. Has its own random numbers, so that a new
 * switch does not change the rest of each trial.
 */
function switchesOf(random: RandomValues): SimMemberOptions['internal'] {
  return Object.fromEntries(SWITCHES.filter(() => random.boolean(0.1)).map((name) => [name, false]))
}

/**
 * Sometimes returns machines with small socket buffers, which a paused or slow process fills, or machines with
 * several processes. Has its own random numbers too.
 */
function machinesOf(random: RandomValues): MachineOptions | undefined {
  const machines = {
    ...(random.boolean(0.1) ? { bufferBytes: random.between(MIN_BUFFER_BYTES, MAX_BUFFER_BYTES) } : {}),
    ...(random.boolean(0.2) ? { processesPerMachine: random.between(2, 3) } : {}),
  }
  return Object.keys(machines).length === 0 ? undefined : machines
}

/** If a process is killed, returns the same fault for all others of its machine. */
function crashesOfNeighbours(fault: Fault, members: number, machines: MachineOptions = {}): readonly Fault[] {
  const { processesPerMachine = 1 } = machines
  if (fault.kind !== 'crash' || fault.how !== 'killed') return []
  const first = fault.member - ((fault.member - 1) % processesPerMachine)
  const all = Array.from({ length: processesPerMachine }, (_, index) => first + index)
  return all.filter((member) => member !== fault.member && member <= members).map((member) => ({ ...fault, member }))
}

interface TrialSetup {
  readonly members: number
  readonly options: SimMemberOptions
  readonly faultsMs: number
  /** The kinds of faults that the trial uses. */
  readonly kinds: readonly FaultKind[]
}

/**
 * Returns true if a restarted member always finds the cluster again without seeds: by its snapshot, or because the
 * others reconnect to it. They do that only after a crash.
 */
function canReturnWithoutSeeds(kinds: readonly FaultKind[], { snapshotPath }: SimMemberOptions): boolean {
  return snapshotPath !== undefined && !kinds.some((kind) => ['disk', 'leave', 'force-leave'].includes(kind))
}

function faultOf(kind: FaultKind, random: RandomValues, { members, options, faultsMs, kinds }: TrialSetup): Fault {
  const atMs = random.between(0, faultsMs - 1000)
  // One in three faults lasts until all faults end, so that the cluster must recover from several at once.
  const forMs = random.boolean(0.33) ? faultsMs - atMs : random.durationMs(faultsMs / 2)
  const member = random.between(1, members)
  const other = ((member - 1 + random.between(1, members - 1)) % members) + 1
  const disk: DiskState = random.boolean(0.6) ? 'kept' : 'lost'
  const towards = random.boolean(0.5) ? { towards: member } : {}
  switch (kind) {
    case 'crash': {
      const how = random.pick(['killed', 'unplugged'] as const)
      if (random.boolean(0.15)) return { kind, atMs, member, how }
      const withoutSeeds =
        disk === 'kept' && canReturnWithoutSeeds(kinds, options) && random.boolean(0.8) ? { withoutSeeds: true } : {}
      return { kind, atMs, member, how, downMs: forMs, disk, ...withoutSeeds }
    }
    case 'leave':
      return random.boolean(0.25) ? { kind, atMs, member } : { kind, atMs, member, awayMs: forMs, disk }
    case 'pause':
      return { kind, atMs, forMs: random.durationMs(40_000), member }
    case 'proxy':
      return {
        kind,
        atMs,
        forMs: random.durationMs(5000),
        member,
        rejects: random.pick(['refused', 'closed', 'all'] as const),
      }
    case 'lag':
      return { kind, atMs, forMs, member, ms: random.between(50, 5000) }
    case 'slow':
      return { kind, atMs, forMs, member, perPacketMs: random.between(5, 300) }
    case 'busy':
      return { kind, atMs, forMs, member, turnMs: random.durationMs(1000) }
    case 'drift':
      return { kind, atMs, forMs, member, ratio: random.pick([0.5, 0.8, 0.95, 1.05, 1.25, 2]) }
    case 'cut':
      return { kind, atMs, forMs, from: member, to: other, isOneWay: random.boolean(0.5), cuts: cutsOf(random) }
    case 'isolate':
      return { kind, atMs, forMs, member, side: random.pick(['in', 'out', 'both'] as const), cuts: cutsOf(random) }
    case 'partition':
      return { kind, atMs, forMs, groups: random.groups(members) }
    case 'loss':
      return { kind, atMs, forMs, ratio: random.between(2, 60) / 100, ...towards }
    case 'duplication':
      return { kind, atMs, forMs, ratio: random.between(2, 100) / 100 }
    case 'reordering':
      return { kind, atMs, forMs, ratio: random.between(2, 100) / 100, ms: random.durationMs(4000) }
    case 'latency': {
      const minMs = random.durationMs(1000)
      return { kind, atMs, forMs, minMs, maxMs: minMs + random.durationMs(1000), ...towards }
    }
    case 'mtu':
      return { kind, atMs, forMs, bytes: random.between(60, 1300), ...towards }
    case 'disk':
      return { kind, atMs, forMs, member, fault: random.pick(['full', 'read-only', 'sync', 'stuck'] as const) }
    case 'tags': {
      const [length, number] = [random.between(0, 200), random.between(1, 1_000_000)]
      return { kind, atMs, member, value: 'x'.repeat(length) + String(number), ready: number % 2 === 0 }
    }
    case 'event':
      return { kind, atMs, member, coalesce: random.boolean(0.5) }
    case 'query':
      return { kind, atMs, member }
    case 'force-leave':
      return { kind, atMs, member, about: other, prune: random.boolean(0.3) }
  }
}

/**
 * Returns a leave for most disk faults of the kind `sync`. Members sync their files rarely, but always when they
 * leave, so such a fault would usually have no effect without it.
 */
function leaveDuring(fault: Fault, random: RandomValues, faultsMs: number): readonly Fault[] {
  if (fault.kind !== 'disk' || fault.fault !== 'sync' || random.boolean(0.3)) return []
  const { forMs, member } = fault
  const atMs = Math.min(fault.atMs + Math.floor(forMs / 2), faultsMs - 1)
  const disk: DiskState = random.boolean(0.6) ? 'kept' : 'lost'
  return [{ kind: 'leave', atMs, member, awayMs: random.durationMs(forMs), disk }]
}

function cutsOf(random: RandomValues): 'all' | 'packets' {
  return random.boolean(0.6) ? 'all' : 'packets'
}

/** Random values for trials. */
class RandomValues {
  readonly #random: Random

  constructor(random: Random) {
    this.#random = random
  }

  /** Returns an integer from `min` to `max`, including both. */
  between(min: number, max: number): number {
    return min + this.#random.below(max - min + 1)
  }

  /** Returns true with this probability. */
  boolean(probability: number): boolean {
    return this.#random.fraction() < probability
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item
  }

  sample<Item>(items: readonly Item[], count: number): readonly Item[] {
    return this.#random.shuffle([...items]).slice(0, count)
  }

  /**
   * Returns a duration between a fiftieth of `maxMs` and `maxMs`. Its logarithm is uniformly distributed, so that
   * short durations are as frequent as long ones.
   */
  durationMs(maxMs: number): number {
    const minMs = maxMs / 50
    return Math.round(minMs * Math.exp(Math.log(maxMs / minMs) * this.#random.fraction()))
  }

  /** Divides all members into two or three groups. None of them is empty. */
  groups(members: number): number[][] {
    const all = this.#random.shuffle(Array.from({ length: members }, (_, at) => at + 1))
    const count = this.between(2, 3)
    const groups: number[][] = Array.from({ length: count }, (_, at) => [all[at] as number])
    for (const member of all.slice(count)) this.pick(groups).push(member)
    return groups.map((group) => group.sort((left, right) => left - right))
  }
}
