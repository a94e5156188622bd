import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { describe, it } from 'node:test'
import { NO_BYTES } from '../../../../src/base/bytes.ts'
import { ClosedError, OptionsError, SizeError, TimeoutError, TransportError } from '../../../../src/base/errors.ts'
import { type IncomingQuery, Queries, type QueryOptions } from '../../../../src/membership/queries/queries.ts'
import { Query, Responses } from '../../../../src/membership/queries/query.ts'
import type { ReceivedQuery } from '../../../../src/serf/notices.ts'
import type { QueryRequest } from '../../../../src/serf/query/send.ts'
import type { Serf } from '../../../../src/serf/serf.ts'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { Address } from '../../../../src/wire/address.ts'
import { encodePayload } from '../../../support/unit/payload-values.ts'

/** Reads with `for await`. Returns the items and the error, if any. */
async function read<Item>(items: AsyncIterable<Item>): Promise<{ items: Item[]; error: unknown }> {
  const read: Item[] = []
  try {
    for await (const item of items) read.push(item)
    return { items: read, error: undefined }
  } catch (error) {
    return { items: read, error }
  }
}

describe('responses', () => {
  it('can be read at any time, always from the first one on', async () => {
    const responses = new Responses<number>()
    responses.push(1)
    const early = read(responses)
    responses.push(2)
    const collected = responses.collect()
    responses.push(3)
    responses.end()
    responses.push(4)
    for (const items of [
      (await early).items,
      (await read(responses)).items,
      await collected,
      await responses.collect(),
    ]) {
      assert.deepEqual(items, [1, 2, 3])
    }
  })

  it('can be empty', async () => {
    const responses = new Responses<number>()
    const reading = read(responses)
    responses.end()
    assert.deepEqual((await reading).items, [])
    assert.deepEqual(await responses.collect(), [])
  })

  it('that end with an error return the items first, and then throw it', async () => {
    const responses = new Responses<number>()
    const reading = read(responses)
    const collecting = assert.rejects(responses.collect(), /enough/)
    responses.push(1)
    const error = new Error('enough')
    responses.end({ error })
    assert.deepEqual(await reading, { items: [1], error })
    await collecting
  })

  it('that end with an undefined error throw that too', async () => {
    const responses = new Responses<number>()
    responses.end({ error: undefined })
    await assert.rejects(async () => {
      await responses.collect()
    })
  })

  it('a reader that stops does not affect others', async () => {
    const responses = new Responses<number>()
    responses.push(1)
    responses.push(2)
    for await (const answer of responses) {
      assert.equal(answer, 1)
      break
    }
    responses.end()
    assert.deepEqual(await responses.collect(), [1, 2])
  })
})

describe('Query', () => {
  it('has responses, acks and an outcome', async () => {
    const ends: string[] = []
    const query = new Query('load', (outcome) => void ends.push(outcome))
    assert.equal(query.outcome, undefined)
    query.acked('m-1')
    query.responded('m-2', encodePayload(42))
    query.finish('complete')
    assert.equal(query.outcome, 'complete')
    assert.equal(await query.ended, 'complete')
    assert.deepEqual(await query.acks.collect(), ['m-1'])
    assert.deepEqual(
      (await query.collect()).map(({ from, payload }) => [from, payload]),
      [['m-2', 42]],
    )
    query.finish('timeout')
    query.cancel()
    query.abort(new Error('too late'))
    assert.deepEqual([query.outcome, ends], ['complete', ['complete']])
  })

  it('can be cancelled once, and keeps its responses', async () => {
    const ends: string[] = []
    const query = new Query('load', (outcome) => void ends.push(outcome))
    query.responded('m-2', NO_BYTES)
    query.cancel()
    query.cancel()
    query.responded('m-3', NO_BYTES)
    assert.deepEqual(ends, ['cancelled'])
    assert.equal(await query.ended, 'cancelled')
    assert.equal((await read(query)).items.length, 1)
  })
})

/** Creates `Queries` over a protocol that records its calls. */
function setUp(hasListener = true) {
  const requests: QueryRequest[] = []
  const responses: Uint8Array[] = []
  const cancelled: number[] = []
  const serf = {
    now: 1000,
    query: (request: QueryRequest) => requests.push(request),
    cancelQuery: (lamportTime: number) => void cancelled.push(lamportTime),
    respond: (_query: ReceivedQuery, payload: Uint8Array) => void responses.push(payload),
    nameAt: ({ key }: Address) => (key === '10.0.0.2:7946' ? 'old' : undefined),
  }
  const command = <Result>(call: (serf: Serf) => Result): Result => call(serf as unknown as Serf)
  const queries = new Queries({ driver: { command, warn: () => {} }, host: { defer: () => {} } })
  queries.listen(hasListener ? 'load' : 'other', () => {})
  return { queries, requests, responses, cancelled }
}

