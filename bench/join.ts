// Compares a mass join with Serf's: all members are in one process, and join the first one at the same time. Measures
// the time and processor time until all know all, and what the first ten seconds cost. The exit code is 2 if rollcall
// takes more of either until all know all, in any trial. Needs Linux, root, `go`, `ip` and `iptables`.
//
//   npm run bench bench/join.ts                          100 members, 5 trials
//   npm run bench -- bench/join.ts --members 50 --trials 1
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { builtPeers, goMissing } from '../test/interop/support/build.ts'
import { lacksNamespaces, Network, type Place } from '../test/interop/support/netns.ts'
import { countTraffic, readCounts } from './steady/counters.ts'

const SECONDS = 10
const COLUMNS = ['all know all, ms', 'CPU until then, ms', `CPU in ${SECONDS} s, ms`, 'UDP packets', 'TCP packets']

const { values } = parseArgs({
  options: { members: { type: 'string', default: '100' }, trials: { type: 'string', default: '5' } },
})
const lacks = goMissing() ?? (await lacksNamespaces())
if (lacks !== undefined) throw new Error(`bench/join.ts cannot run here: ${lacks}`)

const serf = [join(await builtPeers(), 'serf-crowd')]
const rollcall = [process.execPath, '--expose-gc', fileURLToPath(new URL('join/crowd.js', import.meta.url))]
const trials: { ours: number[]; theirs: number[] }[] = []
print('', COLUMNS)
for (let trial = 1; trial <= Number(values.trials); trial++) {
  const [theirs, ours] = [await measure(serf), await measure(rollcall)]
  trials.push({ ours, theirs })
  print(`${trial}: Serf`, theirs)
  print(`${trial}: rollcall`, ours)
  if (![0, 1].every((column) => ours[column]! <= theirs[column]! && Number.isFinite(ours[column]))) process.exitCode = 2
}
const ratioOf = (column: number): string =>
  (median(trials.map(({ ours }) => ours[column]!)) / median(trials.map(({ theirs }) => theirs[column]!))).toFixed(2)
print('ratio of medians', [...COLUMNS.keys()].map(ratioOf))

/** Returns the value of each column. The first two are infinite if the members didn't agree in time. */
async function measure(command: readonly string[]): Promise<number[]> {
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

function median(numbers: readonly number[]): number {
  return numbers.toSorted((one, other) => one - other)[numbers.length >> 1]!
}

function print(label: string, cells: readonly unknown[]): void {
  console.log(label.padEnd(17) + cells.map((cell) => `${cell}`.padStart(20)).join(''))
}
