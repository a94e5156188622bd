// Measures what overload does to failure detection, broadcasts and singleton tasks, with real processes. Each round
// starts a cluster, overloads its oldest member or all of them, and crashes the newest. The load goes on until the
// cluster has recovered, or for `RECOVERY_MS`. The row with a CPU limit is skipped without root and cgroup v1.
//
// Use a quiet machine. If the longest turn is far above what a row asks for, the members were waiting for the CPU.
//
//   npm run bench bench/overload.ts                                  about 25 minutes
//   npm run bench -- bench/overload.ts --only turns-1,turns-2 --rounds 1 --seconds 60
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmdirSync } from 'node:fs'
import { connect } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { cgroupProblem, createCgroup, limitCpu } from './support/cgroup.ts'

const MEMBER = fileURLToPath(new URL('support/overload-member.js', import.meta.url))
const HTTP_CLIENTS = 50
const TASKS_PER_MEMBER = 4
const HEAP_MB = 128
const START_MS = 60_000
const RECOVERY_MS = 20_000
/** A broadcast counts as missed if it hasn't arrived this long after the load has stopped. */
const DRAIN_MS = 8000
/** The table says how many rounds took longer than this to detect the crash. */
const SLOW_MS = 2000

const DEFAULTS = {
  members: 4,
  /** Broadcasts a second from each member, but at most one in each turn of its event loop. */
  rate: 20,
  /**
   * How many members are overloaded, either by HTTP requests that each spin for `requestMs`, or by blocking
   * each turn of their event loop for `turnMs`.
   */
  busy: 0,
  requestMs: 0,
  turnMs: 0,
  /** The CPU limit of each member, or 0 for none. */
  cores: 0,
  /** Whether the crash comes from a memory leak, instead of SIGKILL. */
  leaks: false,
  /** How long the load runs before the crash. */
  seconds: 15,
  rounds: 5,
}
type Row = typeof DEFAULTS
const HEAP = { leaks: true, seconds: 1, rounds: 10 }
const ROWS: Record<string, Partial<Row> & { title: string }> = {
  idle: { title: 'Idle' },
  'one-saturated': { title: 'One saturated', members: 24, rate: 1, busy: 1, requestMs: 5 },
  'turns-1': { title: 'One with turns of 1 s', busy: 1, turnMs: 1000 },
  'turns-2': { title: 'One with turns of 2 s', busy: 1, turnMs: 2000 },
  'turns-3': { title: 'One with turns of 3 s', busy: 1, turnMs: 3000 },
  'all-turns': { title: 'All with turns of 2.5 s', busy: Infinity, turnMs: 2500 },
  'all-saturated': { title: 'All saturated, at a quarter of a core', busy: Infinity, requestMs: 1, cores: 0.25 },
  heap: { title: 'Heap limit, with broadcasts', ...HEAP },
  'heap-quiet': { title: 'Heap limit, without broadcasts', ...HEAP, rate: 0 },
}

/** What a member reports. The parent adds `exit`. */
type Report = { by: string; at: number } & (
  | { type: 'ready'; address: string; port: number }
  | { type: 'members'; names: string[] }
  | { type: 'member-suspect' | 'member-dead' | 'task-start' | 'task-stop'; about: string }
  | { type: 'counts'; sent: number; received: Record<string, number>; turnMs: number }
  | { type: 'exit' }
)

// A signal makes the current round throw, so that it still removes its cgroups.
const interrupt = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interrupt.abort())
const sleep = (ms: number) => setTimeout(ms, undefined, { signal: interrupt.signal })
const sum = (numbers: number[]) => numbers.reduce((total, number) => total + number, 0)

/** Waits until `isDone` returns true, and returns false after a timeout. */
async function until(isDone: () => unknown, timeoutMs: number): Promise<boolean> {
  const deadline = Date.now() + timeoutMs
  while (!isDone() && Date.now() < deadline) await sleep(50)
  return Boolean(isDone())
}

/** Sends one request after another until the server exits. Resolves with the first response. */
function startClient(port: number): Promise<unknown> {
  const request = () => void socket.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')
  const socket = connect(port, '127.0.0.1', request)
  socket.on('data', request).on('error', () => {})
  return once(socket, 'data')
}

/** One cluster, from its start until after the crash. */
class Round {
  readonly #row: Row
  readonly #names: string[]
  readonly #keys: string[]
  readonly #children = new Map<string, ChildProcess>()
  readonly #cgroups: string[] = []
  readonly #log: Report[] = []

  constructor(row: Row) {
    this.#row = row
    this.#names = Array.from({ length: row.members }, (_, index) => `m-${index}`)
    this.#keys = Array.from({ length: row.members * TASKS_PER_MEMBER }, (_, index) => `task-${index}`)
  }

