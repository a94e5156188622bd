// What a member tells and asks its peers, one step at a time (src/one-per-key/directory.ts, lists.ts and doubt.ts).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Directory } from '../../../src/one-per-key/directory.ts'
import { Doubt } from '../../../src/one-per-key/doubt.ts'
import { type ListRequest, Lists } from '../../../src/one-per-key/lists.ts'
import { keyFor, never, PENDING, Stage, SUSPICION_MS, watch } from './stage.ts'

type Fields = Record<string, unknown>

function page(opened: string[] = [], closed: string[] = [], isComplete = true) {
  return { opened: opened.map((key) => [key, 0]), closed, isComplete }
}

function newHolder() {
  const entries = new Map<string, { openedAt: number }>()
  return { entries, drop: (key: string) => void entries.delete(key), dropAll: () => entries.clear() }
}

/** A peer without objects that agrees to everything, until a test changes it. */
class Peer {
  readonly greeting = { run: 1, token: 1, servedWithout: false }
  /** What it has received. */
  readonly requests: Fields[] = []
  /** By type of request. One that throws makes the request fail. */
  readonly answers: Record<string, () => unknown> = {
    list: page,
    more: never,
    hello: () => this.greeting.token,
    release: () => true,
    'is-running': () => false,
  }

  count(type: string): number {
    return this.requests.filter((request) => request.type === type).length
  }
}

const unreachable = (): Promise<never> => Promise.reject(new Error('unreachable'))

async function start(names = 'bc', prepare?: (peers: Record<'b' | 'c' | 'd', Peer>, stage: Stage) => void) {
  const stage = new Stage(names)
  const peers = { b: new Peer(), c: new Peer(), d: new Peer() }
  type Name = keyof typeof peers
  stage.respond = async (to, request: Fields, timeoutMs) => {
    const { requests, answers, greeting } = peers[to as Name]
    requests.push({ ...request, timeoutMs })
    return { answer: await answers[`${request.type}`]!(), ...greeting, yourToken: request.token }
  }
  prepare?.(peers, stage)
  const holder = newHolder()
  const directory = new Directory(stage.kind, holder)
  await stage.run()
  /** Resolves to `opened`, to the peer that has the key, or to `later`. */
  const claim = async (key = keyFor('abcd')): Promise<string> => {
    let result = 'later'
    return (await directory.claim(key, () => (result = 'opened'))) ?? result
  }
  const ask = async (from: Name, request: Fields): Promise<Fields | null> => {
    const { greeting, requests } = peers[from]
    const greeted = { ...greeting, yourToken: requests.at(-1)?.token, ...request }
    return stage.emit('directory:room', greeted, { from }) as Fields | null
  }
  const answer = async (from: Name, request: Fields): Promise<unknown> => (await ask(from, request))?.answer
  const list = (roster = `a${names}`): Promise<unknown> => answer('b', { type: 'list', roster: [...roster] })
  return { stage, ...peers, entries: holder.entries, directory, claim, ask, answer, list }
}

type Started = Awaited<ReturnType<typeof start>>

describe('a member opens a key', () => {
  it("only if it has every peer's list, and no list names the key", async () => {
    const listed = keyFor('abc', 'listed')
    const { stage, b, claim } = await start('bc', ({ b, c }, stage) => {
      b.answers.list = () => page([listed])
      c.answers.list = () => stage.sleep(100).then(() => page())
    })
    assert.deepEqual([await claim(), await claim(listed)], ['later', 'b'])
    await stage.run(100)
    assert.deepEqual([await claim(), await claim(listed)], ['opened', 'b'])
    // A long poll needs more time than the 5 seconds for which the peer may hold it.
    assert.deepEqual(
      b.requests.map(({ type, timeoutMs }) => `${type} ${timeoutMs}`),
      ['list 4000', 'more 10000'],
    )
  })

  it('only if all peers that outrank it release the key, and otherwise names one that refuses', async () => {
    const { b, c, claim } = await start()
    for (const [fromB, fromC, result] of [
      [true, true, 'opened'],
      [true, false, 'c'],
      [null, false, 'c'],
      [null, true, 'later'],
    ]) {
      b.answers.release = () => fromB
      c.answers.release = () => fromC
      assert.equal(await claim(keyFor('bca')), result)
    }
  })

  it("without asking the peers that rank lower, unless it isn't ready itself", async () => {
    const { stage, c, claim } = await start()
    c.answers.release = () => false
    assert.equal(await claim(keyFor('bac')), 'opened')
    stage.isReady = false
    assert.equal(await claim(keyFor('bac')), 'c')
  })

  it('in the same turn if it ranks highest', async () => {
    const { directory } = await start()
    let isOpen = false
    void directory.claim(keyFor('abc'), () => (isOpen = true))
    assert.ok(isOpen)
  })

  const key = keyFor('bac')
  const meanwhile: Record<string, (started: Started) => unknown> = {
    'it has sent a list': ({ list }) => list(),
    'it has read a list again': ({ c, ask }) => ask('c', { type: 'hello', token: ++c.greeting.token }),
    'it has opened the key': ({ entries }) => entries.set(key, { openedAt: 0 }),
    'it has lost its quorum': ({ stage }) => Object.assign(stage, { knowsOwners: false }),
  }
  for (const [what, act] of Object.entries(meanwhile))
    it(`but not with a release that arrives after ${what}`, async () => {
      const started = await start()
      started.b.answers.release = () => started.stage.sleep(10).then(() => true)
      const claimed = started.claim(key)
      await act(started)
      assert.equal(await started.stage.outcome(claimed, 10), 'later')
    })
})

