// One random trial of `onePerKey`: members send messages to objects while they join, leave, crash and change their
// readiness. Then the faults end, each key must answer, and all members leave. ledger.ts checks the invariants.
import { messageOf } from '../../../src/base/errors.ts'
import type { Random } from '../../../src/base/random.ts'
import { EXTENSIONS } from '../../../src/membership/extensions.ts'
import { Cluster, type ServiceSetup } from '../../../src/sim/cluster.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { Ledger, type Violation } from './ledger.ts'
import { type Durations, Service } from './service.ts'

type Fault = 'join' | 'leave' | 'crash' | 'loss' | 'nobody-ready' | 'pause' | 'partition' | 'one-way-cut'

interface Profile {
  readonly name: string
  readonly faults: readonly Fault[]
  readonly durations: Durations
  readonly usesVersions?: true
}

const USUAL: readonly Fault[] = ['join', 'leave', 'crash', 'loss', 'nobody-ready']
const FAST: Durations = { openMs: 1000, handlerMs: 1000, saveMs: 1000 }
const PROFILES: readonly Profile[] = [
  { name: 'fast', faults: USUAL, durations: FAST },
  { name: 'slow', faults: USUAL, durations: { openMs: 20_000, handlerMs: 8000, saveMs: 12_000 } },
  { name: 'freeze', faults: [...USUAL, 'pause', 'pause'], durations: FAST },
  { name: 'cuts', faults: [...USUAL, 'pause', 'partition', 'one-way-cut'], durations: FAST, usesVersions: true },
]

/** Also the value of `expectedMembers`, so that at most one side of a partition has a quorum. */
const MAX_MEMBERS = 5
const MIN_MEMBERS = 3
const NAMES = 12
const STEP_MS = 100
const FAULTS_MS = 30_000
const QUIET_MS = 65_000
/** How long the members must have agreed before a member no longer counts as excluded, or the cluster as healed. */
const AGREED_MS = 10_000
/** The page on `onePerKey` requires instances to learn of each other within this time. */
const UNKNOWN_MS = 2000
const LONG = { withinMs: 300_000 }

export interface ObjectsOutcome {
  readonly profile: string
  readonly violation: Violation | undefined
  /** How often each fault was injected, how many objects were opened, and so on. */
  readonly counts: Readonly<Record<string, number>>
  readonly transcript: string
}

/** Runs the trial of a seed. The profiles take turns, and every other trial of `cuts` sets `expectedMembers`. */
export function runObjectsTrial(seed: number, transcript: TranscriptDetail = 'off'): Promise<ObjectsOutcome> {
  return new ObjectsTrial(seed, transcript).run()
}

export function objectsReplayCommand(seed: number): string {
  return `npm run explore -- --only objects --seed ${seed} --transcript events`
}

class ObjectsTrial {
  readonly #profile: Profile
  readonly #hasQuorum: boolean
  readonly #cluster: Cluster<Service>
  readonly #random: Random
  readonly #ledger: Ledger
  /** The latest process of each name. */
  readonly #services = new Map<string, Service>()
  /** The names that have no process. */
  readonly #freeNames: string[] = []
  /** The joins, leaves and faults that haven't ended. */
  readonly #pending = new Set<Promise<unknown>>()
  readonly #counts: Record<string, number> = {}
  /** When all running members last knew of a process. */
  readonly #knownAt = new Map<Service, number>()
  #disagreedAt = 0
  #freshKeysUntil = 0

