import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TransportError } from '../../../src/base/errors.ts'
import { resolveName } from '../../../src/node/resolve.ts'
import { formatIp } from '../../../src/wire/address.ts'

const never = () => assert.fail('the resolver was called')
const resolvingTo =
  (...addresses: string[]) =>
  async () =>
    addresses.map((address) => ({ address }))

describe('node/resolve.ts', () => {
  it('returns an IP address without calling the resolver', async () => {
    assert.deepEqual(await resolveName('10.0.0.7', undefined, never), [Uint8Array.of(10, 0, 0, 7)])
    assert.deepEqual((await resolveName('2001:db8::7', undefined, never)).map(formatIp), ['2001:db8::7'])
  })

  it('returns each address once, in the order of the resolver', async () => {
    const found = await resolveName('seeds.test', undefined, resolvingTo('10.0.0.2', 'fd00::1', '10.0.0.1', '10.0.0.2'))
    assert.deepEqual(found.map(formatIp), ['10.0.0.2', 'fd00::1', '10.0.0.1'])
  })

  it('rejects with the name and the code if there is no address', async () => {
    await assert.rejects(resolveName('empty.test', undefined, resolvingTo()), {
      name: 'TransportError',
      message: /empty\.test/,
    })
    const failing = () => Promise.reject(Object.assign(new Error('no'), { code: 'ENOTFOUND' }))
    await assert.rejects(resolveName('lost.test', undefined, failing), (error: Error) => {
      assert.ok(error instanceof TransportError)
      assert.match(error.message, /"lost\.test": ENOTFOUND/)
      return true
    })
  })

  it('rejects invalid names with a `TransportError`', async () => {
    for (const name of ['a\0b', 'x'.repeat(100_000), ' ']) {
      const throwing = () => {
        throw new TypeError('not a host name')
      }
      await assert.rejects(resolveName(name, undefined, throwing), TransportError)
    }
  })

  it('an aborted signal rejects without a lookup', async () => {
    const reason = new Error('aborted')
    await assert.rejects(resolveName('seeds.test', AbortSignal.abort(reason), never), reason)
    await assert.rejects(resolveName('10.0.0.7', AbortSignal.abort(reason), never), reason)
  })

  it('a signal that is aborted during the lookup rejects, and a later result is ignored', async () => {
    for (const succeeds of [true, false]) {
      const controller = new AbortController()
      let finish = (): void => assert.fail('the lookup never started')
      const slow = () =>
        new Promise<readonly { address: string }[]>((resolve, reject) => {
          finish = () => (succeeds ? resolve([]) : reject(new Error('late')))
        })
      const resolving = resolveName('seeds.test', controller.signal, slow)
      await new Promise(setImmediate)
      const reason = new Error('aborted')
      controller.abort(reason)
      await assert.rejects(resolving, reason)
      finish()
      await new Promise(setImmediate) // an unhandled rejection would fail this test here
    }
  })

  it('runs one lookup at a time, also after its caller has given up, and skips those that were given up', async () => {
    const running: { readonly name: string; readonly end: () => void }[] = []
    const slow = (name: string) =>
      new Promise<readonly { address: string }[]>((resolve) => {
        running.push({ name, end: () => resolve([{ address: '10.0.0.2' }]) })
      })
    const settled = () => new Promise(setImmediate)
    const names = () => running.map(({ name }) => name)
    const controller = new AbortController()
    const reason = new Error('too late')
    const givenUp = ['one.test', 'two.test'].map((name) =>
      assert.rejects(resolveName(name, controller.signal, slow), reason),
    )
    const third = resolveName('three.test', undefined, slow)
    await settled()
    assert.deepEqual(names(), ['one.test'])
    controller.abort(reason)
    await Promise.all(givenUp)
    await settled()
    assert.deepEqual(names(), ['one.test'], 'it still runs')
    running[0]?.end()
    await settled()
    assert.deepEqual(names(), ['one.test', 'three.test'])
    running[1]?.end()
    assert.deepEqual((await third).map(formatIp), ['10.0.0.2'])
  })
})