  async run() {
    const [survivors, victim] = [this.#names.slice(0, -1), this.#names.at(-1)!]
    await this.#startCluster()
    const from = Date.now()
    await this.#startLoad()
    // The result depends on when in a probe interval or a turn the crash comes.
    await sleep(this.#row.seconds * 1000 + Math.random() * Math.max(1000, this.#row.turnMs))

    const healthyUntil = Date.now()
    if (this.#row.leaks) this.#send(victim, 'leak')
    else this.#children.get(victim)!.kill('SIGKILL')
    const exit = await this.#waitFor('exit', victim)
    const knownAt = () => Math.max(...survivors.map((name) => this.#knownAt(name, victim)))
    await until(() => knownAt() < Infinity && this.#eachTaskRunsOnce(), RECOVERY_MS)
    const isFalse = ({ about, at }: { about: string; at: number }) =>
      at >= from && (about !== victim || at < healthyUntil)
    const underLoad = {
      knownMs: Math.max(0, knownAt() - exit.at),
      suspect: this.#all('member-suspect').filter(isFalse).length,
      dead: this.#all('member-dead').filter(isFalse).length,
      twice: this.#longestPeriod(from, (copies) => copies > 1),
      nowhere: this.#longestPeriod(from, (copies) => copies === 0),
    }

    for (const name of survivors) this.#send(name, 'stop')
    for (const name of survivors) await this.#waitFor('counts', name)
    await until(() => this.#counts(survivors).missed === 0, DRAIN_MS)
    return { ...underLoad, ...this.#counts(survivors) }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#children.values()].map((child) => child.kill('SIGKILL') && once(child, 'exit')))
    for (const cgroup of this.#cgroups) rmdirSync(cgroup)
  }

  async #startCluster(): Promise<void> {
    const seeds: string[] = []
    for (const name of this.#names) {
      const setup = JSON.stringify({ name, seeds, keys: this.#keys })
      const command = [process.execPath, `--max-old-space-size=${HEAP_MB}`, MEMBER, setup]
      // A core dump would keep the sockets of a crashed process open.
      const child = spawn('sh', ['-c', 'ulimit -c 0; exec "$@"', 'sh', ...command], {
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      })
      child.on('message', (report: Report) => this.#log.push(report))
      child.on('exit', () => this.#log.push({ type: 'exit', by: name, at: Date.now() }))
      this.#children.set(name, child)
      seeds.push((await this.#waitFor('ready', name)).address)
    }
    const listsAll = (name: string) => this.#all('members', name).at(-1)?.names.length === this.#names.length
    const hasSettled = () => this.#names.every(listsAll) && this.#eachTaskRunsOnce()
    // The task columns would show nothing if the overloaded member or the one that crashes had no task.
    for (const name of [this.#names[0]!, this.#names.at(-1)!]) await this.#waitFor('task-start', name)
    if (!(await until(hasSettled, START_MS))) throw new Error(`the cluster didn't settle within ${START_MS} ms`)
  }

  async #startLoad(): Promise<void> {
    const { busy, cores, requestMs, turnMs } = this.#row
    for (const [name, child] of this.#children) {
      this.#send(name, 'start')
      if (cores === 0) continue
      this.#cgroups.push(createCgroup())
      limitCpu(this.#cgroups.at(-1)!, child.pid!, cores)
    }
    for (const name of this.#names.slice(0, busy)) {
      const { port } = await this.#waitFor('ready', name)
      // Clients connect first, because a saturated server accepts only one connection in each turn.
      if (requestMs > 0) await Promise.all(Array.from({ length: HTTP_CLIENTS }, () => startClient(port)))
      await sleep(turnMs / this.#names.length) // or all turns would start together
      this.#send(name, 'overload')
    }
  }

  #send(name: string, command: 'start' | 'overload' | 'leak' | 'stop'): void {
    // If the member has exited, `#waitFor` says so.
    this.#children.get(name)!.send({ command, row: this.#row }, () => {})
  }

  #all<Type extends Report['type']>(type: Type, by?: string) {
    const reports = this.#log.filter((report) => report.type === type && (by === undefined || report.by === by))
    return reports as (Report & { type: Type })[]
  }

  async #waitFor<Type extends Report['type']>(type: Type, by: string) {
    await until(() => this.#all(type, by)[0] ?? this.#all('exit', by)[0], START_MS)
    const [report] = this.#all(type, by)
    if (report === undefined) throw new Error(`${by} exited or timed out before it reported "${type}"`)
    return report
  }

  /** When a member stopped listing the victim as alive or suspect, or `Infinity` if it still does. */
  #knownAt(name: string, victim: string): number {
    const lists = this.#all('members', name)
    return lists[lists.findLastIndex(({ names }) => names.includes(victim)) + 1]?.at ?? Infinity
  }

  #eachTaskRunsOnce(): boolean {
    return !this.#longestPeriod(0, (copies) => copies !== 1).isOngoing
  }

  /** The longest unbroken time since `from` in which any one task had the wrong number of running copies. */
  #longestPeriod(from: number, isWrong: (copies: number) => boolean) {
    const longest = { ms: 0, isOngoing: false }
    const log = this.#log.toSorted((one, other) => one.at - other.at)
    for (const key of this.#keys) {
      const running = new Set<string>()
      let since = isWrong(0) ? from : undefined
      for (const report of log) {
        if (since !== undefined) longest.ms = Math.max(longest.ms, report.at - since)
        if (report.type === 'task-start' && report.about === key) running.add(report.by)
        if (report.type === 'exit' || (report.type === 'task-stop' && report.about === key)) running.delete(report.by)
        since = isWrong(running.size) ? (since ?? Math.max(from, report.at)) : undefined
      }
      if (since === undefined) continue
      longest.ms = Math.max(longest.ms, Date.now() - since)
      longest.isOngoing = true
    }
    return longest
  }

  /** A survivor's broadcast is due at each other survivor, even at one that the sender took for dead. */
  #counts(survivors: string[]) {
    const counts = survivors.map((name) => this.#all('counts', name).at(-1)!)
    const due = sum(counts.map(({ sent }) => sent)) * (survivors.length - 1)
    const handled = counts.flatMap(({ by, received }) =>
      survivors.filter((sender) => sender !== by).map((sender) => received[sender] ?? 0),
    )
    return { due, missed: due - sum(handled), turnMs: Math.max(...counts.map(({ turnMs }) => turnMs)) }
  }
}

type Result = Awaited<ReturnType<Round['run']>>

const inSeconds = (ms: number) => (ms === Infinity ? `over ${RECOVERY_MS / 1000} s` : `${(ms / 1000).toFixed(2)} s`)
const total = (results: Result[], count: 'missed' | 'due') => sum(results.map((one) => one[count]))

/** The lowest and the highest value of the rounds, or just one if they look the same. */
function range(values: number[], format: (value: number) => string = String): string {
  const lowest = format(Math.min(...values))
  const highest = format(Math.max(...values))
  return lowest === highest ? lowest : `${lowest} to ${highest}`
}

function detection(results: Result[]): string {
  const times = results.map(({ knownMs }) => knownMs)
  const slow = times.filter((ms) => ms > SLOW_MS).length
  return `${range(times, inSeconds)} (${slow} of ${times.length} over ${SLOW_MS / 1000} s)`
}

/** A period that was still going on at the end of its round would have lasted longer. */
function durations(periods: Result['twice'][]): string {
  const times = periods.map(({ ms }) => ms)
  return periods.some(({ isOngoing }) => isOngoing) ? `${range(times, inSeconds)} or more` : range(times, inSeconds)
}

const COLUMNS: Record<string, (results: Result[]) => string | number> = {
  'Longest turn': (results) => inSeconds(Math.max(...results.map(({ turnMs }) => turnMs))),
  'All know of a crash': detection,
  'False suspect': (results) => range(results.map(({ suspect }) => suspect)),
  'False dead': (results) => range(results.map(({ dead }) => dead)),
  'Missed broadcasts': (results) => `${total(results, 'missed')} of ${total(results, 'due')}`,
  'A task ran twice': (results) => durations(results.map(({ twice }) => twice)),
  "A task didn't run": (results) => durations(results.map(({ nowhere }) => nowhere)),
}

async function measure(row: Row): Promise<(string | number)[]> {
  const problem = row.cores > 0 && cgroupProblem()
  if (problem) return [`skipped: ${problem}`]
  const results: Result[] = []
  while (results.length < row.rounds) {
    const round = new Round(row)
    results.push(await round.run().finally(() => round.close()))
  }
  return Object.values(COLUMNS).map((column) => column(results))
}

const { only, ...sizes } = parseArgs({
  options: {
    only: { type: 'string', default: Object.keys(ROWS).join() },
    members: { type: 'string' },
    rounds: { type: 'string' },
    seconds: { type: 'string' },
  },
}).values
const overrides = Object.fromEntries(Object.entries(sizes).map(([name, value]) => [name, Number(value)]))
const rows = only.split(',').map((name) => {
  const row = ROWS[name]
  if (row === undefined) throw new Error(`there's no row "${name}". Choose from ${Object.keys(ROWS).join(', ')}`)
  return { ...DEFAULTS, ...row, ...overrides }
})

const print = (cells: (string | number)[]) => console.log(`| ${cells.join(' | ')} |`)
const titles = ['Load', 'Members', ...Object.keys(COLUMNS)]
print(titles)
print(titles.map(() => '---'))
try {
  for (const row of rows) print([row.title, row.members, ...(await measure(row))])
} catch (error) {
  if (!interrupt.signal.aborted) throw error
  process.exitCode = 1
}