  constructor(seed: number, transcript: TranscriptDetail) {
    this.#profile = PROFILES[seed % PROFILES.length] as Profile
    const { usesVersions = false } = this.#profile
    this.#hasQuorum = usesVersions && seed % (2 * PROFILES.length) >= PROFILES.length
    this.#cluster = new Cluster({
      seed,
      transcript,
      keepsEvents: false,
      options: this.#hasQuorum ? { expectedMembers: MAX_MEMBERS } : {},
      service: (setup) => this.#createService(setup),
    })
    const { simulation } = this.#cluster
    this.#random = simulation.random('objects')
    this.#ledger = new Ledger({
      usesVersions,
      hasPartitions: usesVersions,
      log: (subject, text) => simulation.transcript.log(subject, text),
    })
  }

  async run(): Promise<ObjectsOutcome> {
    try {
      await this.#start()
      await this.#load(FAULTS_MS, () => this.#injectSometimes())
      await this.#heal()
      await this.#askEachKey()
      const leaves = this.#running().map(({ name }) => this.#cluster.leave(name, LONG))
      await this.#cluster.finish(Promise.all(leaves), LONG)
      this.#ledger.checkEnd()
    } catch (error) {
      this.#ledger.fail('no-error', messageOf(error))
    }
    const { violation, counts } = this.#ledger
    const { transcript } = this.#cluster
    return { profile: this.#profile.name, violation, counts: { ...counts, ...this.#counts }, transcript }
  }

  async #start(): Promise<void> {
    // `Cluster.start` joins all members through the same seed, but `restart` lets the service join. So all members
    // except the first crash before they've started.
    const started = this.#cluster.start(NAMES)
    this.#freeNames.push(...this.#cluster.names.slice(1))
    for (const name of this.#freeNames) this.#cluster.crash(name)
    await started
    this.#join(3)
    await this.#load(2000)
    if (!this.#chance(1 / 3)) return
    // Gossip has died down after this, and unused connections have closed. One object stays open throughout.
    this.#count('quiet minute')
    for (const endsAt = this.#cluster.now + QUIET_MS; this.#cluster.now < endsAt; await this.#cluster.run(QUIET_MS / 2))
      void this.#send(this.#pick(this.#steady()), 'hot-0')
    await this.#load(500)
  }

  #createService(setup: ServiceSetup): Service {
    const service = new Service(setup, this.#ledger, this.#profile.durations)
    service.hasJoined = this.#services.size === 0
    this.#services.set(service.name, service)
    service.membership.on('member-dead', ({ member }) => {
      const peer = this.#services.get(member.name)
      if (peer?.isRunning) this.#exclude(peer)
    })
    // A member that wakes up can spread an old leave, which a restarted process can't refute while it's paused.
    service.membership.on('member-left', ({ member }) => {
      const peer = this.#services.get(member.name)
      if (peer?.isPaused && peer.membership.status === 'running') this.#exclude(peer)
    })
    if (!service.hasJoined) void this.#joinAnySeed(service)
    return service
  }

  async #joinAnySeed(service: Service): Promise<void> {
    while (service.isRunning && !service.hasJoined) {
      const seeds = this.#running().filter(({ hasJoined }) => hasJoined)
      const { joined } = await service.membership.join([this.#cluster.address(this.#pick(seeds).name)])
      service.hasJoined = joined.length > 0
      if (service.hasJoined) return
      this.#exclude(service)
      await this.#cluster.sleep(STEP_MS)
    }
  }

  #exclude(service: Service): void {
    this.#disagreedAt = this.#cluster.now
    this.#ledger.exclude(service)
  }

  /** Sends messages for a while. Six keys are always in use, and each of the others for eight seconds. */
  async #load(lengthMs: number, eachStep?: () => void): Promise<void> {
    const cluster = this.#cluster
    for (const endsAt = cluster.now + lengthMs; cluster.now < endsAt; await cluster.run(STEP_MS)) {
      const senders = this.#senders()
      if (senders.length > 0) {
        const sender = this.#pick(senders)
        const recent = Math.floor(cluster.now / 1000) + this.#random.below(8)
        const key = this.#chance(0.5) ? `hot-${this.#random.below(6)}` : `key-${recent}`
        for (let count = this.#pick([1, 1, 1, 3]); count > 0; count--) void this.#send(sender, key)
        if (this.#chance(0.1)) this.#pick(senders).objects.evict(key).catch(ignore)
      }
      eachStep?.()
      const running = this.#running()
      if (this.#profile.faults.includes('partition')) for (const service of running) this.#watch(service, running)
      const agree = running.every(({ membership }) => running.every(({ name }) => isListed(membership.member(name))))
      if (!agree || running.some(({ isPaused }) => isPaused)) this.#disagreedAt = cluster.now
      if (this.#hasAgreed()) for (const service of running) service.isExcluded = false
    }
  }

  #watch(service: Service, running: readonly Service[]): void {
    const { name, membership } = service
    const { now } = this.#cluster
    // A member that joins one side of a partition is never declared dead by the other, which hasn't heard of it.
    const isKnown = running.every((other) => !other.hasJoined || other.membership.member(name) !== undefined)
    if (isKnown || !this.#knownAt.has(service)) this.#knownAt.set(service, now)
    if (now - (this.#knownAt.get(service) as number) > UNKNOWN_MS) this.#exclude(service)
    if (this.#hasQuorum && !service.isPaused && !membership[EXTENSIONS].knowsOwners({}))
      this.#ledger.lackQuorum(service)
  }

  #hasAgreed(): boolean {
    return this.#cluster.now - this.#disagreedAt >= AGREED_MS
  }

  /** Resolves to whether the message was confirmed. */
  async #send(sender: Service, key: string): Promise<boolean> {
    const message = this.#ledger.send(sender, key)
    try {
      await sender.objects.send(key, 'add', message.id, { timeoutMs: 30_000 })
      message.isConfirmed = true
    } catch (error) {
      this.#log(sender.name, `message ${message.id} to ${key} fails: ${messageOf(error)}`)
    }
    return message.isConfirmed
  }

  /** Makes all members ask for the same new key, again and again, which finds windows of a few milliseconds. */
  async #askForFreshKeys(): Promise<void> {
    if (this.#cluster.now < this.#freshKeysUntil) return
    this.#count('fresh keys')
    this.#freshKeysUntil = this.#cluster.now + 300
    for (; this.#cluster.now < this.#freshKeysUntil; await this.#cluster.sleep(25))
      for (const sender of this.#senders()) void this.#send(sender, `fresh-${Math.floor(this.#cluster.now)}`)
  }

  #injectSometimes(): void {
    const steady = this.#steady()
    if (steady.length === 0) return
    if (this.#chance(0.1)) {
      this.#count('not ready')
      this.#interruptReadiness(this.#pick(steady))
      if (this.#chance(0.1)) this.#begin(this.#askForFreshKeys())
    }
    if (!this.#chance(0.05)) return
    const fault = steady.length < MIN_MEMBERS ? 'join' : this.#pick(this.#profile.faults)
    this.#count(fault)
    this.#inject(fault, this.#pick(steady), steady)
    if (this.#chance(0.4)) this.#begin(this.#askForFreshKeys())
  }

  #inject(fault: Fault, one: Service, steady: readonly Service[]): void {
    const cluster = this.#cluster
    const healLater = (): void => this.#after(2000 + this.#random.below(18_000), () => cluster.heal())
    switch (fault) {
      case 'join':
        this.#join(1 + this.#random.below(3))
        break
      case 'leave':
        one.isLeaving = true
        this.#begin(cluster.leave(one.name, LONG).then(() => this.#exited(one)))
        break
      case 'crash':
        one.hasCrashed = true
        cluster.crash(one.name, { how: this.#pick(['killed', 'killed', 'unplugged'] as const) })
        this.#exited(one)
        break
      case 'loss':
        cluster.links({
          lossRatio: this.#pick([0, 0.02, 0.1, 0.2]),
          latencyMs: this.#pick([0.5, 5, 40, { minMs: 1, maxMs: 30 }]),
        })
        break
      case 'nobody-ready':
        for (const service of steady) this.#interruptReadiness(service)
        break
      case 'pause':
        one.isPaused = true
        cluster.pause(one.name)
        this.#after(1000 + this.#random.below(11_000), () => {
          one.isPaused = false
          cluster.resume(one.name)
        })
        break
      case 'partition': {
        const names = [...new Set([...this.#services.keys(), ...this.#freeNames])]
        const side = names.filter((name) => name === one.name || this.#chance(0.25))
        cluster.partition([side, names.filter((name) => !side.includes(name))])
        healLater()
        break
      }
      case 'one-way-cut':
        cluster.cut(one.name, this.#pick(steady.filter((other) => other !== one)).name, { isOneWay: true })
        healLater()
    }
  }

  #interruptReadiness(service: Service): void {
    const setReady = (isReady: boolean): void => {
      // A paused process runs no code.
      if (service.isPaused) this.#after(STEP_MS, () => setReady(isReady))
      else if (service.isRunning) {
        this.#log(service.name, isReady ? 'is ready' : 'is not ready')
        service.membership.setReady(isReady)
      }
    }
    setReady(false)
    this.#after(this.#pick([1, 20, 100, 500, 5000]), () => setReady(true))
  }

  /** Starts members at the same moment, under names that are new or were used before. */
  #join(count: number): void {
    for (let left = count; left > 0; left--) this.#startMember(this.#pick(this.#freeNames))
  }

  #startMember(name: string): void {
    if (!this.#freeNames.includes(name) || NAMES - this.#freeNames.length >= MAX_MEMBERS) return
    this.#freeNames.splice(this.#freeNames.indexOf(name), 1)
    this.#begin(this.#cluster.restart(name, { joins: false, ...LONG }))
  }

  #exited({ name }: Service): void {
    this.#freeNames.push(name)
    if (this.#chance(0.6)) this.#after(this.#pick([1, 30, 500, 4000]), () => this.#startMember(name))
  }

  async #heal(): Promise<void> {
    const cluster = this.#cluster
    cluster.links({ lossRatio: 0, latencyMs: 0.5 })
    const endsAt = cluster.now + LONG.withinMs
    while (this.#pending.size > 0) await this.#load(500)
    this.#join(MIN_MEMBERS - this.#running().length)
    this.#disagreedAt = cluster.now
    while (!this.#hasAgreed()) {
      if (cluster.now > endsAt) throw new Error(`the members don't agree:\n${cluster.summary()}`)
      await this.#load(STEP_MS)
      await cluster.run(400)
    }
    this.#ledger.checkHealed()
  }

  /** A key gets a second try, because with versions, the first can be what evicts an outdated copy. */
  async #askEachKey(): Promise<void> {
    const ask = async (key: string): Promise<void> => {
      const sender = this.#pick(this.#steady())
      if (!(await this.#send(sender, key)) && !(await this.#send(sender, key)))
        this.#ledger.fail('no-dead-key', `${key} doesn't answer ${sender.name}`)
    }
    await this.#cluster.finish(Promise.all(this.#ledger.keys.map(ask)), LONG)
  }

  #running(): Service[] {
    return [...this.#services.values()].filter(({ isRunning }) => isRunning)
  }

  #senders(): Service[] {
    return this.#running().filter(({ isPaused, membership }) => !isPaused && membership.status !== 'idle')
  }

  #steady(): Service[] {
    return this.#running().filter(({ hasJoined, isLeaving, isPaused }) => hasJoined && !isLeaving && !isPaused)
  }

  #after(delayMs: number, action: () => void): void {
    this.#begin(this.#cluster.sleep(delayMs).then(action))
  }

  #begin(task: Promise<unknown>): void {
    this.#pending.add(task)
    task.catch((error) => this.#ledger.fail('no-error', messageOf(error))).finally(() => this.#pending.delete(task))
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item
  }

  #chance(share: number): boolean {
    return this.#random.fraction() < share
  }

  #count(name: string): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + 1
  }

  #log(subject: string, text: string): void {
    this.#cluster.simulation.transcript.log(subject, text)
  }
}

function isListed(member: { readonly state: string } | undefined): boolean {
  return member?.state === 'alive' || member?.state === 'leaving'
}

function ignore(): void {}
