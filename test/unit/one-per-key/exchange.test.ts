// What a client sees of each kind of `Exchange`. In-memory streams take the place of sockets, so events have a fixed order.
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { type IncomingMessage, ServerResponse } from 'node:http'
import { PassThrough, Readable } from 'node:stream'
import { describe, it } from 'node:test'
import { FetchCall, type HeaderList, NodeCall, Upgrade } from '../../../src/one-per-key/http/exchange.ts'
import { FakeSocket, fakePoints, requestOn, turn } from './fakes.ts'

const EVENT_STREAM: HeaderList = [['content-type', 'text/event-stream']]

describe('a request from `node:http`', () => {
  function receive(parts: Partial<IncomingMessage> = {}, socket = new FakeSocket()) {
    const request = requestOn(socket, parts)
    const response = new ServerResponse(request)
    response.assignSocket(request.socket)
    return { socket, request, response, call: new NodeCall(request, response) }
  }

  it('has an absolute URL, and the headers as middleware left them', () => {
    const headers = { host: 'a:1', ':path': '/', list: ['x', 'y'], removed: undefined }
    assert.deepEqual(receive({ url: 'http://b/c?d#e', headers }).call.head(), {
      method: 'GET',
      url: 'http://a:1/c?d',
      headers: Object.entries({ host: 'a:1', list: 'x, y' }),
      body: 'none',
    })
    const encrypted = Object.assign(new FakeSocket(), { encrypted: true })
    assert.equal(receive({}, encrypted).call.head().url, 'https://localhost/')
    for (const url of ['*', '/a/..']) assert.throws(() => receive({ url }).call.head(), { status: 400 }, url)
  })

  it('has a body unless its method is GET or HEAD', () => {
    const bodies = ['GET', 'HEAD', 'DELETE'].map((method) => receive({ method }).call.head().body)
    assert.deepEqual(bodies, ['none', 'none', 'unread'])
  })

  it('is closed from the start if its client has disconnected, or the application has responded', () => {
    const request = requestOn(new FakeSocket())
    const isClosed = (response = new ServerResponse(request)): boolean => new NodeCall(request, response).isClosed
    assert.deepEqual([isClosed(), isClosed(new ServerResponse(request).end())], [false, true])
    request.socket.destroy()
    assert.equal(isClosed(), true)
  })

  for (const [part, event] of [
    ['socket', 'close'],
    ['response', 'close'],
    ['request', 'aborted'],
  ] as const)
    it(`closes when its ${part} emits \`${event}\`, and discards the rest of its body`, () => {
      // This response is waiting behind a pipelined one, so Node.js doesn't tell it about the socket.
      const request = requestOn(new FakeSocket(), { method: 'POST' })
      const response = new ServerResponse(request)
      const call = new NodeCall(request, response)
      const seen: string[] = []
      call.onClose(() => seen.push('early'))
      assert.deepEqual(seen.concat(), [])
      const parts = { socket: request.socket, request, response }
      parts[part].emit(event)
      call.onClose(() => seen.push('late'))
      assert.deepEqual([seen, request.readableFlowing], [['early', 'late'], true])
    })

  it('adds no listener to a connection that has already carried a request', () => {
    const { socket, request } = receive()
    const before = socket.listenerCount('close')
    new NodeCall(request, new ServerResponse(request))
    assert.equal(socket.listenerCount('close'), before)
  })

  it("gets the headers of an event stream immediately, and any other response's with its first chunk", async () => {
    for (const [name, value, isSent] of [
      ['content-type', 'Text/Event-Stream; charset=utf-8', true],
      ['content-type', 'text/plain', false],
      ['accept', 'text/event-stream', false],
    ] as const) {
      const { call, socket } = receive()
      call.respond(201, [[name, value]], new PassThrough())
      await turn()
      assert.equal(socket.sent.startsWith('HTTP/1.1 201'), isSent, `${name}: ${value}`)
    }
  })

  it('is aborted if the application has begun a response of its own', () => {
    const { call, response, socket } = receive()
    response.writeHead(200)
    call.respond(201, [], new PassThrough())
    assert.deepEqual([socket.destroyed, socket.errored], [true, null])
  })

  it('gets no response after it has closed', () => {
    const { call, request, response } = receive()
    const body = new PassThrough()
    request.emit('aborted')
    call.respond(200, [], body)
    assert.deepEqual([response.headersSent, body.destroyed], [false, true])
  })
})

