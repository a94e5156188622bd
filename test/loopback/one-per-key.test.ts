// `rollcall/one-per-key` with HTTP servers: requests and WebSockets reach the member that has the object of their key.
import assert from 'node:assert/strict'
import { hkdfSync } from 'node:crypto'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { Agent, createServer, get, type IncomingMessage, type Server } from 'node:http'
import { connect as connectHttp2, constants, createServer as createHttp2Server } from 'node:http2'
import https from 'node:https'
import { type AddressInfo, connect as connectTcp, createServer as createTcpServer, type Socket } from 'node:net'
import { afterEach, it } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { WebSocket, WebSocketServer } from 'ws'
import { Membership, OptionsError, SizeError } from '../../src/index.ts'
import { EXTENSIONS } from '../../src/membership/extensions.ts'
import { FetchCall } from '../../src/one-per-key/http/exchange.ts'
import { MemberRequests } from '../../src/one-per-key/http/member-requests.ts'
import { keyIn, onePerKey } from '../../src/one-per-key/index.ts'
import { fakePoints } from '../unit/one-per-key/fakes.ts'
import { freeAddress, LIMIT, turns } from './support.ts'

interface Instance {
  readonly cluster: Membership
  readonly server: Server
  readonly rooms: ReturnType<typeof roomsOf>
  readonly url: string
  readonly port: number
}

/** More than fits into the socket buffers along the way. */
const LARGE_MB = 64
const SECRET_KEY = Buffer.alloc(32, 7)
const instances: Instance[] = []
const saved = new Map<string, string[]>()
/** What the handlers have seen. */
const seen: string[] = []
/** Holds up `open`. */
let opening: Promise<void> | undefined
const sockets = new WebSocketServer({ noServer: true })
const forbidden = Object.assign(new Error('not for you'), { status: 403 })

/** A room appends each request body to its list. The last part of the path selects another behaviour. */
function roomsOf(cluster: Membership, at: string) {
  return onePerKey(cluster, 'room', {
    async open(id, signal) {
      await opening
      if (id === 'missing') throw Object.assign(new Error(`no ${id}`), { status: 404 })
      if (id === 'broken') throw new Error('no database')
      return { id, at, signal, texts: [...(saved.get(id) ?? [])], streams: [] as ReadableStreamDefaultController[] }
    },
    save: ({ texts }, id) => void saved.set(id, texts),
    messages: {
      where: ({ at }) => at,
      add: ({ texts }, text: string) => texts.push(text),
      breakStream: ({ streams }) => void streams.pop()?.error(new Error('no upstream')),
    },
    async fetch({ texts, streams, signal: closing }, request, user?: string) {
      const { method, url, headers, signal } = request
      const { pathname, searchParams } = new URL(url)
      seen.push(`${method} ${pathname}`)
      const stream = (type: string, end?: string): Response => {
        signal.addEventListener('abort', () => seen.push('abort'))
        const body = new ReadableStream({
          start(controller) {
            streams.push(controller)
            controller.enqueue(Buffer.from(at))
          },
          async pull(controller) {
            await (end === undefined ? new Promise(() => {}) : wait(1000))
            controller.enqueue(Buffer.from(`${end}`))
            controller.close()
          },
          cancel: () => void seen.push('cancel'),
        })
        return new Response(body, { headers: { 'content-type': type } })
      }
      if (pathname.endsWith('/stream')) return stream('text/event-stream')
      if (pathname.endsWith('/slow'))
        return stream(method === 'GET' ? 'text/plain' : 'text/event-stream', ' is complete')
      if (pathname.endsWith('/work')) return new Response(await wait(1000, 'done', { signal: closing }))
      if (pathname.endsWith('/read')) {
        const read = request.text().then(
          () => seen.push('read'),
          () => seen.push('read failed'),
        )
        if (!searchParams.has('later')) await read
        return new Response(null, { status: 202 })
      }
      if (pathname.endsWith('/status'))
        return new Response(null, { status: Number(searchParams.get('code')), headers: { etag: '"1"' } })
      if (pathname.endsWith('/large')) {
        const pull = (controller: ReadableStreamDefaultController): void =>
          seen.includes('enough') || seen.push('chunk') > LARGE_MB + 1
            ? controller.close()
            : controller.enqueue(new Uint8Array(1_000_000))
        return new Response(new ReadableStream({ pull }))
      }
      if (pathname.endsWith('/forbidden')) throw forbidden
      if (pathname.endsWith('/nothing')) return undefined as never
      if (pathname.endsWith('/cut')) return new Response(new ReadableStream({ pull: () => Promise.reject(forbidden) }))
      if (pathname.endsWith('/never')) return new Promise<never>(() => {})
      if (pathname.endsWith('/headers')) return new Response('short', { headers: [...searchParams] })
      texts.push(await request.text())
      return Response.json({ at, texts, url, user, note: headers.get('x-note') }, { status: 201 })
    },
    upgrade({ texts, signal }, request, socket, head, user) {
      if (request.url?.endsWith('/forbidden')) throw forbidden
      if (request.url?.endsWith('/never')) return seen.push('upgrade')
      sockets.handleUpgrade(request, socket, head, (client) => {
        if (!request.url?.endsWith('/deaf')) signal.addEventListener('abort', () => client.close(1012))
        client.send(`${at} ${user} ${'secret' in request}`)
        client.on('message', (text) => client.send(texts.push(`${text}`)))
      })
    },
  })
}

