// When a request lets go of its object. These time limits are too long for real sockets, so the tests use virtual time.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { onePerKey } from '../../../src/one-per-key/index.ts'
import { Cluster } from '../../../src/sim/cluster.ts'

const CHUNK_BYTES = 1_000_000
const URL = 'http://localhost/'

/** Starts a single member whose objects have this `fetch` handler. */
async function start(fetch: (request: Request) => Response | Promise<Response>) {
  const cluster = new Cluster({
    seed: 1,
    options: { secretKey: Buffer.alloc(32, 7).toString('base64') },
    service: ({ membership }) =>
      onePerKey(membership, 'room', { open: () => 1, fetch: (_, request) => fetch(request) }),
  })
  await cluster.start(1)
  await cluster.run(5000)
  return { cluster, rooms: cluster.service('m-1') }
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
