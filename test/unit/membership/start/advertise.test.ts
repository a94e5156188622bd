import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TransportError } from '../../../../src/base/errors.ts'
import { type MembershipOptions, resolveOptions } from '../../../../src/membership/options.ts'
import { allowedRanges, chooseAdvertised } from '../../../../src/membership/start/advertise.ts'
import { formatIp, parseIp, whyOutside } from '../../../../src/wire/address.ts'

describe('chooseAdvertised', () => {
  it('prefers the option advertise, then bind, then the choice of the host', async () => {
    assert.equal((await choose({ advertise: '10.0.0.7', bind: '10.0.0.5:1' })).ip, '10.0.0.7')
    assert.equal((await choose({ advertise: '10.0.0.7:9', bind: '0.0.0.0:1' })).ip, '10.0.0.7')
    assert.equal((await choose({ bind: '10.0.0.5:1' })).ip, '10.0.0.5')
    assert.equal((await choose({ bind: '0.0.0.0:1' }, '10.0.0.1')).ip, '10.0.0.1')
    assert.equal((await choose({ bind: '[::]:1' }, 'fd00::1')).ip, 'fd00::1')
  })

  it('only the choice of the host can change later', async () => {
    const { isOwnIp } = await choose({ bind: '0.0.0.0:1' }, '10.0.0.1')
    const wanted = ['10.0.0.1', '::ffff:10.0.0.1', '10.0.0.2'].map((text) => parseIp(text) as Uint8Array)
    assert.deepEqual(isOwnIp && wanted.map(isOwnIp), [true, true, false])
    assert.equal((await choose({ bind: '10.0.0.5:1' })).isOwnIp, undefined)
    assert.equal((await choose({ advertise: '10.0.0.5' })).isOwnIp, undefined)
  })

  it('warns about every public address without a key', async () => {
    const secretKey = new Uint8Array(32)
    for (const [options, reachable] of [
      [{ advertise: '8.8.4.4' }, undefined],
      [{ bind: '8.8.4.4:1' }, undefined],
      [{ bind: '[2a00::1]:1' }, undefined],
      [{}, '8.8.4.4'],
    ] as const) {
      const open = await choose(options, reachable)
      assert.deepEqual(open.codes, ['unencrypted-public'], JSON.stringify(options))
      assert.deepEqual((await choose({ ...options, secretKey }, reachable)).codes, [])
    }
    for (const bind of ['10.0.0.1:1', '127.0.0.1:1', '169.254.1.1:1', '[fd00::1]:1', '[::1]:1']) {
      assert.deepEqual((await choose({ bind })).codes, [])
    }
  })

  it('throws an error that names the option if no address is reachable', async () => {
    await assert.rejects(choose({ bind: '0.0.0.0:1' }), (error) => {
      assert.ok(error instanceof TransportError)
      assert.match(error.message, /0\.0\.0\.0:1.*set 'advertise'/)
      return true
    })
  })
})

describe('allowedRanges', () => {
  const OWN = ['10.0.0.1', '8.8.4.4', '8.8.4.5', '2a00::1']
  const PRIVATE = ['10.9.9.9', '172.16.0.1', '192.168.0.1', '100.64.0.1', '169.254.0.1', '127.0.0.1', '240.0.0.1']
  const PUBLIC = ['8.8.8.8', '8.8.4.6', '172.32.0.1', '100.128.0.1', '2a00::2']
  const host = { ownAddresses: () => OWN.map((text) => parseIp(text) as Uint8Array) }
  const allowed = (options: MembershipOptions, texts: readonly string[]): string[] => {
    const ranges = allowedRanges(resolveOptions(options), host)
    return texts.filter((text) => whyOutside(ranges, parseIp(text) as Uint8Array) === undefined)
  }

  it('D-14: without a key, contain private addresses and all addresses of this machine', () => {
    const others = [...PRIVATE, '::ffff:10.0.0.9', 'fdaa::1', 'fe80::1', '::1']
    assert.deepEqual(allowed({}, [...others, ...OWN, ...PUBLIC]), [...others, ...OWN])
    assert.deepEqual(allowed({ advertise: '8.8.8.8:7946' }, PUBLIC), ['8.8.8.8'], 'the address of a NAT gateway')
    assert.deepEqual(allowed({ bind: '8.8.8.8:7946' }, PUBLIC), ['8.8.8.8'])
    const mapped = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 8, 8, 4, 4)
    assert.equal(whyOutside(allowedRanges(resolveOptions({}), host), mapped), undefined, 'an IPv4 address in 16 bytes')
  })

  it('D-14: contain no public address while a member with a key still accepts plain text', () => {
    assert.deepEqual(allowed({ secretKey: new Uint8Array(32), verifyIncoming: false }, PUBLIC), [])
  })

  it('contain all addresses if there is a key, and those of allowedCidrs if it is set', () => {
    assert.deepEqual(allowed({ secretKey: new Uint8Array(32) }, PUBLIC), PUBLIC)
    assert.deepEqual(allowed({ keyringPath: 'keys.json' }, PUBLIC), PUBLIC)
    assert.deepEqual(allowed({ allowedCidrs: ['8.8.8.0/24'] }, [...PRIVATE, ...OWN, ...PUBLIC]), ['8.8.8.8'])
  })
})

async function choose(options: MembershipOptions, reachable?: string) {
  const given = reachable === undefined ? undefined : parseIp(reachable)
  const host = { reachableAddress: async () => given, ownAddresses: () => (given === undefined ? [] : [given]) }
  const chosen = await chooseAdvertised(resolveOptions(options), host)
  return { ...chosen, ip: formatIp(chosen.ip), codes: chosen.warnings.map(({ code }) => code) }
}