describe('a member releases a key', () => {
  it("only if it isn't ready and doesn't have the key", async () => {
    const { stage, entries, answer } = await start()
    entries.set('open', { openedAt: 0 })
    const release = (key: string): Promise<unknown> => answer('b', { type: 'release', key })
    assert.equal(await release('k'), false)
    stage.isReady = false
    assert.deepEqual([await release('open'), await release('k')], [false, true])
  })

  it("and reads that peer's list once more when it's ready again, before it opens anything", async () => {
    const { stage, b, c, claim, answer } = await start()
    stage.isReady = false
    await answer('b', { type: 'release', key: 'k' })
    await stage.run(2000)
    assert.equal(b.count('list'), 1)
    stage.isReady = true
    assert.equal(await claim(), 'later')
    await stage.run(2000)
    assert.deepEqual([await claim(), b.count('list'), c.count('list')], ['opened', 2, 1])
  })
})

describe('a member gives its list', () => {
  it('only to a peer that knows the same members', async () => {
    const { list } = await start()
    assert.deepEqual([await list('ab'), await list('abcd'), await list('abc')], [null, null, page()])
  })

  it('in a cold start, only 2 seconds after it has found the cluster, or once a peer has given it one', async () => {
    for (const isGiven of [false, true]) {
      const { stage, b, list } = await start('b', ({ b }, stage) => {
        b.answers.list = () => null
        stage.set('gate', 'alive', {})
        stage.knowsOwners = false
      })
      await stage.run(2500)
      assert.equal(await list(), null)
      await stage.run(500)
      stage.knowsOwners = true
      assert.equal(await list(), null)
      if (isGiven) b.answers.list = page
      await stage.run(1999)
      assert.deepEqual(await list(), isGiven ? page() : null)
      await stage.run(1)
      assert.deepEqual(await list(), page())
    }
  })
})

it('the first member with objects waits 2 seconds for others, even if nobody has asked for a key yet', async () => {
  const { stage, claim } = await start('', (_, stage) => stage.set('gate', 'alive', {}))
  await stage.run(1999)
  assert.equal(await claim(), 'later')
  await stage.run(1)
  assert.equal(await claim(), 'opened')
})

it("after a pause, gossip that changes no peer doesn't make a member ask its peers again", async () => {
  const { stage, b, directory } = await start('b')
  await stage.run(1000)
  b.answers.hello = () => stage.sleep(100).then(() => b.greeting.token)
  stage.emit('pause', 3000)
  await stage.run(50)
  stage.set('gate', 'alive', {})
  await stage.run(70)
  assert.equal(directory.doubt.mayServe(), true)
})

