// Stands in for the `Membership` of a member named `a`, in virtual time. The test plays its peers, so it can choose the
// exact order of events, which a simulated cluster would only hit by chance.
import { EXTENSIONS } from '../../../src/membership/extensions.ts'
import type { Membership } from '../../../src/membership/membership.ts'
import { highestScores } from '../../../src/membership/ownership/key-owner.ts'
import { Kind } from '../../../src/one-per-key/kind.ts'
import type { Member, MemberState, Tags } from '../../../src/serf/members.ts'
import { Schedule } from '../../../src/sim/time/schedule.ts'
import { takeTurns } from '../../../src/sim/time/turns.ts'

export const SUSPICION_MS = 4000
export const PENDING = Symbol('pending')

export const never = (): Promise<never> => new Promise(() => {})

/** Returns a function that tells a promise's value, its error, or `PENDING`. */
export function watch(promise: Promise<unknown>): () => unknown {
  let outcome: unknown = PENDING
  const settle = (value: unknown): void => {
    outcome = value
  }
  promise.then(settle, settle)
  return () => outcome
}

/** Returns a key for which the members rank in this order, such as `bac`. */
export function keyFor(ranking: string, prefix = 'k'): string {
  const members = [...ranking].map((name) => ({ name }))
  for (let number = 0; ; number++)
    if (highestScores(`room:${prefix}${number}`, members, members.length).every((each, at) => each === members[at]))
      return `${prefix}${number}`
}

export class Stage {
  readonly kind: Kind
  readonly warnings: string[] = []
  status = 'running'
  isReady = true
  knowsOwners = true
  /** Gets each request that `a` sends, and returns the response. */
  respond: (to: string, payload: never, timeoutMs: number) => unknown = never
  readonly #schedule = new Schedule()
  readonly #timers = new Map<unknown, () => void>()
  readonly #members = new Map<string, Member>()
  readonly #listeners = new Map<string, ((...values: unknown[]) => unknown)[]>()

  /** @param peers one letter each */
  constructor(peers = '') {
    for (const name of `a${peers}`) this.set(name, 'alive')
    const on = (name: string, listener: () => unknown): unknown =>
      this.#listeners.set(name, [...(this.#listeners.get(name) ?? []), listener])
    const send = async (to: string, _name: string, payload: never, timeoutMs: number) =>
      this.respond(to, payload, timeoutMs)
    let random = 1000
    const points = {
      clock: { now: () => this.now },
      suspicionMs: SUSPICION_MS,
      schedule: (key: string, delayMs: number, task: () => void) => this.#after(delayMs, task, key),
      after: (delayMs: number, task: () => void) => this.#after(delayMs, task, {}),
      warn: (code: string, message: string) => this.warnings.push(`${code}: ${message}`),
      random: () => ++random,
      knowsOwners: () => this.knowsOwners,
      sendControl: send,
      onLeave: (listener: () => unknown) => on('leave', listener),
      onClose: (listener: () => unknown) => on('close', listener),
      onPause: (listener: () => unknown) => on('pause', listener),
    }
    const cluster = {
      [EXTENSIONS]: points,
      local: this.#members.get('a'),
      member: (name: string) => this.#members.get(name),
      members: (filter?: object) =>
        [...this.#members.values()].filter(({ state }) => filter || (state !== 'dead' && state !== 'left')),
      on,
      onMessage: on,
      send: (to: string, name: string, payload: never, options: { timeoutMs: number }) =>
        send(to, name, payload, options.timeoutMs),
    }
    Object.defineProperties(cluster, { status: { get: () => this.status }, isReady: { get: () => this.isReady } })
    this.kind = new Kind('room', cluster as unknown as Membership)
  }

  get now(): number {
    return this.#schedule.now
  }

  /** Adds or changes a member. By default, it holds objects. */
  set(name: string, state: MemberState, tags: Tags = { 'keys:room': 'yes' }): void {
    this.#members.set(name, { name, state, tags, isSelf: name === 'a' } as Member)
    this.emit('members-changed')
  }

  /** Calls the listeners of `leave`, `close`, `pause` or a message, and returns the result of the last one. */
  emit(name: string, ...values: unknown[]): unknown {
    return (this.#listeners.get(name) ?? []).map((listener) => listener(...values)).at(-1)
  }

  close(): void {
    this.status = 'closed'
    for (const cancel of this.#timers.values()) cancel()
    this.emit('close', 'closed')
  }

  async run(ms = 0): Promise<void> {
    const endsAt = this.now + ms
    await takeTurns(() => (this.#schedule.next() ?? endsAt + 1) <= endsAt && this.#schedule.step())
    this.#schedule.skipTo(endsAt)
  }

  /** Lets time pass, and returns what has become of a promise. */
  async outcome(promise: unknown, ms = 0): Promise<unknown> {
    const outcome = watch(Promise.resolve(promise))
    await this.run(ms)
    return outcome()
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#schedule.at(this.now + ms, resolve))
  }

  #after(delayMs: number, task: () => void, key: unknown): () => void {
    this.#timers.get(key)?.()
    if (this.status === 'closed') return () => {}
    const timer = this.#schedule.at(this.now + Math.max(0, delayMs), task)
    const cancel = (): void => void this.#schedule.cancel(timer)
    this.#timers.set(key, cancel)
    return cancel
  }
}
