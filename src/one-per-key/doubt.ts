// After a long pause, or while it's cut off from the cluster, a member may have been declared dead without knowing it.
// So it neither serves nor saves its objects until it has greeted its peers, whose responses say whether they have
// taken over (rule 4 in directory.ts).

import type { Kind } from './kind.ts'
import type { Holder } from './lists.ts'

export interface DoubtSetup {
  /** The names of this member and its peers. It's the same array for as long as they don't change. */
  roster(): readonly string[]
  /** The roster when this member was last able to open keys, if it ever was. */
  servedWith(): readonly string[] | undefined
  /** The token that each peer has sent last. */
  tokens(): readonly unknown[]
  /** Resolves to each peer's token, to `null` if it doesn't list this member, or to `undefined` if it wasn't reached. */
  greetAll(): Promise<unknown[]>
}

interface State {
  readonly since: number
  /** The longest pause since then. Back to 0 once a peer from before it has answered. */
  pausedMs: number
  /** The tokens from before that pause. A peer that still has the same one has known this member throughout. */
  readonly tokens: readonly unknown[]
  /** True if this member only lacks a quorum, and every peer that hasn't left is still answering. */
  maySave: boolean
}

export class Doubt {
  readonly #kind: Kind
  readonly #holder: Holder
  readonly #setup: DoubtSetup
  #state: State | undefined

  constructor(kind: Kind, holder: Holder, setup: DoubtSetup) {
    this.#kind = kind
    this.#holder = holder
    this.#setup = setup
    this.#kind.points.onPause((lengthMs) => void this.#resolve(lengthMs))
  }

  mayServe(): boolean {
    const knowsOwners = this.#knowsOwners()
    if (!knowsOwners && this.#state === undefined) void this.#resolve(0)
    return knowsOwners && this.#state === undefined
  }

  /** Also true for the last members of a cluster that's shutting down, although they have lost their quorum. */
  maySave(): boolean {
    return this.mayServe() || this.#state?.maySave === true
  }

  /** Whether the doubt has lasted long enough for peers to declare this member dead. */
  mayBeReplaced(): boolean {
    return this.#state?.maySave === false && this.#kind.now() - this.#state.since > this.#kind.points.suspicionMs
  }

  /** Greets the peers again and again, until the doubt is resolved or another pause restarts it. */
  async #resolve(pausedMs: number): Promise<void> {
    const { roster, servedWith, tokens, greetAll } = this.#setup
    if (servedWith() === undefined) return
    const state: State = {
      since: Math.min(this.#state?.since ?? Number.POSITIVE_INFINITY, this.#kind.now() - pausedMs),
      pausedMs: Math.max(this.#state?.pausedMs ?? 0, pausedMs),
      tokens: this.#state?.pausedMs ? this.#state.tokens : tokens(),
      maySave: false,
    }
    this.#state = state
    for (let attempt = 0; await this.#kind.backOff(attempt); attempt++) {
      const [knewOwners, greeted] = [this.#knowsOwners(), roster()]
      const answers = await greetAll()
      if (this.#state !== state) return
      const heard = answers.filter((answer) => typeof answer === 'number')
      // Waiting for every peer would let one broken link keep all objects here unavailable.
      const isConclusive = greeted === roster() && !answers.includes(null) && 2 * heard.length >= answers.length
      if (state.tokens.length === 0 || heard.some((token) => state.tokens.includes(token))) state.pausedMs = 0
      if (isConclusive && state.pausedMs > this.#kind.points.suspicionMs)
        this.#holder.dropAll(
          'this process hung, and the peers that may have saved newer data in the meantime are no longer running',
        )
      if (isConclusive && knewOwners && this.#knowsOwners()) {
        this.#state = undefined
        return
      }
      state.maySave = isConclusive && heard.length === answers.length && !this.#hasLostPeers()
    }
  }

  /** False right after a pause, and while this member is cut off or has no quorum. */
  #knowsOwners(): boolean {
    return this.#kind.points.knowsOwners(this.#kind.tags)
  }

  /** Whether a peer has been declared dead since this member last served. It may be serving behind a partition. */
  #hasLostPeers(): boolean {
    const { servedWith, roster } = this.#setup
    return (servedWith() ?? []).some(
      (name) => !roster().includes(name) && this.#kind.cluster.member(name)?.state !== 'left',
    )
  }
}
