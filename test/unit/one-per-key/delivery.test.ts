// The way of a message to its object, one step at a time (src/one-per-key/router.ts, outbox.ts, inbox.ts and objects.ts).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { packMessage } from '../../../src/membership/connections/message-frames.ts'
import { unpack } from '../../../src/membership/payloads.ts'
import { type Envelope, Inbox } from '../../../src/one-per-key/inbox.ts'
import { type Lease, type ObjectOptions, Objects } from '../../../src/one-per-key/objects.ts'
import { Outbox } from '../../../src/one-per-key/outbox.ts'
import { Router } from '../../../src/one-per-key/router.ts'
import { keyFor, never, PENDING, Stage, SUSPICION_MS, watch } from './stage.ts'

const KEY = keyFor('bc')

function failureOf(error: unknown): string {
  return `${Object(error).code} ${Object(error).maybeHandled}`
}

it('a backoff doubles from 20 to 320 ms, and ends early only when the member closes', async () => {
  const stage = new Stage()
  const ends = [0, 1, 4, 9].map((attempt) => stage.kind.backOff(attempt).then(() => stage.now))
  stage.emit('close', 'leave() ran out of time')
  assert.deepEqual(await stage.outcome(Promise.all(ends), 1000), [20, 40, 320, 320])
  const waiting = stage.kind.backOff(4)
  stage.close()
  assert.equal(await stage.outcome(waiting), false)
})

describe('`Router`', () => {
  function newRouter() {
    const stage = new Stage('bc')
    const router = new Router(stage.kind, undefined)
    /** Gives these results to the attempts. Returns to whom and when they were made, and the error code. */
    const reach = async (...results: (true | string)[]): Promise<string> => {
      const [steps, startedAt] = [[] as string[], stage.now]
      const attempt = async (to: string) => results[steps.push(`${to}@${stage.now - startedAt}`) - 1] ?? true
      const error = await stage.outcome(
        router.reach(KEY, attempt, () => false),
        200,
      )
      return [...steps, Object(error).code ?? []].flat().join(' ')
    }
    return { stage, router, reach }
  }

  it('follows two redirects immediately, and backs off before any other attempt', async () => {
    assert.equal(await newRouter().reach('c', 'b', 'c', ''), 'b@0 c@0 b@0 c@40 b@80')
    assert.equal(await newRouter().reach('', ''), 'b@0 b@20 b@40')
  })

  it('remembers where it has found a key, until that member refuses it', async () => {
    const { reach } = newRouter()
    assert.deepEqual([await reach('c'), await reach(), await reach('')], ['b@0 c@0', 'c@0', 'c@0 b@0'])
  })

  it("doesn't remember a key that was on its owner, so the next owner gets it", async () => {
    for (const results of [[], ['']]) {
      const { stage, reach } = newRouter()
      await reach(...results)
      stage.set('b', 'leaving')
      assert.equal(await reach(), 'c@0')
    }
  })

  it('prefers the member that is known to have a key to its owner', () => {
    const local = { has: (key: string) => key === KEY, listedOn: () => 'd' }
    const router = new Router(new Stage('bc').kind, local)
    assert.deepEqual([router.locate(KEY), router.locate('listed')], ['a', 'd'])
  })

  it('remembers up to 10,000 keys', async () => {
    const { stage, router, reach } = newRouter()
    await reach('c')
    stage.set('b', 'alive', { 'keys:room': 'yes', ready: 'no' })
    const isOnB = [Promise.resolve('b'), Promise.resolve(true as const)] as const
    const find = (key: number) =>
      router.reach(
        `${key}`,
        (to) => isOnB[to === 'b' ? 1 : 0],
        () => false,
      )
    const ask = (): Promise<string> => {
      stage.set('b', 'alive')
      return reach().finally(() => stage.set('b', 'leaving'))
    }
    for (let key = 1; key < 10_000; key++) await find(key)
    assert.equal(await ask(), 'c@0')
    await find(0)
    assert.equal(await ask(), 'b@0')
  })

  it('on a leaving member, gives up only if nobody is ready and nobody may have the key', async () => {
    const { stage, reach } = newRouter()
    stage.status = 'leaving'
    assert.equal(await reach(''), 'b@0 b@20')
    for (const name of 'bc') stage.set(name, 'leaving')
    assert.deepEqual([await reach('c'), await reach('', '')], ['b@0 c@0', 'c@0 b@0 ERR_CLOSED'])
  })

  it('sends nothing to a suspect, to a member that has left, before the start or after `close`', async () => {
    const { stage, router, reach } = newRouter()
    stage.set('b', 'suspect')
    stage.set('d', 'left')
    assert.deepEqual(
      [...'abcd', ''].filter((name) => router.isReachable(name)),
      ['a', 'c'],
    )
    stage.status = 'idle'
    assert.equal(router.locate(KEY), '')
    stage.set('b', 'alive')
    stage.close()
    assert.equal(await reach(), 'ERR_CLOSED')
  })
})

