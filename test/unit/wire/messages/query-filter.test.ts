import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { DecodeError } from '../../../../src/base/errors.ts'
import { decodeQueryFilter, encodeQueryFilter } from '../../../../src/wire/messages/query-filter.ts'
import { type Fields, filterOf, fromHex, toHex, vectorsOf } from '../../../support/unit/vectors.ts'

describe('filters of queries', () => {
  test('each golden vector is decoded, and encoded to the same bytes', () => {
    const vectors = vectorsOf('serf-filters').filter(({ layer }) => layer === 'serf-filter')
    for (const { bytes, decoded, hex } of vectors) {
      const filter = filterOf(decoded as Fields)
      assert.deepEqual(decodeQueryFilter(bytes), filter)
      assert.equal(toHex(encodeQueryFilter(filter)), hex)
    }
    assert.equal(vectors.length, 4)
  })

  test('an empty filter, an unknown type and a truncated filter are rejected', () => {
    for (const hex of ['', '02', 'ff90', '0092a161', '0181a3', '00c3', '01a161']) {
      assert.throws(() => decodeQueryFilter(fromHex(hex)), DecodeError, hex)
    }
  })

  test('an encoded filter is never empty', () => {
    assert.equal(toHex(encodeQueryFilter({ type: 'nodes', nodes: [] })), '0090')
  })

  test('a nil list of names is empty, and missing fields of a tag filter are empty', () => {
    assert.deepEqual(decodeQueryFilter(fromHex('00c0')), { type: 'nodes', nodes: [] })
    assert.deepEqual(decodeQueryFilter(fromHex('0180')), { type: 'tag', tag: '', pattern: '' })
  })
})
