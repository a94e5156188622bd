// `npm run fuzz` sends mutated and random inputs to each decoder, to whole members, and to a member with real sockets.
// If an input fails, it prints the input and the command that replays it. The same seed gives the same inputs.
//
//   npm run fuzz -- --inputs 1000000 --seed 7        runs all targets
//   npm run fuzz -- --target packet --from 812 --inputs 1     replays one input
//   npm run fuzz -- --replay 'packet plain 0800ff'   runs given inputs in the decoders and in a member of each kind
//   npm run fuzz -- --collect [--target payload]     writes one small input for each outcome to the corpus
import { parseArgs } from 'node:util'
import { measureHeap, mebibytes } from '../support/heap.ts'
import { collect } from './collect.ts'
import { parseInputs } from './input.ts'
import { type LiveOutcome, runLive } from './live.ts'
import { replay, runTarget, TARGETS, type TargetName, type TargetReport } from './targets.ts'
import { Watchdog } from './watchdog.ts'

/** The share of each target in the inputs, in percent. */
const SHARES: Readonly<Record<TargetName | 'live', number>> = {
  packet: 44,
  stream: 8,
  serf: 18,
  tags: 4,
  payload: 4,
  member: 16,
  live: 6,
}
/** How much the heap may grow during a run. V8 keeps compiled code and its statistics. */
const MAX_GROWTH_BYTES = 8 * 2 ** 20
/**
 * The time limit for one input, which is long enough for a busy machine. A TCP message is decoded three times and
 * encoded again.
 */
const MAX_INPUT_MS = 3000
const HANGS_AFTER_MS = 20_000
const WARM_UP_INPUTS = 6000

const { values } = parseArgs({
  options: {
    inputs: { type: 'string', default: '100000' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    from: { type: 'string', default: '0' },
    target: { type: 'string' },
    replay: { type: 'string' },
    collect: { type: 'boolean', default: false },
  },
})
const seed = Number(values.seed)
const thrown: string[] = []
process.on('unhandledRejection', (reason) => thrown.push(`rejection: ${String(reason)}`))
process.on('uncaughtException', (error) => thrown.push(error.stack ?? error.message))

await main()
if (thrown.length > 0) fail(thrown.join('\n'))

async function main(): Promise<void> {
  try {
    if (values.replay !== undefined) {
      for (const line of await replay(parseInputs(values.replay))) console.log(line)
    } else if (values.collect) {
      await collect(Number(values.inputs), seed, values.target)
    } else {
      await run(Number(values.inputs))
    }
  } catch (error) {
    fail(error instanceof Error ? error.message : String(error))
  }
}

async function run(inputs: number): Promise<void> {
  const only = values.target
  if (only !== undefined && !(only in SHARES)) throw new Error(`no target ${only}: ${Object.keys(SHARES).join(', ')}`)
  const count = (target: keyof typeof SHARES): number =>
    only === undefined ? Math.floor((inputs * SHARES[target]) / 100) : only === target ? inputs : 0
  console.log(`fuzz: ${inputs} inputs, seed ${seed}, Node ${process.version}`)
  const lines = TARGETS.map((target) => `${target} input NUMBER: ${replayCommand(target, 'NUMBER')}`)
  const watchdog = new Watchdog(HANGS_AFTER_MS, lines)
  const from = Number(values.from)
  if (only === undefined)
    for (const target of TARGETS) await runTarget({ target, seed: seed ^ 1, from: 0, inputs: WARM_UP_INPUTS })
  const before = await measureHeap()
  let total = 0
  for (const [place, target] of TARGETS.entries()) {
    if (count(target) === 0) continue
    const report = await runAndReport(target, place, { from, inputs: count(target), watchdog })
    total += report.inputs
    printReport(report)
  }
  await watchdog.stop()
  const after = await measureHeap()
  checkHeap('heap of the decoders and the members of this process', before.heapBytes, after.heapBytes)
  if (count('live') > 0) {
    let outcome = await live(count('live'))
    // On a busy machine, the member can respond late without a fault. A fault also appears in the second run.
    if (timingFailures(outcome).length > 0) {
      console.log(`        repeated because of ${timingFailures(outcome).join(', ')}`)
      outcome = await live(count('live'))
    }
    for (const failure of timingFailures(outcome)) fail(failure)
    total += outcome.inputs
  }
  console.log(`fuzz: ${total} inputs, nothing thrown`)
}

async function runAndReport(
  target: TargetName,
  place: number,
  { from, inputs, watchdog }: { from: number; inputs: number; watchdog: Watchdog },
): Promise<TargetReport> {
  let last = from
  try {
    return await runTarget({
      target,
      seed,
      from,
      inputs,
      began(number) {
        last = number
        watchdog.began(place, number)
      },
    })
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error)
    throw new Error(`${target} input ${last}: ${message}\n  replay: ${replayCommand(target, last)}`, {
      cause: error,
    })
  } finally {
    watchdog.rest()
  }
}