/** Starts instances. Returns them, and a key that the first one owns. */
async function start(...names: string[]): Promise<[string, Instance, Instance, Instance]> {
  for (const name of names) {
    const cluster = new Membership({ name, bind: await freeAddress(), secretKey: SECRET_KEY.toString('base64') })
    const rooms = roomsOf(cluster, name)
    const server = createServer(async (request, response) => {
      if (request.headers['x-read'] !== undefined) await request.toArray()
      response.setHeader('set-cookie', 'middleware=1')
      void rooms.forward(keyIn('/:id', request), request, response, 'ada')
    }).on('upgrade', (request, socket, head) => {
      rooms.upgrade(keyIn('/:id', request), Object.assign(request, { secret: 1 }), socket, head, 'ada')
    })
    await cluster.join(instances.map((instance) => instance.cluster.local.address))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const { port } = server.address() as AddressInfo
    instances.push({ cluster, server, rooms, port, url: `http://127.0.0.1:${port}` })
  }
  await until(() => instances.every(({ cluster }) => cluster.size >= names.length))
  const keys = Array.from({ length: 100 }, (_, number) => `${number}`)
  const key = keys.find((key) => instances[0]?.cluster.owners(`room:${key}`)[0]?.isSelf) as string
  return [key, ...(instances as [Instance, Instance, Instance])]
}

/** The four ways to an object: `forward` and `fetch`, on each of two instances. */
function ways(): ((path: string, init?: RequestInit) => Promise<Response>)[] {
  return instances
    .slice(0, 2)
    .flatMap(({ url, rooms }) => [
      (path, init) => fetch(`${url}${path}`, init),
      (path, init) => rooms.fetch(keyIn('/:id', { url: path }), new Request(`${url}${path}`, init), 'ada'),
    ])
}

/** The first message of a WebSocket, or the status with which the server has refused it. */
async function connect({ port }: Instance, path: string): Promise<string | number> {
  const client = new WebSocket(`ws://127.0.0.1:${port}${path}`)
  try {
    return await new Promise((resolve) => {
      client.on('message', (text) => resolve(`${text}`))
      client.on('unexpected-response', (_, { statusCode }) => resolve(Number(statusCode)))
    })
  } finally {
    client.on('error', () => {}).terminate()
  }
}

/** Sends bytes to an instance. Returns all that it responds. */
async function send({ port }: Instance, ...lines: string[]): Promise<string> {
  const socket = connectTcp(port, '127.0.0.1')
  socket.write(lines.join('\r\n'))
  return (await socket.toArray()).join('')
}

async function until(condition: () => unknown): Promise<void> {
  while (!condition()) await wait(5, undefined, { ref: false })
}

/** Evicts a room. If a request has leaked its lease, that takes 30 s, and there's a warning. */
async function closeRoom({ rooms, cluster }: Instance, key: string): Promise<void> {
  await rooms.evict(key)
  await until(() => rooms.size === 0)
  assert.equal(cluster.stats().warnings['object-failed'], undefined)
}

function gossipPortOf({ cluster }: Instance): number {
  return Number(cluster.local.address.split(':')[1])
}

/** Connects to the gossip port as a peer would. A PSK's identity isn't secret, because it's sent in the clear.
 *  @param named the secret key that the identity is derived from */
function dial(instance: Instance, secretKey: Uint8Array, named = secretKey, more: ConnectionOptions = {}) {
  const derive = (from: Uint8Array, purpose: string, bytes: number): Buffer =>
    Buffer.from(hkdfSync('sha256', from, '', `rollcall one-per-key ${purpose}`, bytes))
  return connectTls({
    host: '127.0.0.1',
    port: gossipPortOf(instance),
    ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
    maxVersion: 'TLSv1.2',
    pskCallback: () => ({ identity: derive(named, 'identity', 8).toString('hex'), psk: derive(secretKey, 'key', 32) }),
    checkServerIdentity: () => undefined,
    ...more,
  })
}

/** The head of a request from a peer. */
function forwarded(method: string, path: string, ...headers: string[]): string {
  const [key] = path.split('/')
  const envelope = { name: 'room', key, from: 'peer', method, url: `http://a/${path}`, headers: [], body: 'none' }
  const header = `rollcall: ${Buffer.from(JSON.stringify(envelope)).toString('base64')}`
  return [`${method} / HTTP/1.1`, 'Host: a', header, ...headers, '', ''].join('\r\n')
}