function received(more: Partial<ReceivedQuery> = {}): ReceivedQuery {
  return {
    lamportTime: 5,
    id: 6,
    name: 'load',
    payload: encodePayload(42),
    source: 'm-2',
    address: new Address(Uint8Array.of(10, 0, 0, 2), 7946),
    relayFactor: 0,
    deadline: 3500,
    isOwn: false,
    hasResponded: false,
    ...more,
  }
}

/** Returns what a listener gets for this query. */
function incoming(queries: Queries, query: ReceivedQuery): IncomingQuery {
  let found: IncomingQuery | undefined
  const remove = queries.listen('load', (_, given) => {
    found = given
  })
  queries.receive(query)
  remove()
  return found ?? assert.fail('the listener was not called')
}

describe('queries', () => {
  it('convert the options for the protocol', () => {
    const { queries, requests } = setUp()
    queries.send('load', 'now', {
      names: ['m-1', 'm-2'],
      tagPatterns: { role: '^web$', zone: 'eu' },
      ack: true,
      relayFactor: 3,
      timeoutMs: 5000,
    })
    assert.deepEqual(requests, [
      {
        name: 'load',
        payload: new TextEncoder().encode('now'),
        filters: [
          { type: 'nodes', nodes: ['m-1', 'm-2'] },
          { type: 'tag', tag: 'role', pattern: '^web$' },
          { type: 'tag', tag: 'zone', pattern: 'eu' },
        ],
        wantsAcks: true,
        relayFactor: 3,
        timeoutMs: 5000,
        endsEarly: true,
        hasListener: true,
      },
    ])
  })

  it('reject invalid options by name', () => {
    const { queries, requests } = setUp()
    const wrong: [string, unknown][] = [
      ['names', []],
      ['names', 'm-1'],
      ['names[1]', ['m-1', 5]],
      ['tagPatterns', 'role=web'],
      ['tagPatterns', new Map([['role', 'web']])],
      ['tagPatterns', ['web']],
      ['tagPatterns', { ...Object.fromEntries(Array.from({ length: 65 }, (_, at) => [`t${at}`, 'x'])) }],
      ['tagPatterns.role', { role: 5 }],
      ['tagPatterns.role', { role: '(?=web)' }],
      ['tagPatterns.role', { role: 'a'.repeat(1025) }],
      ['ack', 1],
      ['raw', 1],
      ['relayFactor', 256],
      ['relayFactor', -1],
      ['timeoutMs', 0],
      ['timeoutMs', 86_400_001],
      ['signal', {}],
      ['timeout', 5],
    ]
    for (const [option, value] of wrong) {
      const key = option.replace(/[.[].*/, '')
      assert.throws(
        () => queries.send('load', undefined, { [key]: value } as QueryOptions),
        (error) => error instanceof OptionsError && error.option === option,
        option,
      )
    }
    assert.deepEqual(requests, [])
  })

  it('reject the reserved names of Serf, except a ping without a payload', () => {
    const { queries, requests } = setUp()
    for (const [name, payload] of [
      ['', undefined],
      ['\ud800', undefined],
      ['_serf_conflict', undefined],
      ['_serf_ping', 'x'],
      ['_serf_', undefined],
      [5 as unknown as string, undefined],
    ] as const) {
      assert.throws(
        () => queries.send(name, payload, {}),
        (error) => error instanceof OptionsError && error.option === 'name',
        name,
      )
    }
    assert.throws(
      () => queries.send('_serf_ping', undefined, {}),
      (error) => error instanceof OptionsError && error.option === 'ack',
      'members ack it',
    )
    queries.send('_serf_ping', undefined, { ack: true })
    assert.equal(requests.length, 1)
  })

  it('are cancelled by an aborted signal, whose reason is thrown', async () => {
    const { queries, cancelled } = setUp()
    const control = new AbortController()
    const query = queries.send('load', undefined, { signal: control.signal })
    query.responded('m-2', NO_BYTES)
    const reason = new Error('no more')
    control.abort(reason)
    await assert.rejects(query.collect(), reason)
    assert.deepEqual([query.outcome, cancelled], ['cancelled', [1]])
    query.responded('m-3', NO_BYTES)
    assert.throws(() => queries.send('load', undefined, { signal: control.signal }), reason)
  })

  it('ignore a signal that is aborted after the end, and leave no listener', async () => {
    const { queries, cancelled } = setUp()
    const control = new AbortController()
    const { signal } = control
    const listening = (): number => getEventListeners(signal, 'abort').length
    const query = queries.send('load', undefined, { signal })
    assert.equal(listening(), 1)
    query.finish('complete')
    assert.equal(listening(), 0, 'at once')
    control.abort()
    assert.deepEqual(await query.collect(), [])
    assert.deepEqual(cancelled, [])
  })

  it('can be aborted while they are sent', async () => {
    const control = new AbortController()
    const command = <Result>(call: (serf: Serf) => Result): Result => {
      const result = call({ query: () => 1, cancelQuery: () => {} } as unknown as Serf)
      control.abort()
      return result
    }
    const queries = new Queries({ driver: { command, warn: () => {} }, host: { defer: () => {} } })
    assert.equal(queries.send('load', undefined, { signal: control.signal }).outcome, 'cancelled')
  })

  it('have the outcome closed if they are closed and then aborted', () => {
    const control = new AbortController()
    const { queries, cancelled } = setUp()
    const query = queries.send('load', undefined, { signal: control.signal })
    queries.close()
    control.abort()
    query.cancel()
    assert.deepEqual([query.outcome, cancelled], ['closed', []])
  })

  it('are sent with whether this member has a listener for that name', () => {
    for (const hasListener of [true, false]) {
      const { queries, requests } = setUp(hasListener)
      queries.send('load', undefined, {})
      assert.equal(requests[0]?.hasListener, hasListener)
    }
  })

  it('that are cancelled are cancelled in the protocol too', () => {
    const { queries, cancelled } = setUp()
    queries.send('load', undefined, {}).cancel()
    assert.deepEqual(cancelled, [1])
  })

  it('can be cancelled by a task that is aborted because the instance closes', async () => {
    await using cluster = new Cluster({ seed: 1 })
    await cluster.start(['a'])
    const member = cluster.member('a')
    let query: Query | undefined
    member.whileOwner('job', async (signal) => {
      query = member.serf.query('load', '', { names: ['absent'], signal })
      await query.ended
    })
    await cluster.until(() => query !== undefined)
    await cluster.finish(member.destroy())
    assert.equal(query?.outcome, 'cancelled')
  })

  it('end when the instance closes, and keep their responses', async () => {
    const { queries } = setUp()
    const query = queries.send('load', undefined, {})
    query.responded('m-2', NO_BYTES)
    queries.close()
    assert.equal((await query.collect()).length, 1)
    assert.equal(query.outcome, 'closed')
    query.cancel()
  })
})

describe('an incoming query', () => {
  it('has the requester, the payload and the time left', () => {
    const { queries } = setUp()
    const { name, from, lamportTime, remainingMs, payload, bytes } = incoming(queries, received())
    assert.deepEqual([name, from, lamportTime, remainingMs, payload], ['load', 'm-2', 5, 2500, 42])
    assert.deepEqual(bytes, Buffer.from(encodePayload(42)))
    assert.equal(incoming(queries, received({ deadline: 900 })).remainingMs, 0)
    const own = received()
    assert.notEqual(incoming(queries, own).bytes.buffer, own.payload.buffer, 'a listener can transfer the payload')
  })

  it('uses the address, or the name of its member, if the requester sends no name', () => {
    const { queries } = setUp()
    assert.equal(incoming(queries, received({ source: '' })).from, 'old')
    const address = new Address(Uint8Array.of(10, 0, 0, 3), 7946)
    assert.equal(incoming(queries, received({ source: '', address })).from, '10.0.0.3:7946')
  })

  it('responds with bytes, text, another value, or nothing', () => {
    const { queries, responses } = setUp()
    const event = incoming(queries, received())
    for (const payload of [Uint8Array.of(1), 'a', { a: 1 }, undefined]) assert.equal(event.respond(payload), true)
    assert.equal(event.respond(Uint8Array.of(1), { raw: true }), true)
    assert.deepEqual(
      responses.map((bytes) => [...bytes]),
      [[0xc1, 0xc4, 1, 1], [0x61], [0xc1, 0x81, 0xa1, 0x61, 1], [], [1]],
    )
    assert.throws(() => event.respond(Symbol('x') as unknown as string), OptionsError)
  })

  it('respond() returns false if the caller cannot know that it is too late, and throws if the response is too large', () => {
    const respond = (error: Error): boolean => {
      const serf = {
        members: () => [],
        respond() {
          throw error
        },
      } as unknown as Serf
      const command = <Result>(call: (serf: Serf) => Result): Result => call(serf)
      return incoming(
        new Queries({ driver: { command, warn: () => {} }, host: { defer: () => {} } }),
        received(),
      ).respond('x')
    }
    for (const error of [new ClosedError(), new TransportError('answered'), new TimeoutError('late')])
      assert.equal(respond(error), false)
    assert.throws(() => respond(new SizeError('response', 2, 1)), SizeError)
  })
})
