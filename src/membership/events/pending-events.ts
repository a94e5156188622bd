// Some events come from a timer, a moment after their cause: the initial joins of a new `member-join` listener,
// and `owners-changed`. The simulator's `settle` waits for those, and asks here which are pending.
import type { Wiring } from '../wiring.ts'

/** The parts of each `Membership`, which are private to it otherwise. */
const wirings = new WeakMap<object, Wiring>()

export function trackPendingEvents(membership: object, wiring: Wiring): void {
  wirings.set(membership, wiring)
}

/**
 * Returns a function that checks whether the events that are pending now have been emitted. Later ones don't count,
 * because a loop around `on` and `off` always has another listener that waits for its initial joins.
 */
export function pendingEventsCheck(membership: object): () => boolean {
  // To try a rollout, a test can put the `Membership` of another build into the simulator.
  const wiring = wirings.get(membership)
  if (wiring === undefined) return () => true

  const { events } = wiring.context
  const awaited = new Set(events.listenersAwaitingJoins)
  const haveJoinsArrived = (): boolean => !events.listenersAwaitingJoins.some((listener) => awaited.has(listener))
  const haveOwnersChanged = wiring.ownership.checks.pendingEventsCheck()
  return () => haveJoinsArrived() && haveOwnersChanged()
}
