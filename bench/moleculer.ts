// Kills one of three Moleculer workers under load, and measures how long the caller keeps sending calls to it, and how
// many fail. Compares examples/moleculer-transporter.cjs with Moleculer's Redis transporter. Needs `redis-server`, and
// the npm registry to install Moleculer in a temporary folder.
//
//   npm run bench bench/moleculer.ts                                 about four minutes
//   npm run bench -- bench/moleculer.ts --rounds 1 --only rollcall,redis-short
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { PACKAGE, ROOT } from '../test/support/built.ts'
import { temporaryFolder } from '../test/support/folders.ts'
import { PIN_OPTIONS } from '../test/support/pinned.ts'

const WORKERS = 3
const CALLS_PER_SECOND = 100
/** The most calls that one late timer makes up for. Without a limit, a starved caller falls further behind each turn. */
const MAX_BURST = 10
const REDIS_PORT = 7799
const REDIS = `redis://127.0.0.1:${REDIS_PORT}`
/** `periodMs` is how often the caller checks on a worker. The result depends on when in that period the kill comes. */
const SETUPS = {
  rollcall: { periodMs: 1000, options: {} },
  // Moleculer's docs name no minimum. But it adds up to 0.5 s to the interval and compares whole seconds, so a timeout
  // of 1 would drop healthy nodes.
  'redis-short': { periodMs: 2000, options: { transporter: REDIS, heartbeatInterval: 1, heartbeatTimeout: 2 } },
  'redis-default': { periodMs: 30_000, options: { transporter: REDIS } },
}
const WORKER = `const { ServiceBroker } = require('moleculer')
  const { RollcallTransporter } = require('./transporter.cjs')
  const { rollcall, ...options } = JSON.parse(process.argv[1])
  const broker = new ServiceBroker({ transporter: new RollcallTransporter(rollcall), ...options })
  broker.createService({ name: 'work', actions: { run: () => broker.Promise.delay(10) } })
  broker.start()`

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '5' }, only: { type: 'string', default: Object.keys(SETUPS).join() } },
})
const rounds = Number(values.rounds)
const place = temporaryFolder('moleculer')
const children: ChildProcess[] = []
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
  place.remove()
})
process.on('SIGINT', () => process.exit(1))

const packages = ['moleculer@0.15', 'ioredis@5'] // Moleculer doesn't accept ioredis 6 as its peer
execFileSync('npm', ['install', ...PIN_OPTIONS, '--silent', '--no-audit', '--prefix', place.path, ...packages])
const link = join(place.path, 'node_modules', PACKAGE)
mkdirSync(dirname(link), { recursive: true })
symlinkSync(ROOT, link) // resolves to `dist`
cpSync(join(ROOT, 'examples/moleculer-transporter.cjs'), join(place.path, 'transporter.cjs'))
const require = createRequire(`${place.path}/`)
const { ServiceBroker } = require('moleculer')
const { RollcallTransporter } = require('./transporter.cjs')

function start(command: string, ...args: string[]): ChildProcess {
  const child = spawn(command, args, { cwd: place.path, stdio: ['ignore', 'ignore', 'inherit'] })
  children.push(child)
  return child
}

/** Starts a caller in this process and its workers, and returns a function that runs the round. */
async function prepare(namespace: string, setup: object) {
  const options = { namespace, logger: false, requestTimeout: 2000, ...setup }
  const transporter = new RollcallTransporter({ bind: '127.0.0.1:0', seeds: [] })
  const caller = new ServiceBroker({ transporter, skipProcessEventRegistration: true, ...options })
  await caller.start()
  const rollcall = { bind: '127.0.0.1:0', seeds: [transporter.cluster?.local.address] }
  const workers = Array.from({ length: WORKERS }, (_, index) =>
    start(process.execPath, '--eval', WORKER, JSON.stringify({ ...options, rollcall, nodeID: `worker-${index}` })),
  )
  while (caller.registry.getActionEndpoints('work.run')?.count() !== WORKERS) await sleep(50)

  return async (killAfterMs: number) => {
    const calls: Promise<unknown>[] = []
    let failed = 0
    const intervalMs = 1000 / CALLS_PER_SECOND
    let dueAt = performance.now()
    // Goes by the clock, or late timers on a busy machine would mean fewer calls, and so fewer failures.
    const load = setInterval(() => {
      const now = performance.now()
      dueAt = Math.max(dueAt, now - MAX_BURST * intervalMs)
      for (; dueAt < now; dueAt += intervalMs) calls.push(caller.call('work.run').catch(() => failed++))
    }, intervalMs)
    await sleep(killAfterMs)
    const killedAt = performance.now()
    workers[0]?.kill('SIGKILL')
    const [{ node }] = await once(caller.localBus, '$node.disconnected')
    const seconds = (performance.now() - killedAt) / 1000
    if (node.id !== 'worker-0') throw new Error(`${namespace} dropped ${node.id}, which is healthy`)
    await sleep(1000)
    clearInterval(load)
    await Promise.all(calls)
    await caller.stop()
    for (const worker of workers) worker.kill('SIGKILL')
    return { seconds, failed }
  }
}

function summarize(numbers: number[], digits: number): { median: number; text: string } {
  const sorted = numbers.toSorted((one, other) => one - other)
  const median = (sorted[(rounds - 1) >> 1]! + sorted[rounds >> 1]!) / 2
  const [middle, least, most] = [median, sorted[0]!, sorted.at(-1)!].map((number) => number.toFixed(digits))
  return { median, text: `${middle} (${least} to ${most})` }
}

const print = (...cells: string[]): void => console.log(cells.map((cell) => cell.padEnd(24)).join('| '))

start('redis-server', '--bind', '127.0.0.1', '--port', `${REDIS_PORT}`, '--save', '')
console.log(`Moleculer ${ServiceBroker.MOLECULER_VERSION}, ${CALLS_PER_SECOND} calls a second, medians of ${rounds}`)
print('', 'seconds until dropped', 'ratio to the first row', 'failed calls')
let first: number | undefined
for (const [name, { periodMs, options }] of Object.entries(SETUPS)) {
  if (!values.only.split(',').includes(name)) continue
  // The kills are spread over one period. Rounds that wait for a minute run side by side, each in its own cluster.
  const pending = []
  for (let round = 0; round < rounds; round++) {
    const run = await prepare(`${name}-${round}`, options)
    pending.push(run(3000 + (periodMs * (round + 0.5)) / rounds))
    if (periodMs < 10_000) await pending.at(-1)
  }
  const results = await Promise.all(pending)
  const times = summarize(
    results.map(({ seconds }) => seconds),
    2,
  )
  const failures = summarize(
    results.map(({ failed }) => failed),
    0,
  )
  first ??= times.median
  print(name, times.text, (times.median / first).toFixed(1), failures.text)
}
process.exit()