afterEach(async () => {
  for (const { cluster, server } of instances.splice(0)) {
    server.close()
    server.closeAllConnections()
    await cluster.close()
  }
  saved.clear()
  opening = undefined
  seen.length = 0
})

it('all instances reach the same room, with the request and the data', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const texts: string[] = []
  for (const way of ways()) {
    const body = `${texts.length}`.repeat(300_000)
    texts.push(body)
    const response = await way(`/${key}?q=ü`, { method: 'POST', body, headers: { 'x-note': 'é' } })
    const { url, ...rest } = (await response.json()) as { url: string }
    assert.deepEqual([response.status, rest], [201, { at: 'one', texts, user: 'ada', note: 'é' }])
    assert.match(url, new RegExp(`^http://127.0.0.1:\\d+/${key}\\?q=%C3%BC$`))
  }
  for (const instance of [one, two]) assert.equal(await connect(instance, `/${key}`), 'one ada false')
  assert.deepEqual([one.rooms.size, two.rooms.size], [1, 0])
  assert.deepEqual(
    [one, two].map(({ cluster }) => cluster.stats().objects.room?.forwarded),
    [0, 3],
  )
})

it('a room moves with its texts when its instance leaves; its WebSockets get the close frame', LIMIT, async () => {
  const [key, one, two, three] = await start('one', 'two', 'three')
  const client = new WebSocket(`ws://127.0.0.1:${two.port}/${key}`)
  await once(client, 'message')
  client.send('first')
  await once(client, 'message')
  const closed = once(client, 'close')
  await one.cluster.leave()
  assert.equal((await closed)[0], 1012)
  const response = await fetch(`${three.url}/${key}`, { method: 'POST', body: 'second' })
  assert.deepEqual(((await response.json()) as { texts: string[] }).texts, ['first', 'second'])
})

it(
  'when a room is dropped, its WebSockets are disconnected without anything being written to them',
  LIMIT,
  async () => {
    const [key, one] = await start('one')
    const client = new WebSocket(`ws://127.0.0.1:${one.port}/${key}/deaf`)
    await once(client, 'message')
    const closed = once(client, 'close')
    await one.cluster.close()
    assert.equal((await closed)[0], 1006)
  },
)

it('a client that is still sending gets the close frame, and one that never closes is cut off', LIMIT, async (t) => {
  const [key, one, two] = await start('one', 'two')
  // The second that a client has to close its side only passes when the test says so.
  const lingering = fakePoints()
  for (const { cluster } of [one, two]) {
    const { after } = cluster[EXTENSIONS]
    cluster[EXTENSIONS].after = (delayMs, task) => (delayMs === 1000 ? lingering.points.after : after)(delayMs, task)
  }
  for (const { port } of [one, two]) {
    const client = connectTcp({ port, host: '127.0.0.1', allowHalfOpen: true })
    t.after(() => client.destroy())
    const upgrade = ['connection: upgrade', 'upgrade: websocket', 'sec-websocket-version: 13']
    client.write(
      [`GET /${key} HTTP/1.1`, 'host: a', ...upgrade, `sec-websocket-key: ${'A'.repeat(22)}==`, '\r\n'].join('\r\n'),
    )
    await once(client, 'data')
    const ended = once(client.resume(), 'end')
    await one.rooms.evict(key)
    await ended
    // A closed socket would respond to the first frame with a reset, and browsers then report 1006 instead of 1012.
    const pong = Buffer.from([0x8a, 0x80, 0, 0, 0, 0])
    const write = () => new Promise((resolve) => client.write(pong, resolve))
    client.on('error', () => {})
    for (let frame = 0; frame < 3; frame++) assert.ifError(await write())
    for (; !(await write()); await turns()) lingering.advance(1000)
  }
})

it("a member's death aborts the requests that it has forwarded, and no others", LIMIT, async () => {
  const [key, one, two, peer] = await start('one', 'two', 'peer')
  const client = new WebSocket(`ws://127.0.0.1:${two.port}/${key}`)
  await once(client, 'message')
  // This connection stays open after the death, as that of a process that hangs would.
  const hung = dial(one, SECRET_KEY).on('error', () => {})
  hung.write(forwarded('GET', `${key}/stream`))
  await until(() => seen.includes(`GET /${key}/stream`))
  await peer.cluster.close()
  await once(hung.resume(), 'close')
  await until(() => two.cluster.member('peer')?.state === 'dead')
  client.send('still here')
  assert.equal(`${(await Promise.race([once(client, 'message'), once(client, 'close')]))[0]}`, '1')
  client.terminate()
})

it('a message has types and reaches the room, and a crashed instance is replaced', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  assert.equal((await two.rooms.send(key, 'add', 'text')) satisfies number, 1)
  assert.equal((await two.rooms.send(key, 'where')) satisfies string, 'one')
  // @ts-expect-error: no such message
  await assert.rejects(two.rooms.send(key, 'toString'), /no handler/)
  // @ts-expect-error: the payload is a string
  await assert.rejects(two.rooms.send('missing', 'add', 7), { code: 'ERR_REMOTE', status: 404 })
  await one.cluster.close()
  assert.equal(await two.rooms.send(key, 'where'), 'two')
})

