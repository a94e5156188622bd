// Checks "User events" of limits.md: an instance emits each event since its start once, and no earlier one.
import type { UserEvent } from '../../../src/index.ts'
import type { Simulation } from '../../../src/sim/simulation.ts'
import type { Instance } from './instance.ts'
import type { RestartOfAll } from './restart-of-all.ts'

/** Gossip has no ages, so an instance can emit an event that's still being gossiped when it starts. */
const GOSSIP_MS = 1000
/**
 * In a restart of all, gossip lasts longer. A member with a single peer needs up to 8 rounds of 200 ms for its
 * retransmits, and each new process that gets the event gossips it anew. So gossip can last as long as the restart: about
 * 3 seconds for a leave, and up to a second for the platform to stop and start the processes.
 */
const RESTART_GOSSIP_MS = 4000
/** How long an event can take to get into the snapshot: a quarter second, plus the write. */
const SNAPSHOT_MS = 300

interface SentEvent {
  readonly sender: Instance
  /** The instances that were running when the event was sent. */
  readonly recipients: readonly Instance[]
  readonly emittedAt: Map<Instance, number>
  /** When gossip began. `undefined` while the sender has no peer to gossip it to. */
  gossipedAt: number | undefined
  /** When it has to be everywhere, if a restart of all may delay it beyond the usual limit. */
  readonly lateDueAt: number | undefined
}

export class UserEventChecks {
  readonly #simulation: Simulation
  readonly #fail: (text: string) => void
  readonly #countLimit: (limit: string) => void
  readonly #instances: Instance[] = []
  /** By the number that's the event's payload. */
  readonly #sent: SentEvent[] = []

  constructor(simulation: Simulation, fail: (text: string) => void, countLimit: (limit: string) => void) {
    this.#simulation = simulation
    this.#fail = fail
    this.#countLimit = countLimit
  }

  /** Call this before the instance joins. */
  observe(instance: Instance): void {
    this.#instances.push(instance)
    instance.membership.on('user-event', (event) => this.#checkEmitted(instance, event))
    instance.membership.on('member-join', () => {
      for (const event of this.#sent) if (event.sender === instance) event.gossipedAt ??= this.#simulation.now
    })
  }

  /** Sends an event. The ready instances take turns. */
  send(restart: RestartOfAll | undefined): void {
    const recipients = this.#instances.filter(({ isUp, membership }) => isUp && membership.status === 'running')
    const ready = recipients.filter(({ membership }) => membership.isReady)
    if (ready.length === 0) return

    const number = this.#sent.length
    const sender = ready[number % ready.length]!
    const hasPeer = sender.membership.members({ state: 'alive' }).length > 1
    const gossipedAt = hasPeer ? this.#simulation.now : undefined
    const limitMs = restart?.eventLimitMs(sender, recipients)
    const lateDueAt = limitMs === undefined ? undefined : this.#simulation.now + limitMs
    this.#sent.push({ sender, recipients, emittedAt: new Map(), gossipedAt, lateDueAt })
    sender.log(`sends user event ${number}`)
    // Only gossip carries `coalesce`, so the flag marks an event from a restart of all that hasn't come by push/pull.
    void sender.membership.sendEvent('news', number, { coalesce: restart !== undefined })
  }

  /** Yields each instance that still has to emit an event, with the number of that event. */
  *missing(): Generator<[Instance, number]> {
    for (const [number, event] of this.#sent.entries()) {
      const lacking = event.recipients.filter((instance) => instance.isUp && !event.emittedAt.has(instance))
      if (lacking.length === 0 || isGone(event)) continue
      for (const instance of lacking) yield [instance, number]
    }
  }

  /** See `SentEvent.lateDueAt`. */
  lateDueAt(number: number): number | undefined {
    return this.#sent[number]!.lateDueAt
  }

  #checkEmitted(instance: Instance, { payload, coalesce: isGossipFromRestart }: UserEvent): void {
    const number = payload as number
    const event = this.#sent[number]!
    const { now } = this.#simulation
    if (event.emittedAt.has(instance)) this.#fail(`${instance} emits user event ${number} twice`)

    const earlyMs = Math.ceil(instance.startedAt - (event.gossipedAt ?? now))
    if (earlyMs > GOSSIP_MS && !mayCatchUp(instance, event)) {
      if (isGossipFromRestart && earlyMs <= RESTART_GOSSIP_MS)
        this.#countLimit('gossip brings an event from before a start')
      else this.#fail(`${instance} emits user event ${number}, which was sent ${earlyMs} ms before its start`)
    }
    event.emittedAt.set(instance, now)
  }
}

/** Whether the event's sender was killed, and no instance that has the event is left to pass it on. */
function isGone({ sender, emittedAt }: SentEvent): boolean {
  return sender.hasCrashed && [...emittedAt.keys()].every(({ isUp }) => !isUp)
}

/** With a snapshot, an instance gets the events that its predecessor has missed, or had no time to save. */
function mayCatchUp({ hasSnapshot, pod }: Instance, { emittedAt }: SentEvent): boolean {
  if (!hasSnapshot) return false

  const [predecessor, at] = [...emittedAt].find(([instance]) => instance.pod === pod) ?? []
  return predecessor === undefined || (predecessor.hasCrashed && predecessor.exitedAt! - at! <= SNAPSHOT_MS)
}
