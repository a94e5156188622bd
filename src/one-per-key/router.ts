// Finds the member to send a request to. This is only a guess, and safety doesn't depend on it: a member that gets a
// request for a key it can't serve refuses it, and names a better member if it knows one.
import { ClosedError } from '../base/errors.ts'
import { isReady } from '../membership/readiness.ts'
import type { Member } from '../serf/members.ts'
import type { Kind } from './kind.ts'

/** For how many keys a member remembers that they aren't on their owner. */
const MAX_HINTS = 10_000

/** A refused request's next destination: the name of a member, or '' to try again later. */
export type Redirect = string

/** What a member with objects knows about a key. */
export interface LocalKeys {
  has(key: string): boolean
  listedOn(key: string): string | undefined
}

export class Router {
  readonly #kind: Kind
  readonly #local: LocalKeys | undefined
  readonly #hints = new Map<string, string>()
  #peers: readonly Member[] = []

  /** @param local absent if this member has no objects */
  constructor(kind: Kind, local: LocalKeys | undefined) {
    this.#kind = kind
    this.#local = local
    kind.watchPeers((peers) => {
      this.#peers = peers
    })
  }

  /** Calls `attempt` with one member after another, until it resolves to true. Gives up once `isOver` is true.
   *  @throws ClosedError if this member closes, or if it's leaving and no other one can open the key */
  async reach(key: string, attempt: (to: string) => Promise<true | Redirect>, isOver: () => boolean): Promise<void> {
    let to = this.#hints.get(key) ?? this.locate(key)
    for (let count = 0; !isOver(); count++) {
      const result = this.isReachable(to) ? await attempt(to) : ''
      if (result === true) return count === 0 ? undefined : this.#remember(key, to)
      const wasHint = this.#hints.delete(key)
      const isLast = this.#kind.cluster.status === 'leaving' && !this.#peers.some(opensKeys)
      if (isLast && result === '' && !wasHint) throw new ClosedError('this instance is leaving, and no other is ready')
      // While members disagree, they can redirect to each other.
      const isPrompt = count < 2 && (result !== '' || wasHint)
      if (!isPrompt && !(await this.#kind.backOff(count >> 1))) throw new ClosedError()
      to = result || this.locate(key)
    }
  }

  /** Returns the member that's known to have a key, or else the one that would open it, or ''. */
  locate(key: string): Redirect {
    if (this.#kind.cluster.status === 'idle') return ''
    const self = this.#local === undefined ? [] : [this.#kind.cluster.local]
    const known = this.#local?.has(key) ? self[0]?.name : this.#local?.listedOn(key)
    if (known !== undefined) return known
    const ready = [...(this.#kind.cluster.isReady ? self : []), ...this.#peers.filter(opensKeys)]
    // If nobody is ready, any member with objects can find out where the key is.
    const candidates = [ready, self, this.#peers].find(({ length }) => length > 0) ?? []
    return this.#kind.ownerOf(key, candidates)?.name ?? ''
  }

  /** Requests for a suspect wait, because those that were sent to it can't be sent again if it turns out to be dead. */
  isReachable(name: string): boolean {
    if (name === '' || this.#kind.cluster.status === 'closed') return false
    return (
      name === this.#kind.cluster.local.name ||
      this.#peers.some((each) => each.name === name && each.state !== 'suspect')
    )
  }

  #remember(key: string, name: string): void {
    if (name === this.locate(key)) return
    if (this.#hints.size >= MAX_HINTS) this.#hints.clear()
    this.#hints.set(key, name)
  }
}

function opensKeys({ state, tags }: Member): boolean {
  return state !== 'leaving' && isReady(tags)
}
