// When a request lets go of its object. These time limits are too long for real sockets, so the tests use virtual time.
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { EXTENSIONS } from '../../../src/membership/extensions.ts'
import { Call } from '../../../src/one-per-key/http/exchange.ts'
import { MemberRequests } from '../../../src/one-per-key/http/member-requests.ts'
import { onePerKey } from '../../../src/one-per-key/index.ts'
import { Cluster } from '../../../src/sim/cluster.ts'
import { FakeSocket, requestOn } from './fakes.ts'

const CHUNK_BYTES = 1_000_000
const SECRET_KEY = Buffer.alloc(32, 7).toString('base64')
const URL = 'http://localhost/'

/** Starts a single member whose objects have this `fetch` handler. */
async function start(fetch: (request: Request) => Response | Promise<Response>) {
  const cluster = new Cluster({
    seed: 1,
    options: { secretKey: SECRET_KEY },
    service: ({ membership }) =>
      onePerKey(membership, 'room', { open: () => 1, fetch: (_, request) => fetch(request) }),
  })
  await cluster.start(1)
  await cluster.run(5000)
  const warnings: string[] = []
  cluster.member('m-1').on('warning', ({ code, message }) => code === 'object-failed' && warnings.push(message))
  return { cluster, rooms: cluster.service('m-1'), warnings }
}

describe('the response to `fetch`', () => {
  /** Requests an endless body that goes quiet after some chunks. */
  async function request(chunks: number) {
    const seen: string[] = []
    const { cluster, rooms } = await start(({ signal }) => {
      signal.addEventListener('abort', () => seen.push('abort'))
      const body = new ReadableStream({
        pull: (controller) => void (chunks-- > 0 && controller.enqueue(new Uint8Array(CHUNK_BYTES))),
        cancel: () => void seen.push('cancel'),
      })
      return new Response(body)
    })
    const { body } = await cluster.finish(rooms.fetch('a', new Request(URL)))
    return { cluster, rooms, seen, reader: body!.getReader() }
  }

  for (const [kind, chunks, reads] of [
    ['long', Number.POSITIVE_INFINITY, 0],
    ['quiet', 0, 0],
    ['half-read', Number.POSITIVE_INFINITY, 3],
  ] as const)
    it(`is aborted if nobody reads its ${kind} body for 60 s, so the object can close`, async () => {
      const { cluster, rooms, seen, reader } = await request(chunks)
      for (let count = 0; count < reads; count++) {
        await cluster.run(50_000)
        await cluster.finish(reader.read())
      }
      await cluster.run(59_000)
      assert.deepEqual(seen, [])
      await cluster.run(2000)
      assert.deepEqual(seen.sort(), ['abort', 'cancel'])
      await assert.rejects(reader.read(), /60 s/)
      await cluster.run(62_000)
      assert.deepEqual([rooms.size, cluster.member('m-1').stats().warnings['object-failed']], [0, 1])
      await cluster.close()
    })

  it('stays open while a reader is waiting for a quiet stream', async () => {
    const { cluster, rooms, seen, reader } = await request(1)
    await cluster.finish(reader.read())
    const waiting = reader.read()
    await cluster.run(200_000)
    assert.deepEqual([seen, rooms.size], [[], 1])
    await reader.cancel()
    await waiting
    await cluster.run(62_000)
    assert.deepEqual([rooms.size, cluster.member('m-1').stats().warnings['object-failed']], [0, undefined])
    await cluster.close()
  })

  it("can be read at any time if it's short, and doesn't keep the object open", async () => {
    const { cluster, rooms } = await start(() => new Response('short'))
    const response = await cluster.finish(rooms.fetch('a', new Request(URL)))
    await cluster.run(62_000)
    assert.deepEqual([rooms.size, await response.text()], [0, 'short'])
    await cluster.close()
  })
})

