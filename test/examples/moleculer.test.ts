// examples/moleculer-transporter.cjs, with each broker in its own process and configured as the recipe shows.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { run } from '../package/built.ts'
import { codeIn } from '../package/documented.ts'
import { Instances, textAt, until } from './instances.ts'
import { examplesPlace } from './support.ts'

const LIMIT = { timeout: 300_000 }
/** HTTP ports. Each member listens 4,000 higher. */
const [CALLER, FIRST, SECOND] = [3721, 3722, 3723]
const KEY = 'CLUSTER_KEY=T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s='
const BROKER = codeIn('recipes/moleculer.md', 'ts', {
  // Without heartbeats, only member events can drop a node or bring it back.
  'new ServiceBroker({': "new ServiceBroker({ nodeID: process.env.ID ?? 'node-' + port, heartbeatInterval: 0,",
  // The delay leaves room for a caller that's slow to hear of a shutdown on a busy machine.
  'tracking:': 'retryPolicy: { enabled: true, retries: 0 }, registry: { stopDelay: 1000 }, tracking:',
  // Each has its own role, which mustn't keep them apart.
  "['10.0.0.2', '10.0.0.3']": `['127.0.0.1:${CALLER + 4000}'], bind: '127.0.0.1:' + (port + 4000), tags: { role: 'r' + port }`,
})
const PROGRAM = `import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
const port = Number(process.env.PORT)
${BROKER}
const run = ({ params: { ms = 20, bytes } }) => broker.Promise.delay(ms).then(() => (bytes ? 'x'.repeat(bytes) : port))
if (port !== ${CALLER}) broker.createService({ name: 'work', actions: { run } })
const workers = () => broker.registry.getActionEndpoints('work.run')?.endpoints.map(({ id }) => id).sort()
createServer(async (request, response) => {
  if (request.url === '/ready') return response.end(String(process.pid))
  if (request.url === '/workers') return response.end(String(workers()))
  const { count = 1, retries, ...params } = await json(request)
  const calls = Array.from({ length: count }, () => broker.call('work.run', params, { retries }).catch(String))
  response.end(JSON.stringify(await Promise.all(calls)))
}).listen(port, '127.0.0.1')`

const folder = await examplesPlace('moleculer@0.14')
writeFileSync(join(folder, 'examples/broker.mjs'), PROGRAM)

test('no call fails in a rolling restart', LIMIT, async (t) => {
  const instances = await startAll(t)
  const results = await underLoad({}, async () => {
    for (const port of [FIRST, SECOND]) {
      await instances.restart(port)
      await callerLists(FIRST, SECOND)
    }
  })
  assert.deepEqual(results, new Set([FIRST, SECOND]))
})

test('a killed node is dropped, its calls are retried, and it comes back under its id', LIMIT, async (t) => {
  const instances = await startAll(t)
  const results = await underLoad({ retries: 30 }, async () => {
    await instances.kill(FIRST)
    await callerLists(SECOND)
    await instances.start(FIRST)
    await callerLists(FIRST, SECOND)
  })
  assert.deepEqual(results, new Set([FIRST, SECOND]))
})

test('a node that hangs is dropped, and gets calls again when it is back', LIMIT, async (t) => {
  await startAll(t)
  const pid = Number(await textAt(`http://127.0.0.1:${FIRST}/ready`))
  const results = await underLoad({ retries: 30 }, async () => {
    process.kill(pid, 'SIGSTOP')
    await callerLists(SECOND)
    process.kill(pid, 'SIGCONT')
    await callerLists(FIRST, SECOND)
  })
  assert.deepEqual(results, new Set([FIRST, SECOND]))
  assert.deepEqual(new Set(await call({ count: 2 })), new Set([FIRST, SECOND]))
})

test('a burst of slow calls succeeds, and a call that is too large fails', LIMIT, async (t) => {
  await startAll(t)
  // More calls than the handlers that a member runs at a time, and each takes longer than the timeout of `send`.
  assert.deepEqual(new Set(await call({ count: 3000, ms: 11_000 })), new Set([FIRST, SECOND]))
  assert.match(`${await call({ bytes: 2 ** 21 })}`, /SizeError/)
  assert.match(`${await call({ text: 'x'.repeat(2 ** 21) })}`, /SizeError/)
})

test('a second process with the id of a running node exits, and the first keeps its calls', LIMIT, async (t) => {
  await startAll(t)
  const command = [KEY, `ID=node-${FIRST}`, 'PORT=3724', process.execPath, 'examples/broker.mjs']
  const { code, output } = await run('env', command, folder)
  assert.equal(code, 1, output)
  assert.match(output, /NameConflictError/)
  assert.deepEqual(new Set(await call({ count: 2 })), new Set([FIRST, SECOND]))
})

async function startAll(t: TestContext): Promise<Instances> {
  const instances = new Instances(t, folder, `${KEY} node examples/broker.mjs`)
  await instances.start(CALLER)
  await Promise.all([instances.start(FIRST), instances.start(SECOND)])
  await callerLists(FIRST, SECOND)
  return instances
}

async function callerLists(...ports: number[]): Promise<void> {
  const ids = ports.map((port) => `node-${port}`).join()
  await until(`the caller lists ${ids}`, async () => (await textAt(`http://127.0.0.1:${CALLER}/workers`)) === ids)
}

/** Resolves to the result of each call: the port of the worker, or an error. */
async function call(request: object): Promise<unknown[]> {
  const response = await fetch(`http://127.0.0.1:${CALLER}`, { method: 'POST', body: JSON.stringify(request) })
  return (await response.json()) as unknown[]
}

/** Keeps calling while `disturb` runs, and resolves to the distinct results. */
async function underLoad(request: object, disturb: () => Promise<void>): Promise<Set<unknown>> {
  const results = await call({ ...request, count: 2 })
  let isOver = false
  const clients = Array.from({ length: 10 }, async () => {
    for (; !isOver; await wait(5)) results.push(...(await call(request)))
  })
  await disturb().finally(() => {
    isOver = true
    return Promise.all(clients)
  })
  return new Set(results)
}
