// The broken promises of a run, and how many runs had each kind.
import type { Instance } from './instance.ts'

const CATEGORIES = ['wrong or late member events', 'warnings', 'tasks that ran twice', 'other broken promises'] as const

export interface Problem {
  readonly category: (typeof CATEGORIES)[number]
  readonly text: string
  /** Who had the problem, and which peer it's about. */
  readonly observer?: Instance
  readonly subject?: Instance | undefined
}

/** Recognizes a known limit: a newcomer lists a member that has already left, because only leavers responded to its
 *  join, with stale lists (docs/reference/limits.md). The newcomer then reports the leave late or as a death, and may
 *  warn about the leaver. */
function isKnownLimit({ category, observer, subject }: Problem): boolean {
  if (category !== 'wrong or late member events' && category !== 'warnings') return false
  if (observer === undefined || subject?.stoppedAt === undefined || subject.exitedAt === undefined) return false
  return observer.startedAt >= subject.stoppedAt && observer.startedAt <= subject.exitedAt
}

/** Returns the problems that fail a run. */
export function failuresIn(problems: readonly Problem[]): Problem[] {
  return problems.filter((problem) => !isKnownLimit(problem))
}

export class ProblemCounts {
  readonly #runs: { failures: readonly Problem['category'][]; known: readonly Problem['category'][] }[] = []

  /** Counts a run, and prints its problems with the command that replays it. */
  add(problems: readonly Problem[], title: string, replay: string): void {
    const categoriesOf = (some: readonly Problem[]) => some.map(({ category }) => category)
    const failures = failuresIn(problems)
    this.#runs.push({ failures: categoriesOf(failures), known: categoriesOf(problems.filter(isKnownLimit)) })
    if (problems.length === 0) return
    console.log(`${failures.length > 0 ? 'FAILED' : 'known limit'}: ${title}`)
    for (const { text } of failures.length > 0 ? failures : problems) console.log(`  ${text}`)
    console.log(`  replay: ${replay}`)
  }

  /** Prints the counts, and returns the exit code. */
  report(): number {
    const runs = this.#runs
    const print = (title: string, ...cells: unknown[]) =>
      console.log(title.padEnd(30) + cells.map((cell) => `${cell}`.padStart(13)).join(''))
    print('runs with', 'failures', 'known limit')
    for (const category of CATEGORIES) {
      const count = (column: 'failures' | 'known') => runs.filter((run) => run[column].includes(category)).length
      print(category, count('failures'), count('known'))
    }
    const failed = runs.filter(({ failures }) => failures.length > 0).length
    const { user, system } = process.cpuUsage()
    console.log(`${runs.length} runs, ${failed} failed, ${Math.round((user + system) / 1e6)} s of CPU`)
    return failed > 0 || runs.length === 0 ? 1 : 0
  }
}
