// Starts and ends the faults of a trial in a simulated cluster, and counts them. Skips a fault that is impossible at
// the moment, such as a pause of a crashed process. Faults can overlap, so after each change, the state of links and
// processes is calculated from all active faults.
import { OptionsError, TransportError } from '../../../src/base/errors.ts'
import type { Membership } from '../../../src/membership/membership.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { CutKind, LinkOptions } from '../../../src/sim/links/links.ts'
import type { DiskFault } from '../../../src/sim/machine/disk.ts'
import { type DiskState, type Fault, nameOf } from './faults.ts'
import type { ServiceChecks } from './service-checks.ts'

/** The options of a link without faults. */
const NORMAL_LINK = {
  latencyMs: { minMs: 0.2, maxMs: 1 },
  lossRatio: 0,
  duplicateRatio: 0,
  reorderRatio: 0,
  reorderMs: 10,
  maxPacketBytes: 65_507,
} as const satisfies Required<LinkOptions>

/** At least this many members always run. */
const MIN_RUNNING = 2
/** The number of seeds in a trial with `ServiceChecks`. */
const SEEDS = 2

type Of<Kind extends Fault['kind']> = Extract<Fault, { kind: Kind }>

/** A member that faults happen to. */
interface Target {
  readonly name: string
  state: 'up' | 'leaving' | 'left' | 'down'
  /** How often the member was restarted. A restart ends a pause. */
  restarts: number
  isPaused: boolean
}

/** A call to a member, which must settle after the faults. */
interface Call {
  readonly description: string
  readonly member: Membership
  isSettled: boolean
}

export class FaultRunner {
  /** How often each kind of fault has happened. */
  readonly counts: Map<string, number> = new Map()
  readonly #cluster: Cluster
  readonly #service: ServiceChecks | undefined
  readonly #targets: Target[] = []
  /** The active faults, each with the `restarts` of its member when it has started. */
  readonly #active = new Map<Fault, number>()
  readonly #calls: Call[] = []
  /** The current value of each setting of links, processes and disks, as JSON. */
  readonly #applied = new Map<string, string>()
  #broadcasts = 0

  /** @param service checks the events around each join, if given. Only the first two members are seeds then */
  constructor(cluster: Cluster, service?: ServiceChecks) {
    this.#cluster = cluster
    this.#service = service
    for (const name of cluster.names) this.#targets.push({ name, state: 'up', restarts: 0, isPaused: false })
  }

  /** The names of the members that run and are not leaving. */
  get running(): readonly string[] {
    return this.#targets.filter(({ state }) => state === 'up').map(({ name }) => name)
  }

  /** True while a member is leaving. */
  get isLeaving(): boolean {
    return this.#targets.some((target) => target.state === 'leaving' && !this.#hasLeft(target))
  }

  /** The calls to running members that have not settled. */
  get openCalls(): readonly string[] {
    const open = this.#calls.filter(({ isSettled, member }) => !isSettled && this.#isRunning(member))
    return open.map(({ description }) => description)
  }

