import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { addressOf, sendableHost } from '../../../../src/node/transport/peer-address.ts'
import { Address, parseIp } from '../../../../src/wire/address.ts'

const ipOf = (text: string): Uint8Array => parseIp(text) ?? assert.fail(text)
const mapped = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 0, 0, 1)

describe('node/transport/peer-address.ts', () => {
  it('converts an IPv4-mapped address to 4 bytes', () => {
    assert.deepEqual(addressOf('::ffff:10.0.0.1', 7)?.ip, Uint8Array.of(10, 0, 0, 1))
    assert.deepEqual(addressOf('::ffff:a00:1', 7)?.ip, Uint8Array.of(10, 0, 0, 1))
  })

  it('removes the interface of a link-local address', () => {
    assert.equal(addressOf('fe80::1%eth0', 7)?.key, '[fe80::1]:7')
  })

  it('returns `undefined` without a valid address', () => {
    assert.equal(addressOf(undefined, 7), undefined)
    assert.equal(addressOf('nonsense', 7), undefined)

    // The port is required even for a host that we've seen before.
    assert.ok(addressOf('10.0.0.1', 7))
    assert.equal(addressOf('10.0.0.1', undefined), undefined)
  })

  it('a socket for one address family sends only to that family', () => {
    assert.equal(sendableHost(ipOf('127.0.0.1'), new Address(ipOf('fd00::1'), 7)), undefined)
    assert.equal(sendableHost(ipOf('::1'), new Address(ipOf('10.0.0.1'), 7)), undefined)
    assert.equal(sendableHost(ipOf('::1'), new Address(ipOf('fd00::1'), 7)), 'fd00::1')
    assert.equal(sendableHost(ipOf('0.0.0.0'), new Address(mapped, 7)), '10.0.0.1')
  })

  it('a socket bound to :: sends to both families', () => {
    assert.equal(sendableHost(ipOf('::'), new Address(ipOf('10.0.0.1'), 7)), '::ffff:10.0.0.1')
    assert.equal(sendableHost(ipOf('::'), new Address(mapped, 7)), '::ffff:10.0.0.1')
    assert.equal(sendableHost(ipOf('::'), new Address(ipOf('fd00::1'), 7)), 'fd00::1')
  })
})
