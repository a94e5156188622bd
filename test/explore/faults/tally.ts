// Sums up the outcomes of many trials: how often each fault has happened and had an effect, and how long the members
// needed to agree. Also formats trials for printing.
import type { Trial } from './plans.ts'
import type { Outcome } from './run.ts'

/** The names of all faults that plans.ts can generate. Each must happen in a long list of seeds. */
const ALL_FAULTS: readonly string[] = [
  ...['killed', 'unplugged'].map((how) => `crash: ${how}`),
  ...['kept', 'lost', 'kept, without seeds'].map((disk) => `restart: disk ${disk}`),
  ...['all', 'packets'].flatMap((cuts) => ['one way', 'both ways'].map((ways) => `cut: ${cuts}, ${ways}`)),
  ...['all', 'packets'].flatMap((cuts) => ['in', 'out', 'both'].map((side) => `isolate: ${cuts}, ${side}`)),
  ...['full', 'read-only', 'sync', 'stuck'].map((fault) => `disk: ${fault}`),
  ...['refused', 'closed', 'all'].map((rejects) => `proxy: ${rejects}`),
  ...['leave', 'pause', 'lag', 'slow', 'busy', 'drift', 'partition', 'loss', 'duplication', 'reordering', 'latency'],
  ...['mtu', 'force-leave', 'tags', 'event', 'query', 'small buffers', 'neighbours'],
]

/** All effects on traffic, timers and disks. Each must occur in a long list of seeds. */
const ALL_EFFECTS: readonly string[] = [
  ...['duplicated', 'reordered', 'refused', 'resent', 'held', 'lagged', 'slowed', 'late', 'drifted'],
  ...['cut', 'loss', 'host-down', 'too-big', 'no-listener', 'buffer-full'].map((why) => `dropped: ${why}`),
  ...['full', 'read-only', 'sync', 'stuck'].map((fault) => `disk: ${fault}`),
]

export class TrialCounts {
  runs = 0
  readonly #counts = new Map<string, number>()
  readonly #effects = new Map<string, number>()
  readonly #agreedMs: number[] = []

  add({ counts, effects, agreedAfterMs }: Outcome): void {
    this.runs++
    for (const [what, times] of counts) this.#counts.set(what, (this.#counts.get(what) ?? 0) + times)
    for (const [what, times] of effects) this.#effects.set(what, (this.#effects.get(what) ?? 0) + times)
    if (agreedAfterMs !== undefined) this.#agreedMs.push(agreedAfterMs)
  }

  /** Returns the faults that have never happened, and the effects that have never occurred. */
  missing(): readonly string[] {
    return [
      ...ALL_FAULTS.filter((what) => (this.#counts.get(what) ?? 0) === 0),
      ...ALL_EFFECTS.filter((what) => (this.#effects.get(what) ?? 0) === 0),
    ]
  }

  /**
   * Returns a quantile of the virtual milliseconds until agreement; a `share` of 0.5 gives the median. Returns
   * `undefined` if the members have not agreed in any trial.
   */
  agreedMs(share: number): number | undefined {
    const sorted = this.#agreedMs.toSorted((left, right) => left - right)
    return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)]
  }

  toString(): string {
    const seconds = (share: number): string => {
      const ms = this.agreedMs(share)
      return ms === undefined ? 'never' : (ms / 1000).toFixed(1)
    }
    const listed = (counts: ReadonlyMap<string, number>): string =>
      [...counts]
        .filter(([, times]) => times > 0)
        .sort(byName)
        .map(([what, times]) => `  ${what.padEnd(34)} ${times}`)
        .join('\n')
    return [
      `${this.runs} trials with these faults:`,
      listed(this.#counts),
      'packets, TCP segments, timers and writes that the faults have affected:',
      listed(this.#effects),
      `virtual seconds from the end of the faults until all members agreed: median ${seconds(0.5)}, 99 % ${seconds(0.99)}, longest ${seconds(1)}`,
    ].join('\n')
  }
}

function byName([left]: [string, number], [right]: [string, number]): number {
  return left < right ? -1 : 1
}

/** Formats a trial as JSON, with one fault per line. */
export function formatTrial(trial: Trial): string {
  const { faults, ...rest } = trial
  const lines = faults.map((fault) => `    ${JSON.stringify(fault)}`)
  return `{ ${JSON.stringify(rest).slice(1, -1)}, "faults": [\n${lines.join(',\n')}\n] }`
}