  /** Starts a fault and counts it. Does nothing if the fault is impossible at the moment. */
  async start(fault: Fault): Promise<void> {
    await this.#updateLeft()
    if (!this.#tryStart(fault)) return
    this.count(nameOf(fault))
    if ('forMs' in fault) {
      this.#active.set(fault, 'member' in fault ? this.#target(fault.member).restarts : 0)
      this.#applyAll()
    } else this.#active.set(fault, 0)
  }

  /** Ends a fault. Does nothing if it was not started. */
  async end(fault: Fault): Promise<void> {
    await this.#updateLeft()
    if (!this.#active.delete(fault)) return
    if (fault.kind === 'crash' && this.#target(fault.member).state === 'down') {
      await this.#restart(fault.member, fault.disk ?? 'kept', fault.withoutSeeds ?? false)
    } else if (fault.kind === 'leave') await this.#return(fault)
    else this.#applyAll()
  }

  /** Ends all faults. Members that would return later return now. */
  async endAll(): Promise<void> {
    await this.#updateLeft()
    for (const fault of [...this.#active.keys()]) if ('forMs' in fault) this.#active.delete(fault)
    this.#applyAll()
    for (const fault of [...this.#active.keys()]) {
      const returns =
        (fault.kind === 'crash' && fault.downMs !== undefined) || (fault.kind === 'leave' && fault.awayMs !== undefined)
      if (returns) await this.end(fault)
      else this.#active.delete(fault)
    }
  }

  count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
  }

  /** Updates the members that have finished leaving. */
  async #updateLeft(): Promise<void> {
    for (const target of this.#targets) {
      if (target.state !== 'leaving' || !this.#hasLeft(target)) continue
      target.state = 'left'
      await this.#cluster.leave(target.name) // Returns at once, and updates the cluster.
    }
  }

  /**
   * Returns true if the member is closed and has no open resources. A close does not wait for a stuck disk, so a file
   * can remain open until the disk is repaired.
   */
  #hasLeft(target: Target): boolean {
    return this.#member(target).status === 'closed' && this.#cluster.host(target.name).leftovers === ''
  }

  /** Returns false if the fault is impossible at the moment. */
  #tryStart(fault: Fault): boolean {
    switch (fault.kind) {
      case 'crash':
        return this.#crash(fault)
      case 'leave':
        return this.#leave(fault)
      case 'tags':
        return this.#call(fault.member, 'sets tags', (member) => {
          member.setReady(fault.ready ?? true)
          return member.setTags({ value: fault.value })
        })
      case 'event':
        return this.#call(fault.member, undefined, (member) => {
          this.#broadcasts++
          member.sendEvent(`event-${this.#broadcasts % 4}`, `${fault.member}/${this.#broadcasts}`, {
            coalesce: fault.coalesce,
          })
        })
      case 'query':
        return this.#call(fault.member, 'sends a query', (member) => {
          this.#broadcasts++
          return member.serf.query(`query-${this.#broadcasts % 4}`, `${fault.member}/${this.#broadcasts}`).collect()
        })
      case 'force-leave':
        return this.#forceLeave(fault)
      case 'proxy':
        return this.#resetStreams(this.#target(fault.member))
      case 'pause':
      case 'lag':
      case 'slow':
      case 'busy':
        return this.#isUp(this.#target(fault.member))
      default:
        return true
    }
  }

  #crash({ member, how }: Of<'crash'>): boolean {
    const target = this.#target(member)
    if (!this.#isUp(target) || (target.state === 'up' && this.running.length <= MIN_RUNNING)) return false
    this.#cluster.crash(target.name, { how })
    target.state = 'down'
    target.isPaused = false
    return true
  }

  #resetStreams(target: Target): boolean {
    if (!this.#isUp(target)) return false
    const { machine } = this.#cluster.host(target.name)
    for (const { sockets, ip } of this.#cluster.simulation.network.machines) {
      for (const stream of [...sockets.values()].flatMap(({ streams }) => [...streams])) {
        if (ip === machine.ip || stream.peer.host === machine.ip.join('.')) {
          stream.fail('reset', new TransportError('ECONNRESET'))
        }
      }
    }
    return true
  }

  #leave({ member }: Of<'leave'>): boolean {
    const target = this.#target(member)
    if (this.running.length <= MIN_RUNNING) return false
    if (!this.#call(member, 'leaves', (leaving) => leaving.leave())) return false
    target.state = 'leaving'
    return true
  }

  async #return(fault: Of<'leave'>): Promise<void> {
    const target = this.#target(fault.member)
    if (target.state === 'leaving')
      this.#active.set(fault, 0) // It is still leaving, so it returns when all faults end.
    else if (target.state === 'left') await this.#restart(fault.member, fault.disk ?? 'kept', false)
  }

  #forceLeave({ member, about, prune }: Of<'force-leave'>): boolean {
    const { name } = this.#target(about)
    if (member === about) return false
    return this.#call(member, `marks ${name} as left`, (operator) => operator.forceLeave(name, { prune }))
  }

  async #restart(number: number, disk: DiskState, withoutSeeds: boolean): Promise<void> {
    const target = this.#target(number)
    this.#cluster.disk(target.name).fault = undefined
    this.#applied.delete(`disk ${number}`)
    for (const fault of this.#active.keys())
      if (fault.kind === 'disk' && fault.member === number) this.#active.delete(fault)
    await this.#cluster.restart(target.name, { joins: false, disk })
    this.count(`restart: disk ${disk}${withoutSeeds ? ', without seeds' : ''}`)
    target.state = 'up'
    target.restarts++
    this.#applyAll()
    if (!withoutSeeds) {
      const all = this.#targets.map((other) => this.#cluster.address(other.name))
      const seeds = this.#service === undefined ? all.toSpliced(number - 1, 1) : all.slice(0, SEEDS)
      const join = (): Promise<unknown> => this.#member(target).join(seeds)
      this.#track(`${target.name} joins`, this.#member(target), this.#service?.joins(target.name, join) ?? join())
    }
  }

  /**
   * Calls a method of a member. Returns false if the member cannot be called at the moment.
   * @param description of a call that must settle after the faults
   */
  #call(number: number, description: string | undefined, run: (member: Membership) => unknown): boolean {
    const target = this.#target(number)
    const member = this.#member(target)
    if (!this.#isUp(target) || target.isPaused || member.status !== 'running') return false
    const result = run(member)
    if (description !== undefined) this.#track(`${target.name} ${description}`, member, Promise.resolve(result))
    return true
  }

  #track(description: string, member: Membership, promise: Promise<unknown>): void {
    const call: Call = { description, member, isSettled: false }
    this.#calls.push(call)
    const settled = (): void => {
      call.isSettled = true
    }
    // A call can fail because of a fault, for example if the member was closed meanwhile.
    promise.then(settled, settled)
  }

  #isRunning(member: Membership): boolean {
    return this.#targets.some((target) => target.state !== 'down' && this.#member(target) === member)
  }

  /** Applies all active faults to links, processes and disks. */
  #applyAll(): void {
    this.#applyLinks()
    this.#applyCuts()
    for (const [at, target] of this.#targets.entries()) this.#applyMember(target, at + 1)
  }

  #applyLinks(): void {
    let everywhere: Required<LinkOptions> = NORMAL_LINK
    for (const fault of this.#active.keys()) everywhere = { ...everywhere, ...changeOf(fault, undefined) }
    this.#targets.forEach((to, at) => {
      let towards: Required<LinkOptions> = everywhere
      for (const fault of this.#active.keys()) towards = { ...towards, ...changeOf(fault, at + 1) }
      for (const from of this.#targets) {
        if (from === to) continue
        this.#set(`link ${from.name} ${to.name}`, towards, NORMAL_LINK, () =>
          this.#cluster.link(from.name, to.name, towards),
        )
      }
    })
  }

  #applyCuts(): void {
    const cuts = new Map<Target, Map<Target, CutKind>>()
    const add = (from: number, to: number, kind: CutKind): void => {
      const row = cuts.get(this.#target(from)) ?? new Map<Target, CutKind>()
      cuts.set(this.#target(from), row)
      // `all` includes `packets`.
      if (row.get(this.#target(to)) !== 'all') row.set(this.#target(to), kind)
    }
    for (const fault of this.#active.keys()) addCuts(fault, this.#targets.length, add)
    for (const from of this.#targets) {
      for (const to of this.#targets) {
        const kind = cuts.get(from)?.get(to)
        this.#set(`cut ${from.name} ${to.name}`, kind ?? 'none', 'none', () => {
          if (kind === undefined) this.#cluster.simulation.network.links.heal(from.name, to.name)
          else this.#cluster.cut(from.name, to.name, { isOneWay: true, kind })
        })
      }
    }
  }

  #applyMember(target: Target, number: number): void {
    const own = [...this.#active].filter(([fault]) => 'member' in fault && fault.member === number)
    const isPaused =
      own.some(([fault, restarts]) => fault.kind === 'pause' && restarts === target.restarts) && this.#isUp(target)
    if (isPaused && !target.isPaused) this.#cluster.pause(target.name)
    if (!isPaused && target.isPaused && this.#isUp(target)) this.#cluster.resume(target.name)
    target.isPaused = isPaused
    let [lag, slow, busy, drift] = [0, 0, 0, 1]
    let disk: DiskFault | 'none' = 'none'
    let rejects: Of<'proxy'>['rejects'] | undefined
    for (const [fault] of own) {
      if (fault.kind === 'lag') lag = fault.ms
      else if (fault.kind === 'slow') slow = fault.perPacketMs
      else if (fault.kind === 'busy') busy = fault.turnMs
      else if (fault.kind === 'drift') drift = fault.ratio
      else if (fault.kind === 'disk') disk = fault.fault
      else if (fault.kind === 'proxy') rejects = fault.rejects
    }
    const { machine } = this.#cluster.host(target.name)
    machine.rejectsPackets = rejects === 'all'
    machine.rejectsStreams = rejects === 'all' ? 'refused' : rejects
    this.#set(`lag ${number}`, lag, 0, () => this.#cluster.lag(target.name, lag))
    this.#set(`slow ${number}`, slow, 0, () => this.#cluster.slow(target.name, slow))
    if (this.#isUp(target)) {
      // A restart ends this fault.
      this.#set(`busy ${number}#${target.restarts}`, busy, 0, () => this.#cluster.busy(target.name, busy))
    }
    this.#set(`drift ${number}`, drift, 1, () => this.#cluster.drift(target.name, drift))
    this.#set(`disk ${number}`, disk, 'none', () => {
      this.#cluster.disk(target.name).fault = disk === 'none' ? undefined : disk
    })
  }

  /**
   * Calls `apply` if the setting has changed.
   * @param normal the value without a fault
   */
  #set(setting: string, value: unknown, normal: unknown, apply: () => void): void {
    const json = JSON.stringify(value)
    if (json === (this.#applied.get(setting) ?? JSON.stringify(normal))) return
    this.#applied.set(setting, json)
    apply()
  }

  #isUp(target: Target): boolean {
    return target.state === 'up' || target.state === 'leaving'
  }

  #member(target: Target): Membership {
    return this.#cluster.member(target.name)
  }

  #target(number: number): Target {
    const target = this.#targets[number - 1]
    if (target === undefined) throw new OptionsError('member', number, `from 1 to ${this.#targets.length}`)
    return target
  }
}

