// The keys of received objects. The decoder caches keys and assigns properties, and neither may change a result.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { DecodeError } from '../../../src/base/errors.ts'
import { unpack } from '../../../src/membership/payloads.ts'
import { measureHeap } from '../../support/heap.ts'
import { packPayload } from '../../support/unit/payload-values.ts'

it('keys that differ in one character or in their length stay apart', () => {
  const endings = ['', 'a', 'b', 'aa', 'ab', 'ba', '\0', 'é', 'Ã©', '€', 'Aa', 'BB']
  const keys = [0, 1, 15, 30, 31, 32, 33, 60].flatMap((length) => endings.map((end) => 'k'.repeat(length) + end))
  const numbered = Array.from({ length: 3000 }, (_, index) => `key-${index}`)

  const rows = [...keys, ...numbered, ...keys.toReversed()].map((key, index) => ({ [key]: index }))
  assert.deepEqual(unpack(packPayload(rows)), rows)
})

it('a key in Latin-1 is invalid, even right after the same key in UTF-8', () => {
  const mapWith = (key: Uint8Array): Uint8Array => Uint8Array.of(0x81, 0xa0 + key.length, ...key, 1)
  for (let code = 0x80; code <= 0xff; code++) {
    const key = String.fromCharCode(code)
    assert.deepEqual(unpack(mapWith(Buffer.from(key))), { [key]: 1 })
    assert.throws(() => unpack(mapWith(Buffer.from(key, 'latin1'))), DecodeError)
  }
})

it('an inherited name becomes an ordinary property, even if it has a setter or is read-only', (t) => {
  const set = t.mock.fn()
  Object.defineProperty(Object.prototype, 'guarded', { set, configurable: true })
  Object.defineProperty(Object.prototype, 'fixed', { value: 0, writable: false, configurable: true })
  t.after(() => {
    for (const name of ['guarded', 'fixed']) Reflect.deleteProperty(Object.prototype, name)
  })

  const json = '{"a":0,"__proto__":{"x":1},"constructor":2,"guarded":3,"fixed":4,"toJSON":5,"z":6}'
  for (const object of unpack(packPayload(JSON.parse(`[${json},${json}]`))) as object[]) {
    assert.equal(JSON.stringify(object), json)
    assert.equal(Object.getPrototypeOf(object), Object.prototype)
  }
  assert.equal(set.mock.callCount(), 0)
})

it('numeric keys reserve no memory for the numbers below them, wherever they come', async () => {
  // An encoder in another language can put them after other keys.
  const row = [0x82, 0xa1, 0x61, 1, 0xa4, ...Buffer.from('1000'), 1]
  const packed = Uint8Array.from([0xdc, 0x10, 0, ...Array.from({ length: 4096 }, () => row).flat()])

  const before = await measureHeap()
  const rows = unpack(packed) as object[]
  const bytesEach = ((await measureHeap()).heapBytes - before.heapBytes) / rows.length
  assert.deepEqual(rows[0], { a: 1, 1000: 1 })
  assert.ok(bytesEach < 1000, `${bytesEach} bytes`)
})

for (const width of [16, 17, 20, 30, 100]) {
  it(`a row of ${width} numbers takes little memory for each`, async () => {
    // We pack the rows by hand. If this process had built such an object, V8 would reuse its layout for the decoder's.
    const columns = Array.from({ length: width }, (_, index) => [
      0xa7,
      ...Buffer.from(`${width}_${index}`.padStart(7, 'c')),
      1,
    ])
    const row = [0xde, 0, width, ...columns.flat()]
    const packed = Uint8Array.from([0xdc, 0x02, 0, ...Array.from({ length: 512 }, () => row).flat()])

    const before = await measureHeap()
    const batches = Array.from({ length: 10 }, () => unpack(packed) as object[])
    const bytesEach = ((await measureHeap()).heapBytes - before.heapBytes) / (batches.flat().length * width)
    assert.ok(bytesEach < 25, `${bytesEach} bytes`)
  })
}
