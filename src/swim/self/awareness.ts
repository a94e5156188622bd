// Local health awareness (Lifeguard §IV-A). The health score shows whether this member itself has a problem. The score
// rises after a failed probe with missing nacks, after a local pause, after a late ack, and when this member has to
// refute. It falls with each successful probe. The higher the score, the more time this member gives others to ack.
// Differs (D-19): we count late acks, and stretch the probe timeout by the score. memberlist does neither.
// We also don't count a refutation in our first probe interval (own-incarnation.ts).

/** The health score: 0 is healthy, `maxMultiplier - 1` is the worst. */
export class Awareness {
  readonly #maxScore: number
  #score = 0

  constructor(maxMultiplier: number) {
    this.#maxScore = maxMultiplier - 1
  }

  get score(): number {
    return this.#score
  }

  /** Adds `delta` to the score, which stays within its bounds. */
  apply(delta: number): void {
    this.#score = Math.max(0, Math.min(this.#maxScore, this.#score + delta))
  }

  /** Stretches a timeout by the score: it stays the same at 0, doubles at 1, triples at 2, and so on. */
  scale(ms: number): number {
    return ms * (this.#score + 1)
  }
}
