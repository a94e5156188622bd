// The broken promises of a run, and how many runs had each kind.
const CATEGORIES = ['wrong or late member events', 'warnings', 'tasks that ran twice', 'other broken promises'] as const

export interface Problem {
  readonly category: (typeof CATEGORIES)[number]
  readonly text: string
}

export class ProblemCounts {
  readonly #runs: (readonly Problem['category'][])[] = []
  /** Each documented limit, once for each run that has met it. */
  readonly limits: string[] = []

  /** Counts a run, and prints its problems with the command that replays it. */
  add(problems: readonly Problem[], title: string, replay: string): void {
    this.#runs.push(problems.map(({ category }) => category))
    if (problems.length === 0) return
    console.log(`FAILED: ${title}`)
    for (const { text } of problems) console.log(`  ${text}`)
    console.log(`  replay: ${replay}`)
  }

  /** Prints the counts, and returns the exit code. */
  report(): number {
    const runs = this.#runs
    for (const category of CATEGORIES)
      console.log(`runs with ${category}: ${runs.filter((run) => run.includes(category)).length}`)
    for (const limit of new Set(this.limits))
      console.log(`runs in which ${limit} (a known limit): ${this.limits.filter((one) => one === limit).length}`)
    const failed = runs.filter((run) => run.length > 0).length
    const { user, system } = process.cpuUsage()
    console.log(`${runs.length} runs, ${failed} failed, ${Math.round((user + system) / 1e6)} s of CPU`)
    return failed > 0 || runs.length === 0 ? 1 : 0
  }
}
