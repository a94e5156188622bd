// One process of bench/objects.ts: an instance with `onePerKey`, or something that it's compared with. All of them serve
// the same application, which answers a request with 100 bytes and echoes WebSocket messages. It's plain JavaScript and
// imports the build, because tsx would slow down every closure.
import { createHook } from 'node:async_hooks'
import { once } from 'node:events'
import { Agent, createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { WebSocketServer } from 'ws'

const SECRET_KEY = Buffer.alloc(32, 7).toString('base64')
const BODY = 'x'.repeat(100)
const settings = JSON.parse(process.argv[3])
const server = createServer({ keepAliveTimeout: 600_000 })
const sockets = new WebSocketServer({ noServer: true })
const commands = {}

const keyOf = (request) => request.url.split('/')[2]
const accept = (request, socket, head, use) =>
  sockets.handleUpgrade(request, socket, head, (client) => use(client.on('error', () => {})))
const echo = (client) => client.on('message', (message) => client.send(message))

const roles = {
  plain() {
    server.on('request', async (request, response) =>
      response.end(request.method === 'GET' ? BODY : await text(request)),
    )
    server.on('upgrade', (request, socket, head) => accept(request, socket, head, echo))
  },

  async 'http-proxy'() {
    const { default: httpProxy } = await import('http-proxy')
    const target = `http://127.0.0.1:${settings.to}`
    const proxy = httpProxy.createProxyServer({ target, agent: new Agent({ keepAlive: true }) })
    proxy.on('error', (_error, _request, client) => client.destroy())
    server.on('request', (request, response) => proxy.web(request, response))
    server.on('upgrade', (request, socket, head) => proxy.ws(request, socket, head))
  },

  /** Publishes each request and message, and waits for the instance with the room to publish its response. */
  async 'redis-front'() {
    const waiting = new Map()
    const publish = await redis('responses', 'requests', ({ id, body }) => waiting.get(id)?.(body))
    let lastId = 0
    server.on('request', async (request, response) => {
      const id = ++lastId
      waiting.set(id, (body) => waiting.delete(id) && response.end(body))
      publish({ id, key: keyOf(request), body: request.method === 'GET' ? undefined : await text(request) })
    })
    server.on('upgrade', (request, socket, head) =>
      accept(request, socket, head, (client) => {
        const id = ++lastId
        waiting.set(id, (body) => client.send(body))
        client.on('message', (body) => publish({ id, key: keyOf(request), body: `${body}` }))
        client.on('close', () => waiting.delete(id))
      }),
    )
  },

  async 'redis-owner'() {
    const publish = await redis('requests', 'responses', ({ id, body = BODY }) => publish({ id, body }))
  },

  async rollcall() {
    const { Membership } = await import(`${settings.dist}/index.mjs`)
    const { onePerKey } = await import(`${settings.dist}/one-per-key.mjs`)
    const cluster = new Membership({ name: settings.name, bind: '127.0.0.1:0', secretKey: SECRET_KEY })
    // The benchmark keeps its servers busy on purpose.
    cluster.on(
      'warning',
      ({ code, message }) => code === 'local-pause' || console.error(`${settings.name}: ${message}`),
    )
    let saved = 0
    const options = {
      open: () => ({}),
      save: () => saved++,
      // Otherwise, objects would close early above 50,000.
      isIdle: () => cluster.status === 'leaving',
      messages: { touch() {} },
      fetch: async (_room, request) => new Response(request.method === 'GET' ? BODY : await request.text()),
      upgrade: (_room, request, socket, head) => accept(request, socket, head, echo),
    }
    const rooms = onePerKey(cluster, 'room', settings.isGateway ? undefined : options)
    server.on('request', (request, response) => rooms.forward(keyOf(request), request, response))
    server.on('upgrade', (request, socket, head) => rooms.upgrade(keyOf(request), request, socket, head))

    // `stats()` leaves out the directory's messages, so they're counted here.
    const points = cluster[Symbol.for('rollcall.extensions')]
    const { sendControl } = points
    let controlMessages = 0
    points.sendControl = (...all) => ++controlMessages && sendControl(...all)

    let keys = []
    Object.assign(commands, {
      messages: () => controlMessages + cluster.stats().messages.sent,
      size: () => cluster.size,
      /** Picks keys that this instance would open. */
      pickKeys(prefix, count) {
        keys = []
        for (let index = 0; keys.length < count; index++)
          if (cluster.owners(`room:${prefix}${index}`, 1)[0]?.isSelf) keys.push(`${prefix}${index}`)
      },
      async openKeys() {
        // A message to this same instance never waits for I/O, so let the event loop run in between.
        for (; keys.length > 0; await new Promise(setImmediate))
          await Promise.all(keys.splice(-100).map((key) => rooms.send(key, 'touch', null, { timeoutMs: 60_000 })))
        return rooms.size
      },
      async leave() {
        await cluster.leave({ timeoutMs: 120_000 })
        return saved
      },
    })
    await (settings.seed ? cluster.join([settings.seed], { required: true }) : cluster.start())
    return { address: cluster.local.address }
  },
}

/** Subscribes to one channel, and returns a function that publishes to another. */
async function redis(from, to, receive) {
  const { Redis } = await import('ioredis')
  const [subscriber, publisher] = [new Redis(settings.redis), new Redis(settings.redis)]
  await subscriber.on('message', (_, message) => receive(JSON.parse(message))).subscribe(from)
  return (message) => void publisher.publish(to, JSON.stringify(message))
}

// Only correct for inbound connections, because an `Agent` triggers the hook again whenever it reuses a socket.
let handshakes = 0
commands.countHandshakes = () => void createHook({ init: (_, type) => type === 'TLSWRAP' && handshakes++ }).enable()
commands.handshakes = () => handshakes

commands.heapBytes = () => {
  gc()
  return process.memoryUsage().heapUsed
}

// The gap between two ticks of a timer counts only as far as this process has used CPU time meanwhile, so that other
// programs on the machine don't lengthen it.
commands.watchBlocks = () => {
  const now = () => {
    const { user, system } = process.cpuUsage()
    return { wallMs: performance.now(), cpuMs: (user + system) / 1000 }
  }
  let [last, longestMs] = [now(), 0]
  const tick = () => {
    const before = last
    last = now()
    longestMs = Math.max(longestMs, Math.min(last.wallMs - before.wallMs, last.cpuMs - before.cpuMs))
  }
  const timer = setInterval(tick, 5)
  commands.longestBlockMs = () => {
    clearInterval(timer)
    tick()
    return longestMs
  }
}

const details = await roles[process.argv[2]]()
await once(server.listen(0, '127.0.0.1'), 'listening')
process.on('message', async ([name, ...values]) => process.send((await commands[name](...values)) ?? null))
// Unlike the default for SIGTERM, `exit` writes the CPU profile.
process.on('SIGTERM', () => process.exit()).on('disconnect', () => process.exit())
process.send({ port: server.address().port, ...details })