describe('`Outbox`', () => {
  function newOutbox() {
    const stage = new Stage('bc')
    const outbox = new Outbox(stage.kind, new Router(stage.kind, undefined))
    const sent: { what: string; waitMs: number; timeoutMs: number; resolve(reply: unknown): void }[] = []
    stage.respond = (to, [, waitMs, packed]: Envelope, timeoutMs) =>
      new Promise((resolve) => sent.push({ what: `${Object(unpack(packed)).name}${to}`, waitMs, timeoutMs, resolve }))
    const send = (name: unknown, timeoutMs = 10_000, bytes = 0) =>
      watch(outbox.send({ key: KEY, name: `${name}`, payload: new Uint8Array(bytes) }, timeoutMs))
    /** Answers the message that was sent at this position. */
    const reply = async (index: number, response: unknown): Promise<void> => {
      await stage.run()
      sent[index]!.resolve(response instanceof Error ? Promise.reject(response) : response)
      await stage.run(100)
    }
    return { stage, sent, send, reply, order: () => sent.map(({ what }) => what).join(' ') }
  }

  const failure = (code: string, maybeHandled: boolean): Error => Object.assign(new Error(), { code, maybeHandled })

  it('sends a message again only if it has certainly not arrived', async () => {
    for (const [error, isRetried] of [
      [failure('ERR_TRANSPORT', false), true],
      [failure('ERR_TRANSPORT', true), false],
      [failure('ERR_TIMEOUT', false), false],
    ] as const) {
      const { send, reply, order } = newOutbox()
      const outcome = send(1)
      await reply(0, error)
      assert.deepEqual([outcome(), order()], isRetried ? [PENDING, '1b 1b'] : [error, '1b'])
    }
  })

  it('follows a redirect once all later messages are refused too, and sends the next ones there', async () => {
    const { stage, send, reply, order } = newOutbox()
    for (const name of [1, 2]) send(name)
    await reply(0, 'c')
    send(3)
    await stage.run(200)
    assert.equal(order(), '1b 2b')
    await reply(1, 'c')
    for (const index of [2, 3, 4]) await reply(index, {})
    send(4)
    await stage.run()
    assert.equal(order(), '1b 2b 1c 2c 3c 4c')
  })

  it('fails a message that a later one has overtaken, instead of sending it again', async () => {
    const { send, reply, order } = newOutbox()
    const [first, second] = [send(1), send(2)]
    await reply(0, failure('ERR_TRANSPORT', false))
    await reply(1, { response: 2 })
    assert.deepEqual([failureOf(first()), second(), order()], ['ERR_TRANSPORT false', 2, '1b 2b'])
  })

  it('goes on after a refusal without waiting for an earlier message, which then may succeed but not repeat', async () => {
    for (const [response, expected] of [
      [{ response: { code: 'done' } }, 'done undefined'],
      ['', 'ERR_TRANSPORT false'],
    ]) {
      const { send, reply, order } = newOutbox()
      const [first] = [send(1), send(2)]
      await reply(1, 'c')
      await reply(0, response)
      assert.deepEqual([failureOf(first()), order()], [expected, '1b 2b 2c'])
    }
  })

  it('goes on when a member is declared dead, and then accepts no response from it', async () => {
    const { stage, send, reply, order } = newOutbox()
    const first = send(1)
    await stage.run()
    stage.set('b', 'suspect')
    send(2)
    await stage.run(500)
    assert.equal(order(), '1b')
    stage.set('b', 'dead')
    await stage.run(100)
    await reply(0, {})
    assert.deepEqual([failureOf(first()), order()], ['ERR_TRANSPORT true', '1b 2c'])
  })

  it('gives each attempt the time that is left, and makes none after the timeout', async () => {
    const { stage, sent, send, reply } = newOutbox()
    const outcome = send(1, 3000)
    await stage.run(2000)
    await reply(0, 'c')
    await stage.run(900)
    await reply(1, 'b')
    assert.deepEqual(
      sent.map(({ waitMs, timeoutMs }) => [waitMs, timeoutMs]),
      [
        [1000, 3000],
        [500, 1000],
      ],
    )
    assert.equal(failureOf(outcome()), 'ERR_TIMEOUT false')
  })

  it('ends a round as soon as its last message is answered, so the next message goes to the current owner', async () => {
    const { stage, send, reply, order } = newOutbox()
    send(1)
    await reply(0, {})
    stage.set('b', 'leaving')
    send(2)
    await stage.run()
    assert.equal(order(), '1b 2c')
  })

  it('has 256 KiB in flight for a key, counting 2 KiB more for each message', async () => {
    const { stage, sent, send, reply } = newOutbox()
    for (let name = 0; name < 10; name++) send(name, 10_000, 31_000)
    await stage.run()
    assert.equal(sent.length, 8)
    await reply(3, {})
    assert.equal(sent.length, 9)
  })

  it('queues 64 MiB for a key, not counting messages that were answered or have timed out', async () => {
    const { stage, send, reply } = newOutbox()
    const big = (timeoutMs: number) => send('big', timeoutMs, 1_000_000)
    const outcomes = Array.from({ length: 67 }, (_, index) => big(index === 1 ? 50 : 10_000))
    await reply(0, 'c')
    await reply(1, {})
    outcomes.push(big(10_000), big(10_000), big(10_000))
    await stage.run()
    assert.deepEqual(
      outcomes.flatMap((outcome, index) => (outcome() instanceof Error ? `${index} ${failureOf(outcome())}` : [])),
      ['1 ERR_TIMEOUT false', '66 ERR_TRANSPORT false', '69 ERR_TRANSPORT false'],
    )
  })
})

