// One instance of a service, for main.ts. It runs beside an installed version of rollcall, so it can only use what both
// versions have. It reports what it does and sees to its parent, and `Report` in reports.ts describes that.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as wait } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { Membership } from 'rollcall'

const { options, seeds, jobs } = JSON.parse(process.argv[2])
const KEYS = Array.from({ length: 1000 }, (_, index) => `größe-🙂-${index}`)
const VALUE = { text: 'größe', bytes: Buffer.of(0xc1, 0), list: [null, true, -1.5], large: 2n ** 60n }
const LARGER_VALUES = [
  ...[10_000, 100_000, 1_000_000].map((size) => randomBytes(size)),
  'größe'.repeat(70_000),
  Array.from({ length: 5000 }, (_, id) => ({ id, name: `user-${id}`, score: id / 7, at: new Date(id) })),
]
const TICK_MS = 50
const STALL_MS = 250
/** Longer than the second that a new owner waits anyway, so it has to wait for this member's `ready` tag. */
const STOP_MS = 3000

// Unlike `performance.now`, this clock is the same in all processes.
const now = () => Number(process.hrtime.bigint()) / 1e6
const report = (type, fields) => process.send({ type, at: now(), ...fields })
const problem = (code, text) => report('problem', { code, text: `${code}: ${text}` })
const cluster = new Membership(options)
let isLeaving = false

cluster.on('warning', ({ code, message }) => code === 'local-pause' || problem(code, message))
cluster.on('member-suspect', ({ type, member }) => problem(type, member.name))
for (const event of ['member-join', 'member-left', 'member-dead', 'member-reap'])
  cluster.on(event, ({ member }) => report('member', { text: `${event} ${member.name}` }))

cluster.onMessage('echo', (payload) => payload)
const peers = new Set()
cluster.watch({}, ({ added, removed }) => {
  for (const { name } of removed) peers.delete(name)
  for (const { name } of added) peers.add(name)
})
async function sendMessage(to, value) {
  const response = await cluster.send(to, 'echo', value, { timeoutMs: 60_000 }).catch((error) => error)
  if (response instanceof Error) problem(response.code, `send to ${to}: ${response.message}`)
  else if (isDeepStrictEqual(response, value)) report('response', { text: to })
  else problem('wrong-payload', `in the response of ${to}`)
}

let events = 0
cluster.onEvent('note', (payload) => {
  if (isDeepStrictEqual(payload.value, VALUE)) report('event-received', { text: payload.id })
  else problem('wrong-payload', 'in a user event')
})
function sendEvent() {
  const id = `event ${++events} of ${options.name} (pid ${process.pid})`
  report('event-sent', { text: id })
  void cluster.sendEvent('note', { id, value: VALUE })
}

const running = new Set()
function setRunning(job, isRunning) {
  if (running.has(job) === isRunning) return
  running[isRunning ? 'add' : 'delete'](job)
  report(isRunning ? 'start' : 'stop', { text: job })
}
for (const key of jobs) {
  cluster.whileOwner(key, async (signal) => {
    setRunning(`whileOwner ${key}`, true)
    await once(signal, 'abort')
    if (isLeaving) await wait(STOP_MS)
    setRunning(`whileOwner ${key}`, false)
  })
}

let [ticks, tickedAt] = [0, now()]
function tick() {
  if (now() - tickedAt > TICK_MS + STALL_MS) report('stall', { since: tickedAt })
  tickedAt = now()
  for (const key of jobs) setRunning(`isOwner ${key}`, cluster.isOwner(key))
  if (!isLeaving) for (const name of peers) void sendMessage(name, VALUE)
  if (++ticks % 10 !== 0) return
  if (!isLeaving) for (const name of peers) void sendMessage(name, LARGER_VALUES[(ticks / 10) % LARGER_VALUES.length])
  if (!isLeaving && cluster.isReady) sendEvent()
  const ownersOf = (key) => cluster.owners(key, { count: 100 }).map(({ name }) => name)
  const owners = Object.fromEntries([...jobs, ...KEYS].map((key) => [key, ownersOf(key)]))
  report('view', { view: { address: cluster.local.address, peers: [...peers], running: [...running], owners } })
}

async function rotate(secretKey) {
  try {
    await cluster.keyring.install(secretKey)
    await cluster.keyring.use(secretKey)
    report('rotated', { text: secretKey })
  } catch (error) {
    problem(error.code, error.message)
    setTimeout(rotate, 1000, secretKey) // a stalled peer can miss the timeout of a query
  }
}

async function leave() {
  isLeaving = true
  await cluster.leave({ timeoutMs: 60_000 })
  clearInterval(timer)
  ticks = 0
  tick()
  process.send({ type: 'left', at: now() }, () => process.exit())
}

process.on('disconnect', () => process.exit(1))
process.on('message', ({ secretKey }) => (secretKey ? rotate(secretKey) : leave()))
await cluster.start()
const timer = setInterval(tick, TICK_MS)
if (seeds) await cluster.join(seeds)