it("a request is forwarded to the member's own address", {
  ...LIMIT,
  skip: process.platform !== 'linux',
}, async (t) => {
  // Unlike on macOS, all of 127.0.0.0/8 is loopback on Linux.
  const [holder, gateway] = ['127.0.0.2', '127.0.0.3'].map((ip) => new Membership({ name: ip, bind: `${ip}:0` }))
  t.after(() => Promise.all([holder!.close(), gateway!.close()]))
  onePerKey(holder!, 'room', { open: (id) => id, fetch: (id) => new Response(id) })
  await holder!.start()
  await gateway!.join([holder!.local.address])
  const response = await onePerKey(gateway!, 'room').fetch('lobby', new Request('http://localhost/'))
  assert.equal(await response.text(), 'lobby')
})

it('a request that fails gets a status', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const statuses = { '/': 404, '/%': 404, '/missing': 404, '/broken': 503, [`/${key}/forbidden`]: 403 }
  for (const [path, status] of Object.entries({ ...statuses, [`/${'x'.repeat(1001)}`]: 404 })) {
    for (const way of ways()) assert.equal((await way(path)).status, status, path)
    for (const instance of [one, two]) assert.equal(await connect(instance, path), status, path)
  }
  for (const way of ways()) assert.equal((await way(`/${key}/nothing`)).status, 500)
  for (const instance of [one, two]) {
    const read = await fetch(`${instance.url}/${key}`, { method: 'POST', body: 'x', headers: { 'x-read': 'yes' } })
    assert.equal(read.status, 500, 'the handler reads a body that has been read before')
    const locked = new Request(instance.url, { method: 'POST', body: 'x' })
    locked.body?.getReader()
    assert.equal((await instance.rooms.fetch(key, locked)).status, 500)
    const large = await instance.rooms.fetch(key, new Request(instance.url), '"'.repeat(600_000))
    assert.equal(large.status, 413)
    assert.equal((await instance.rooms.fetch(key, new Request(instance.url), '"'.repeat(500_000))).status, 201)
    const end = ['Host: a', 'Connection: close', '', '']
    assert.match(await send(instance, `TRACE /${key} HTTP/1.1`, ...end), /^HTTP\/1.1 405/)
    for (const path of ['a/../b', 'a/%2E%2e/b', 'a\\b'])
      assert.match(await send(instance, `GET /${key}/${path} HTTP/1.1`, ...end), /^HTTP\/1.1 400/)
  }
})

it('if the promise for the data rejects, the client gets its status, and `open` does not run', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  for (const { rooms, url } of [one, two])
    assert.equal((await rooms.fetch(key, new Request(url), Promise.reject(forbidden))).status, 403)
  assert.equal(one.rooms.size, 0)
  const response = await two.rooms.fetch(key, new Request(two.url), Promise.resolve('ada'))
  assert.match(await response.text(), /"user":"ada"/)
})

it("a forwarded request arrives unchanged, and can't smuggle in a second one", LIMIT, async () => {
  const [key, , two] = await start('one', 'two')
  const post = [`POST /${key} HTTP/1.1`, 'Host: a', 'Connection: close']
  assert.match(await send(two, ...post, 'Transfer-Encoding: chunked', '', '3', 'abc', '0', '', ''), /\["abc"\]/)
  assert.match(await send(two, ...post, 'Expect: 100-continue', 'Content-Length: 1', '', 'd'), / 100 Cont.*"d"\]/s)
  assert.match(await send(two, `GET /${key}?q HTTP/1.0`, 'Host: a/admin?', '', ''), /"url":"http:\/\/a\/\d+\?q"/)
  seen.length = 0
  const body = 'GET /hidden HTTP/1.1\r\nHost: a\r\n\r\n'
  assert.match(await send(two, ...post, `Content-Length: ${body.length}`, '', body), /GET \/hidden/)
  assert.deepEqual(seen, [`POST /${key}`])
})

it('the headers of a response join those of middleware, and cannot disturb another response', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  for (const instance of [one, two]) {
    const { headers } = await fetch(`${instance.url}/${key}/headers?set-cookie=a%3D1&set-cookie=b%3D2`)
    assert.deepEqual(headers.getSetCookie(), ['middleware=1', 'a=1', 'b=2'])
    assert.equal((await fetch(`${instance.url}/${key}/headers?x=a%01b`)).status, 500)
    await send(instance, `GET /${key}/headers?content-length=1 HTTP/1.0`, '', '')
    assert.equal(await (await fetch(`${instance.url}/${key}/headers`)).text(), 'short')
  }
})