describe('a request', () => {
  it("names its sender's process, so that a peer can tell a restart from a new token", async () => {
    const { stage, b } = await start()
    stage.set('b', 'left')
    stage.set('b', 'alive')
    await stage.run()
    const [first, second] = b.requests
    assert.deepEqual([typeof first?.run, second?.run, second?.token === first?.token], ['number', first?.run, false])
  })

  it('with an old token only gets a greeting, and changes nothing', async () => {
    const { b, entries, ask } = await start()
    entries.set('k', { openedAt: 0 })
    const response = await ask('b', { type: 'hello', yourToken: 0, token: 2, servedWithout: true })
    assert.deepEqual([response?.answer, response?.token, entries.size], [null, b.requests[0]?.token, 1])
  })

  it('gets no response from a member that does not know its sender, or has declared it dead', async () => {
    const { stage, c, ask, list } = await start()
    assert.equal(await ask('d', { type: 'hello' }), null)
    await list()
    const poll = ask('b', { type: 'more', outdated: [] })
    c.answers['is-running'] = () => stage.sleep(100).then(() => false)
    stage.set('b', 'dead')
    assert.equal(await ask('b', { type: 'hello' }), null)
    assert.equal(await stage.outcome(poll, 5000), null)
  })

  it('can ask whether a third member is running', async () => {
    const { stage, answer } = await start()
    for (const state of ['alive', 'suspect', 'dead'] as const) {
      stage.set('gate', state, {})
      assert.equal(await answer('b', { type: 'is-running', name: 'gate' }), state !== 'dead')
    }
  })
})

describe('a member that has declared a peer dead', () => {
  const key = keyFor('abcd')
  const withKeyOnB = (names = 'bc'): Promise<Started> =>
    start(names, ({ b }) => Object.assign(b.answers, { list: () => page([key]) }))

  for (const [what, answer, result] of [
    ['keeps its list while another peer sees it running', () => true, 'b'],
    ["keeps its list while another peer can't answer yet", () => null, 'b'],
    ['opens its keys once another peer agrees', () => false, 'opened'],
    ['opens its keys if it reaches no other peer', unreachable, 'opened'],
  ] as const)
    it(what, async () => {
      const { stage, c, claim } = await withKeyOnB()
      c.answers['is-running'] = answer
      stage.set('b', 'dead')
      await stage.run(1000)
      assert.equal(await claim(key), result)
      assert.ok(c.count('is-running') < 10)
    })

  it('asks one peer at a time, and a suspect only if no other is alive', async () => {
    const { stage, c, d } = await withKeyOnB('bcd')
    c.answers['is-running'] = d.answers['is-running'] = () => true
    stage.set('c', 'suspect')
    stage.set('b', 'dead')
    stage.emit('members-changed')
    assert.equal(d.count('is-running'), 1)
    await stage.run(200)
    assert.equal(c.count('is-running'), 0)
    stage.set('d', 'suspect')
    await stage.run(1000)
    assert.ok(c.count('is-running') > 0)
  })

  it('goes on as before if the peer refutes that in time, and notices its next death too', async () => {
    const { stage, b, c, claim } = await withKeyOnB()
    c.answers['is-running'] = () => true
    stage.set('b', 'dead')
    await stage.run(100)
    stage.set('b', 'alive')
    await stage.run(1000)
    assert.deepEqual([await claim(key), b.count('list')], ['b', 1])
    c.answers['is-running'] = () => false
    stage.set('b', 'dead')
    await stage.run()
    assert.equal(await claim(key), 'opened')
  })

  it('stops asking for its list, ignores its late response, and no longer counts it as a member', async () => {
    const { stage, c, entries, list } = await start('bc', ({ c }, stage) => {
      c.answers.list = () => stage.sleep(100)
      c.greeting.servedWithout = true
    })
    entries.set(keyFor('abc'), { openedAt: 0 })
    stage.set('c', 'dead')
    await stage.run(500)
    assert.deepEqual([c.count('list'), entries.size, await list('ab')], [1, 1, page()])
  })
})

