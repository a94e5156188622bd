// The forwarder's side of a request between members. The tests play the peer, on in-memory connections without TLS.
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { Agent } from 'node:https'
import { syncBuiltinESMExports } from 'node:module'
import { describe, it, type TestContext } from 'node:test'
import tls from 'node:tls'
import { EXTENSIONS } from '../../../src/membership/extensions.ts'
import type { Membership } from '../../../src/membership/membership.ts'
import { type Exchange, FetchCall, Upgrade } from '../../../src/one-per-key/http/exchange.ts'
import { MemberRequests } from '../../../src/one-per-key/http/member-requests.ts'
import type { Member } from '../../../src/serf/members.ts'
import { FakeSocket, fakePoints, requestOn, turn } from './fakes.ts'

const LIMIT_MS = 5000
const CONTINUE = 'HTTP/1.1 100 \r\n\r\n'
const SWITCHING = 'HTTP/1.1 101 \r\nconnection: upgrade\r\nupgrade: rollcall\r\n\r\n'

function forwarder(t: TestContext) {
  const { points, advance } = fakePoints()
  const cluster = Object.assign(new EventEmitter(), {
    [EXTENSIONS]: { ...points, security: {}, isLoopback: true, onTls() {}, onLeave() {} },
  })
  const requests = MemberRequests.of(cluster as unknown as Membership)
  const connections: FakeSocket[] = []
  t.mock.method(Agent.prototype, 'createConnection', () => connections[connections.push(new FakeSocket()) - 1])
  /** Forwards a request. What `forward` and the client have got so far appears in the result. */
  function forward(init: RequestInit | Exchange = {}, name = 'peer', address = '10.0.0.1:7946') {
    const got: { result?: boolean | string; response?: Response } = {}
    const respond = (response: Response): void => void Object.assign(got, { response })
    const exchange = 'head' in init ? init : new FetchCall(new Request('http://a/', init), respond, points)
    const envelope = { ...exchange.head(), name: 'room', key: 'a', from: 'self', data: undefined }
    void requests
      .forward({ name, address } as Member, envelope, exchange, LIMIT_MS)
      .then((result) => Object.assign(got, { result }))
    return got
  }
  function upgrade(method = 'GET') {
    const client = new FakeSocket()
    return { client, got: forward(new Upgrade(requestOn(client, { method }), client, Buffer.alloc(0), points)) }
  }
  /** Sends bytes from the peer, and lets the forwarder react. */
  async function reply(text: string, index = 0): Promise<void> {
    await turn()
    connections[index]?.push(text)
    await turn()
  }
  return { cluster, connections, advance, forward, upgrade, reply }
}

function responseWith(status: number, head: unknown): string {
  return `HTTP/1.1 ${status} \r\nrollcall: ${btoa(JSON.stringify(head))}\r\ncontent-length: 0\r\n\r\n`
}

