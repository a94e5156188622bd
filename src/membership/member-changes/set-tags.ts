// Keeps the local member's tags, and gossips each change. The application changes its tags with `membership.setTags`,
// and readiness.ts changes the reserved `READY_TAG`.
import { ClosedError, SizeError } from '../../base/errors.ts'
import { READY_TAG, type Tags } from '../../serf/members.ts'
import type { Serf } from '../../serf/serf.ts'
import { encodeTags } from '../../wire/messages/tags.ts'
import type { Context } from '../context.ts'
import { MAX_TAG_BYTES } from '../options.ts'
import { type GivenTags, readTags } from '../values/tags.ts'
import { gossipChange } from './gossip-change.ts'

export class OwnTags {
  readonly #context: Context
  #tags: Tags
  #firstRole: string | undefined

  constructor(context: Context) {
    this.#context = context
    this.#tags = context.options.tags
  }

  /**
   * The first value that this member announced for its `role` tag. `ownersWithOwnRole` uses it to notice that this
   * member has switched to a role that no peer has. Alone in that role, this member would own every key, while the
   * peers in its first role own the same keys. So it gets no keys in that case.
   */
  get firstRole(): string | undefined {
    return this.#firstRole
  }

  /** Returns the tags to announce when this member starts, and remembers their `role` as `firstRole`. */
  start(): Tags {
    this.#firstRole = this.#tags.role
    return this.#tags
  }

  /**
   * Merges `changes` into the tags, where `null` or an unset value removes a tag. Resolves once the new tags have been
   * gossiped.
   * @param isIgnored if true, `changes` is validated but not applied. `setTags` sets this while the member is leaving
   * @throws OptionsError, SizeError synchronously, not as a rejection
   */
  change(changes: Readonly<Record<string, GivenTags[string] | null>>, isIgnored = false): Promise<void> {
    const entries = Object.entries({ ...this.#tags, ...changes }).filter(([, value]) => value !== null)
    const tags = readTags(Object.fromEntries(entries))
    checkSize(tags)

    if (isIgnored || this.#context.status === 'closed') return Promise.resolve()
    this.#tags = tags
    return this.#send()
  }

  async #send(): Promise<void> {
    try {
      if (this.#context.serf === undefined) {
        const { starting } = this.#context
        // This member hasn't started, and isn't starting, so it can't gossip. It announces the tags when it starts.
        if (starting === undefined) return
        await starting
      }

      await gossipChange(this.#context, 'the tags were updated locally', (serf, done) => this.#announce(serf, done))
    } catch (error) {
      // The `Membership` can close while this call waits. The caller can't foresee that, so we ignore a `ClosedError`.
      if (!(error instanceof ClosedError)) throw error
    }
  }

  /** Hands the current tags to the protocol, which calls `done` once it has gossiped them. */
  #announce(serf: Serf, done: () => void): void {
    // Once this member has sent its leave message, it no longer announces changes to its tags.
    if (serf.hasLeft) {
      done()
      return
    }

    const tags = this.#tags
    this.#firstRole ??= tags.role
    const changesReadiness = tags[READY_TAG] !== serf.view.members.get(serf.local.name)?.unready
    serf.setTags(tags, done)

    // A change of readiness moves keys to other owners. Those keys have two owners or none until every peer knows about
    // the change. So besides gossiping the change, we tell the peers directly.
    if (changesReadiness) serf.swim.notifyPeers()
  }
}

/** @throws SizeError if the application's tags exceed `MAX_TAG_BYTES`. The reserved `READY_TAG` doesn't count */
function checkSize(tags: Tags): void {
  const { [READY_TAG]: _, ...applicationTags } = tags
  const { length } = encodeTags(applicationTags)
  if (length > MAX_TAG_BYTES) throw new SizeError('tag data', length, MAX_TAG_BYTES)
}
