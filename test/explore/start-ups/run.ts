// Runs a start-up (plans.ts), and checks through the public API what `join` and `isReady` promise:
//
//   join              settles within 100 s. If the cluster was reachable, it resolves, and the member knows the cluster
//   required          resolves only if the member is ready
//   isReady           isn't true before the member knows the cluster, never goes back, and comes before `isOwner`
//   peers             don't count on a member for over 3 s before it's ready
//   in the end        each member is ready unless it has to keep searching, and they form one cluster
//   no silent split   if a lasting fault keeps them apart, each machine that's cut off gets a warning or an error
//   warnings          there are none if nothing is wrong
//
// One thing can't be helped: if a cluster is silent for as long as a connection attempt takes, a second one starts.
// So does one behind a lasting fault. A blocked process is silent too, and isn't checked until it runs again. While any
// process is blocked, the 3 s of `peers` don't count, because a searching member may be waiting for that one.
import { JoinError, type JoinOptions, type Seeds } from '../../../src/index.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { formatIp } from '../../../src/wire/address.ts'
import { type Pod, World } from '../../support/sim/world.ts'
import type { Block, Newcomer, StartUp } from './plans.ts'

const [RIGHT_KEY, WRONG_KEY] = [new Uint8Array(16).fill(1), new Uint8Array(16).fill(2)]
const DEAD_SEED = '10.9.0.1'
const JOBS = ['a', 'b', 'c', 'd', 'e', 'f']
const FIRST_PORT = 7946
/** A newcomer's attempt to connect can fail if a seed is silent for longer than this. */
const LONG_SILENCE_MS = 6000
/** A machine's host name is this prefix and its IP address. */
const HOST_PREFIX = 'host-'
const OWN_NAME_IP = '127.0.1.1'

interface Starter extends Newcomer {
  readonly name: string
  readonly ip: string
  readonly block: Block | undefined
  pod?: Pod
  /** When the application had made all its calls. */
  doneAt?: number
  hasRejected?: boolean
  gotJoinError?: boolean
  readyAt?: number
  /** Since when a ready member has listed this one, although it's not ready. */
  listedAt?: number | undefined
  checkedAt?: number
}

/** Returns the promises that were broken, each with its first time. */
export async function runStartUp(plan: StartUp, transcript: TranscriptDetail = 'off') {
  const run = new StartUpRun(plan, transcript)
  await run.play().catch((error) => run.fail(error.stack))
  return { problems: [...run.problems].map(([text, ms]) => `${text} (at ${ms} ms)`), transcript: run.world.transcript }
}

class StartUpRun {
  readonly world: World
  readonly problems = new Map<string, number>()
  readonly #plan: StartUp
  readonly #oldIps: string[]
  readonly #starters: Starter[]
  readonly #inDns = new Set<string>()
  /** The running members that neither leave nor crash. */
  #staying: Pod[] = []
  /** The blocks that have begun so far. */
  readonly #blocks = new Map<Pod, { readonly fromMs: number; readonly untilMs: number }>()
  #beganAt = Number.POSITIVE_INFINITY