it('if the body of a response fails, the client notices it, and the request is not repeated', LIMIT, async () => {
  const [key, one] = await start('one', 'two')
  for (const way of ways()) {
    const response = way(`/${key}/cut`).then((each) => each.text().then(() => each.status))
    assert.equal(await response.catch(() => 502), 502)
  }
  assert.deepEqual([seen.length, one.cluster.stats().warnings['object-failed']], [4, 4])
})

it("if the client disconnects, the request's signal is aborted and the response is cancelled", LIMIT, async () => {
  const [key, one] = await start('one', 'two')
  for (const way of ways()) {
    seen.length = 0
    await (await way(`/${key}/stream`)).body?.cancel()
    await until(() => seen.includes('abort') && seen.includes('cancel'))
  }
  await closeRoom(one, key)
})

it('when an instance leaves, event streams for GET end, and other responses are completed', LIMIT, async () => {
  const [key, one] = await start('one', 'two')
  const slow = `/${key}/slow`
  const responses = await Promise.all(
    ways().flatMap((way) => [way(`/${key}/stream`), way(slow), way(slow, { method: 'POST' })]),
  )
  const left = one.cluster.leave()
  const texts = await Promise.all(responses.map((response) => response.text()))
  assert.deepEqual(texts, Array(4).fill(['one', 'one is complete', 'one is complete']).flat())
  await left
})

it('when an instance leaves, the signal of a room is aborted only after its POST requests', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const response = fetch(`${two.url}/${key}/work`, { method: 'POST' })
  await until(() => seen.length > 0)
  await one.cluster.leave()
  assert.equal(await (await response).text(), 'done')
})

it('`leave({ server })` also ends an event stream that a client starts again on its connection', LIMIT, async () => {
  const [key, , two] = await start('one', 'two')
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const read = async () => (await once(get(`${two.url}/${key}/stream`, { agent }), 'response'))[0] as IncomingMessage
  const first = await read()
  const left = two.cluster.leave({ server: two.server, timeoutMs: 8000 })
  await first.toArray()
  await (await read()).toArray()
  await left
  assert.equal(two.cluster.stats().warnings['drain-failed'], undefined)
})

it('a request that its instance may have handled before a crash gets 502, and is not repeated', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const response = fetch(`${two.url}/${key}/never`, { method: 'POST' })
  await until(() => seen.length > 0)
  await one.cluster.close()
  assert.deepEqual([(await response).status, seen.length], [502, 1])
})

it('if a handler ignores the body, the next request on the connection gets its response', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const target = `/${key}/forbidden HTTP/1.1\r\nHost: a`
  for (const instance of [one, two]) {
    const second = `${'x'.repeat(5_000_000)}GET ${target}`
    const all = await send(
      instance,
      `POST ${target}`,
      'Content-Length: 5000000',
      '',
      second,
      'Connection: close',
      '',
      '',
    )
    assert.equal(all.match(/HTTP\/1.1 403/g)?.length, 2)
  }
})

it('the requests to another member share a connection', LIMIT, async (t) => {
  const [key, , two] = await start('one', 'two')
  const connections = new Set<unknown>()
  const started = (message: unknown): void => void connections.add(Object(message).socket)
  subscribe('http.server.request.start', started)
  t.after(() => unsubscribe('http.server.request.start', started))
  for (let count = 0; count < 10; count++) await (await two.rooms.fetch(key, new Request(two.url))).text()
  assert.ok(connections.size < 5, `${connections.size} connections`)
})

it("a finished request isn't kept in memory, although its connections stay open", LIMIT, async (t) => {
  const [key, , two] = await start('one', 'two')
  const responses: WeakRef<object>[] = []
  const started = (message: unknown): void => void responses.push(new WeakRef(Object(message).response))
  subscribe('http.server.request.start', started)
  t.after(() => unsubscribe('http.server.request.start', started))
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  for (let count = 0; count < 10; count++)
    await (await once(get(`${two.url}/${key}`, { agent }), 'response'))[0].toArray()
  await turns()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  // Node.js itself may keep the last response of each connection.
  const kept = responses.filter((response) => response.deref() !== undefined)
  assert.ok(responses.length >= 20 && kept.length < 8, `${kept.length} of ${responses.length}`)
})

it('a client without the secret key gets nothing from the gossip port, and is reported', LIMIT, async () => {
  const [key, one] = await start('one')
  const warnings: string[] = []
  one.cluster.on('warning', ({ code, message }) => code === 'decrypt-failed' && warnings.push(message))
  const ask = async (secretKey: Buffer, named: Buffer): Promise<string> => {
    const socket = dial(one, secretKey, named)
    socket.write(forwarded('GET', key, 'Connection: close'))
    return (await socket.toArray()).join('')
  }
  for (const guess of [Buffer.alloc(0), Buffer.alloc(32, 8)])
    for (const named of [guess, SECRET_KEY]) await assert.rejects(ask(guess, named))
  assert.deepEqual([seen, one.rooms.size], [[], 0])
  assert.match(await ask(SECRET_KEY, SECRET_KEY), /"at":"one"/)
  assert.equal(one.cluster.stats().warnings['decrypt-failed'], 4)
  assert.match(`${warnings[0]}`, /127\.0\.0\.1.*secretKey/)
})