describe('a member tells a peer that it has served without it', () => {
  const told = ({ requests }: Peer): unknown[] => requests.map(({ servedWithout }) => servedWithout)

  it('until the peer has heard it, even if no key was opened', async () => {
    const { stage, b, c, ask } = await start('b')
    await stage.run(1000)
    const { respond } = stage
    // The first response is a mere greeting from a peer that hasn't accepted the request.
    stage.respond = async (...request) => {
      stage.respond = respond
      return { ...((await respond(...request)) as object), answer: null, yourToken: undefined }
    }
    stage.set('c', 'alive')
    await stage.run(100)
    assert.deepEqual([told(b), told(c)], [[false], [true, true]])
    assert.equal((await ask('c', { type: 'hello' }))?.servedWithout, false)
  })

  it('after being alone, only if it was asked for a key, or has had peers before', async () => {
    for (const [names, isAsked] of [
      ['', false],
      ['', true],
      ['b', false],
    ] as const) {
      const { stage, b, claim } = await start(names)
      if (isAsked) await claim()
      await stage.run(1000)
      stage.set('b', 'dead')
      await stage.run(1000)
      stage.set('b', 'alive')
      await stage.run()
      assert.equal(told(b).at(-1), isAsked || names !== '')
    }
  })

  it('but not once it has heard that it was replaced itself', async () => {
    const { stage, b, c, d, ask } = await start('b')
    await stage.run(1000)
    c.answers.list = unreachable
    stage.set('c', 'alive')
    await stage.run()
    await ask('b', { type: 'hello', ...Object.assign(b.greeting, { token: 2, servedWithout: true }) })
    stage.set('d', 'alive')
    await stage.run(20)
    assert.deepEqual([told(c), told(d)], [[true, false], [false]])
  })
})

describe('a member that gets a new token from a peer', () => {
  for (const [what, greeting, hasObjects, expected] of [
    ['reads its list again', {}, true, [1, 2, 1]],
    [
      'drops its objects and reads all lists again if the peer has served without it',
      { servedWithout: true },
      true,
      [0, 2, 2],
    ],
    ['reads only that list again if it has nothing to drop', { servedWithout: true }, false, [0, 2, 1]],
    ['keeps its objects if the peer has restarted', { run: 2, servedWithout: true }, true, [1, 2, 1]],
  ] as const)
    it(what, async () => {
      const { stage, b, c, entries, ask } = await start()
      if (hasObjects) entries.set('k', { openedAt: 0 })
      Object.assign(b.greeting, { token: 2 }, greeting)
      await ask('b', { type: 'hello' })
      await stage.run()
      assert.deepEqual([entries.size, b.count('list'), c.count('list')], expected)
    })
})

