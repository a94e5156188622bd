// What a request or a WebSocket costs when it arrives at an instance that doesn't have its object.
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { WebSocket } from 'ws'
import { cpuUs, DIST, options, printTable, startProgram, startServer, stopAll } from './processes.ts'

const BODY = 'x'.repeat(100)
const KEYS = 100
const LANES = 32
/** The routes take turns, because the speed of the machine changes. Each figure is the median of these rounds. */
const ROUNDS = 5
/** V8 optimizes a function only after many calls. */
const WARM_UP_ROUNDS = 7
const PROXY = '`http-proxy`'
const FORWARDED = 'rollcall, forwarded'

/** One way for a client to reach the application. */
interface Route {
  readonly name: string
  readonly port: number
  /** All processes that work on a request, except the client. */
  readonly servers: readonly ChildProcess[]
}

const agent = new Agent({ keepAlive: true })

/** Prints the table. Resolves to the CPU time of forwarding, relative to `http-proxy`. */
export async function measureRequests(): Promise<{ request: number; webSocket: number }> {
  const routes = (await startRoutes()).filter(({ name }) => name === PROXY || name.match(options.rows))
  const open = new Map<Route, WebSocket[]>()
  for (const route of routes)
    open.set(route, await Promise.all(Array.from({ length: LANES }, (_, lane) => connect(route.port, lane))))
  const measures: Record<string, (route: Route) => Promise<number>> = {
    '`GET`': (route) => cpuOf(route, 1200, (index) => call(route.port, index)),
    '`POST`': (route) => cpuOf(route, 400, (index) => call(route.port, index, BODY)),
    'WebSocket message': (route) => cpuOf(route, 800, (_, lane) => echo(open.get(route)![lane]!)),
    'new WebSocket': (route) => cpuOf(route, 100, (index) => visit(route.port, index)),
    'latency of a `GET`': ({ port }) => latencyOf(30, (index) => call(port, index)),
  }
  const columns: Record<string, Map<string, number>> = {}
  for (const [name, measure] of Object.entries(measures)) {
    if (!name.match(options.columns)) continue
    console.error(`measuring: ${name}`)
    columns[name] = await compare(routes, measure)
  }
  await stopAll()
  const ratio = (column: Map<string, number> | undefined, name: string): number =>
    Number(column?.get(name)) / Number(column?.get(PROXY))
  const cells = (name: string): string[] =>
    Object.values(columns).map((column) => `${column.get(name)!.toFixed(0)} (${ratio(column, name).toFixed(1)})`)
  printTable(
    ['µs', ...Object.keys(columns)],
    routes.map(({ name }) => [name, ...cells(name)]),
  )
  return { request: ratio(columns['`GET`'], FORWARDED), webSocket: ratio(columns['new WebSocket'], FORWARDED) }
}

export async function countHandshakes(): Promise<number> {
  const { owner, gateway } = await startRollcall(DIST)
  await call(owner.port, 0) // The first instance of a cluster refuses requests for up to 2 seconds.
  await owner.call('countHandshakes')
  for (let index = 0; index < 1000; index++) await call(gateway.port, index, index % 2 === 0 ? undefined : BODY)
  return owner.call<number>('handshakes').finally(stopAll)
}

async function startRoutes(): Promise<Route[]> {
  const [haproxyPort, redisPort] = [await freePort(), await freePort()]
  const plain = await startServer('plain')
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-bench-'))
  process.once('exit', () => rmSync(folder, { recursive: true }))
  const config = `global
    nbthread 1
    maxconn 1000
  listen rooms
    mode http
    bind 127.0.0.1:${haproxyPort}
    balance uri depth 2
    server plain 127.0.0.1:${plain.port}\n`
  writeFileSync(join(folder, 'haproxy.cfg'), config)
  const haproxy = startProgram('haproxy', ['-db', '-f', join(folder, 'haproxy.cfg')])
  const redis = startProgram('redis-server', ['--port', `${redisPort}`, '--bind', '127.0.0.1', '--save', ''])
  const proxy = await startServer('http-proxy', { to: plain.port })
  const front = await startServer('redis-front', { redis: redisPort })
  const back = await startServer('redis-owner', { redis: redisPort })
  const routes: Route[] = [
    { name: 'direct, with `node:http`', port: plain.port, servers: [plain.child] },
    { name: 'HAProxy', port: haproxyPort, servers: [haproxy, plain.child] },
    { name: PROXY, port: proxy.port, servers: [proxy.child, plain.child] },
    { name: 'Redis Pub/Sub', port: front.port, servers: [front.child, redis, back.child] },
  ]
  for (const [name, dist] of [['rollcall', DIST], ...options.beside.map((path) => [path, resolve(path)])]) {
    const { owner, gateway } = await startRollcall(dist!)
    routes.push({ name: `${name}, on the owner`, port: owner.port, servers: [owner.child] })
    routes.push({ name: `${name}, forwarded`, port: gateway.port, servers: [gateway.child, owner.child] })
  }
  return routes
}

async function startRollcall(dist: string) {
  const owner = await startServer('rollcall', { dist, name: 'owner' })
  const gateway = await startServer('rollcall', { dist, name: 'gateway', seed: owner.address, isGateway: true })
  return { owner, gateway }
}

/** Resolves to the median for each route, by name. */
async function compare(routes: readonly Route[], measure: (route: Route) => Promise<number>) {
  const results = routes.map((): number[] => [])
  for (let round = 0; round < WARM_UP_ROUNDS + ROUNDS; round++)
    for (const [index, route] of routes.entries()) results[index]!.push(await measure(route))
  return new Map(routes.map(({ name }, index) => [name, median(results[index]!.slice(WARM_UP_ROUNDS))]))
}

/** Resolves to the servers' CPU time for one call of `work`, with `LANES` calls at a time. */
async function cpuOf({ servers }: Route, count: number, work: (index: number, lane: number) => Promise<unknown>) {
  const before = cpuUs(servers)
  let next = 0
  await Promise.all(
    Array.from({ length: LANES }, async (_, lane) => {
      while (next < count) await work(next++, lane)
    }),
  )
  return (cpuUs(servers) - before) / count
}

async function latencyOf(count: number, work: (index: number) => Promise<unknown>): Promise<number> {
  const times: number[] = []
  for (let index = 0; index < count; index++) {
    const start = performance.now()
    await work(index)
    times.push((performance.now() - start) * 1000)
  }
  return median(times)
}

function call(port: number, index: number, body?: string): Promise<void> {
  const target = { agent, host: '127.0.0.1', port, path: `/rooms/${index % KEYS}`, method: body ? 'POST' : 'GET' }
  return new Promise((resolve) => {
    request(target, (response) => {
      let received = ''
      response.on('data', (chunk) => (received += chunk)).on('end', () => resolve(assert.equal(received, BODY)))
    }).end(body)
  })
}

async function connect(port: number, index: number): Promise<WebSocket> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/rooms/${index % KEYS}`)
  await once(socket, 'open')
  return socket
}

async function visit(port: number, index: number): Promise<void> {
  const socket = await connect(port, index)
  await echo(socket)
  socket.close()
  await once(socket, 'close')
}

function echo(socket: WebSocket): Promise<unknown> {
  return new Promise((resolve) => socket.once('message', resolve).send(BODY))
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

function median(all: readonly number[]): number {
  return all.toSorted((left, right) => left - right)[all.length >> 1]!
}