/** Starts `a` with objects that are their keys. A peer has none, and doesn't answer a greeting until `greet`. */
async function newObjects(options: Partial<ObjectOptions<string>> = {}, peers = '') {
  const stage = new Stage(peers)
  const steps: string[] = []
  const peer = { run: 1, token: 1, servedWithout: false, yourToken: 0 }
  let greet = (): void => {}
  stage.respond = async (_to, { type, token }: { type: string; token: number }) => {
    peer.yourToken = token
    if (type === 'hello') await new Promise<void>((resolve) => (greet = resolve))
    return { ...peer, answer: type === 'list' ? { opened: [], closed: [], isComplete: true } : peer.token }
  }
  const objects = new Objects(stage.kind, {
    open(key, signal) {
      signal.onabort = () => steps.push('abort')
      return key
    },
    save: (key) => steps.push(`save ${key}`),
    ...options,
  })
  await stage.run()
  const lease = async (key: string): Promise<Lease<string>> => (await objects.acquire(key)) as Lease<string>
  const open = async (keys: Iterable<string>): Promise<void> => {
    for (const key of keys) (await lease(key)).release()
  }
  const stream = { end: () => steps.push('end'), destroy: () => steps.push('destroy') }
  const ask = (request: object) => stage.emit('directory:room', { ...peer, ...request }, { from: 'b' })
  return { stage, objects, steps, lease, open, stream, ask, greet: () => greet() }
}