it("an interrupted or malformed handshake isn't reported as a wrong secret key", LIMIT, async () => {
  const [, one] = await start('one')
  const begun = Buffer.from([22, 3, 1, 0, 4, 1])
  const connect = () => connectTcp(gossipPortOf(one), '127.0.0.1').resume()
  const interrupted = connect()
  await new Promise((resolve) => interrupted.write(begun, resolve))
  await once(connect().end(Buffer.concat([begun, Buffer.alloc(3)])), 'close')
  interrupted.resetAndDestroy()
  const peer = dial(one, SECRET_KEY)
  await once(peer, 'secureConnect').finally(() => peer.destroy())
  const { warnings } = one.cluster.stats()
  assert.deepEqual([warnings['decrypt-failed'], warnings['message-invalid']], [undefined, 1])
})

it('`forward` works with an HTTP/2 server, and no truncated body looks complete', LIMIT, async (t) => {
  const [key, one, two] = await start('one', 'two')
  for (const { rooms } of [one, two]) {
    const server = createHttp2Server((request, response) => void rooms.forward(key, request, response))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const client = connectHttp2(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    t.after(() => [client.destroy(), server.close()])
    const stream = client.request({ ':method': 'POST' }).end('text')
    assert.match((await stream.toArray()).join(''), /^{"at":"one","texts":\["text"/)

    const download = client.request({ ':path': '/stream' }).on('error', () => {})
    await once(download, 'data')
    await rooms.send(key, 'breakStream')
    await until(() => download.destroyed)
    assert.equal(download.rstCode, constants.NGHTTP2_INTERNAL_ERROR)

    seen.length = 0
    const upload = client.request({ ':method': 'POST', ':path': '/read' })
    upload.write('half')
    await until(() => seen.length > 0)
    upload.destroy()
    await until(() => seen.length > 1)
    assert.deepEqual(seen, ['POST /read', 'read failed'])
  }
})

it('a wrong option, or a cluster without a key that others can reach, is an error', () => {
  const [local, open] = [new Membership({ bind: '127.0.0.1:0' }), new Membership()]
  onePerKey(local, 'room', { open: () => 1 })
  assert.throws(() => onePerKey(local, 'room', { open: () => 1 }), OptionsError)
  assert.throws(() => onePerKey(local, 'other', { open: () => 1, messages: { add: 7 as never } }), OptionsError)
  assert.throws(() => onePerKey(local, 'x'.repeat(600), { open: () => 1 }), SizeError)
  assert.throws(() => onePerKey(open, 'room', { open: () => 1, fetch: () => new Response() }), /secretKey/)
})

it('forwarding survives a key rotation, and the removed key opens no new connection', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const next = Buffer.alloc(32, 8)
  const handshake = async (secretKey: Buffer, more?: ConnectionOptions) => {
    const socket = dial(one, secretKey, secretKey, more)
    await once(socket, 'secureConnect')
    const session = socket.getSession()
    socket.destroy()
    return session
  }
  const session = await handshake(SECRET_KEY)
  // A WebSocket uses up its connection, so each step needs a new handshake.
  for (const [step, secretKey] of [
    ['install', next],
    ['use', next],
    ['remove', SECRET_KEY],
  ] as const) {
    await two.cluster.keyring[step](secretKey.toString('base64'))
    assert.equal(await connect(two, `/${key}`), 'one ada false', step)
    await handshake(next)
    if (step !== 'remove') await handshake(SECRET_KEY)
  }
  await assert.rejects(handshake(SECRET_KEY))
  await assert.rejects(handshake(SECRET_KEY, { session }), 'a resumed session')
})

it('requests to a peer that never completes a handshake time out, and leave nothing queued', LIMIT, async (t) => {
  const [key, { cluster, url }] = await start('one')
  const accepted: Socket[] = []
  const silent = createTcpServer((socket) => accepted.push(socket.on('error', () => {}).resume()))
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  t.after(() => silent.close())
  const to = { ...cluster.local, address: `127.0.0.1:${(silent.address() as AddressInfo).port}` }
  const forward = () => {
    const call = new FetchCall(new Request(url), () => {}, cluster[EXTENSIONS])
    const envelope = { ...call.head(), name: 'room', key, from: 'one', data: undefined }
    return MemberRequests.of(cluster).forward(to, envelope, call, 200)
  }
  assert.deepEqual(await Promise.all(Array.from({ length: 40 }, forward)), Array(40).fill(false))
  await until(() => accepted.every(({ destroyed }) => destroyed))
  assert.ok(accepted.length <= 16, `${accepted.length} connections`)
})

it('too many pending handshakes are aborted, and peers still get through', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  // A handshake that has failed is no longer pending.
  await assert.rejects(once(dial(one, Buffer.alloc(32, 8)), 'secureConnect'))
  const stalled: Socket[] = []
  for (let count = 0; count < 140; count++) {
    stalled.push(
      connectTcp(gossipPortOf(one), '127.0.0.1')
        .on('error', () => {})
        .resume(),
    )
    await new Promise((resolve) => stalled[count]?.write(Buffer.from([22, 3, 1, 1, 0]), resolve))
  }
  await until(() => stalled.filter(({ destroyed }) => destroyed).length >= 12)
  assert.equal(one.cluster.stats().warnings['limit-exceeded'], 12)
  assert.equal(await connect(two, `/${key}`), 'one ada false')
})

it('a handler can respond before the client has sent any of the body', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  for (const instance of [one, two]) {
    const all = await send(instance, `POST /${key}/forbidden HTTP/1.0`, 'Content-Length: 1', '', '')
    assert.match(all, /^HTTP\/1.1 403/)
  }
})