it("a leave waits for a request that hasn't reached an object yet, so the client gets its response", async () => {
  const { cluster, rooms } = await start(() => new Response())
  let refuse = (_error: unknown): void => {}
  const authenticated = new Promise<undefined>((_, reject) => {
    refuse = reject
  })
  const response = rooms.fetch('a', new Request(URL), authenticated)
  const left = cluster.member('m-1').leave({ timeoutMs: 30_000 })
  await cluster.run(10_000)
  assert.equal(cluster.member('m-1').status, 'leaving')
  refuse({ status: 403 })
  await cluster.run(5000)
  assert.deepEqual([(await response).status, cluster.member('m-1').status], [403, 'closed'])
  await left
  await cluster.close()
})

describe('a POST whose client has disconnected', () => {
  async function abandon() {
    let finish = (): void => {}
    const { cluster, rooms } = await start(
      () =>
        new Promise((resolve) => {
          finish = () => resolve(new Response())
        }),
    )
    const client = new AbortController()
    const response = rooms.fetch('a', new Request(URL, { method: 'POST', signal: client.signal }))
    await cluster.run(1000)
    client.abort()
    assert.equal((await cluster.finish(response)).status, 499)
    return { cluster, rooms, finish }
  }

  it("keeps its object open until the handler returns, so a half-made change isn't saved", async () => {
    const { cluster, rooms, finish } = await abandon()
    await cluster.finish(rooms.evict('a'))
    await cluster.run(5000)
    assert.equal(rooms.size, 1)
    finish()
    await cluster.run(1000)
    assert.equal(rooms.size, 0)
    await cluster.close()
  })

  it('leaves its object idle from the moment that the handler returns', async () => {
    const { cluster, rooms, finish } = await abandon()
    finish()
    await cluster.run(62_000)
    assert.equal(rooms.size, 0)
    await cluster.close()
  })

  it("doesn't keep its object open forever if the handler hangs", async () => {
    const { cluster, rooms } = await abandon()
    await cluster.run(92_000)
    assert.equal(rooms.size, 0)
    await cluster.close()
  })
})

describe('a stream from an object on a member that hangs', () => {
  for (const [pauseMs, isAborted] of [
    [3000, false],
    [4500, true],
  ] as const)
    it(`${isAborted ? 'is aborted' : 'stays open'} after ${pauseMs} ms, because the member ${isAborted ? 'may' : "can't"} have been replaced`, async () => {
      let signal: AbortSignal | undefined
      const { cluster, rooms } = await start((request) => {
        signal = request.signal
        return new Response(new ReadableStream())
      })
      await cluster.finish(rooms.fetch('a', new Request(URL)))
      await cluster.start(1)
      await cluster.run(1000)
      cluster.pause('m-1')
      await cluster.run(pauseMs)
      cluster.resume('m-1')
      await cluster.run(5000)
      assert.deepEqual([signal?.aborted, rooms.size], [isAborted, 1])
      await cluster.close()
    })
})

it('a request that no handler can take gets a status that says why', async () => {
  const { cluster, rooms } = await start(() => new Response())
  const member = cluster.member('m-1')
  const withoutFetch = onePerKey(member, 'game', { open: () => 1 })
  const nowhere = onePerKey<unknown, unknown>(member, 'nowhere')
  const statusOf = async (sent: Promise<Response>): Promise<number> => (await cluster.finish(sent)).status
  assert.equal(await statusOf(rooms.fetch('a', new Request(URL, { signal: AbortSignal.abort() }))), 499)
  assert.equal(await statusOf(rooms.fetch('a'.repeat(1000), new Request(URL))), 200)
  assert.equal(await statusOf(rooms.fetch('a'.repeat(1001), new Request(URL))), 404)
  assert.equal(await statusOf(withoutFetch.fetch('a', new Request(URL))), 501)
  assert.equal(await statusOf(nowhere.fetch('a', new Request(URL), 'x'.repeat(1_048_575))), 413)
  for (const user of [new Set(), new Map(), Promise.resolve(), 1n])
    assert.equal(await statusOf(nowhere.fetch('a', new Request(URL), { user })), 500)
  assert.throws(() => rooms.fetch('a', { headers: {} } as never), { option: 'request', message: /call forward/ })
  const sentAt = cluster.now
  assert.equal(await statusOf(nowhere.fetch('a', new Request(URL), 'x'.repeat(1_048_574))), 503)
  assert.equal(Math.floor((cluster.now - sentAt) / 1000), 15)
  await cluster.close()
})