describe('`Inbox`', () => {
  async function newInbox(open: ObjectOptions<string>['open']) {
    const { stage, objects } = await newObjects({ open })
    new Inbox(stage.kind, objects, { get: (item) => item })
    const receive = (round: number, from = 'b', message: object = { key: 'k', name: 'get' }) =>
      stage.outcome(stage.emit('objects:room', [round, 0, packMessage(message, 'it')], { from }), 40)
    return { stage, receive }
  }

  it("refuses the rest of each round that it has refused, but no other round or sender's", async () => {
    const { stage, receive } = await newInbox((key) => key)
    stage.isReady = false
    assert.deepEqual([await receive(1), await receive(2)], ['', ''])
    stage.isReady = true
    await receive(3)
    const replies = [await receive(1), await receive(2), await receive(4), await receive(1, 'c')]
    assert.deepEqual(replies, ['', '', { response: 'k' }, { response: 'k' }])
  })

  it('calls `open` again for a message that arrives after it has failed, even in the same round', async () => {
    let calls = 0
    const { stage } = await newInbox((key) => (++calls === 1 ? Promise.reject({ status: 404 }) : key))
    const envelope = [1, 1000, packMessage({ key: 'k', name: 'get' }, 'it')]
    const receive = () => stage.outcome(stage.emit('objects:room', envelope, { from: 'b' }))
    assert.deepEqual([Object(await receive()).status, await receive()], [404, { response: 'k' }])
  })

  it('rejects a message without a key', async () => {
    const { receive } = await newInbox((key) => key)
    assert.match(`${await receive(1, 'b', { key: 1, name: 'get' })}`, /no key/)
  })
})

