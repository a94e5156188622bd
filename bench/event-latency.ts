// Compares how long a user event takes to reach a member with rollcall and with Serf, over real sockets. Random members
// send the events, at even intervals. The exit code is 2 if rollcall misses an event, or if at up to 4 events a second,
// its median or p99 is more than a tenth of Serf's. Needs Linux, root, `go`, `ip` and `iptables`.
//
//   npm run bench bench/event-latency.ts                                    10 processes, then 50 members in one
//   npm run bench -- bench/event-latency.ts --rates 1,4,25,200 --encrypted
//   npm run bench -- bench/event-latency.ts --clusters 2x10 --seconds 5     2 processes with 10 members each
//   npm run bench -- bench/event-latency.ts --beside ../older-checkout      also times another build of rollcall
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { builtPeers, goMissing } from '../test/interop/support/build.ts'
import { lacksNamespaces, Network, type Place } from '../test/support/netns.ts'
import { countTraffic, readCounts } from './support/counters.ts'

/** Time for the gossip about the joins to end, and then for that of each rate's last events. */
const SETTLE_MS = 10_000
const DRAIN_MS = 3000
const HIGHEST_FAST_RATE = 4
const GOAL_RATIO = 0.1

interface Layout {
  readonly processes: number
  readonly membersEach: number
}

/** A process with members, which runs support/event-latency-members.js or its twin in Go. */
interface Host {
  readonly process: ChildProcessByStdio<Writable, Readable, null>
  readonly lines: AsyncIterator<string>
}

/** The result for one rate. CPU and packets are totals for all members. */
interface Row {
  readonly rate: number
  readonly medianMs: number
  readonly p99Ms: number
  readonly missing: number
  readonly cpuMsPerSecond: number
  readonly packetsPerSecond: number
}

const { values } = parseArgs({
  options: {
    clusters: { type: 'string', default: '10x1,1x50' },
    rates: { type: 'string', default: '4' },
    seconds: { type: 'string', default: '20' },
    encrypted: { type: 'boolean', default: false },
    beside: { type: 'string' },
  },
})
const lacks = goMissing() ?? (await lacksNamespaces())
if (lacks !== undefined) throw new Error(`bench/event-latency.ts cannot run here: ${lacks}`)

const secretKey = values.encrypted ? randomBytes(32).toString('base64') : ''

print(['', 'events/s', 'median, ms', 'p99, ms', 'missing', 'CPU, ms/s', 'packets/s'])
for (const cluster of values.clusters.split(',')) {
  const [processes = 1, membersEach = 1] = cluster.split('x').map(Number)
  const layout = { processes, membersEach }
  console.log(`# ${processes * membersEach} members, ${membersEach} in each process, ${secretKey ? 'a' : 'no'} key`)

  const theirs = await measure('Serf', layout, [join(await builtPeers(), 'serf-events')])
  const ours = await measureBuild('rollcall', layout, fileURLToPath(new URL('..', import.meta.url)))
  if (values.beside !== undefined) await measureBuild('other build', layout, values.beside)

  if (!ours.every((row, index) => meetsGoal(row, theirs[index] as Row))) process.exitCode = 2
}

function measureBuild(label: string, layout: Layout, project: string): Promise<Row[]> {
  const program = fileURLToPath(new URL('support/event-latency-members.js', import.meta.url))
  return measure(label, layout, [process.execPath, program], [resolve(project, 'dist/index.mjs')])
}

/** Starts a cluster in a network namespace of its own, and prints a row for each rate. */
async function measure(label: string, layout: Layout, program: string[], lastArgs: string[] = []): Promise<Row[]> {
  const { processes, membersEach } = layout
  const network = await Network.make(1)
  const place = network.places[0] as Place

  const hosts = Array.from({ length: processes }, (_, index) => {
    const args = [index * membersEach, membersEach, processes * membersEach, secretKey].map(String)
    return startHost([...place.prefix, ...program, ...args, ...lastArgs])
  })

  try {
    countTraffic(place)
    await Promise.all(hosts.map(readLine))
    await sleep(SETTLE_MS)

    const rows: Row[] = []
    for (const rate of values.rates.split(',').map(Number)) {
      const row = await measureRate(place, hosts, membersEach, rate)
      print([label, ...Object.values(row).map((figure) => Number(figure.toFixed(figure < 100 ? 1 : 0)))])
      rows.push(row)
    }
    return rows
  } finally {
    await Promise.all(hosts.map(stopHost))
    await network.remove()
  }
}

async function measureRate(place: Place, hosts: readonly Host[], membersEach: number, rate: number): Promise<Row> {
  const members = hosts.length * membersEach
  const events = Math.ceil(rate * Number(values.seconds))
  const pids = hosts.map(({ process }) => process.pid as number)

  const before = readCounts(place, pids)
  for (let sent = 1; sent <= events; sent++) {
    const sender = randomInt(members)
    hosts[Math.floor(sender / membersEach)]?.process.stdin.write(`${sender}\n`)
    await sleep(Math.max(0, before.atMs + (1000 * sent) / rate - performance.now()))
  }
  const after = readCounts(place, pids)
  const seconds = (after.atMs - before.atMs) / 1000

  await sleep(DRAIN_MS)
  const latencies = (await Promise.all(hosts.map(readLatencies))).flat().sort((one, other) => one - other)
  const percentile = (share: number): number => latencies[Math.floor(latencies.length * share)] ?? Number.NaN

  return {
    rate,
    medianMs: percentile(0.5),
    p99Ms: percentile(0.99),
    missing: events * (members - 1) - latencies.length,
    cpuMsPerSecond: (after.cpuMs - before.cpuMs) / seconds,
    packetsPerSecond: (after.udpPackets - before.udpPackets) / seconds,
  }
}

function meetsGoal(ours: Row, theirs: Row): boolean {
  if (ours.missing !== 0) return false
  if (ours.rate > HIGHEST_FAST_RATE) return true
  return ours.medianMs <= GOAL_RATIO * theirs.medianMs && ours.p99Ms <= GOAL_RATIO * theirs.p99Ms
}

function startHost([file = '', ...args]: readonly string[]): Host {
  const process = spawn(file, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  return { process, lines: createInterface(process.stdout)[Symbol.asyncIterator]() }
}

async function stopHost({ process }: Host): Promise<void> {
  if (process.kill('SIGKILL')) await once(process, 'exit')
}

async function readLatencies(host: Host): Promise<number[]> {
  host.process.stdin.write('report\n')
  return JSON.parse(await readLine(host))
}

async function readLine({ lines }: Host): Promise<string> {
  const { done, value } = await lines.next()
  if (done) throw new Error('a process with members has exited')
  return value
}

function print([label, ...cells]: readonly (string | number)[]): void {
  console.log(`${label}`.padEnd(12) + cells.map((cell) => `${cell}`.padStart(12)).join(''))
}
