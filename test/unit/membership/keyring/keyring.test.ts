import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { NO_BYTES } from '../../../../src/base/bytes.ts'
import { OptionsError } from '../../../../src/base/errors.ts'
import {
  type KeyResponse,
  Keyring,
  KeyringError,
  type KeyringResult,
} from '../../../../src/membership/keyring/keyring.ts'
import { formatKey } from '../../../../src/wire/layers/keyring.ts'
import { decodeSerfMessage, encodeSerfMessage } from '../../../../src/wire/messages/serf-messages.ts'
import type { SerfKeyResponse } from '../../../../src/wire/types.ts'

const K1 = new Uint8Array(16).fill(1)
const K2 = new Uint8Array(32).fill(2)
const MEMBERS = ['us', 'm-2', 'm-3']

function response(fields: Partial<SerfKeyResponse> = {}): Uint8Array {
  return encodeSerfMessage({ type: 'key-response', result: true, message: '', keys: [], primaryKey: '', ...fields })
}

/**
 * Creates `Keyring` whose members respond with `responses`, by operation. By default, all confirm. `requests` lists the
 * requests.
 */
function setUp(responses: Readonly<Record<string, readonly KeyResponse[]>> = {}) {
  const requests: string[] = []
  const keys = new Keyring({
    expected: () => MEMBERS,
    localName: () => 'us',
    request: async (operation, payload, relayFactor) => {
      const request = decodeSerfMessage(payload)
      assert.ok(request.type === 'key-request')
      requests.push(`${operation} ${request.key.join().slice(0, 3)} ${relayFactor}`.trim())
      return responses[operation] ?? MEMBERS.map((from) => ({ from, payload: response() }))
    },
  })
  return { keys, requests }
}

const listOf = (held: Readonly<Record<string, readonly Uint8Array[]>>): KeyResponse[] =>
  Object.entries(held).map(([from, ring]) => {
    const [primary = NO_BYTES] = ring
    return { from, payload: response({ keys: ring.map(formatKey), primaryKey: formatKey(primary) }) }
  })

async function errorOf(promise: Promise<KeyringResult>): Promise<KeyringError> {
  try {
    await promise
  } catch (error) {
    assert.ok(error instanceof KeyringError && error.code === 'ERR_KEYRING', String(error))
    return error
  }
  return assert.fail('it did not reject')
}

