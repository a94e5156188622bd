import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  checkBoolean,
  checkKeys,
  checkName,
  checkNumber,
  checkObject,
  checkSignal,
  definedOnly,
} from '../../../src/base/check.ts'
import { OptionsError } from '../../../src/base/errors.ts'

describe('base/check.ts', () => {
  it('definedOnly() removes only keys whose value is undefined, and keeps the original object as it is', () => {
    const given = { a: undefined, b: 0, c: null, d: '', e: false }
    assert.deepEqual(definedOnly(given), { b: 0, c: null, d: '', e: false })
    assert.ok('a' in given)
  })

  it('checkNumber() includes both limits', () => {
    for (const value of [2, 3, 5]) checkNumber('x', value, { least: 2, most: 5 })
    for (const value of [1, 6, 2.5, -3, Number.NaN, Number.POSITIVE_INFINITY, '3', 3n, null, undefined, [3], {}]) {
      assert.throws(
        () => checkNumber('x', value, { least: 2, most: 5 }),
        (error) => error instanceof OptionsError && error.option === 'x' && Object.is(error.value, value),
        String(value),
      )
    }
  })

  it('checkNumber() accepts fractions only if the rule allows them', () => {
    checkNumber('x', 2.5, { least: 2, most: 5, fraction: true })
    assert.throws(() => checkNumber('x', Number.NaN, { least: 2, most: 5, fraction: true }), /a number from 2 to 5/)
    assert.throws(() => checkNumber('x', 2.5, { least: 2, most: 5 }), /a whole number from 2 to 5/)
  })

  it('checkObject() accepts objects only', () => {
    for (const value of [{}, Object.create(null), new Map()]) checkObject('x', value)
    for (const value of [null, undefined, [], 'text', 7, () => {}]) {
      assert.throws(() => checkObject('x', value), { code: 'ERR_OPTIONS', option: 'x' })
    }
  })

  it('checkKeys() reports an unknown key without its value, unless that is undefined', () => {
    checkKeys({ a: 1, b: undefined, c: undefined }, ['a', 'b'])
    assert.throws(() => checkKeys({ a: 1, c: 5 }, ['a', 'b']), {
      code: 'ERR_OPTIONS',
      option: 'c',
      value: undefined,
      message: 'unknown option "c" (known: a, b)',
    })
  })

  it('checkKeys() suggests the option that was probably meant', () => {
    const known = ['tags', 'validateTags', 'secretKey', 'probeTimeoutMs', 'tcpTimeoutMs', 'snapshotPath']
    const many = [...known, ...Array.from({ length: 16 }, (_, at) => `${at}`)]
    for (const [given, hint] of [
      ['tag', ': did you mean "tags"?'],
      ['secretkey', ': did you mean "secretKey"?'],
      ['snapshot', ': did you mean "snapshotPath"?'],
      ['timeoutMs', ''], // two options contain it
      ['port', ''],
    ] as const) {
      assert.throws(() => checkKeys({ [given]: 1 }, many), { message: `unknown option "${given}"${hint}` })
    }
  })

  it('checkSignal() accepts an abort signal or undefined', () => {
    checkSignal(undefined)
    checkSignal(new AbortController().signal)
    for (const value of [null, {}, { aborted: false }, new AbortController(), 5000]) {
      assert.throws(() => checkSignal(value), { code: 'ERR_OPTIONS', option: 'signal' })
    }
  })

  it('checkBoolean() accepts true and false only', () => {
    checkBoolean('x', true)
    checkBoolean('x', false)
    for (const value of [0, 1, 'true', null, undefined]) {
      assert.throws(() => checkBoolean('x', value), OptionsError)
    }
  })

  it('checkName() accepts texts that are not empty', () => {
    checkName('one', 'm2')
    for (const value of ['', 42, {}, null, undefined]) {
      assert.throws(
        () => checkName('one', value),
        (error) => error instanceof OptionsError && error.option === 'one',
      )
    }
  })
})