describe('a forwarded request', () => {
  for (const [what, text, result, status] of [
    ['redirects it', responseWith(421, 'other'), 'other', undefined],
    ['refuses it with garbage', responseWith(400, null), false, undefined],
    ["doesn't speak HTTP", 'garbage', false, undefined],
    ['accepts it and responds', CONTINUE + responseWith(200, [201, []]), true, 201],
    ['accepts it and responds with garbage', CONTINUE + responseWith(200, {}), true, 502],
  ] as const)
    it(`resolves to ${result} if the peer ${what}`, async (t) => {
      const { forward, reply } = forwarder(t)
      const got = forward()
      await reply(text)
      assert.deepEqual([got.result, got.response?.status], [result, status])
    })

  it('has a time limit only until the peer has accepted it', async (t) => {
    const { forward, reply, advance } = forwarder(t)
    const [accepted, ignored] = [forward(), forward()]
    await reply(CONTINUE)
    advance(LIMIT_MS)
    await turn()
    assert.deepEqual([accepted, ignored], [{ result: true }, { result: false }])
  })

  it('sends a POST body only after the peer has accepted it, and never one that has been read', async (t) => {
    const { forward, reply, connections } = forwarder(t)
    const used = new Request('http://a/', { method: 'POST', body: 'text' })
    await used.text()
    // Like the request of `node:http`, this one still has part of the body to give.
    const call = new FetchCall(used, () => {}, fakePoints().points)
    call.input.unshift('rest')
    forward({ method: 'POST', body: 'text' })
    forward(call)
    await turn()
    const bodies = (): unknown => connections.map(({ sent }) => sent.slice(sent.indexOf('\r\n\r\n') + 4))
    assert.deepEqual(bodies(), ['', ''])
    for (const index of [0, 1]) await reply(CONTINUE, index)
    assert.deepEqual(bodies(), ['1\r\n.\r\n4\r\ntext\r\n0\r\n\r\n', '1\r\n.\r\n0\r\n\r\n'])
  })

  it('travels as a GET if it may be sent twice, so the handler needs no go-ahead', async (t) => {
    const { forward, upgrade, connections } = forwarder(t)
    for (const method of ['GET', 'HEAD', 'PUT']) forward({ method })
    upgrade('POST')
    await turn()
    assert.deepEqual(
      connections.map(({ sent }) => sent.split(' ')[0]),
      ['GET', 'GET', 'POST', 'GET'],
    )
  })

  it('is retried if its peer is declared dead before accepting it, and otherwise gets 502', async (t) => {
    const { cluster, forward, reply } = forwarder(t)
    const [accepted, waiting, elsewhere] = [forward(), forward(), forward({}, 'other')]
    await reply(CONTINUE)
    cluster.emit('member-dead', { member: { name: 'peer' } })
    await turn()
    assert.deepEqual([accepted.response?.status, waiting, elsewhere], [502, { result: false }, {}])
  })

  it('gets 502 when its own member closes, unless it has gone elsewhere, and no connection stays open', async (t) => {
    const { cluster, forward, reply, connections } = forwarder(t)
    const all = [forward(), forward(), forward()]
    await reply(CONTINUE + responseWith(200, [201, []]))
    await reply(responseWith(421, 'other'), 1)
    assert.equal(connections[0]?.destroyed, false, 'it waits for the next request')
    cluster.emit('closed')
    await turn()
    assert.deepEqual(
      all.map(({ response }) => response?.status),
      [201, undefined, 502],
    )
    assert.ok(connections.every(({ destroyed }) => destroyed))
  })
})

describe('a forwarded upgrade', () => {
  it('relays the bytes that arrive together with the 101, and the end of its client', async (t) => {
    const { upgrade, reply, connections } = forwarder(t)
    const { client } = upgrade()
    await reply(`${SWITCHING}hello`)
    client.push('last words')
    await turn()
    client.destroy()
    await turn()
    assert.deepEqual([client.sent, connections[0]?.destroyed], ['hello', true])
    assert.match(`${connections[0]?.sent}`, /last words$/)
  })

  it('is retried if the peer responds as to an ordinary request', async (t) => {
    const { upgrade, reply } = forwarder(t)
    const { client, got } = upgrade()
    await reply(responseWith(200, [200, []]))
    assert.deepEqual([got.result, client.sent], [false, ''])
  })
})

describe('the connections to a peer', () => {
  it('begin at most 16 handshakes at a time, without holding up those to other peers', async (t) => {
    const { forward, connections } = forwarder(t)
    for (let count = 0; count < 17; count++) forward()
    assert.equal(connections.length, 16)
    connections[0]?.emit('secureConnect')
    assert.equal(connections.length, 17)
    const waiting = forward()
    // This one is past its handshake, so it says nothing about those that are waiting.
    connections[0]?.destroy()
    await turn()
    assert.deepEqual([connections.length, waiting], [17, {}])
    forward({}, 'other', '10.0.0.2:7946')
    assert.equal(connections.length, 18)
  })

  it('give up the waiting requests when a handshake fails, and make room for a new one', async (t) => {
    const { forward, connections } = forwarder(t)
    const all = Array.from({ length: 18 }, () => forward())
    connections[0]?.destroy()
    await turn()
    assert.deepEqual(
      all.map(({ result }) => result),
      [false, ...Array(15).fill(undefined), false, false],
    )
    assert.equal(connections.length, 16)
    forward()
    assert.equal(connections.length, 17)
  })

  it('use TCP keep-alive, to detect a peer that vanishes', (t) => {
    const { forward, connections } = forwarder(t)
    forward()
    connections[0]?.emit('connect')
    assert.deepEqual(connections[0]?.keepAlive, [true, 15_000])
  })

  it('need a runtime that has the cipher', (t) => {
    const { mock } = t.mock.method(tls, 'getCiphers', () => [])
    syncBuiltinESMExports()
    try {
      assert.throws(() => forwarder(t), { option: 'fetch', message: /cipher/ })
    } finally {
      mock.restore()
      syncBuiltinESMExports()
    }
  })
})