describe('membership.keyring', () => {
  it('sends a key, given as bytes or base64, to all members, and resolves if all confirm', async () => {
    const { keys, requests } = setUp()
    const result = await keys.install(K2)
    assert.deepEqual([result.members, result.responded, result.errors.size, result.missing], [3, 3, 0, []])
    await keys.remove(formatKey(K1), { relayFactor: 3 })
    assert.deepEqual(requests, ['install 2,2 0', 'list  3', 'remove 1,1 3'])
  })

  it('does not expect a response from a member that has died or left since the request', async () => {
    for (const [goneAfter, rounds] of [
      [1, 1],
      [2, 2],
    ] as const) {
      let requests = 0
      const keys = new Keyring({
        expected: () => (requests >= goneAfter ? ['us', 'm-2'] : MEMBERS),
        localName: () => 'us',
        request: async () => {
          requests++
          return ['us', 'm-2'].map((from) => ({ from, payload: response() }))
        },
      })
      const { members, missing } = await keys.install(K2)
      assert.deepEqual([members, missing, requests], [2, [], rounds])
    }
  })

  it('list returns how many members have each key, and how many encrypt with it', async () => {
    const { keys, requests } = setUp({ list: listOf({ us: [K1, K2], 'm-2': [K1], 'm-3': [K2, K1] }) })
    const result = await keys.list()
    assert.deepEqual(Object.fromEntries(result.keys), { [formatKey(K1)]: 3, [formatKey(K2)]: 2 })
    assert.deepEqual(Object.fromEntries(result.primaryKeys), { [formatKey(K1)]: 2, [formatKey(K2)]: 1 })
    // The key is empty, but the payload is not: it has the form of the other key queries.
    assert.deepEqual(requests, ['list  0'])
  })

  it('a member that names no primary key, like older agents, is not counted', async () => {
    const old = { from: 'm-2', payload: response({ keys: [formatKey(K1)], primaryKey: '' }) }
    const { keys } = setUp({ list: [...listOf({ us: [K1], 'm-3': [K1] }), old] })
    const { keys: held, primaryKeys } = await keys.list()
    assert.deepEqual([...held], [[formatKey(K1), 3]])
    assert.deepEqual([...primaryKeys], [[formatKey(K1), 2]])
  })

  it('rejects if members refuse, with the reason of each', async () => {
    const refusal = {
      from: 'm-2',
      payload: response({ result: false, message: 'requested key is not in the keyring' }),
    }
    const { keys } = setUp({ remove: [{ from: 'us', payload: response() }, refusal] })
    const { message, result } = await errorOf(keys.remove(K1))
    assert.equal(message, '1/3 members refused: m-2: requested key is not in the keyring')
    assert.deepEqual([...result.errors], [['m-2', 'requested key is not in the keyring']])
    assert.deepEqual([...result.messages], [...result.errors])
    assert.deepEqual([result.members, result.responded, result.missing], [3, 2, ['m-3']])
  })

  it('says that a member may only be busy, and advises forceLeave only if a peer is missing', async () => {
    const messageIfOnly = async (...names: string[]): Promise<string> => {
      const { keys } = setUp({ install: names.map((from) => ({ from, payload: response() })) })
      return (await errorOf(keys.install(K1))).message
    }
    assert.match(await messageIfOnly('m-2', 'm-3'), /but not us \(this member\)\. .*may only be busy[^.]*$/)
    assert.match(await messageIfOnly('m-2'), /but not us \(this member\), m-3\. .*only be busy.*If a peer .*forceLeave/)
  })

  it('rejects if members do not respond', async () => {
    const { keys } = setUp({ install: [{ from: 'us', payload: response() }] })
    const { message, result } = await errorOf(keys.install(K1))
    assert.match(message, /^1\/3 members responded, but not m-2, m-3\. The others have made the change/)
    assert.deepEqual([result.members, result.responded], [3, 1])
  })

  it('sends the request again if a member did not respond, and the last response of each counts', async () => {
    let round = 0
    const keys = new Keyring({
      expected: () => MEMBERS,
      localName: () => 'us',
      request: async () => {
        round++
        const refusal = response({ result: false, message: 'not yet' })
        if (round === 1) return ['us', 'm-2'].map((from) => ({ from, payload: from === 'us' ? refusal : response() }))
        return ['us', 'm-3'].map((from) => ({ from, payload: response() }))
      },
    })
    const { members, responded } = await keys.install(K1)
    assert.deepEqual([members, responded, round], [3, 3, 2])
  })

  it('an invalid response counts as a refusal', async () => {
    const join = encodeSerfMessage({ type: 'join', lamportTime: 1, node: 'm-2' })
    const { keys } = setUp({
      list: [
        { from: 'us', payload: response({ keys: [formatKey(K1)], primaryKey: formatKey(K1) }) },
        { from: 'm-2', payload: join },
        { from: 'm-3', payload: NO_BYTES },
      ],
    })
    const { message, result } = await errorOf(keys.list())
    assert.match(message, /^2\/3 members refused: m-2: unexpected response: join, m-3: malformed response: /)
    assert.deepEqual([...result.primaryKeys.values()], [1])
  })

  it('a response from an unexpected name is counted', async () => {
    const { keys } = setUp({ install: [...MEMBERS, '__proto__'].map((from) => ({ from, payload: response() })) })
    assert.equal((await keys.install(K1)).members, 4)
  })

  it('returns the remarks of members', async () => {
    const note = 'truncated key list response, showing first 1 of 30 keys'
    const responses = MEMBERS.map((from) => ({ from, payload: response({ message: note, keys: [formatKey(K1)] }) }))
    const { messages, errors } = await setUp({ list: responses }).keys.list()
    assert.deepEqual([messages.get('m-3'), errors.size], [note, 0])
  })
})