describe('`Lists`', () => {
  const FIRST = { type: 'list', roster: [], isEmpty: false } as const
  const MORE = { type: 'more', outdated: [] } as const

  /** The peer gives these responses and then none. It outranks `a` for all keys but `own`. */
  function newLists(open: string[], ...responses: unknown[]) {
    const stage = new Stage()
    const holder = newHolder()
    for (const key of open) holder.entries.set(key, { openedAt: 0 })
    const requests: ListRequest[] = []
    const lists = new Lists(stage.kind, 'b', holder, {
      roster: () => [],
      theyOutrank: (key) => key !== 'own',
      call: async (request) => {
        requests.push(request)
        const response = responses.length > 0 ? responses.shift() : never
        return typeof response === 'function' ? response() : response
      },
      received() {},
    })
    return { stage, lists, requests, entries: holder.entries }
  }

  it('has a list only after its last page, and follows it until it is empty', async () => {
    const later: (() => unknown)[] = [page(['y']), page([], ['x']), page([], ['y'])].map(
      (each) => () => stage.sleep(10).then(() => each),
    )
    const { stage, lists, requests } = newLists([], page(['x'], [], false), ...later)
    const read = watch(lists.read())
    await stage.run()
    for (const expected of [undefined, new Set('xy'), new Set('y'), new Set()]) {
      assert.deepEqual(lists.theirs, expected)
      await stage.run(10)
    }
    assert.deepEqual([read(), requests.length], [undefined, 4])
  })

  it("keeps a complete list while it starts over, and then doesn't claim to have no objects", async () => {
    const { stage, lists, requests } = newLists([], page(['x']), ...Array(60).fill(undefined))
    void lists.read()
    await stage.run(16_000)
    assert.deepEqual([lists.theirs, stage.warnings], [new Set('x'), []])
    assert.deepEqual(requests.slice(0, 3), [{ ...FIRST, isEmpty: true }, MORE, FIRST])
  })

  it('retries with backoff, warns after 15 seconds without a list, and stops when the member closes', async () => {
    const { stage, lists, requests } = newLists(['k'], ...Array(60).fill(null))
    const read = lists.read()
    await stage.run(15_000)
    assert.deepEqual([requests.length, requests[0], stage.warnings], [50, FIRST, []])
    await stage.run(400)
    assert.match(`${stage.warnings}`, /object-failed: .* b /)
    stage.close()
    assert.deepEqual([await stage.outcome(read), requests.length], [undefined, 52])
  })

  it('sends nothing in the middle of a protocol step, and ignores the response to an earlier read', async () => {
    const { stage, lists, requests } = newLists([], page())
    void lists.read()
    assert.equal(requests.length, 0)
    await undefined
    void lists.read()
    await stage.run(100)
    assert.deepEqual([lists.theirs, requests.length], [undefined, 2])
  })

  it('takes the request of a peer without objects as its list, unless it has one already', async () => {
    const { stage, lists } = newLists([], page(['x']))
    lists.firstPage(FIRST)
    assert.equal(lists.theirs, undefined)
    lists.firstPage({ ...FIRST, isEmpty: true })
    assert.deepEqual(lists.theirs, new Set())
    await stage.outcome(lists.read())
    lists.firstPage({ ...FIRST, isEmpty: true })
    assert.deepEqual(lists.theirs, new Set('x'))
  })

  it('drops the older copy of a key that is open twice, on either side', async () => {
    const opened = [
      ['older', 499],
      ['newer', 501],
      ['unknown', 0],
    ]
    const { stage, lists, requests, entries } = newLists([], { ...page(), opened })
    for (const key of ['older', 'newer']) entries.set(key, { openedAt: 500 })
    await stage.run(1000)
    await stage.outcome(lists.read())
    assert.deepEqual([[...entries.keys()], requests[1]], [['newer'], { ...MORE, outdated: ['newer'] }])
    assert.deepEqual(lists.firstPage(FIRST).opened, [['newer', 500]])
    void lists.nextPage({ ...MORE, outdated: ['newer'] })
    assert.equal(entries.size, 0)
  })

  it('ends a long poll when a listed key closes, when the peer starts over, or after 5 seconds', async () => {
    const { stage, lists } = newLists(['x', 'y', 'own'])
    assert.equal(await lists.nextPage(MORE), null)
    assert.deepEqual(lists.firstPage(FIRST), page(['x', 'y']))
    for (const [act, expected] of [
      [() => lists.closed('x'), page([], ['x'])],
      [() => lists.firstPage(FIRST), page()],
      [() => stage.run(1), page()],
    ] as const) {
      const poll = lists.nextPage(MORE)
      lists.closed('own')
      assert.equal(await stage.outcome(poll, 4999), PENDING)
      await act()
      assert.deepEqual(await stage.outcome(poll), expected)
    }
  })

  for (const [count, length, sizes] of [
    [5, 40_000, [3, 2]],
    [5001, 4, [5000, 1]],
  ] as const)
    it(`sends ${count} keys of ${length} characters in two pages, when they're open and when they close`, async () => {
      const keys = Array.from({ length: count }, (_, index) => `${index}`.padStart(length))
      const { stage, lists } = newLists(keys)
      const next = async () => (await stage.outcome(lists.nextPage(MORE))) as ReturnType<typeof page>
      const pages = [lists.firstPage(FIRST), await next()]
      for (const key of keys) lists.closed(key)
      pages.push(await next(), await next())
      assert.deepEqual(
        pages.map(({ opened, closed, isComplete }) => [opened.length, closed.length, isComplete]),
        [
          [sizes[0], 0, false],
          [sizes[1], 0, true],
          [0, sizes[0], true],
          [0, sizes[1], true],
        ],
      )
    })
})