it(
  "a POST isn't handled if its forwarder disconnects before the go-ahead, and its lease is released",
  LIMIT,
  async () => {
    const [key, one] = await start('one')
    const peer = dial(one, SECRET_KEY)
    peer.write(forwarded('POST', key, 'Transfer-Encoding: chunked'))
    assert.match(`${await once(peer, 'data')}`, /^HTTP\/1.1 100/)
    peer.destroy()
    await closeRoom(one, key)
    assert.deepEqual(seen, [])
  },
)

it('a WebSocket closes when its client half-closes, even if the handler ignores that', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  for (const { port } of [one, two]) {
    seen.length = 0
    const client = connectTcp(port, '127.0.0.1').resume()
    client.write(`GET /${key}/never HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n`)
    await until(() => seen.length > 0)
    await once(client.end(), 'close')
  }
})

it('a WebSocket gets 502 if the instance with its object crashes during the handshake', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const status = connect(two, `/${key}/never`)
  // A round trip, so that the forwarder has seen that the upgrade was accepted.
  await until(() => seen.length > 0)
  await two.rooms.send(key, 'where')
  await one.cluster.close()
  assert.equal(await status, 502)
})

it('a leaving instance refuses to forward a new WebSocket, which would hold up its drain', LIMIT, async () => {
  const [key, , two] = await start('one', 'two')
  void two.cluster.leave()
  await until(() => two.cluster.status === 'leaving')
  assert.equal(await connect(two, `/${key}`), 503)
})

it('pipelined requests are answered in order, and all are aborted if the client disconnects', LIMIT, async (t) => {
  const [key, one, two] = await start('one', 'two')
  const warnings: string[] = []
  const warned = ({ name }: Error): void => void warnings.push(name)
  process.on('warning', warned)
  t.after(() => process.off('warning', warned))
  const numbers = Array.from({ length: 12 }, (_, number) => `x-number: ${number}`)
  const get = (path: string): string => `GET /${key}/${path} HTTP/1.1\r\nHost: a\r\n\r\n`
  for (const instance of [one, two]) {
    const requests = numbers.map((_, number) => get(`headers?x-number=${number}`)).join('')
    assert.deepEqual((await send(instance, `${requests}GET / HTTP/1.0`, '', '')).match(/x-number: \d+/g), numbers)
    seen.length = 0
    const client = connectTcp(instance.port, '127.0.0.1')
    client.write(get('stream').repeat(3))
    await until(() => seen.length === 3)
    client.destroy()
    await until(() => seen.filter((each) => each === 'abort').length === 3)
  }
  assert.ok(!warnings.includes('MaxListenersExceededWarning'))
})

it('HEAD, 204 and 304 have headers but no body, and header values outside ASCII survive', LIMIT, async () => {
  const [key, one] = await start('one', 'two')
  for (const way of ways()) {
    for (const code of [204, 304]) {
      const { status, headers, body } = await way(`/${key}/status?code=${code}`)
      assert.deepEqual([status, headers.get('etag'), body], [code, '"1"', null])
    }
    const head = await way(`/${key}/stream`, { method: 'HEAD' })
    assert.deepEqual([head.headers.get('content-type'), await head.text()], ['text/event-stream', ''])
    const file = await way(`/${key}/headers?content-length=5&content-disposition=attachment; filename=résumé.pdf`)
    assert.deepEqual(
      [file.headers.get('content-disposition'), await file.text()],
      ['attachment; filename=résumé.pdf', 'short'],
    )
  }
  await until(() => seen.filter((each) => each === 'cancel').length === 4)
  await closeRoom(one, key)
})

it('reading the body fails if the client disconnects, or if the response is already complete', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  for (const { port } of [one, two])
    for (const query of ['', '?later']) {
      seen.length = 0
      const client = connectTcp(port, '127.0.0.1')
      client.write(`POST /${key}/read${query} HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nhalf`)
      await until(() => seen.length > 0)
      if (query === '') client.resetAndDestroy()
      await until(() => seen.length > 1)
      assert.equal(seen[1], 'read failed')
      client.destroy()
    }
  await closeRoom(one, key)
})