describe('keys.use', () => {
  it('first checks that all members have the key', async () => {
    const { keys, requests } = setUp({ list: listOf({ us: [K1, K2], 'm-2': [K2, K1], 'm-3': [K1, K2] }) })
    await keys.use(K2)
    assert.deepEqual(requests, ['list 2,2 0', 'use 2,2 0'])
  })

  it('rejects without a change if a member does not have the key, or does not confirm it', async () => {
    const others = listOf({ us: [K1, K2], 'm-3': [K1, K2] })
    for (const [list, rounds] of [
      [[...others, ...listOf({ 'm-2': [K1] })], 1],
      [others, 2],
      [[...others, { from: 'm-2', payload: response({ result: false, message: 'no' }) }], 1],
    ] as const) {
      const { keys, requests } = setUp({ list })
      const { message } = await errorOf(keys.use(K2))
      assert.match(message, /^\d\/3 members .* m-2\b/)
      assert.deepEqual(requests, new Array(rounds).fill('list 2,2 0'))
    }
  })

  it("doesn't claim that a Serf agent lacks a key that its truncated list may have left out", async () => {
    const message = 'truncated key list response, showing first 1 of 30 keys'
    const agent = { from: 'm-2', payload: response({ message, keys: [formatKey(K1)] }) }
    const { keys, requests } = setUp({ list: [agent, ...listOf({ us: [K1, K2], 'm-3': [K1, K2] })] })
    assert.match((await errorOf(keys.use(K2))).message, /^1\/3 members have too many secret keys to list.*: m-2\./)
    assert.deepEqual(requests, ['list 2,2 0'])
  })

  it('with `force`, does not check', async () => {
    const { keys, requests } = setUp({ list: [] })
    await keys.use(K2, { force: true, relayFactor: 1 })
    assert.deepEqual(requests, ['use 2,2 1'])
  })
})

describe('concurrent calls', () => {
  /** Creates `Keyring` whose requests wait for `end`. */
  function slow() {
    const log: string[] = []
    const open: (() => void)[] = []
    const keys = new Keyring({
      expected: () => MEMBERS,
      localName: () => 'us',
      request: (operation) => {
        log.push(operation)
        return new Promise((resolve) => {
          open.push(() => resolve(listOf({ us: [K1, K2], 'm-2': [K1, K2], 'm-3': [K1, K2] })))
        })
      },
    })
    /** Ends the oldest open request, and waits until the next ones have started. */
    const end = async (): Promise<void> => {
      open.shift()?.()
      await new Promise((resolve) => setImmediate(resolve))
    }
    const begun = async (): Promise<string> => {
      await new Promise((resolve) => setImmediate(resolve))
      return log.join(' ')
    }
    return { keys, end, begun }
  }

  it('run one after the other, each with its own check', async () => {
    const { keys, end, begun } = slow()
    const all = [keys.install(K2), keys.use(K2), keys.list(), keys.remove(K2)]
    assert.equal(await begun(), 'install')
    await end()
    assert.equal(await begun(), 'install list')
    await end()
    assert.equal(await begun(), 'install list use')
    await end()
    assert.equal(await begun(), 'install list use list')
    await end()
    assert.equal(await begun(), 'install list use list list')
    await end()
    assert.equal(await begun(), 'install list use list list remove')
    await end()
    await Promise.all(all)
  })

  it('a failed call does not affect the next one', async () => {
    const { keys } = setUp({ install: [], list: [] })
    const first = keys.install(K1)
    const list = keys.list()
    const second = keys.use(K1, { force: true })
    await errorOf(first)
    await errorOf(list)
    assert.equal((await second).responded, 3)
  })
})

describe('invalid arguments', () => {
  const { keys, requests } = setUp()
  const wrong: readonly (readonly [string, string, () => Promise<unknown>])[] = [
    ['a key with a wrong size', 'key', () => keys.install(new Uint8Array(15))],
    ['a key with invalid base64', 'key', () => keys.use('not a key')],
    ['no key', 'key', () => keys.remove(undefined as unknown as string)],
    ['a relay factor', 'relayFactor', () => keys.list({ relayFactor: 256 })],
    ['force', 'force', () => keys.use(K1, { force: 1 as unknown as boolean })],
    ['force for install', 'force', () => keys.install(K1, { force: true } as object)],
    ['options', 'options', () => keys.use(K1, null as unknown as object)],
  ]
  for (const [what, option, call] of wrong) {
    it(`${what} throws an OptionsError, and nothing is sent`, async () => {
      await assert.rejects(call(), (error) => {
        assert.ok(error instanceof OptionsError && error.option === option)
        return true
      })
      assert.deepEqual(requests, [])
    })
  }
})