describe('a handler', () => {
  it("doesn't run if the client has disconnected while the object was opening", async () => {
    const { cluster } = await start(() => new Response())
    const client = new AbortController()
    let calls = 0
    const games = onePerKey(cluster.member('m-1'), 'game', {
      open: () => cluster.sleep(100),
      fetch: () => new Response(`${++calls}`),
    })
    void games.fetch('a', new Request(URL, { method: 'POST', signal: client.signal }))
    await cluster.until(() => games.size === 1, { everyMs: 10 })
    client.abort()
    await cluster.run(1000)
    await cluster.finish(games.evict('a'))
    await cluster.run(1000)
    assert.deepEqual([calls, games.size], [0, 0])
    await cluster.close()
  })

  it('runs once a slow `open` has finished', async () => {
    const { cluster } = await start(() => new Response())
    const options = { open: () => cluster.sleep(5000), fetch: () => new Response() }
    const games = onePerKey(cluster.member('m-1'), 'game', options)
    assert.equal((await cluster.finish(games.fetch('a', new Request(URL)))).status, 200)
    await cluster.close()
  })

  it("isn't aborted by a complete response, after which its object can close immediately", async () => {
    let request: Request | undefined
    const { cluster, rooms } = await start((given) => {
      request = given
      return new Response('done')
    })
    for (const init of [{ method: 'GET' }, { method: 'POST', body: 'text' }]) {
      await cluster.finish(rooms.fetch('a', new Request(URL, init)).then((response) => response.text()))
      await cluster.finish(rooms.evict('a'))
      await cluster.run(1000)
      assert.deepEqual([request?.signal.aborted, rooms.size], [false, 0])
    }
    await cluster.close()
  })

  it('causes a warning with the key if it fails with 5xx, unless the client has disconnected', async () => {
    const client = new AbortController()
    const { cluster, rooms, warnings } = await start(async ({ headers }) => {
      if (headers.has('disconnect')) client.abort()
      await cluster.sleep(10)
      throw Object.assign(new Error('no database'), { status: Number(headers.get('status')) })
    })
    for (const [key, headers, status] of [
      ['refused', { status: '499' }, 499],
      ['failed', { status: '500' }, 500],
      ['abandoned', { status: '500', disconnect: 'yes' }, 499],
    ] as const) {
      const response = await cluster.finish(rooms.fetch(key, new Request(URL, { headers, signal: client.signal })))
      assert.equal(response.status, status)
    }
    await cluster.run(100)
    assert.equal(cluster.member('m-1').stats().warnings['object-failed'], 1)
    assert.match(`${warnings}`, /"failed".*500.*no database/)
    await cluster.close()
  })

  it("can't read a body that the application has read, and is told to use `data`", async () => {
    const { cluster, rooms } = await start(async (request) => new Response(await request.text().catch(String)))
    const request = new Request(URL, { method: 'POST', body: 'text' })
    await request.text()
    assert.match(await cluster.finish(rooms.fetch('a', request).then((response) => response.text())), /`data`/)
    await cluster.close()
  })

  it("has its response held back while its member can't tell whether it has been replaced", async () => {
    const { cluster, rooms } = await start(async () => {
      // Unlike `cluster.sleep`, this timer waits for the end of the pause.
      await new Promise<void>((resolve) => cluster.member('m-1')[EXTENSIONS].after(1000, resolve))
      return new Response()
    })
    await cluster.finish(rooms.fetch('a', new Request(URL)))
    await cluster.start(1)
    await cluster.run(1000)
    const statuses: number[] = []
    void rooms.fetch('a', new Request(URL, { method: 'POST' })).then(({ status }) => statuses.push(status))
    await cluster.run(500)
    for (const name of ['m-1', 'm-2']) cluster.pause(name)
    await cluster.run(3000)
    cluster.resume('m-1')
    await cluster.run(200)
    assert.equal(statuses.length, 0)
    cluster.resume('m-2')
    await cluster.run(1000)
    assert.deepEqual(statuses, [200])
    await cluster.close()
  })
})

