// A payload belongs to one party, although rollcall reuses its large buffers (src/wire/spare-buffers.ts). Real sockets
// keep the arrays that they're given until those are sent, while the simulator copies them.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { Membership, type MembershipOptions } from '../../src/index.ts'
import { LIMIT } from '../support/loopback.ts'

/** Sizes around the limits for a spare buffer, a full frame and a part with its own write. Repeats reuse a spare. */
const SIZES = [0, 70, 8100, 9000, 9000, 65_400, 65_600, 131_000, 140_000, 135_000, 1_048_576, 600_000, 600_000, 3]
const PATIENT = { timeoutMs: 60_000 }

const secretKey = randomBytes(32)
const SETUPS: Record<string, MembershipOptions> = {
  'without a key': {},
  'with a label': { label: 'shop' },
  'with a key and a label': { secretKey, label: 'shop' },
}

for (const [title, options] of Object.entries(SETUPS)) {
  it(`${title}, payloads stay intact while their senders and receivers overwrite their own`, LIMIT, async (t) => {
    const members = ['a', 'b', 'c'].map((name) => new Membership({ name, bind: '127.0.0.1:0', ...options }))
    t.after(() => Promise.all(members.map((member) => member.destroy())))

    const received: { bytes: Buffer; index: number }[] = []
    for (const member of members) {
      member.on('warning', () => {})
      member.onMessage('echo', ({ index, bytes }) => {
        received.push({ bytes, index })
        const response = Buffer.from(bytes)
        setImmediate(() => response.fill(0))
        return response
      })
    }
    const [sender, ...peers] = members as [Membership, ...Membership[]]
    await sender.join([])
    for (const peer of peers) await peer.join([sender.local.address])

    const originals = SIZES.map((size) => randomBytes(size))
    const ways = [
      async (payload: object) => (await sender.sendToAll('echo', payload, PATIENT)).map(({ response }) => response),
      async (payload: object) => [await sender.send('b', 'echo', payload, PATIENT)],
      async (payload: object) => [await sender.send('a', 'echo', payload, PATIENT)],
    ]
    for (const send of ways) {
      const calls = originals.map(async (original, index) => {
        const bytes = Buffer.from(original)
        const responses = send({ index, bytes })
        bytes.fill(0)
        for (const response of await responses) received.push({ bytes: response, index })
      })
      await Promise.all(calls)
    }

    // Five handlers and five responses for each size. Wiping each in turn shows that no two share their memory.
    assert.equal(received.length, 10 * SIZES.length)
    for (const { bytes, index } of received) {
      assert.ok(bytes.equals(originals[index]!), `the bytes of size ${SIZES[index]}`)
      assert.equal(bytes.buffer.byteLength, bytes.length, 'they expose no larger buffer')
      bytes.fill(0)
    }
  })
}
