// Notices that a listener for `owners-changed` keeps blocking the event loop.
//
// Such a block can get this member suspected, and a suspicion causes further events (unseen-moves.ts). So the listener
// would cause its own next call without end. We can't see who blocks, so we go by the pattern: events, each followed
// by a block. So we can also blame the listener for an overload that follows a few events, and a suspicion during that
// overload then causes no event.

/** A listener can await something before it blocks. We allow this long for that, and then forget the events. */
const LISTENER_MS = 30_000

/** A stall can follow an event by chance, so we blame the listener only from this many blocks on. */
const BLOCKS_TO_BLAME = 3

export class BlockingListener {
  #lastEventAt = Number.NEGATIVE_INFINITY
  /** How many of the recent events haven't been followed by a block of their own. */
  #eventsWithoutBlock = 0
  /** How many of the recent events have been. */
  #eventsWithBlock = 0

  eventEmitted(now: number): void {
    this.#forgetOldEvents(now)
    this.#lastEventAt = now
    this.#eventsWithoutBlock++
  }

  /** Records a block of the event loop, and returns its likely cause. */
  addBlock(beganAt: number): 'listener' | 'other' {
    this.#forgetOldEvents(beganAt)
    if (this.#eventsWithoutBlock === 0) return 'other'

    this.#eventsWithoutBlock--
    this.#eventsWithBlock++
    return this.#eventsWithBlock >= BLOCKS_TO_BLAME ? 'listener' : 'other'
  }

  #forgetOldEvents(now: number): void {
    if (now - this.#lastEventAt <= LISTENER_MS) return
    this.#eventsWithoutBlock = 0
    this.#eventsWithBlock = 0
  }
}