describe('a request from `fetch`', () => {
  function receive(init: RequestInit = {}, request = new Request('http://a/', init)) {
    const fake = fakePoints()
    let resolve = (_response: Response): void => {}
    const response = new Promise<Response>((done) => {
      resolve = done
    })
    return { ...fake, request, response, call: new FetchCall(request, resolve, fake.points) }
  }

  it('says whether its body can still be read', async () => {
    const post = (): Request => new Request('http://a/', { method: 'POST', body: 'text' })
    const [unread, locked, cancelled] = [post(), post(), post()]
    locked.body?.getReader()
    await cancelled.body?.cancel()
    for (const [request, body, text] of [
      [new Request('http://a/', { method: 'POST' }), 'none', ''],
      [unread, 'unread', 'text'],
      [locked, 'used', ''],
      [cancelled, 'used', ''],
    ] as const) {
      const { call } = receive({}, request)
      assert.deepEqual([call.head().body, `${await call.input.toArray()}`], [body, text])
    }
  })

  it('gets 499 if its own body fails', async () => {
    const body = new ReadableStream({ pull: () => Promise.reject(new Error('reset')) })
    assert.equal((await receive({ method: 'POST', body, duplex: 'half' }).response).status, 499)
  })

  it('gets only the first response, without the headers that describe a connection', async () => {
    const { call, response } = receive()
    const second = Readable.from(['second'])
    call.respond(200, Object.entries({ connection: 'close', etag: '1', trailer: 'x' }), Readable.from(['first']))
    call.respond(201, [], second)
    assert.equal(second.destroyed, true)
    assert.deepEqual([[...(await response).headers], await (await response).text()], [[['etag', '1']], 'first'])
  })

  it('leaves no timer or listener behind once its response is complete, and can no longer fail', async () => {
    const { call, request, response, timers } = receive()
    call.respond(200, [], Readable.from(['short']))
    await turn()
    assert.deepEqual([call.isClosed, timers.size, getEventListeners(request.signal, 'abort')], [true, 0, []])
    call.destroy()
    assert.deepEqual([await (await response).text(), timers.size], ['short', 0])
  })

  it('discards a body of any size if the status allows none', async () => {
    const { call, response } = receive()
    call.respond(204, [], Readable.from([Buffer.alloc(100_000), 'more']))
    await turn()
    assert.deepEqual([(await response).body, call.isClosed], [null, true])
  })

  it('sees an error if the body of its response fails', async () => {
    const { call, response } = receive()
    call.respond(200, [], new PassThrough().destroy(new Error('reset')))
    await assert.rejects((await response).text())
  })

  it('releases the body of its response when the caller cancels it', async () => {
    const { call, response } = receive()
    const body = new PassThrough()
    call.respond(200, [], body)
    await (await response).body?.cancel()
    await turn()
    assert.equal(body.destroyed, true)
  })

  for (const when of ['before', 'after', 'never'])
    it(`ends only an event stream for GET (\`end\` is called: ${when})`, async () => {
      for (const [method, headers, isEnded] of [
        ['GET', EVENT_STREAM, when !== 'never'],
        ['POST', EVENT_STREAM, false],
        ['GET', [], false],
      ] as const) {
        const { call, response } = receive()
        const body = new PassThrough()
        if (when === 'before') call.end()
        call.respond(200, [...headers], body, method)
        if (when === 'after') call.end()
        body.end('rest')
        assert.equal(await (await response).text(), isEnded ? '' : 'rest')
      }
    })
})

describe('an upgrade', () => {
  function receive(socket = new FakeSocket(), first = '') {
    const fake = fakePoints()
    return { ...fake, socket, upgrade: new Upgrade(requestOn(socket), socket, Buffer.from(first), fake.points) }
  }

  it('keeps the bytes that arrived with its head', async () => {
    const socket = new FakeSocket()
    socket.push(' second')
    let text = ''
    receive(socket, 'first').upgrade.input.on('data', (chunk) => {
      text += chunk
    })
    await turn()
    assert.equal(text, 'first second')
  })

  it('is closed from the start if its client has disconnected or half-closed', async () => {
    const ended = new FakeSocket().resume()
    ended.push(null)
    await turn()
    for (const socket of [ended, new FakeSocket().destroy()])
      assert.deepEqual([receive(socket, 'first').upgrade.isClosed, socket.destroyed], [true, true])
  })

  it('closes when its client resets or half-closes the connection', async () => {
    const [reset, ended] = [receive(), receive()]
    reset.socket.destroy(new Error('reset'))
    ended.socket.resume().push(null)
    await turn()
    assert.deepEqual([reset.upgrade.isClosed, ended.upgrade.isClosed], [true, true])
  })

  it('gets a status before its handshake, even on a connection that has carried other responses', async () => {
    for (const [stop, line] of [
      [(upgrade: Upgrade) => upgrade.end(), '503 Service Unavailable'],
      [(upgrade: Upgrade) => upgrade.destroy(), '502 Bad Gateway'],
      [(upgrade: Upgrade) => upgrade.fail(499), '499 '],
    ] as const) {
      const { upgrade, socket } = receive(Object.assign(new FakeSocket(), { sent: 'earlier ' }))
      stop(upgrade)
      await turn()
      assert.deepEqual([socket.sent.split('\r\n')[0], socket.destroyed], [`earlier HTTP/1.1 ${line}`, true])
    }
  })

  it('writes no status to a socket that its handler has ended', async () => {
    const { upgrade, socket } = receive()
    socket.end()
    upgrade.end()
    await turn()
    assert.deepEqual([socket.errored, socket.destroyed], [null, true])
  })

  it('is disconnected immediately if it fails after its handshake', () => {
    const { upgrade, socket } = receive()
    socket.write('101')
    upgrade.fail(500)
    assert.deepEqual([socket.sent, socket.destroyed], ['101', true])
  })

  it('gives its client a second to close after `end`, and discards what it sends meanwhile', async () => {
    const { upgrade, socket, advance } = receive()
    const handler = socket.pipe(new PassThrough())
    socket.write('101')
    upgrade.end()
    socket.push('late')
    await turn()
    advance(999)
    assert.deepEqual([socket.sent, socket.writableEnded, socket.destroyed], ['101', true, false])
    assert.deepEqual([handler.read(), socket.readableLength], [null, 0])
    advance(1)
    assert.equal(socket.destroyed, true)
  })
})