it('a warning says why a request has failed', async () => {
  const { cluster } = await start(() => new Response())
  const member = cluster.member('m-1')
  const games = onePerKey<number, unknown>(member, 'game', { open: () => 1 })
  // The member itself would suppress all but the first.
  const warnings: string[] = []
  member[EXTENSIONS].warn = (_, message) => void warnings.push(message)
  for (const data of [new Map(), { user: new Set() }]) await cluster.finish(games.fetch('a', new Request(URL), data))
  const socket = new FakeSocket()
  games.upgrade('a', requestOn(socket), socket, Buffer.alloc(0))
  await cluster.until(() => socket.destroyed)
  await cluster.finish(onePerKey(member, 'nowhere').fetch('a', new Request(URL)))
  assert.match(`${warnings}`, /"a".* it is a Map.*"user" is a Set.*501.*upgrade.*503.* 15 s/)
  await cluster.close()
})

it('only HTTP needs a secret key', async () => {
  const cluster = new Cluster({ seed: 1 })
  await cluster.start(1)
  onePerKey(cluster.member('m-1'), 'room', { open: () => 1 })
  const options = { open: () => 1, upgrade: () => {} }
  assert.throws(() => onePerKey(cluster.member('m-1'), 'game', options), { option: 'secretKey' })
  await cluster.close()
})

describe('a request for an object on a peer', () => {
  /** The simulator has no TLS, so `answer` takes the place of the connection to the peer. */
  async function gateway(t: TestContext, answer: MemberRequests['forward']) {
    const { cluster } = await start(() => new Response())
    await cluster.start(1)
    const member = cluster.member('m-2')
    onePerKey(cluster.member('m-1'), 'game', { open: () => 1 })
    const games = onePerKey(member, 'game')
    await cluster.run(1000)
    return { cluster, member, games, forward: t.mock.method(MemberRequests.of(member), 'forward', answer).mock }
  }

  it("gets 503 after 15 s in all if the peer refuses it and then hangs, and doesn't count as forwarded", async (t) => {
    const { cluster, member, games, forward } = await gateway(t, async (_to, _envelope, _exchange, limitMs) => {
      await cluster.sleep(forward.callCount() === 0 ? 5000 : limitMs)
      return false
    })
    const sentAt = cluster.now
    assert.equal((await cluster.finish(games.fetch('a', new Request(URL)))).status, 503)
    assert.deepEqual([Math.floor((cluster.now - sentAt) / 1000), member.stats().objects.game?.forwarded], [15, 0])
    await cluster.close()
  })

  it("is forwarded during a leave unless it's a WebSocket, and its event stream ends immediately", async (t) => {
    const { cluster, member, games, forward } = await gateway(t, async (_to, _envelope, exchange) => {
      if (exchange instanceof Call)
        exchange.respond(200, [['content-type', 'text/event-stream']], new PassThrough(), 'GET')
      return true
    })
    // Both requests arrive before the leave, and are still being authenticated when it begins.
    const authenticated = cluster.sleep(100).then(() => undefined)
    const response = games.fetch('a', new Request(URL), authenticated)
    // A slow client, whose socket is still open after the refusal.
    const socket = new FakeSocket()
    const end = t.mock.method(socket, 'end', () => socket).mock
    games.upgrade('a', requestOn(socket), socket, Buffer.alloc(0), authenticated)
    const left = member.leave()
    await cluster.run(1000)
    assert.deepEqual([await (await response).text(), forward.callCount(), end.callCount()], ['', 1, 1])
    assert.match(socket.sent, /^HTTP\/1.1 503/)
    socket.destroy()
    await cluster.finish(left)
    await cluster.close()
  })
})
