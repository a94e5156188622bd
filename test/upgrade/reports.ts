// What the processes of main.ts report, and which reports show a problem.
//
// The times in docs/reference/limits.md assume that no process hangs. So each process reports when its event loop has
// stalled, and what a stall can cause doesn't count around that time. The checks in main.ts count at any speed.

export interface View {
  readonly address: string
  /** The peers that `watch` lists. */
  readonly peers: readonly string[]
  /** The jobs that run in this process. */
  readonly running: readonly string[]
  /** All owners of each key, in failover order. */
  readonly owners: Readonly<Record<string, readonly string[]>>
}

export type Report = { readonly at: number; readonly by: string } & (
  | { readonly type: 'view'; readonly view: View }
  | { readonly type: 'stall'; readonly since: number }
  | { readonly type: 'problem'; readonly code: string; readonly text: string }
  | { readonly type: 'left' }
  | { readonly type: TextType; readonly text: string }
)
export type TextType = 'member' | 'response' | 'event-sent' | 'event-received' | 'start' | 'stop' | 'rotated'

/** Twice the "about half a second after one has joined" of limits.md. */
const MAX_TWICE_MS = 1000
/** The longest that limits.md lets a new owner wait for the previous one. */
const MAX_STOPPED_MS = 5000
/** How long the cluster gets to recover from a stall. */
const RECOVERY_MS = 5000
const CAUSED_BY_STALLS =
  /^(timing|member-suspect|owners-unknown|task-failed|join-failed|\w+-unreachable|ERR_(TRANSPORT|TIMEOUT|KEYRING))$/

interface Problem {
  readonly since: number
  readonly at: number
  readonly code: string
  readonly text: string
}

/** Returns the problems up to the time `until`, and how many more a stall can explain. */
export function problemsOf(reports: readonly Report[], until: number): { problems: string[]; excused: number } {
  const stalls = reports.filter((report) => report.type === 'stall')
  const reported = reports
    .filter((report) => report.type === 'problem')
    .map(({ at, by, code, text }) => ({ since: at, at, code, text: `${by}: ${text}` }))
  const all = [...reported, ...jobProblems(reports)].filter(({ at }) => at <= until)
  const isExcused = ({ since, at, code }: Problem): boolean =>
    CAUSED_BY_STALLS.test(code) && stalls.some((stall) => stall.since <= at && since <= stall.at + RECOVERY_MS)
  const problems = all.filter((problem) => !isExcused(problem)).map(({ text }) => text)
  return { problems: [...new Set(problems)], excused: all.length - problems.length }
}

/** Finds the times in which a job ran twice, or not at all, for too long. */
function* jobProblems(reports: readonly Report[]): Generator<Problem> {
  const jobs = new Map<string, { runners: string[]; since: number }>()
  for (const report of reports.filter(({ type }) => type === 'start' || type === 'stop').sort((a, b) => a.at - b.at)) {
    const { type, at, by, text: job } = report as Report & { text: string }
    const { runners, since } = jobs.get(job) ?? { runners: [], since: at }
    const where = runners.length === 0 ? 'nowhere' : `on ${runners.join(' and ')}`
    if (runners.length !== 1 && at - since > (runners.length === 0 ? MAX_STOPPED_MS : MAX_TWICE_MS))
      yield { since, at, code: 'timing', text: `${job} ran ${where} for ${Math.round(at - since)} ms` }
    jobs.set(job, { runners: type === 'start' ? [...runners, by] : runners.filter((one) => one !== by), since: at })
  }
}