/** Returns the command that replays this input. For a member, it also replays the earlier inputs of its epoch. */
function replayCommand(target: TargetName, number: number | string): string {
  return `npm run fuzz -- --seed ${seed} --target ${target} --from ${number} --inputs 1`
}

function printReport({ target, inputs, ms, slowestMs, slowestAt, totals }: TargetReport): void {
  const rate = Math.round(inputs / (ms / 1000))
  console.log(
    `${target.padEnd(7)} ${String(inputs).padStart(8)} inputs  ${String(rate).padStart(7)}/s  slowest ${slowestMs.toFixed(1)} ms (input ${slowestAt})`,
  )
  if (slowestMs > MAX_INPUT_MS)
    fail(`${target}: input ${slowestAt} took ${slowestMs.toFixed(0)} ms, at most ${MAX_INPUT_MS}`)
  if (totals === undefined) return
  const { packetsIn, packetsOut, bytesIn, bytesOut, mostPacketsCaused, mostBytesToUnknown, mostGain, pings, warnings } =
    totals
  console.log(
    `        ${packetsIn} packets in, ${packetsOut} out; ${mebibytes(bytesIn)} in, ${mebibytes(bytesOut)} out; ` +
      `at most ${mostPacketsCaused} packets caused by one; ${pings} pings, each acked at once`,
  )
  console.log(
    `        to addresses without a member: at most ${mostBytesToUnknown} bytes at once, ${mostGain} more than received`,
  )
  console.log(`        warnings: ${formatCounts(warnings)}`)
}

async function live(inputs: number): Promise<LiveOutcome> {
  const outcome = await runLive({ seed, inputs })
  printLiveReport(outcome)
  return outcome
}

/** Returns the failures that can also be caused by a busy machine. */
function timingFailures({ packetsDropped, answers, suspicions }: LiveOutcome): string[] {
  return [
    ...(packetsDropped > 0 ? [`${packetsDropped} packets that were dropped before the member could read them`] : []),
    ...(answers.missed > 0 ? [`${answers.missed} pings without an ack within the probe timeout`] : []),
    ...(suspicions > 0 ? ['a peer that suspected the member'] : []),
  ]
}

function printLiveReport(outcome: LiveOutcome): void {
  const { packets, packetsDropped, streams, ms, before, after, answers, suspicions } = outcome
  console.log(
    `live    ${String(packets + streams).padStart(8)} inputs  ${String(Math.round((packets + streams) / (ms / 1000))).padStart(7)}/s  ` +
      `${packets} packets (${packetsDropped} dropped by the system), ${streams} streams`,
  )
  console.log(
    `        ${answers.asked} pings, ${answers.missed} missed, median ${answers.medianMs.toFixed(1)} ms, slowest ` +
      `${answers.slowestMs.toFixed(1)} ms; longest turn ${after.longestTurnMs.toFixed(1)} ms; suspected by its peer: ${suspicions} times`,
  )
  console.log(`        warnings: ${formatCounts(after.stats.warnings)}`)
  console.log(`        warning events: ${formatCounts(after.warningEvents)}`)
  if (after.thrown.length > 0) fail(after.thrown.join('\n'))
  if (after.state !== 'alive') fail(`the member is ${after.state}`)
  if (after.known.length > 2) fail(`${after.known.length} members are still in the member list`)
  checkHeap('heap of the live member', before.heapBytes, after.heapBytes)
}

function checkHeap(what: string, before: number, after: number): void {
  const grown = after - before
  console.log(
    `${what}: ${mebibytes(before)} before, ${mebibytes(after)} after (at most ${mebibytes(MAX_GROWTH_BYTES)} more)`,
  )
  if (grown > MAX_GROWTH_BYTES) fail(`${what} has grown by ${mebibytes(grown)}`)
}

function formatCounts(counts: Readonly<Record<string, number>>): string {
  const sorted = Object.entries(counts).sort(([, left], [, right]) => right - left)
  return sorted.map(([name, count]) => `${name} ${count}`).join(', ')
}

function fail(why: string): void {
  console.error(`fuzz: FAILED: ${why}`)
  process.exitCode = 1
}
