// Compares the cost of joining with Serf's, in two ways. Needs Linux, root, `go`, `ip` and `iptables`.
//
// 1. Separate processes, as in production: each member starts with a cold JIT compiler. They have a secret key, and
//    join in batches. Measures the processor time per member.
// 2. One process: all members join the first one at the same time, without a secret key. They share one JIT compiler,
//    so the processor time is lower than in production. Measures the time and processor time until all know all, and
//    what the first ten seconds cost. The exit code is 2 if rollcall takes more of either until all know all, in any
//    trial.
//
//   npm run bench bench/join.ts                                32 processes, then 100 members in one; 5 trials of each
//   npm run bench -- bench/join.ts --members 0 --trials 3      only separate processes
//   npm run bench -- bench/join.ts --processes 0 --members 50  only one process
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { builtPeers, goMissing } from '../test/interop/support/build.ts'
import { lacksNamespaces, Network, type Place } from '../test/support/netns.ts'
import { BATCH, Cluster, type Kind } from './support/cluster.ts'
import { countTraffic, readCounts, readCpuMs } from './support/counters.ts'

const SECONDS = 10
const SEPARATE_COLUMNS = ['until all know all', `until ${SECONDS} s later`, 'including startup']
const SHARED_COLUMNS = [
  'all know all, ms',
  'CPU until then, ms',
  `CPU in ${SECONDS} s, ms`,
  'UDP packets',
  'TCP packets',
]

/** The value of each column, for rollcall and for Serf. */
interface Trial {
  readonly ours: readonly number[]
  readonly theirs: readonly number[]
}

const { values } = parseArgs({
  options: {
    processes: { type: 'string', default: '32' },
    members: { type: 'string', default: '100' },
    trials: { type: 'string', default: '5' },
  },
})
const lacks = goMissing() ?? (await lacksNamespaces())
if (lacks !== undefined) throw new Error(`bench/join.ts cannot run here: ${lacks}`)

if (Number(values.processes) > 0) {
  console.log(`# ${values.processes} separate processes that join ${BATCH} at a time: CPU per member, ms`)
  await compare(SEPARATE_COLUMNS, measureSeparateProcesses)
}

if (Number(values.members) > 0) {
  console.log(`# ${values.members} members in one process that join at the same time: totals`)
  const trials = await compare(SHARED_COLUMNS, measureOneProcess)
  if (!trials.every(agreesAsCheaplyAsSerf)) process.exitCode = 2
}

/** Measures Serf and rollcall in turn, and prints the table. */
async function compare(columns: readonly string[], measure: (kind: Kind) => Promise<number[]>): Promise<Trial[]> {
  const trials: Trial[] = []
  print('', columns)
  for (let trial = 1; trial <= Number(values.trials); trial++) {
    const theirs = await measure('go')
    const ours = await measure('node')
    trials.push({ ours, theirs })
    print(`${trial}: Serf`, theirs)
    print(`${trial}: rollcall`, ours)
  }

  const theirMedians = columns.map((_, column) => median(trials.map(({ theirs }) => theirs[column]!)))
  const ourMedians = columns.map((_, column) => median(trials.map(({ ours }) => ours[column]!)))
  const ratios = ourMedians.map((ours, column) => (ours / theirMedians[column]!).toFixed(2))
  print('median: Serf', theirMedians)
  print('median: rollcall', ourMedians)
  print('ratio of medians', ratios)
  return trials
}

/**
 * Returns the value of each of `SEPARATE_COLUMNS`. Each column includes the one before it, and only the last includes
 * what a process used before its join, such as loading Node.js.
 */
async function measureSeparateProcesses(kind: Kind): Promise<number[]> {
  const members = Number(values.processes)
  const cluster = await Cluster.start({ kind, members, secretKey: randomBytes(32).toString('base64') })
  try {
    const agreedCpuMs = readCpuMs(cluster.pids)
    await sleep(SECONDS * 1000)
    const finalCpuMs = readCpuMs(cluster.pids)

    const totals = [agreedCpuMs - cluster.startupCpuMs, finalCpuMs - cluster.startupCpuMs, finalCpuMs]
    return totals.map((total) => Math.round(total / members))
  } finally {
    await cluster.stop()
  }
}

/** Returns the value of each of `SHARED_COLUMNS`. The first two are infinite if the members didn't agree in time. */
async function measureOneProcess(kind: Kind): Promise<number[]> {
  const command = await crowdCommand(kind)
  const network = await Network.make(1)
  try {
    const place = network.places[0] as Place
    countTraffic(place)
    const [file = '', ...args] = [...place.prefix, ...command, values.members, `${SECONDS}`]
    const output = execFileSync(file, args, { encoding: 'utf8' })
    const times = (what: string): number[] =>
      new RegExp(`^${what} (\\d+) (\\d+)`, 'm').exec(output)?.slice(1).map(Number) ?? [Infinity, Infinity]
    const { udpPackets, tcpPackets } = readCounts(place, [])
    return [...times('agreed'), times('end')[1]!, udpPackets, tcpPackets]
  } finally {
    await network.remove()
  }
}

async function crowdCommand(kind: Kind): Promise<string[]> {
  if (kind === 'go') return [join(await builtPeers(), 'serf-crowd')]
  return [process.execPath, '--expose-gc', fileURLToPath(new URL('support/join-crowd.js', import.meta.url))]
}

/** Compares the first two of `SHARED_COLUMNS`: the time and the processor time until all know all. */
function agreesAsCheaplyAsSerf({ ours, theirs }: Trial): boolean {
  return [0, 1].every((column) => ours[column]! <= theirs[column]! && Number.isFinite(ours[column]))
}

function median(numbers: readonly number[]): number {
  return numbers.toSorted((one, other) => one - other)[numbers.length >> 1]!
}

function print(label: string, cells: readonly unknown[]): void {
  console.log(label.padEnd(17) + cells.map((cell) => `${cell}`.padStart(20)).join(''))
}
