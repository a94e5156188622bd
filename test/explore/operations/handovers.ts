// Sums up how tasks move between instances. An "overlap" is a time in which two instances run a key's task, and a "gap"
// is the time from the exit of its last run to its next start.
import { handoversOf, type TaskRun } from '../../support/sim/handovers.ts'

export interface Handovers {
  readonly speed: 'prompt' | 'slow'
  readonly overlapsMs: readonly number[]
  readonly gapsMs: readonly number[]
}

/** @param endedAt when the simulation ended, for the runs that hadn't exited by then */
export function overlapsAndGaps(runs: readonly TaskRun[], endedAt: number): Omit<Handovers, 'speed'> {
  const overlapsMs: number[] = []
  const gapsMs: number[] = []
  const endedRuns = runs.map((run) => ({ ...run, exitedAt: run.exitedAt ?? endedAt }))

  for (const { from, to, gapMs } of handoversOf(endedRuns)) {
    if (gapMs < 0) overlapsMs.push(Math.min(from.exitedAt, to.exitedAt) - to.startedAt)
    else gapsMs.push(gapMs)
  }
  return { overlapsMs, gapsMs }
}

/** Returns a line for prompt tasks and one for slow tasks, if any run had those. */
export function summaryOfHandovers(all: readonly Handovers[]): string[] {
  return (['prompt', 'slow'] as const).flatMap((speed) => {
    const runs = all.filter((run) => run.speed === speed)
    if (runs.length === 0) return []

    const overlaps = describeOverlaps(runs.flatMap(({ overlapsMs }) => overlapsMs))
    const gaps = describeGaps(runs.flatMap(({ gapsMs }) => gapsMs))
    return `${speed} tasks, in ${runs.length} runs: ${overlaps}, ${gaps}`
  })
}

function describeOverlaps(lengthsMs: readonly number[]): string {
  if (lengthsMs.length === 0) return '0 overlaps'
  return `${lengthsMs.length} overlaps (longest ${percentile(lengthsMs, 100)} ms)`
}

function describeGaps(lengthsMs: readonly number[]): string {
  if (lengthsMs.length === 0) return '0 gaps'
  return `${lengthsMs.length} gaps (median ${percentile(lengthsMs, 50)} ms, longest ${percentile(lengthsMs, 100)} ms)`
}

function percentile(values: readonly number[], percent: number): number {
  const sorted = values.toSorted((one, other) => one - other)
  return Math.round(sorted[Math.ceil((sorted.length * percent) / 100) - 1]!)
}
