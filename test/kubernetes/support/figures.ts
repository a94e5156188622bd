// Turns the reports and requests of a period into figures, and has the assertions that the scenarios share.
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import type { Load } from './load.ts'
import { JOBS, type Reports, TICK_MS } from './reports.ts'

/** One second's worth of runs. A job that's due just as it changes owner can be missed or run twice. */
const TOLERATED_RUNS = (JOBS.length * 1000) / TICK_MS

export interface Period {
  readonly begin: number
  readonly end: number
}

type Counts = Record<string, number>

/** How many tasks ran in two processes at the same time, and the longest overlap. */
interface Overlap {
  readonly keys: number
  readonly longestMs: number
}

export interface Figures {
  readonly seconds: number
  /** Counts runs. `longestGapMs` is the longest time for which one job didn't run. */
  readonly jobs: { due: number; missed: number; doubled: number; longestGapMs: number }
  /** `failed` counts by kind of request and error. */
  readonly requests: { sent: number; failed: Counts; slowestMs: number }
  readonly tasksTwice: Overlap
  readonly events: Counts
  /** Counts by code. */
  readonly warnings: Counts
}

/** A time during which a process ran a task. */
interface TaskRun extends Period {
  readonly key: string
  readonly pod: string
  readonly isRunning: boolean
}

export function figuresOf(reports: Reports, load: Load, period: Period): Figures {
  const isDuring = ({ at }: { at: number }): boolean => at >= period.begin && at <= period.end
  const requests = load.outcomes.filter(({ sentAt, doneAt }) => doneAt >= period.begin && sentAt <= period.end)
  const events = reports.of(['member-join', 'member-suspect', 'member-dead', 'member-left']).filter(isDuring)
  const warnings = reports.of('warning').filter(isDuring)
  return {
    seconds: Math.round((period.end - period.begin) / 1000),
    jobs: countRuns(reports, period),
    requests: {
      sent: requests.length,
      failed: tally(requests.flatMap(({ kind, failure }) => (failure === undefined ? [] : `${kind} ${failure}`))),
      slowestMs: longest(requests.map(({ sentAt, doneAt }) => doneAt - sentAt)),
    },
    tasksTwice: overlapOf(taskRunsOf(reports), period),
    events: tally(events.map(({ type }) => type)),
    warnings: tally(warnings.map(({ text }) => /^rollcall: ([a-z-]+):/.exec(text)?.[1] ?? 'other')),
  }
}

/** A run lasts until its `task-stop`, or until the process's last report. */
export function taskRunsOf(reports: Reports): TaskRun[] {
  const lastSeen = new Map(reports.all.map(({ instance, at }) => [instance, at]))
  const changes = reports.of(['task-start', 'task-stop'])
  return changes.flatMap(({ type, instance, pod, key, at }, index) => {
    if (type !== 'task-start') return []
    const stop = changes.slice(index + 1).find((later) => later.instance === instance && later.key === key)
    return { key, pod, begin: at, end: stop?.at ?? lastSeen.get(instance)!, isRunning: stop === undefined }
  })
}

/** Formats a value as one line. */
export function format(value: unknown): string {
  return inspect(value, { depth: null, breakLength: Number.POSITIVE_INFINITY, compact: true })
}

/** Fails with the problem and the figures behind it. */
export function check(isRight: boolean, problem: string, figures: unknown): asserts isRight {
  assert.ok(isRight, `${problem}: ${format(figures)}`)
}

/** Neither the service's clients nor its jobs noticed anything. */
export function assertUndisturbed(figures: Figures): void {
  const { jobs, requests } = figures
  check(jobs.missed + jobs.doubled <= TOLERATED_RUNS, `over ${TOLERATED_RUNS} runs were missed or doubled`, figures)
  check(requests.sent > 0 && Object.keys(requests.failed).length === 0, 'requests failed, or none were sent', figures)
}

/** The service may have been down, but it never ran as two clusters. */
export function assertNoSplitBrain(figures: Figures): void {
  check(figures.jobs.doubled <= TOLERATED_RUNS, `over ${TOLERATED_RUNS} runs were doubled`, figures)
}

function countRuns(reports: Reports, { begin, end }: Period): Figures['jobs'] {
  // A job fails in a broken release, so that run counts as missed.
  const ticks = reports.of('tick', begin).filter(({ isBroken }) => !isBroken)
  const runs = tally(ticks.flatMap(({ tick, jobs }) => jobs.map((job) => `${tick} ${job}`)))
  const result = { due: 0, missed: 0, doubled: 0, longestGapMs: 0 }
  for (const job of JOBS) {
    let gapMs = 0
    for (let tick = Math.ceil(begin / TICK_MS); tick < end / TICK_MS; tick++) {
      const count = runs[`${tick} ${job}`] ?? 0
      result.due++
      if (count === 0) result.missed++
      if (count > 1) result.doubled++
      gapMs = count === 0 ? gapMs + TICK_MS : 0
      result.longestGapMs = Math.max(result.longestGapMs, gapMs)
    }
  }
  return result
}

function overlapOf(runs: readonly TaskRun[], { begin, end }: Period): Overlap {
  const overlaps = runs.flatMap((one, index) =>
    runs.slice(0, index).flatMap((other) => {
      const ms = Math.min(one.end, other.end, end) - Math.max(one.begin, other.begin, begin)
      return one.key === other.key && ms > 0 ? { key: one.key, ms } : []
    }),
  )
  return { keys: new Set(overlaps.map(({ key }) => key)).size, longestMs: longest(overlaps.map(({ ms }) => ms)) }
}

function tally(items: readonly string[]): Counts {
  const counts: Counts = {}
  for (const item of items) counts[item] = (counts[item] ?? 0) + 1
  return counts
}

function longest(durations: readonly number[]): number {
  return Math.max(0, ...durations)
}