describe('`Doubt`', () => {
  const LONG_MS = SUSPICION_MS + 1

  /** A member that has served with `b` and `c`, whose tokens are 1 and 2. */
  async function newDoubt(changes: { servedWith?: undefined; tokens?: number[] } = {}) {
    const stage = new Stage('bc')
    await stage.run(100_000)
    const holder = newHolder()
    holder.entries.set('k', { openedAt: 0 })
    const roster = [...'abc']
    const peers = { roster, servedWith: roster as string[] | undefined, tokens: [1, 2], greeted: 0, ...changes }
    let respond = (_answers: unknown[]): void => {}
    const doubt = new Doubt(stage.kind, holder, {
      roster: () => peers.roster,
      servedWith: () => peers.servedWith,
      tokens: () => peers.tokens,
      greetAll: () =>
        new Promise((resolve) => {
          peers.greeted++
          respond = resolve
        }),
    })
    /** Waits for the next greeting, and returns what the member may do after these answers. */
    const answer = async (answers: unknown[], meanwhile?: () => void): Promise<string> => {
      await stage.run(320)
      meanwhile?.()
      respond(answers)
      await stage.run()
      return `${doubt.mayServe() ? 'serves' : doubt.maySave() ? 'saves' : 'waits'}${holder.entries.size ? '' : ', dropped'}`
    }
    return { stage, doubt, peers, answer }
  }

  for (const [what, pauseMs, answers, expected] of [
    ['all peers answer', LONG_MS, [1, 2], 'serves'],
    ['half of them answer', LONG_MS, [1, undefined], 'serves'],
    ['less than half of them answer', LONG_MS, [1, undefined, undefined], 'waits'],
    ["one doesn't list it", LONG_MS, [1, null], 'waits'],
    ['none from before the pause is left', SUSPICION_MS, [3, 4], 'serves'],
    ['none from before the pause is left', LONG_MS, [3, 4], 'serves, dropped'],
    ['one from before the pause may still answer', LONG_MS, [3, null], 'waits'],
  ] as const)
    it(`after a pause of ${pauseMs} ms, if ${what}: ${expected}`, async () => {
      const { stage, answer } = await newDoubt()
      stage.emit('pause', pauseMs)
      assert.equal(await answer([...answers]), expected)
    })

  it('a pause costs nothing if the member has never served, and no objects if it had no peers', async () => {
    const fresh = await newDoubt({ servedWith: undefined })
    fresh.stage.emit('pause', LONG_MS)
    assert.equal(fresh.doubt.mayServe(), true)
    const alone = await newDoubt({ tokens: [] })
    alone.stage.emit('pause', LONG_MS)
    assert.equal(await alone.answer([]), 'serves')
  })

  it("answers don't count if the peers have changed, or the member has paused again, since it asked", async () => {
    const { stage, peers, answer } = await newDoubt()
    stage.emit('pause', 3000)
    assert.equal(await answer([1, 2], () => Object.assign(peers, { roster: [...'abcd'] })), 'waits')
    assert.equal(await answer([1, 2], () => stage.emit('pause', 3000)), 'waits')
    assert.equal(await answer([1, 2]), 'serves')
    await stage.run(1000)
    assert.equal(peers.greeted, 3)
  })

  it("a short pause doesn't make it forget a long one, or who its peers were before that", async () => {
    const { stage, peers, answer } = await newDoubt()
    stage.emit('pause', LONG_MS)
    peers.tokens = [3, 4]
    stage.emit('pause', 3000)
    assert.equal(await answer([3, 4]), 'serves, dropped')
  })

  it('it serves again only after a greeting during which it had a quorum throughout', async () => {
    const { stage, doubt, peers, answer } = await newDoubt()
    const quorum = (knowsOwners: boolean) => () => Object.assign(stage, { knowsOwners })
    stage.emit('pause', 3000)
    assert.equal(await answer([1, 2], quorum(false)), 'saves')
    assert.equal(await answer([1, 2], quorum(true)), 'saves')
    assert.equal(await answer([1, 2]), 'serves')
    quorum(false)()
    assert.equal(doubt.maySave(), false)
    quorum(true)()
    assert.deepEqual([doubt.mayServe(), await answer([1, 2]), peers.greeted], [false, 'serves', 4])
  })

  it('without a quorum, it saves only while each peer answers or has left', async () => {
    const { stage, doubt, peers, answer } = await newDoubt()
    stage.knowsOwners = false
    doubt.mayServe()
    assert.deepEqual([await answer([1, 2]), await answer([1, undefined])], ['saves', 'waits'])
    peers.roster = [...'ab']
    stage.set('c', 'dead')
    assert.equal(await answer([1]), 'waits')
    stage.set('c', 'left')
    assert.equal(await answer([1]), 'saves')
    await stage.run(LONG_MS)
    assert.equal(doubt.mayBeReplaced(), false)
    assert.equal(await answer([1], () => Object.assign(peers, { roster: [...'abd'] })), 'waits')
  })

  it('it may have been replaced a suspicion timeout after its first pause began', async () => {
    const { stage, doubt } = await newDoubt()
    stage.emit('pause', 3000)
    await stage.run(SUSPICION_MS - 3000)
    stage.emit('pause', 10)
    assert.equal(doubt.mayBeReplaced(), false)
    await stage.run(1)
    assert.equal(doubt.mayBeReplaced(), true)
  })
})
