// Exponential backoff for everything that waits here. All waiters share one timer, because there can be thousands.
import { EXTENSIONS } from '../membership/extensions.ts'
import type { Membership } from '../membership/membership.ts'

const TICK_MS = 20
/** The longest wait is 16 ticks, about a third of a second. */
const MAX_DOUBLINGS = 4

export class Backoff {
  readonly #cluster: Membership
  #tick: Promise<void> | undefined
  #endTick = (): void => {}

  constructor(cluster: Membership) {
    this.#cluster = cluster
    cluster[EXTENSIONS].onClose(() => cluster.status === 'closed' && this.#endTick())
  }

  /** Resolves to true when it's time for the next attempt, or to false as soon as the member has closed.
   *  @param attempt counts from 0 */
  async wait(attempt = 0): Promise<boolean> {
    const isOpen = (): boolean => this.#cluster.status !== 'closed'
    for (let ticks = 2 ** Math.min(attempt, MAX_DOUBLINGS); ticks > 0 && isOpen(); ticks--) await this.#nextTick()
    return isOpen()
  }

  #nextTick(): Promise<void> {
    this.#tick ??= new Promise((resolve) => {
      this.#endTick = () => {
        this.#tick = undefined
        resolve()
      }
      this.#cluster[EXTENSIONS].after(TICK_MS, this.#endTick)
    })
    return this.#tick
  }
}
