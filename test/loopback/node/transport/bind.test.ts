import assert from 'node:assert/strict'
import dgram from 'node:dgram'
import { once } from 'node:events'
import { stat } from 'node:fs/promises'
import net from 'node:net'
import { afterEach, describe, it } from 'node:test'
import { TransportError } from '../../../../src/base/errors.ts'
import { at, bind, closeAll, handlers, LIMIT, openResources, turns, WITH_IPV6 } from '../../../support/loopback.ts'

afterEach(closeAll, LIMIT)

function isBindError(protocol: string, key: string, code: string) {
  return (error: unknown): boolean => {
    assert.ok(error instanceof TransportError)
    assert.equal(error.code, 'ERR_TRANSPORT')
    assert.ok(error.message.startsWith(`can't bind ${protocol} ${key}: ${code}`), error.message)
    return true
  }
}

describe('node/transport/transport.ts bind', () => {
  it('port 0 selects one port for UDP and TCP', LIMIT, async () => {
    const transport = await bind(at('127.0.0.1'), handlers())
    const { port } = transport.local
    assert.ok(port > 0)
    assert.equal(transport.local.host, '127.0.0.1')
    // Neither of them can be bound again.
    const udp = dgram.createSocket('udp4').bind({ port, address: '127.0.0.1', exclusive: true })
    assert.equal((await once(udp, 'error'))[0].code, 'EADDRINUSE')
    udp.close()
    const tcp = net.createServer().listen({ port, host: '127.0.0.1', exclusive: true })
    assert.equal((await once(tcp, 'error'))[0].code, 'EADDRINUSE')
    await transport.close()
  })

  it('rejects a port that is in use in this process, and leaves nothing open', LIMIT, async () => {
    const before = openResources()
    const transport = await bind(at('127.0.0.1'), handlers())
    const held = openResources()
    const key = transport.local.key
    await assert.rejects(bind(transport.local, handlers()), isBindError('TCP', key, 'EADDRINUSE'))
    assert.deepEqual(openResources(), held)
    await transport.close()
    assert.deepEqual(openResources(), before)
  })

  it('if only the UDP port is in use, releases the TCP port', LIMIT, async () => {
    const before = openResources()
    // The port is selected by TCP, because a port selected by UDP can be in use by a TCP connection.
    const finder = net.createServer().listen(0, '127.0.0.1')
    await once(finder, 'listening')
    const { port } = finder.address() as net.AddressInfo
    const other = dgram.createSocket('udp4').bind(port, '127.0.0.1')
    await once(other, 'listening')
    await new Promise((resolve) => finder.close(resolve))
    await turns()
    const held = openResources()
    const address = at('127.0.0.1', port)
    await assert.rejects(bind(address, handlers()), isBindError('UDP', address.key, 'EADDRINUSE'))
    assert.deepEqual(openResources(), held)
    const tcp = net.createServer().listen({ port, host: '127.0.0.1', exclusive: true })
    await once(tcp, 'listening')
    await new Promise((resolve) => tcp.close(resolve))
    await new Promise<void>((resolve) => other.close(resolve))
    await turns()
    assert.deepEqual(openResources(), before)
  })

  it('rejects the address of another machine with a `TransportError`', LIMIT, async () => {
    const before = openResources()
    // 198.51.100.0/24 is for documentation (RFC 5737); binding sends nothing.
    await assert.rejects(bind(at('198.51.100.9'), handlers()), isBindError('TCP', '198.51.100.9:0', 'EADDRNOTAVAIL'))
    await turns()
    assert.deepEqual(openResources(), before)
  })

  it('binds IPv6 loopback', WITH_IPV6, async () => {
    const transport = await bind(at('::1'), handlers())
    assert.equal(transport.local.key, `[::1]:${transport.local.port}`)
    await transport.close()
  })

  it("if IPv6 sockets can't reach IPv4, binds 0.0.0.0 instead of ::, but not instead of ::1", WITH_IPV6, async (t) => {
    t.mock.method(dgram.Socket.prototype, 'connect', (_port: number, _host: string, done: (error: Error) => void) => {
      process.nextTick(done, new Error('connect ENETUNREACH'))
    })

    const wildcard = await bind(at('::'), handlers())
    const loopback = await bind(at('::1'), handlers())
    assert.deepEqual([wildcard.local.host, loopback.local.host], ['0.0.0.0', '::1'])
  })

  it('`close` is idempotent, and the port is free when it resolves', LIMIT, async () => {
    const before = openResources()
    const first = await bind(at('127.0.0.1'), handlers())
    const closing = first.close()
    assert.equal(first.close(), closing)
    await closing
    await first.close()
    assert.deepEqual(openResources(), before)
    const second = await bind(first.local, handlers())
    assert.equal(second.local.port, first.local.port)
    await second.close()
    assert.deepEqual(openResources(), before)
  })
})

it('close waits for the sockets even if it is called after I/O, which takes Windows a turn longer', LIMIT, async () => {
  const before = openResources()
  const transport = await bind(at('127.0.0.1'), handlers())
  await stat(import.meta.filename)
  await transport.close()
  assert.deepEqual(openResources(), before)
})
