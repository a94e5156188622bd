// Messages to and from a member whose event loop is saturated. `npm run explore -- --overload` runs larger clusters.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'
import { Address } from '../../../src/wire/address.ts'
import { runOverload } from '../../explore/overload/run.ts'
import { seeds } from '../../support/sim/seeds.ts'

const [seed = 1] = seeds(1)

it('a busy member that talks with 20 peers still runs its timers, so it notices a crash', async () => {
  const cluster = new Cluster({ seed, transcript: 'off' })
  await cluster.start(22)
  const busy = cluster.member('m-1')
  busy.onMessage('chat', () => {})
  for (const peer of cluster.names.slice(1).map((name) => cluster.member(name)))
    peer.onMessage('chat', () => void peer.send('m-1', 'chat').catch(() => {}))
  for (let ms = 0; ms < 6000; ms += 300) cluster.at(cluster.now + ms, () => void busy.sendToAll('chat'))
  await cluster.run(1000)
  cluster.busy('m-1', 300)
  await cluster.run(1500)
  cluster.crash('m-22')
  await cluster.until(() => busy.member('m-22')?.state === 'dead', { withinMs: 3000 })
})

it('a short trial of `explore -- --overload` keeps the promises of the docs', async () => {
  const load = { members: 19, turnsMs: [800], busyForMs: 20_000, isConnected: false, isAllToAll: false }
  const { problems } = await runOverload({ seed, ...load, joins: 1, joinWithinMs: 0, leaves: 1, crashes: 1 })
  assert.deepEqual(problems, [])
})

it('first messages to a busy newcomer wait for their connections, so some miss a short timeout', async (t) => {
  const cluster = new Cluster({ seed, transcript: 'off' })
  await cluster.start(19)
  const peers = cluster.names.map((name) => cluster.member(name))
  const joined = cluster.start(['new'])
  cluster.member('new').onMessage('hello', () => 'hi')
  cluster.busy('new', 100)
  await joined
  await cluster.settle()

  /** Each peer sends one message, all within a second. Returns how many time out. */
  async function countTimeouts(): Promise<number> {
    const sends = peers.map(async (peer, index) => {
      await cluster.simulation.sleep((1000 * index) / peers.length)
      await peer.send('new', 'hello', undefined, { timeoutMs: 1000 })
    })
    const results = await cluster.finish(Promise.allSettled(sends))
    return results.filter(({ status }) => status === 'rejected').length
  }

  const timeouts = await countTimeouts()
  t.diagnostic(`${timeouts} of ${peers.length} first messages timed out`)
  assert.ok(timeouts > 0 && timeouts < peers.length / 2, `${timeouts} timeouts`)
  assert.equal(await countTimeouts(), 0)
})

describe("a connection in a busy member's accept queue", () => {
  const TURN_MS = 400

  /** Makes m-2 so busy that the next connection from m-1 has to wait for `queueMs`. */
  async function busyPair(queueMs: number) {
    const cluster = new Cluster({ seed })
    await cluster.start(2)
    await cluster.run(21_000) // After this silence, a message opens a new connection.
    const [handled, warnings]: [unknown[], string[]] = [[], []]
    const sender = cluster.member('m-1').on('warning', ({ code, message }) => {
      if (code === 'message-failed') warnings.push(message)
    })
    cluster.member('m-2').onMessage('publish', (payload) => void handled.push(payload))
    sender.onMessage('publish', () => {})
    cluster.busy('m-2', TURN_MS)
    const host = cluster.simulation.host(cluster.simulation.machine('crowd', '10.9.0.1'))
    const handlers = { packet() {}, stream: () => undefined, sendFailed() {}, failed() {} }
    const crowd = await host.bind(new Address(host.machine.ip, 7946), handlers)
    const target = new Address(cluster.host('m-2').machine.ip, 7946)
    const dial = (): void => crowd.dial(target, { data() {}, closed() {} }).end()
    for (let ms = 0; ms < queueMs; ms += TURN_MS) dial()
    for (let ms = 0; ms < 60_000; ms += TURN_MS) cluster.at(cluster.now + ms, dial)
    await cluster.run(TURN_MS)
    return { cluster, sender, handled, warnings }
  }

  it('keeps its broadcasts for 55 seconds', async () => {
    const { cluster, sender, handled, warnings } = await busyPair(55_000)
    for (const number of [1, 2, 3]) {
      void sender.sendToAll('publish', number)
      assert.deepEqual(handled, [])
      await cluster.run(20_000)
    }
    assert.deepEqual([handled, warnings], [[1, 2, 3], []])
  })

  it('keeps its place although each send times out', async () => {
    const { cluster, sender, handled } = await busyPair(35_000)
    for (const number of [1, 2, 3, 4]) await cluster.finish(sender.send('m-2', 'publish', number).catch(() => {}))
    assert.deepEqual(handled, [4])
  })

  it('drops its broadcasts after 60 seconds, with one warning', async () => {
    const { cluster, sender, handled, warnings } = await busyPair(70_000)
    for (const number of [1, 2, 3]) void sender.sendToAll('publish', number)
    await cluster.run(80_000)
    assert.deepEqual([handled, sender.stats().warnings['message-failed']], [[], 1])
    assert.match(warnings.join(), /^broadcasts to m-2 were dropped, .* within 60 s\. Either it's overloaded.*rebooted/)
  })

  it('causes no warning if only a send is dropped, because that rejects', async () => {
    const { cluster, sender, warnings } = await busyPair(70_000)
    const send = () => sender.send('m-2', 'publish', 1, { timeoutMs: 40_000 })
    await cluster.finish(assert.rejects(send(), /no response/))
    await cluster.finish(assert.rejects(send(), /lost the connection/))
    assert.deepEqual(warnings, [])
  })

  for (const how of ['refused', 'closed'] as const)
    it(`causes no warning if it's ${how} instead`, async () => {
      const { cluster, sender, handled, warnings } = await busyPair(0)
      cluster.host('m-2').machine.rejectsStreams = how
      void sender.sendToAll('publish')
      await cluster.run(80_000)
      assert.deepEqual([handled, warnings], [[], []])
    })
})
