// Checks through the public API what the docs promise while some members are busy:
//
//   member events     only a crashed peer is dead, and only one that was shut down has left. Both within 15 s
//   tasks             none runs twice or nowhere for long
//   broadcasts        none is lost, unless the recipient's accept queue is long and the sender warns
import type { Simulation } from '../../../src/sim/simulation.ts'
import type { Instance } from '../operations/instance.ts'
import type { Problem } from '../operations/problems.ts'
import { type Overload, TASKS } from './plans.ts'

const EVENTS = 'wrong or late member events'
const OTHER = 'other broken promises'

/** How long each of these may last: the time without overload, plus the turns in "Overload" of limits.md. */
const LIMITS = {
  'lists a peer that has exited': { ms: 15_000, turns: 0, category: EVENTS }, // if the fast path fails
  'lists a peer from an outdated seed': { ms: 60_000, turns: 0, category: EVENTS },
  "doesn't list a ready peer": { ms: 1000, turns: 10, category: EVENTS },
  "isn't ready": { ms: 5000, turns: 0, category: OTHER },
  'runs twice': { ms: 1000, turns: 10, category: 'tasks that ran twice' },
  'runs nowhere': { ms: 7000, turns: 20, category: OTHER },
} as const
/** No broadcast may be lost if its recipient can accept all its new senders within this time. */
const SHORT_QUEUE_MS = 20_000

type Lapse = [who: string, what: keyof typeof LIMITS, turnMs: number, about?: Instance]

interface View {
  readonly instance: Instance
  readonly isHub: boolean
  readonly turnMs: number
  readonly listed: Set<View>
  /** The peers that had exited before it started, but that a busy member still listed then. */
  readonly outdated: readonly Instance[]
  /** The broadcasts that it still has to handle, with their senders. */
  readonly expected: Map<number, View>
  readonly warnings: string[]
  readyAt?: number
}

export class OverloadChecks {
  readonly problems = new Map<string, Problem>()
  /** What has happened that only "Overload" in limits.md, or known-issues.md, allows. */
  readonly limits = new Set<string>()
  readonly #simulation: Simulation
  readonly #plan: Overload
  /** By the `number` of the instance. */
  readonly #views: View[] = []
  #lapsesSince = new Map<string, number>()
  #broadcasts = 0

  constructor(simulation: Simulation, plan: Overload) {
    this.#simulation = simulation
    this.#plan = plan
  }

  /**
   * Call this before the instance joins.
   * @param isHub true if it broadcasts to all members, and all broadcast to it
   * @param turnMs 0 unless it will be busy
   */
  observe(instance: Instance, isHub: boolean, turnMs: number): void {
    const { membership } = instance
    const outdated = this.#views
      .flatMap((seed) => (seed.turnMs > 0 ? [...seed.listed] : []))
      .flatMap((peer) => (peer.instance.exitedAt === undefined ? [] : peer.instance))
    const view: View = { instance, isHub, turnMs, outdated, listed: new Set(), expected: new Map(), warnings: [] }
    this.#views.push(view)
    if (isHub) void membership.setTags({ hub: 'yes' })
    for (const type of ['join', 'dead', 'left'] as const)
      membership.on(`member-${type}`, ({ member }) => {
        const peer = this.#views[Number(member.tags.instance)]!
        const { hasCrashed, stoppedAt } = peer.instance
        instance.log(`member-${type} ${peer.instance}`)
        if (type === 'join') view.listed.add(peer)
        else view.listed.delete(peer)
        const isTrue = { join: true, dead: hasCrashed, left: stoppedAt !== undefined }[type]
        if (!isTrue) this.#fail(EVENTS, `${instance} emits a false member-${type} about ${peer.instance}`)
      })
    membership.on('warning', ({ code, message }) => code === 'message-failed' && view.warnings.push(message))
    membership.onMessage('publish', (number: number) => void view.expected.delete(number))
  }

