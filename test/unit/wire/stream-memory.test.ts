// The memory of a reader follows what the peer has really sent, and the buffers that it reuses leak into nothing.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { concat, NO_BYTES } from '../../../src/base/bytes.ts'
import { nodeCipher } from '../../../src/node/cipher.ts'
import { Keyring } from '../../../src/wire/layers/keyring.ts'
import { encodeStreamUser } from '../../../src/wire/messages/swim-messages.ts'
import { encodeStreamWrites, StreamReader } from '../../../src/wire/stream.ts'
import { measureHeap } from '../../support/heap.ts'

const ENCRYPTED = { label: NO_BYTES, keyring: new Keyring([randomBytes(32)]), cipher: nodeCipher }
const PLAIN = { ...ENCRYPTED, keyring: undefined }

function frameOf(payload: Uint8Array, security: typeof ENCRYPTED | typeof PLAIN = ENCRYPTED): Uint8Array {
  const options = { security, role: 'dialler', nonce: randomBytes(12) } as const
  return concat(encodeStreamWrites(encodeStreamUser({ type: 'user', payload }), options))
}

/** Returns how much memory the result of `fill` takes. */
async function bytesTakenBy(fill: () => StreamReader[]): Promise<number> {
  const before = await measureHeap()
  const readers = fill()
  const after = await measureHeap()
  assert.ok(readers.every(({ bufferedBytes }) => bufferedBytes > 0))
  return after.heapBytes + after.outsideBytes - before.heapBytes - before.outsideBytes
}

it("a frame's header reserves no memory, and tiny chunks take no more than their bytes", async () => {
  const frame = frameOf(new Uint8Array(1_000_000))
  const readerAfter = (chunkBytes: number, count: number): StreamReader => {
    const reader = new StreamReader({ security: ENCRYPTED, role: 'listener' })
    for (let at = 0; at < count; at++) reader.push(frame.slice(at * chunkBytes, (at + 1) * chunkBytes))
    return reader
  }

  assert.ok((await bytesTakenBy(() => Array.from({ length: 20 }, () => readerAfter(5000, 2)))) < 2_000_000)
  assert.ok((await bytesTakenBy(() => [readerAfter(1, 50_000)])) < 2_000_000)
})

for (const [title, security] of Object.entries({ encrypted: ENCRYPTED, unencrypted: PLAIN })) {
  it(`${title} frames on several connections stay intact, however their chunks interleave`, () => {
    const connections = [9000, 20_000, 65_536].map((chunkBytes) => {
      const sent = [200_000, 30_000, 10, 150_000, 200_000, 12_000].map((size) => new Uint8Array(randomBytes(size)))
      const bytes = concat(sent.map((payload) => frameOf(payload, security)))
      return { chunkBytes, sent, bytes, reader: new StreamReader({ security, role: 'listener' }), got: [] as unknown[] }
    })

    for (let turn = 0; turn < 100; turn++) {
      for (const { chunkBytes, bytes, reader, got } of connections) {
        const chunk = bytes.slice(turn * chunkBytes, (turn + 1) * chunkBytes)
        for (let found = reader.push(chunk); found !== undefined; found = reader.push(found.rest)) {
          got.push(found.message.type === 'user' && found.message.payload)
        }
      }
    }
    for (const { sent, got } of connections) assert.deepEqual(got, sent)
  })
}
