// What a slow or hung peer does to a call (docs/guide/messaging.md).
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { describe, it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'
import { codeIn } from '../../support/documented.ts'

const PATIENT = { timeoutMs: 60_000 }

describe("a member whose handlers fill a sender's connection", () => {
  /** The handler of `work` takes as many milliseconds as its payload says, and `poll` is another name for it. */
  async function warningsAfter(send: (cluster: Cluster) => Promise<unknown>[]): Promise<string> {
    const warnings: string[] = []
    await using cluster = new Cluster({
      seed: 1,
      transcript: 'off',
      service: ({ membership, clock }) => {
        membership.on('warning', ({ message }) => warnings.push(message))
        for (const name of ['work', 'poll']) membership.onMessage(name, ({ ms }) => clock.sleep(ms))
      },
    })
    await cluster.start(2)
    await cluster.settle()
    await cluster.finish(Promise.all(send(cluster)))
    return warnings.join()
  }
  const sendMany = (cluster: Cluster, count: number, name: string, payload: object) =>
    Array.from({ length: count }, () => cluster.member('m-1').send('m-2', name, payload, PATIENT))

  it('warns if none finishes for a second, and names the sender and the message', async () => {
    const warnings = await warningsAfter((cluster) => sendMany(cluster, 1000, 'work', { ms: 1500 }))
    assert.match(warnings, /^all further messages from m-1 have to wait.*the handler for "work"/)
  })

  it('names a few large messages rather than more small ones', async () => {
    const warnings = await warningsAfter((cluster) => [
      ...sendMany(cluster, 10, 'poll', { ms: 1500 }),
      ...sendMany(cluster, 3, 'work', { ms: 1500, bytes: new Uint8Array(800_000) }),
    ])
    assert.match(warnings, /the handler for "work"/)
  })

  it("doesn't warn while handlers keep finishing, or about a few slow ones", async () => {
    assert.equal(await warningsAfter((cluster) => sendMany(cluster, 4000, 'work', { ms: 900 })), '')
    assert.equal(await warningsAfter((cluster) => sendMany(cluster, 100, 'work', { ms: 5000 })), '')
  })

  it("doesn't warn about a single large message", async () => {
    const rows = Array.from({ length: 20_000 }, (_, id) => ({ id }))
    assert.equal(await warningsAfter((cluster) => sendMany(cluster, 1, 'work', { ms: 3000, rows })), '')
  })
})

it('a write that was retried with another member can be handled after the next one', async () => {
  const writes: number[] = []
  await using cluster = new Cluster({
    seed: 1,
    service: ({ membership }) => void membership.onMessage('set', (value) => void writes.push(value)),
  })
  await cluster.start(3)
  await cluster.settle()
  const set = (to: string, value: number) =>
    cluster.finish(cluster.member('m-1').send(to, 'set', value, { timeoutMs: 1000 }))
  await set('m-2', 0)

  cluster.partition([['m-1', 'm-3'], ['m-2']])
  await assert.rejects(set('m-2', 1), { code: 'ERR_TIMEOUT' })
  await set('m-3', 1)
  await set('m-3', 2)
  cluster.heal()
  await cluster.run(5000)
  assert.deepEqual(writes, [0, 1, 2, 1])
})

describe('a read from an owner that hangs', () => {
  const code = codeIn('recipes/following-a-key.md', 'ts', {
    "import type { Membership } from 'rollcall'": '',
  })
  const read = new Function(`${stripTypeScriptTypes(code)}; return read`)()

  /** Returns a client, and the servers in the order in which they get the key. */
  async function start(onGet: (name: string) => unknown) {
    const cluster = new Cluster({
      seed: 1,
      service: ({ name, membership }) => void membership.onMessage('get', () => onGet(name)),
    })
    await cluster.start(5)
    await cluster.run(5000)
    const names = cluster
      .member('m-1')
      .owners('key', { count: 5 })
      .map(({ name }) => name)
    return { cluster, client: cluster.member(names.at(-1)!), names }
  }

  it('waits for its whole timeout with a plain send, even after member-dead', async () => {
    const { cluster, client, names } = await start((name) => name)
    await cluster.finish(client.send(names[0]!, 'get'))
    cluster.pause(names[0]!)
    const sentAt = cluster.now

    await assert.rejects(cluster.finish(client.send(names[0]!, 'get', '', { timeoutMs: 20_000 })), {
      code: 'ERR_TIMEOUT',
    })
    assert.equal(client.member(names[0]!)?.state, 'dead')
    assert.ok(cluster.now - sentAt >= 20_000)
  })

  it("follows its key with the guide's function", async () => {
    const { cluster, client, names } = await start((name) => name)
    cluster.pause(names[0]!)
    assert.equal(await cluster.finish(read(client, 'key'), { withinMs: 8000 }), names[1])
    assert.equal(client.listenerCount('owners-changed'), 0)
  })

  it('takes down two members at most, if its handler is what hangs them', async () => {
    const hung: string[] = []
    const { cluster, client, names } = await start((name) => {
      hung.push(name)
      cluster.pause(name)
      return new Promise(() => {})
    })
    await assert.rejects(cluster.finish(read(client, 'key')))
    await cluster.run(20_000)
    assert.deepEqual(hung, names.slice(0, 2))
  })
})