  broadcast({ number, isUp, membership }: Instance): void {
    if (!isUp || !membership.isReady) return
    const sender = this.#views[number]!
    const id = this.#broadcasts++
    const isSettled = ({ readyAt = Number.POSITIVE_INFINITY }: View): boolean => this.#simulation.now - readyAt >= 1000
    for (const view of this.#ready()) {
      if (!isSettled(sender) || !isSettled(view) || !(sender.isHub || view.isHub)) continue
      if (sender.turnMs > 0 && membership.member(view.instance.pod.name) === undefined)
        this.limits.add("a busy member's broadcast skipped a newcomer")
      else view.expected.set(id, sender)
    }
    void membership.sendToAll('publish', id, sender.isHub ? {} : { tags: { hub: 'yes' } })
  }

  /** Reports each lapse that has lasted for longer than its limit. Call this several times a second. */
  poll(): void {
    const { now } = this.#simulation
    for (const view of this.#views) if (view.instance.membership.isReady) view.readyAt ??= now
    const earlier = this.#lapsesSince
    this.#lapsesSince = new Map()
    for (const [who, what, turnMs, about] of [...this.#memberLapses(), ...this.#taskLapses()]) {
      const { ms, turns, category } = LIMITS[what]
      const limitMs = ms + turns * turnMs
      const text = `for over ${limitMs} ms: ${who} ${what}${about ? ` (${about})` : ''}`
      const since = earlier.get(text) ?? now
      this.#lapsesSince.set(text, since)
      if (Math.round(now - since) > limitMs) this.#fail(category, text)
    }
  }

  /** Call this once all broadcasts have had time to arrive. */
  checkBroadcasts(): void {
    const { joins, members, isConnected } = this.#plan
    const newSenders = isConnected ? joins : joins + members - 1
    for (const { instance, turnMs, expected } of this.#ready())
      for (const { instance: sender, warnings } of expected.values()) {
        const isExcused =
          newSenders * turnMs >= SHORT_QUEUE_MS &&
          warnings.some((text) => text.startsWith(`broadcasts to ${instance.pod.name} `))
        if (sender.isUp && !isExcused) this.#fail(OTHER, `${instance} has missed broadcasts from ${sender}`)
      }
  }

  *#memberLapses(): Generator<Lapse> {
    for (const { instance, readyAt } of this.#views)
      if (instance.isUp && readyAt === undefined) yield [`${instance}`, "isn't ready", 0]
    const ready = this.#ready()
    for (const { instance, listed, outdated, turnMs } of ready) {
      for (const { instance: peer } of listed)
        if (outdated.includes(peer)) {
          this.limits.add('a newcomer listed a peer that had exited')
          yield [`${instance}`, 'lists a peer from an outdated seed', turnMs, peer]
        } else if (peer.exitedAt !== undefined) yield [`${instance}`, 'lists a peer that has exited', turnMs, peer]
      for (const peer of ready)
        if (peer.instance !== instance && !listed.has(peer))
          yield [`${instance}`, "doesn't list a ready peer", turnMs, peer.instance]
    }
  }

  *#taskLapses(): Generator<Lapse> {
    for (const key of TASKS) {
      const count = this.#views.filter(({ instance }) => instance.runningTasks.has(key)).length
      if (count !== 1) yield [`task ${key}`, count > 1 ? 'runs twice' : 'runs nowhere', Math.max(...this.#plan.turnsMs)]
    }
  }

  #ready(): View[] {
    return this.#views.filter(({ instance, readyAt }) => instance.isUp && readyAt !== undefined)
  }

  runFailed(error: unknown): void {
    this.#fail('other broken promises', `the run failed: ${error}`)
  }

  #fail(category: Problem['category'], text: string): void {
    if (!this.problems.has(text)) this.#simulation.transcript.log('PROBLEM', text)
    this.problems.set(text, { category, text })
  }
}
