// Checks what a service sees on an ordinary day: some processes are busy, and some are restarted. No key is without an
// owner for long, and no user event is lost without a warning, also in each phase of a join.
import type { Membership } from '../../../src/membership/membership.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { InvariantError } from '../../checkers/invariants.ts'

const KEYS = Array.from({ length: 30 }, (_, number) => `key-${number}`)
/** The longest time without an owner that docs/guide/ownership.md names. */
const UNOWNED_MS = 10_000
/** After the start of a join, user events are sent at these times. */
const EVENTS_AFTER_MS = [20, 100, 500, 2000, 5000]

interface SentEvent {
  readonly name: string
  readonly sender: readonly [string, Membership]
  readonly atMs: number
  /** The members that were running at that time. Empty if `sendEvent` has returned false. */
  receivers: readonly (readonly [string, Membership])[]
}

export class ServiceChecks {
  readonly #cluster: Cluster
  readonly #sent: SentEvent[] = []
  readonly #unownedSince = new Map<string, number>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Checks that each key has an owner, with and without `partitions`. To be called regularly. */
  checkOwners(): void {
    const running = this.#running()
    for (const key of KEYS) {
      this.#checkOwner(
        key,
        running.some(([, membership]) => membership.isOwner(key)),
      )
      this.#checkOwner(
        `${key} with partitions`,
        running.some(([, membership]) => membership.partitions(KEYS).isOwner(key)),
      )
    }
  }

  /**
   * Calls `join`, which makes a restarted member join. Sends user events before, during and after the join, from this
   * member and from another one.
   */
  joins(name: string, join: () => Promise<unknown>): Promise<unknown> {
    const own = this.#cluster.member(name)
    this.#send(name, own)
    for (const ms of EVENTS_AFTER_MS) {
      this.#cluster.at(this.#cluster.now + ms, () => {
        this.#send(name, own)
        const other = this.#running().find(([running]) => running !== name)
        if (other !== undefined) this.#send(...other)
      })
    }
    return join()
  }

  /**
   * Checks that each event has reached all members that were running when it was sent, and none twice. Leaves out
   * members that have stopped since.
   */
  checkEvents(): void {
    const received = new Map<string, number>()
    for (const { type, observer, about } of this.#cluster.events) {
      const key = `${observer} ${about}`
      if (type === 'user-event') received.set(key, (received.get(key) ?? 0) + 1)
    }
    const isRunning = ([name, membership]: readonly [string, Membership]): boolean =>
      membership === this.#cluster.member(name) && membership.status === 'running'
    for (const { name, sender, atMs, receivers } of this.#sent) {
      if (!isRunning(sender)) continue
      for (const [receiver, membership] of receivers.filter(isRunning)) {
        const hasWarned = (membership.stats().warnings['events-missed'] ?? 0) > 0
        const times = received.get(`${receiver} ${name}`) ?? 0
        if (times === 1 || (times === 0 && hasWarned)) continue
        const detail = `${name} of ${sender[0]}, sent at ${Math.round(atMs)} ms, arrived ${times} times`
        throw new InvariantError('events-arrive', receiver, detail)
      }
    }
  }

  #checkOwner(key: string, hasOwner: boolean): void {
    const { now } = this.#cluster
    if (hasOwner) {
      this.#unownedSince.delete(key)
      return
    }

    const forMs = now - this.#unownedSince.getOrInsert(key, now)
    if (forMs > UNOWNED_MS) throw new InvariantError('keys-have-owners', '*', `${key} for ${Math.round(forMs)} ms`)
  }

  #send(sender: string, membership: Membership): void {
    if (membership.status !== 'running' || this.#cluster.host(sender).machine.loop.isPaused) return
    const name = `sent-${this.#sent.length}`
    const receivers = this.#running()
    const sent: SentEvent = { name, sender: [sender, membership], atMs: this.#cluster.now, receivers }
    this.#sent.push(sent)
    void membership.sendEvent(name).then((isAccepted) => {
      if (!isAccepted) sent.receivers = []
    })
  }

  #running(): (readonly [string, Membership])[] {
    return this.#cluster.names
      .map((name) => [name, this.#cluster.member(name)] as const)
      .filter(([, { status }]) => status === 'running')
  }
}
