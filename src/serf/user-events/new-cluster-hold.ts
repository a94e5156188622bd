// Two members that start a cluster together may be the restarted seeds of an older one. Their event clocks start from
// 1 again, so the older members would ignore their events as too old. But those members soon call, and their push/pull
// advances our clock. So a new cluster holds its user events for a moment, and they get Lamport times that everyone
// accepts.

/** The members of an older cluster call their seeds within this time (membership/join/rounds/round-schedule.ts). */
const HOLD_MS = 1000

export class NewClusterHold {
  #endsAt = Number.NEGATIVE_INFINITY

  /** This member sends no new event before this time. */
  get endsAt(): number {
    return this.#endsAt
  }

  /** Call this if this member's first peer was searching for a cluster too, so that the two have started one. */
  clusterStarted(now: number): void {
    this.#endsAt = now + HOLD_MS
  }

  /** Ends the hold, because a short leave could be over before it. */
  leaveBegan(): void {
    this.#endsAt = Number.NEGATIVE_INFINITY
  }
}