it('a large response is only produced as fast as the client reads it, and arrives whole', LIMIT, async () => {
  const [key, , two] = await start('one', 'two')
  const [response] = await once(get(`${two.url}/${key}/large`), 'response')
  for (let before = 0; before < seen.length; await turns(200)) before = seen.length
  assert.ok(seen.length < LARGE_MB, `${seen.length} MB`)
  const chunks = seen.filter((each) => each === 'chunk').length
  seen.push('enough')
  let bytes = 0
  for await (const chunk of response) bytes += chunk.length
  assert.equal(bytes, chunks * 1_000_000)
})

it('a burst of WebSockets stays within the limit for handshakes', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const greetings = await Promise.all(Array.from({ length: 150 }, () => connect(two, `/${key}`)))
  assert.deepEqual(new Set(greetings), new Set(['one ada false']))
  assert.equal(one.cluster.stats().warnings['limit-exceeded'], undefined)
})

it('forwarding works while a tracing agent rewrites the headers of `https.request`', LIMIT, async (t) => {
  const [key, , two] = await start('one', 'two')
  const { request } = https
  const traced = t.mock.method(https, 'request', (options: https.RequestOptions) =>
    request({ ...options, headers: { ...options.headers, traceparent: 'x' } }),
  )
  assert.match(await (await fetch(`${two.url}/${key}`, { headers: { 'x-note': 'kept' } })).text(), /"note":"kept"/)
  assert.equal(await connect(two, `/${key}`), 'one ada false')
  assert.ok(traced.mock.callCount() >= 2)
})

it('an instance without objects forwards requests, and one without `onePerKey` gets none', LIMIT, async (t) => {
  const [, one] = await start('one')
  const member = async (name: string) =>
    new Membership({ name, bind: await freeAddress(), secretKey: SECRET_KEY.toString('base64') })
  const [gateway, older] = [await member('gateway'), await member('older')]
  t.after(() => Promise.all([gateway.close(), older.close()]))
  const rooms = onePerKey(gateway, 'room')
  for (const cluster of [older, gateway]) await cluster.join([one.cluster.local.address])
  for (let key = 0; key < 12; key++) assert.equal((await rooms.fetch(`${key}`, new Request(one.url))).status, 201)
  assert.equal(one.rooms.size, 12)
})

it("a key that isn't a string gets 500, and no warning quotes a request's URL or headers", LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const warnings: string[] = []
  for (const { cluster } of [one, two]) cluster.on('warning', ({ message }) => warnings.push(message))
  const request = new Request(`${two.url}/nothing?secret`, { headers: { authorization: 'secret' } })
  assert.equal((await two.rooms.fetch(Promise.resolve(key) as never, request)).status, 500)
  assert.equal(one.rooms.size, 0)
  assert.equal((await two.rooms.fetch(key, request)).status, 500)
  assert.match(`${warnings}`, /must be a string.*must return a Response/)
  assert.doesNotMatch(`${warnings}`, /secret/)
})

it("a request or an upgrade for an object that this instance won't open is refused with 421", LIMIT, async () => {
  const [key, one] = await start('one')
  await one.cluster.setReady(false)
  for (const headers of [['Connection: close'], ['Connection: upgrade', 'Upgrade: rollcall']]) {
    const peer = dial(one, SECRET_KEY)
    peer.write(forwarded('GET', key, ...headers))
    assert.match((await peer.toArray()).join(''), /^HTTP\/1.1 421/)
  }
})

it('a peer that sends garbage, or disconnects while its object is opening, does no harm', LIMIT, async () => {
  const [key, one] = await start('one')
  for (const header of ['', 'rollcall: !\r\n', `rollcall: ${btoa('null')}\r\n`, '\0\r\n']) {
    const peer = dial(one, SECRET_KEY)
    peer.write(`GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n${header}\r\n`)
    assert.match((await peer.toArray()).join(''), /^HTTP\/1.1 (400|421)/)
  }
  const upgrade = ['Connection: upgrade', 'Upgrade: rollcall']
  for (const head of [forwarded('GET', key), forwarded('POST', key), forwarded('GET', key, ...upgrade)]) {
    let open = (): void => {}
    opening = new Promise((resolve) => {
      open = resolve
    })
    const peer = dial(one, SECRET_KEY).resume()
    peer.write(head)
    await until(() => one.rooms.size === 1)
    await once(peer.end(), 'finish')
    await turns()
    open()
    await turns()
    await closeRoom(one, key)
    peer.destroy()
  }
})

it('an upgrade request with a body gets a status like any other', LIMIT, async () => {
  const [key, one, two] = await start('one', 'two')
  const rest = ['Host: a', 'Connection: upgrade', 'Upgrade: websocket', 'Content-Length: 100', '', 'half']
  for (const instance of [one, two])
    assert.match(await send(instance, `POST /${key}/forbidden HTTP/1.1`, ...rest), /^HTTP\/1.1 403/)
})
