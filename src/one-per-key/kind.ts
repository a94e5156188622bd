// A kind of object, such as `room`: what one call of `onePerKey` shares between its parts.
import type { WarningCode } from '../driver/warnings.ts'
import { EXTENSIONS, type ExtensionPoints } from '../membership/extensions.ts'
import type { Membership } from '../membership/membership.ts'
import { OBJECTS_TAG_PREFIX } from '../membership/options.ts'
import { highestScores } from '../membership/ownership/key-owner.ts'
import type { Member, Tags } from '../serf/members.ts'

const TICK_MS = 20
/** The longest backoff is 16 ticks, about a third of a second. */
const MAX_DOUBLINGS = 4

export class Kind {
  readonly name: string
  /** How messages refer to this kind. */
  readonly title: string
  /** The tag of the members that hold objects of this kind. */
  readonly tags: Tags
  readonly cluster: Membership
  readonly points: ExtensionPoints
  /** See `ObjectStats`. */
  readonly counts = { opened: 0, forwarded: 0, dropped: 0 }
  #tick: Promise<void> | undefined
  #endTick = (): void => {}

  constructor(name: string, cluster: Membership) {
    this.name = name
    this.title = `onePerKey ${JSON.stringify(name)}`
    this.tags = { [OBJECTS_TAG_PREFIX + name]: 'yes' }
    this.cluster = cluster
    this.points = cluster[EXTENSIONS]
    this.points.onClose(() => cluster.status === 'closed' && this.#endTick())
  }

  now(): number {
    return this.points.clock.now()
  }

  warn(problem: string, code: WarningCode = 'object-failed'): void {
    this.points.warn(code, `${this.title}: ${problem}`)
  }

  /** Whether another member may have objects of this kind. A suspect keeps them until it's declared dead. */
  isPeer(member: Member | undefined): boolean {
    if (member === undefined || member.isSelf || member.state === 'dead' || member.state === 'left') return false
    return OBJECTS_TAG_PREFIX + this.name in member.tags
  }

  /** Calls `changed` with the peers, now and whenever the members change. */
  watchPeers(changed: (peers: readonly Member[]) => void): void {
    const update = (): void => changed(this.cluster.members({ state: 'all' }).filter((member) => this.isPeer(member)))
    this.cluster.on('members-changed', update)
    if (this.cluster.status === 'running') update()
  }

  /** Returns the member that ranks highest for a key. */
  ownerOf(key: string, members: readonly Member[]): Member | undefined {
    return highestScores(`${this.name}:${key}`, members, 1)[0]
  }

  /** Resolves to true when it's time for the next attempt, or to false as soon as the member has closed. All waiters
   *  share one timer, because there can be thousands.
   *  @param attempt counts from 0 */
  async backOff(attempt = 0): Promise<boolean> {
    const isOpen = (): boolean => this.cluster.status !== 'closed'
    for (let ticks = 2 ** Math.min(attempt, MAX_DOUBLINGS); ticks > 0 && isOpen(); ticks--) {
      this.#tick ??= new Promise((resolve) => {
        this.#endTick = () => {
          this.#tick = undefined
          resolve()
        }
        this.points.after(TICK_MS, this.#endTick)
      })
      await this.#tick
    }
    return isOpen()
  }
}

/** Quotes a key for a log line. */
export function quote(key: string): string {
  return JSON.stringify(key.slice(0, 100))
}