  constructor(plan: StartUp, transcript: TranscriptDetail) {
    this.world = new World(plan.seed, transcript).expectErrors(/the name server is down|can't resolve/)
    this.#plan = plan
    const { running, newcomers, restart, perMachine, blocks, outage, lastingFault } = plan
    const ipAt = (net: number, at: number): string => `10.${net}.0.${1 + Math.floor(at / perMachine)}`
    this.#oldIps = running.map((_, at) => ipAt(0, at))
    this.#starters = newcomers.map((newcomer, at) => {
      const one = { ...newcomer, block: blocks.newcomers[at] }
      // These faults separate machines. Without them, newcomers can share the machines of the running members.
      const ip = outage || lastingFault ? ipAt(1, at) : ipAt(0, running.length + at)
      if (at > 0 || restart === undefined) return { ...one, name: `new-${at + 1}`, ip }
      return { ...one, name: `old-${running.length}`, ip: restart === 'new address' ? ip : ipAt(0, running.length - 1) }
    })
  }

  /** The time since the start-up began. */
  get #now(): number {
    return this.world.now - this.#beganAt
  }

  /** When the outage is over, and so is each block of `pods` that has begun. */
  #silenceEndsAt(pods: readonly Pod[] = [...this.#blocks.keys()]): number {
    return Math.max(this.#plan.outageMs, ...pods.map((pod) => this.#blocks.get(pod)?.untilMs ?? 0))
  }

  fail(problem: string): void {
    if (!this.problems.has(problem)) this.problems.set(problem, Math.round(this.#now))
  }

  async play(): Promise<void> {
    const { world } = this
    const old = await this.#startCluster()
    this.#beganAt = world.now
    this.#addFaults(old)
    for (const one of this.#starters) world.at(world.now + one.atMs, () => this.#start(one))
    while (this.#now < 250_000 && !this.#isOver()) {
      const endsAt = world.now + 1000
      world.at(endsAt, () => {})
      const hasPassed = (): boolean => {
        for (const one of this.#starters) this.#check(one)
        return world.now >= endsAt
      }
      await world.until(hasPassed, { everyMs: 0 })
    }
    for (const problem of this.#unsettled()) this.fail(problem)
    const pods = [...old.slice(0, this.#plan.restart && -1), ...this.#starters.map(({ pod }) => pod)]
    await world.finish(Promise.all(pods.map((pod) => pod?.destroy())))
  }

  async #startCluster(): Promise<Pod[]> {
    const old = this.#oldIps.map((ip, at) => this.#create(`old-${at + 1}`, ip, RIGHT_KEY))
    await this.world.finish(Promise.all(old.map((pod) => pod.join(this.#seedsOf(pod, this.#oldIps)))))
    await this.world.until(() => old.every(({ size, isReady }) => isReady && size === old.length))
    if (old.length > 0) await this.world.run(4000)
    return old
  }

  #addFaults(old: Pod[]): void {
    const { world } = this
    const { running, restart, deadSeed, busyMs, lossRatio, latencyMs, lastingFault } = this.#plan
    if (deadSeed !== undefined) this.#publish(DEAD_SEED)
    if (deadSeed === 'refuses') world.machineAt(DEAD_SEED)
    if (deadSeed === 'hangs up') void world.proxyAt(DEAD_SEED)
    for (const { ip } of this.#starters) world.machineAt(ip)
    for (const [at, pod] of old.entries()) {
      const { leavesAtMs } = running[at] ?? {}
      if (restart && pod === old.at(-1)) pod.host.kill()
      else if (leavesAtMs !== undefined) void sleep(pod, leavesAtMs).then(() => pod.leave())
      else this.#staying.push(pod)
      this.#scheduleBlock(pod, this.#plan.blocks.running[at])
    }
    if (busyMs) for (const { loop } of this.#staying) loop.busy(busyMs)
    const isNew = (ip: string): boolean => this.#starters.some((one) => one.ip === ip)
    const crossesFirewall = (from: string, to: string): boolean => from !== to && (isNew(from) || isNew(to))
    if (lastingFault === 'firewall rejects') world.rejects = crossesFirewall
    world.simulation.network.links.addRule(({ from, to, carries }, random) => {
      if (lastingFault === 'firewall drops' && crossesFirewall(from, to)) return 'drop'
      const isCut = this.#isOut('cut') || (this.#isOut('no TCP') && carries === 'stream')
      if (isCut && isNew(from) !== isNew(to)) return 'drop'
      if (this.#isOut('no network') && (isNew(from) || isNew(to))) return 'drop'
      if (lossRatio && random.fraction() < lossRatio) return 'drop'
      return latencyMs ? { delayMs: latencyMs } : 'pass'
    })
  }

  #scheduleBlock(pod: Pod, block: Block | undefined): void {
    if (typeof block?.from === 'number') this.world.at(this.world.now + block.from, () => this.#blockOnce(pod, block))
  }

  #blockOnce(pod: Pod, { ms }: Block): void {
    if (pod.status !== 'running' || this.#blocks.has(pod)) return

    this.#log(pod.local.name, `is blocked for ${ms} ms`)
    this.#blocks.set(pod, { fromMs: this.#now, untilMs: this.#now + ms })
    void this.world.block(pod, ms)
  }

  #isOut(outage: StartUp['outage']): boolean {
    return this.#plan.outage === outage && this.#now < this.#plan.outageMs
  }

  #publish(ip: string): void {
    this.world.dns('web', [...this.#inDns.add(ip)])
  }

  #create(name: string, ip: string, secretKey: Uint8Array): Pod {
    const { bind, hasRange, perMachine, hasSnapshots, hasAllowedCidrs } = this.#plan
    const ports = hasRange ? `${FIRST_PORT}-${FIRST_PORT + 2 * perMachine - 1}` : FIRST_PORT
    this.#publish(ip)
    const pod = this.world.add(ip, {
      name,
      bind: `${bind === 'own IP' ? ip : '0.0.0.0'}:${ports}`,
      secretKey,
      ...(hasSnapshots && { snapshotPath: 'snapshot' }),
      ...(hasAllowedCidrs && { allowedCidrs: ['10.0.0.0/8'] }),
    })
    if (this.#plan.seeds === 'host names') this.#resolveHostNames(pod, ip)
    pod.on('member-join', ({ member }) => this.#log(name, `lists ${member.name}`))
    return pod.on('warning', ({ message }) => this.#log(name, message))
  }

  #resolveHostNames({ host }: Pod, ownIp: string): void {
    const knowsOthers = this.#plan.lastingFault !== 'unknown names' || this.#oldIps.includes(ownIp)
    const resolve = host.resolve.bind(host)
    host.resolve = (name, signal) => {
      const ip = name.slice(HOST_PREFIX.length)
      if (ip === ownIp) return resolve(OWN_NAME_IP, signal)
      return resolve(knowsOthers ? ip : name, signal)
    }
  }

  #seedsOf({ host }: Pod, addresses: readonly string[]): Seeds {
    const { seeds } = this.#plan
    if (seeds === 'name') return ['web']
    if (seeds === 'host names') return [...new Set(addresses)].map((ip) => HOST_PREFIX + ip)
    return seeds === 'function' ? async () => (await host.resolve('web')).map(formatIp) : addresses
  }

  async #start(one: Starter): Promise<void> {
    const { lookupMs, outageMs } = this.#plan
    const { name, ip, hasWrongKey, calls, waitMs } = one
    const pod = this.#create(name, ip, hasWrongKey ? WRONG_KEY : RIGHT_KEY)
    one.pod = pod
    this.#scheduleBlock(pod, one.block)
    const resolve = pod.host.resolve.bind(pod.host)
    pod.host.resolve = async (...query) => {
      if (lookupMs) await sleep(pod, lookupMs)
      if (this.#isOut('no DNS') || this.#isOut('no network')) throw new Error('the name server is down')
      return resolve(...query)
    }
    pod.on('warning', ({ message }) => {
      if (this.#isCalm()) this.fail(`${name} warns without a fault: ${message}`)
    })
    const join = (options?: JoinOptions): Promise<boolean> => this.#join(one, pod, options)
    const later = (step: () => unknown): Promise<unknown> => sleep(pod, waitMs).then(step)
    if (calls === 'join') await join()
    else if (calls === 'join twice') await Promise.all([join(), later(() => join())])
    else if (calls === 'start, then join') await pod.start().then(() => later(() => join()))
    else if (calls === 'join, then leave') await Promise.all([join(), later(() => pod.leave())])
    else if (calls === 'required') await join({ required: true })
    else if (calls === 'required, then join') await join({ required: true }).then((isIn) => isIn || join())
    else if (calls === 'required until it works') {
      while (!(await join({ required: true })) && this.#now < outageMs + 20_000) await sleep(pod, 2000)
    } else {
      const limit = new AbortController()
      void later(() => limit.abort(new Error('enough')))
      if (!(await join({ signal: limit.signal })) && calls === 'abort, then join') await join()
    }
    one.doneAt = this.#now
  }

  /** Returns false if `join` rejects. */
  async #join(one: Starter, pod: Pod, options: JoinOptions = {}): Promise<boolean> {
    const { seeds, outageMs, deadSeed } = this.#plan
    const { name } = one
    const calledAt = this.#now
    const ips =
      seeds === 'two running members'
        ? this.#oldIps.slice(0, 2)
        : [...this.#oldIps, ...this.#starters.map(({ ip }) => ip)]
    this.#log(name, `joins ${Object.keys(options)}`)
    const error = await pod.join(this.#seedsOf(pod, deadSeed ? [...ips, DEAD_SEED] : ips), options).then(
      () => undefined,
      (reason: Error) => reason,
    )
    this.#log(name, error ? `rejects: ${error.message}` : 'resolves')
    one.hasRejected = error !== undefined
    one.gotJoinError ||= error instanceof JoinError
    if (this.#now - calledAt > 100_000) this.fail(`the join of ${name} took too long`)
    if (pod.status !== 'running' && error === undefined) return true
    const mustFind = !one.hasWrongKey && this.#staying.length > 0 && calledAt >= outageMs && !this.#isExcused(one)
    if (error === undefined) {
      if (mustFind && !this.#knowsCluster(pod)) this.fail(`the join of ${name} resolved without the cluster`)
      if (options.required && !pod.isReady) this.fail(`${name} isn't ready after a required join`)

      // A blocked process isn't checked, so we record now whether it's ready.
      this.#check(one)
      if (one.block?.from === 'after join') this.#blockOnce(pod, one.block)
    } else if (error instanceof JoinError ? mustFind || !options.required : error !== options.signal?.reason) {
      this.fail(`the join of ${name} rejected: ${error.message}`)
    }
    return error === undefined
  }

  /** Runs after each step of the simulation. */
  #check(one: Starter): void {
    const { pod, name } = one
    const now = this.#now
    if (pod?.status !== 'running') return
    if (pod.loop.isPaused) {
      one.listedAt = undefined
    } else if (one.readyAt !== undefined) {
      if (!pod.isReady) this.fail(`${name} is no longer ready`)
    } else if (pod.isReady) {
      one.readyAt = now
      this.#log(name, `is ready, with ${pod.size} members`)
      if (!this.#knowsCluster(pod) && !this.#isExcused(one)) this.fail(`${name} is ready without the cluster`)
    } else if (now >= (one.checkedAt ?? 0) + (pod.size > 1 ? 1 : 200)) {
      one.checkedAt = now // `isOwner` schedules a step, so calling it after each one would stop the clock.
      if (JOBS.some((job) => pod.isOwner(job))) this.fail(`${name} owns a key before it's ready`)
      const isListed = now > this.#silenceEndsAt() && this.#inCluster().some((peer) => lists(peer, pod))
      one.listedAt = isListed ? (one.listedAt ?? now) : undefined
      if (now - (one.listedAt ?? now) > 3000) this.fail(`peers count on ${name}, which isn't ready`)
    }
  }

  /** Returns what's still wrong. At the end, that has to be nothing. */
  #unsettled(): string[] {
    const members = this.#inCluster()
    const problems = this.#starters.flatMap(({ name, ip, pod, doneAt, readyAt, hasWrongKey, hasRejected }) => {
      if (doneAt === undefined) return [`a call of ${name} hasn't settled`]
      const mayWait = hasWrongKey || pod?.status === 'closed' || (hasRejected && members.length === 0)
      return readyAt === undefined && !mayWait && !this.#knowsOfLastingFault(ip) ? [`${name} isn't ready`] : []
    })
    const isOne = members.every((one) => one.size === members.length && members.every((other) => lists(one, other)))
    if (isOne) return problems

    const split = `there are member lists of ${members.map(({ size }) => size)} members`
    if (this.#plan.lastingFault === undefined) return [...problems, split]

    const isReported = this.#starters.every(({ ip, pod }) => !pod?.isReady || this.#knowsOfLastingFault(ip))
    return isReported ? problems : [...problems, `${split}, and a machine got no warning`]
  }

  /** Whether there's a lasting fault, and a newcomer that's still running at `ip` got a warning or an error. */
  #knowsOfLastingFault(ip: string): boolean {
    if (this.#plan.lastingFault === undefined) return false

    const running = this.#starters.filter((one) => one.ip === ip && one.pod?.status === 'running')
    return running.some(({ pod, gotJoinError }) => gotJoinError || pod?.warnings.length)
  }

  /** A member that keeps searching is watched for longer than it would wait before it starts a cluster. */
  #isOver(): boolean {
    const lastAt = Math.max(this.#silenceEndsAt(), ...this.#starters.map(({ doneAt }) => doneAt ?? this.#now))
    const isSearching = this.#starters.some(({ pod, readyAt }) => pod?.status === 'running' && readyAt === undefined)
    return this.#now - lastAt > (this.#unsettled().length > 0 ? 90_000 : isSearching ? 25_000 : 0)
  }

  #inCluster(): Pod[] {
    const joined = this.#starters.flatMap(({ pod, hasWrongKey }) => (pod?.isReady && !hasWrongKey ? [pod] : []))
    return [...this.#staying, ...joined]
  }

  /** A member that has just been blocked for seconds may have been declared dead, so a newcomer needn't know it. */
  #knowsCluster(pod: Pod): boolean {
    const mayBeDead = (old: Pod): boolean => this.#blockedMsSince(old, this.#now - 10_000) > 2000
    return this.#staying.every((old) => pod.member(old.local.name) !== undefined || mayBeDead(old))
  }

  /** For how much of the time since `sinceMs` a member has been blocked. */
  #blockedMsSince(pod: Pod, sinceMs: number): number {
    const block = this.#blocks.get(pod)
    if (block === undefined) return 0
    return Math.max(0, Math.min(block.untilMs, this.#now) - Math.max(block.fromMs, sinceMs))
  }

  /**
   * Returns true if a newcomer with the same key had to give up on the cluster, because of the network or because the
   * running seeds hung. This one may then have joined a second cluster.
   */
  #isExcused({ hasWrongKey }: Starter): boolean {
    const { seeds, hasRange, outage, outageMs, lastingFault } = this.#plan
    if (lastingFault !== undefined) return true

    const alike = this.#starters.filter((one) => one.hasWrongKey === hasWrongKey)
    const firstStartAt = Math.min(...alike.map(({ atMs }) => atMs))
    const seedIps = seeds === 'two running members' ? this.#oldIps.slice(0, 2) : this.#oldIps
    const runningSeeds = this.#staying.filter(({ local }) => seedIps.includes(local.host))
    const hungSeeds = runningSeeds.filter((pod) => this.#blockedMsSince(pod, firstStartAt) > LONG_SILENCE_MS)
    if (hungSeeds.length === runningSeeds.length) return true

    // Without TCP, only an ack reveals the cluster. A newcomer pings one port of each machine, whose process may hang.
    const mayGetNoAck = hasWrongKey || (hasRange && hungSeeds.length > 0)
    const isSilent = outage === 'no network' || outage === 'cut' || (outage === 'no TCP' && mayGetNoAck)
    const hasWaited = outageMs - firstStartAt > LONG_SILENCE_MS

    // The last connection attempt can time out over 3 s after the outage, or after a seed's block that outlasts it.
    const givesUpBy = this.#silenceEndsAt(hungSeeds) + 3600
    return isSilent && hasWaited && alike.some(({ readyAt }) => readyAt !== undefined && readyAt < givesUpBy)
  }

  #isCalm(): boolean {
    const { outage, lastingFault, lossRatio, deadSeed, restart, running, newcomers } = this.#plan
    const hasFault = outage || lastingFault || lossRatio || deadSeed || restart || this.#blocks.size > 0
    return !hasFault && !newcomers.some((one) => one.hasWrongKey) && running.length > 0
  }

  #log(name: string, text: string): void {
    this.world.simulation.transcript.log(name, text)
  }
}

/** A timer of the application, which can't fire while its process is blocked. */
function sleep({ host: { clock } }: Pod, ms: number): Promise<void> {
  return new Promise((resolve) => clock.wakeAt(clock.now() + ms, resolve))
}

function lists(observer: Pod, { local }: Pod): boolean {
  const member = observer.member(local.name)
  return member?.state === 'alive' && member.address === local.address
}