describe('`Objects`', () => {
  const OWN = keyFor('ab')
  const many = (count: number): string[] => Array.from({ length: count }, (_, index) => `${index}`)

  it('an evicted object waits for work, aborts its signal, asks streams to end, and waits for them', async () => {
    const { stage, objects, steps, lease, stream } = await newObjects()
    const [work, download] = [await lease('k'), await lease('k')]
    download.attach(stream)
    objects.evictHere('k', true)
    for (const [next, expected] of [
      [work, []],
      [download, ['abort', 'end']],
    ] as const) {
      await stage.run(100)
      assert.deepEqual(steps, expected)
      next.release()
    }
    await stage.run(20)
    assert.deepEqual([steps, objects.size, stage.warnings], [['abort', 'end', 'save k'], 0, []])
  })

  it('a dropped object aborts its signal and each request immediately and once, even one that attaches late', async () => {
    const { stage, objects, steps, lease, stream } = await newObjects()
    const [early, late] = [await lease('k'), await lease('k')]
    early.attach({ destroy: stream.destroy })
    stage.close()
    assert.deepEqual(steps, ['abort', 'destroy'])
    objects.evictHere('k', true)
    late.attach({ destroy: stream.destroy })
    await stage.run()
    assert.deepEqual([steps, objects.size], [['abort', 'destroy', 'destroy'], 0])
  })

  it('after a pause, nothing is confirmed or saved until a peer has answered', async () => {
    const { stage, objects, steps, lease, open, greet } = await newObjects({}, 'b')
    const evicted = keyFor('ab', 'evicted')
    await open([evicted])
    const work = await lease(OWN)
    stage.emit('pause', 2500)
    objects.evictHere(evicted, true)
    const confirmed = work.confirm()
    assert.deepEqual([await stage.outcome(confirmed, 1000), steps], [PENDING, ['abort']])
    greet()
    assert.deepEqual([await stage.outcome(confirmed, 1000), steps], [undefined, ['abort', `save ${evicted}`]])
  })

  it("an object without `save` closes without waiting for a peer's answer", async () => {
    const { stage, objects, open } = await newObjects({ save: undefined }, 'b')
    await open([OWN])
    stage.emit('pause', 2500)
    objects.evictHere(OWN, true)
    await stage.run()
    assert.equal(objects.size, 0)
  })

  it("an idle object doesn't begin to close while it can't be saved", async () => {
    const { stage, steps, open } = await newObjects({}, 'b')
    await open([OWN])
    stage.emit('pause', 2500)
    await stage.run(62_000)
    assert.deepEqual(steps, [])
  })

  it('a long pause aborts streams before any other code can use them', async () => {
    const { stage, steps, lease, stream } = await newObjects({}, 'b')
    ;(await lease(OWN)).attach(stream)
    stage.emit('pause', SUSPICION_MS + 1)
    assert.deepEqual(steps, ['destroy'])
  })

  for (const isLeaving of [false, true])
    it(`a peer hears that a listed key has closed ${isLeaving ? 'when it asks for it, in a leave' : 'immediately'}`, async () => {
      const { stage, objects, open, ask } = await newObjects()
      const key = keyFor('ba')
      await open([key])
      stage.set('b', 'alive')
      await stage.run()
      await ask({ type: 'list', roster: [...'ab'] })
      const poll = ask({ type: 'more', outdated: ['unknown'] })
      if (isLeaving) {
        stage.emit('leave', 5000)
        assert.deepEqual([await stage.outcome(poll), objects.size], [PENDING, 0])
        assert.equal(await objects.acquire(key), 'b')
      } else objects.evictHere(key, true)
      assert.deepEqual(Object(await stage.outcome(poll)).answer?.closed, [key])
    })

  it('a leave closes an object within 200 ms of its becoming idle', async () => {
    let isIdle = false
    const { stage, open } = await newObjects({ isIdle: () => isIdle })
    await open('k')
    const left = stage.emit('leave', 5000)
    assert.equal(await stage.outcome(left, 10), PENDING)
    isIdle = true
    assert.equal(await stage.outcome(left, 220), undefined)
  })

  it('128 objects close at a time, not counting those that have taken more than a second', async () => {
    let saves = 0
    const { stage, open } = await newObjects({ save: () => (++saves <= 2 ? stage.sleep(10) : never()) })
    await stage.run(5000)
    await open(many(300))
    stage.emit('leave', 5000)
    for (const [ms, expected] of [
      [0, 128],
      [10, 130],
      [990, 130],
      [200, 258],
    ]) {
      await stage.run(ms)
      assert.equal(saves, expected)
    }
  })

  it('in a leave, streams are asked to end without waiting for a turn', async () => {
    const { stage, steps, lease, open, stream } = await newObjects({ open: (key) => key, save: never })
    await open(many(128))
    ;(await lease('k')).attach(stream)
    stage.emit('leave', 5000)
    await stage.run()
    assert.deepEqual(steps, ['end'])
  })

  it('an object that is used while it waits for its turn to close stays open', async () => {
    const { stage, objects, open } = await newObjects({ save: () => stage.sleep(500) })
    await open(many(129))
    await stage.run(60_000)
    await open(['128'])
    await stage.run(3000)
    assert.equal(objects.size, 1)
  })

  it('warns about a `save` that hangs only after a minute', async () => {
    const { stage, objects, open } = await newObjects({ save: never })
    await stage.run(5000)
    await open('k')
    objects.evictHere('k', true)
    await stage.run(60_000)
    assert.deepEqual(stage.warnings, [])
    await stage.run(1000)
    assert.match(`${stage.warnings}`, /object-failed: .*"k"/)
  })

  it("doesn't promise to retry a failed `save` that was given up meanwhile", async () => {
    const { stage, objects, open } = await newObjects({ save: () => stage.sleep(10).then(() => assert.fail()) })
    await open('k')
    objects.evictHere('k', true)
    await stage.run()
    objects.evictHere('k', false)
    await stage.run(10)
    assert.deepEqual([objects.size, stage.warnings], [0, []])
  })

  it('an `open` that fails after its requests have given up is no unhandled rejection, and gets no `close`', async () => {
    const open = () => stage.sleep(100).then(() => assert.fail())
    const { stage, objects, steps } = await newObjects({ open, close: (): unknown => steps.push('close') })
    for (const key of 'kx') assert.equal(await objects.acquire(key, 0), '')
    objects.evictHere('x', true)
    await stage.run(200)
    assert.deepEqual([objects.size, steps], [0, []])
  })

  it('`isIdle` is only asked about an object that has been unused for a minute', async () => {
    const askedAt: number[] = []
    const { stage, open } = await newObjects({ isIdle: (): boolean => askedAt.push(stage.now) > 0 })
    await open('k')
    await stage.run(30_500)
    await open('x') // which must not postpone the check
    await stage.run(30_000)
    assert.deepEqual(new Set(askedAt), new Set([60_000]))
  })

  it('the event loop gets a turn after 5,000 objects have been checked', async () => {
    let asked = 0
    const { stage, objects } = await newObjects({ open: (key) => key, isIdle: () => ++asked < 0 })
    for (const key of many(5001)) void objects.acquire(key, 0)
    await stage.run()
    stage.emit('leave', 5000)
    assert.equal(asked, 5000)
    await stage.run()
    assert.equal(asked, 5001)
  })
})
