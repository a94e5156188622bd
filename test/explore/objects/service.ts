// The service that each member runs in a trial with objects. An object is a list of message ids.
import type { Membership } from '../../../src/membership/membership.ts'
import { type OnePerKey, onePerKey } from '../../../src/one-per-key/one-per-key.ts'
import type { ServiceSetup } from '../../../src/sim/cluster.ts'
import type { Copy, Ledger, Owner } from './ledger.ts'

const LEAVE_MS = 60_000
/** The share of calls that take up to their longest time. */
const SLOW_SHARE = 0.05

/** The longest time that each function of the service can take. */
export interface Durations {
  readonly openMs: number
  readonly handlerMs: number
  readonly saveMs: number
}

export class Service implements Owner {
  readonly name: string
  readonly membership: Membership
  readonly objects: OnePerKey<Copy, undefined, { add(copy: Copy, id: number): Promise<void> }>
  hasCrashed = false
  isExcluded = false
  hasJoined = false
  isLeaving = false
  isPaused = false
  readonly #sleeps = new Set<Promise<void>>()

  constructor({ name, membership, clock, random }: ServiceSetup, ledger: Ledger, durations: Durations) {
    this.name = name
    this.membership = membership
    const work = async (usualMs: number, longestMs: number): Promise<void> => {
      const sleep = clock.sleep(random.fraction() * (random.fraction() < SLOW_SHARE ? longestMs : usualMs))
      this.#sleeps.add(sleep)
      await sleep
      this.#sleeps.delete(sleep)
    }
    this.objects = onePerKey(membership, 'list', {
      open: async (key, signal) => {
        const copy = ledger.open(key, this, signal)
        await work(50, durations.openMs)
        return copy
      },
      save: async (copy) => {
        const complete = ledger.save(copy)
        await work(200, durations.saveMs)
        complete()
      },
      close: (copy) => ledger.close(copy),
      messages: {
        add: async (copy: Copy, id: number) => {
          ledger.handle(copy, id)
          if (random.fraction() < 0.1) await work(200, durations.handlerMs)
          if (ledger.change(copy, id)) return
          void this.objects.evict(copy.key, { save: false, only: copy })
          throw Object.assign(new Error('another instance has opened this key since'), { status: 409 })
        },
      },
    })
  }

  get isRunning(): boolean {
    return !this.hasCrashed && this.membership.status !== 'closed'
  }

  /** Waits for the service's own timers too, so that any timer that's left is rollcall's. */
  async close(): Promise<void> {
    await this.membership.leave({ timeoutMs: LEAVE_MS })
    while (this.#sleeps.size > 0) await Promise.all(this.#sleeps)
  }
}