/**
 * Returns the link options that a fault changes: those of all links if `towards` is undefined, otherwise those of the
 * links to that member.
 */
function changeOf(fault: Fault, towards: number | undefined): LinkOptions {
  const at = 'towards' in fault ? fault.towards : undefined
  if (at !== towards) return {}
  switch (fault.kind) {
    case 'loss':
      return { lossRatio: fault.ratio }
    case 'duplication':
      return { duplicateRatio: fault.ratio }
    case 'reordering':
      return { reorderRatio: fault.ratio, reorderMs: { minMs: 0, maxMs: fault.ms } }
    case 'latency':
      return { latencyMs: { minMs: fault.minMs, maxMs: fault.maxMs } }
    case 'mtu':
      return { maxPacketBytes: fault.bytes }
    default:
      return {}
  }
}

/** Calls `add` for each direction that a fault cuts. */
function addCuts(fault: Fault, members: number, add: (from: number, to: number, kind: CutKind) => void): void {
  if (fault.kind === 'cut') {
    add(fault.from, fault.to, fault.cuts)
    if (!fault.isOneWay) add(fault.to, fault.from, fault.cuts)
  } else if (fault.kind === 'isolate') {
    for (let other = 1; other <= members; other++) {
      if (other === fault.member) continue
      if (fault.side !== 'out') add(other, fault.member, fault.cuts)
      if (fault.side !== 'in') add(fault.member, other, fault.cuts)
    }
  } else if (fault.kind === 'partition') {
    fault.groups.forEach((group, at) => {
      const others = fault.groups.filter((_, index) => index !== at).flat()
      for (const from of group) for (const to of others) add(from, to, 'all')
    })
  }
}
