// Floods of malformed or unauthenticated packets and streams against a member, over real sockets. The member drops and
// counts them, emits one warning, and stays alive for its peers. ../support/hostile.ts has the checks that all attacks
// share.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { concat, NO_BYTES, utf8 } from '../../../../src/base/bytes.ts'
import { Random } from '../../../../src/base/random.ts'
import { nodeCipher } from '../../../../src/node/cipher.ts'
import { wrapCompressed } from '../../../../src/wire/layers/compress.ts'
import { Keyring } from '../../../../src/wire/layers/keyring.ts'
import { MAX_OUTSIDER_BYTES } from '../../../../src/wire/limits.ts'
import { encodeSerfMessage } from '../../../../src/wire/messages/serf-messages.ts'
import {
  encodePushPull,
  encodePushPullMember,
  encodeStreamUser,
  encodeSwimMessage,
  joinPushPull,
} from '../../../../src/wire/messages/swim-messages.ts'
import { encodePacket, type WireSecurity } from '../../../../src/wire/packet.ts'
import { encodeStream, StreamReader } from '../../../../src/wire/stream.ts'
import { randomBytes } from '../../../fuzz/mutate.ts'
import { packPayload } from '../../../support/unit/payload-values.ts'
import { AttackedMember, inParallel, VICTIM } from '../support/hostile.ts'

const TIMEOUT = { timeout: 60_000 } as const
const KEY = new Uint8Array(32).fill(1)
const LABEL = 'red'
const VALID: WireSecurity = { label: utf8(LABEL), keyring: new Keyring([KEY]), cipher: nodeCipher }
const WRONG_KEY: WireSecurity = { ...VALID, keyring: new Keyring([new Uint8Array(32).fill(2)]) }
const WRONG_LABEL: WireSecurity = { ...VALID, label: utf8('blue') }
const NO_KEY: WireSecurity = { ...VALID, keyring: undefined }
const PLAIN: WireSecurity = { label: NO_BYTES, keyring: undefined, cipher: nodeCipher }
const ping = encodeSwimMessage({
  type: 'ping',
  seqNo: 1,
  node: VICTIM,
  sourceAddr: null,
  sourcePort: 0,
  sourceNode: '',
})
const pushPull = wrapCompressed(encodePushPull({ type: 'push-pull', join: false, members: [], userState: NO_BYTES }))
const random = new Random(1)

describe('a member with a key and a label', () => {
  let member: AttackedMember
  before(async () => {
    member = await AttackedMember.start({ secretKey: Buffer.from(KEY).toString('base64'), label: LABEL }, VALID)
  })
  after(() => member.stop())

  const packet = (security: WireSecurity): Uint8Array =>
    encodePacket([ping], { security, nonce: member.nonce(), compress: false, crc: false })

  for (const [what, security, code] of [
    ['encrypted with another key', WRONG_KEY, 'decrypt-failed'],
    ['with another label', WRONG_LABEL, 'message-invalid'],
    ['that are not encrypted', NO_KEY, 'decrypt-failed'],
    ['without a label', { ...VALID, label: NO_BYTES }, 'message-invalid'],
  ] as const) {
    it(`drops and counts 1,500 packets ${what}, and sends no acks`, TIMEOUT, async () => {
      const {
        counted,
        before: was,
        after: is,
        answers,
      } = await member.during(() => member.packets(Array.from({ length: 1500 }, () => packet(security))))
      assert.equal(counted(code), 1500)
      const sent = is.stats.packetsSent - was.stats.packetsSent
      assert.ok(sent < answers.asked + 600, `${sent} packets sent, ${answers.asked} of them acks`)
    })
  }

  it('drops and counts 300 datagrams of the largest size', TIMEOUT, async () => {
    const large = Array.from({ length: 300 }, () => encodeLabelled(randomBytes(65_480, random)))
    const { counted } = await member.during(() => member.packets(large))
    assert.equal(counted('decrypt-failed'), 300)
  })

  for (const [what, length] of [
    ['4 GiB', 0xffff_ffff],
    ['a byte more than 20 MiB', 20_971_521],
  ] as const) {
    it(`rejects 100 streams that announce ${what} in the header`, TIMEOUT, async () => {
      const header = Uint8Array.of(10, length >>> 24, length >>> 16, length >>> 8, length)
      const { counted } = await member.during(async () => {
        await inParallel(100, () => member.stream((socket) => void socket.write(encodeLabelled(header))))
      })
      assert.equal(counted('message-invalid'), 100)
    })
  }

  it('rejects 100 push/pulls with another key, another label or no key', TIMEOUT, async () => {
    const { counted } = await member.during(async () => {
      await inParallel(100, (number) =>
        member.stream((socket) => {
          const security = [WRONG_KEY, WRONG_LABEL, NO_KEY][number % 3] as WireSecurity
          socket.write(encodeStream(pushPull, { security, role: 'dialler', nonce: member.nonce() }))
        }),
      )
    })
    assert.equal(counted('decrypt-failed') + counted('message-invalid'), 100)
  })

  const encodeLabelled = (bytes: Uint8Array): Uint8Array =>
    Uint8Array.from([244, LABEL.length, ...utf8(LABEL), ...bytes])
})

describe('a member without a key', () => {
  let member: AttackedMember
  before(async () => {
    member = await AttackedMember.start({}, PLAIN)
  })
  after(() => member.stop())

  const body = (): Uint8Array => encodeStream(pushPull, { security: PLAIN, role: 'dialler', nonce: undefined })
  const isResponse = (bytes: Uint8Array): boolean =>
    new StreamReader({ security: PLAIN, role: 'dialler' }).push(bytes)?.message.type === 'push-pull'

  it('rejects 200 packets that would be 40 MiB each after decompression', TIMEOUT, async () => {
    const bomb = wrapCompressed(new Uint8Array(41_943_040))
    assert.ok(bomb.length < 65_507, `${bomb.length} bytes`)
    const { counted } = await member.during(() => member.packets(Array.from({ length: 200 }, () => bomb)))
    assert.equal(counted('message-invalid'), 200)
  })

  it('rejects 16 streams at once that would be 64 MiB each after decompression', TIMEOUT, async () => {
    const bomb = wrapCompressed(new Uint8Array(67_108_864))
    const { counted } = await member.during(async () => {
      await inParallel(16, () => member.stream((socket) => void socket.write(bomb)))
    })
    assert.equal(counted('message-invalid'), 16)
  })

  it('merges the costliest push/pulls that it accepts, five a second for 30 s', { timeout: 300_000 }, async () => {
    const requests = [manyRecords(), manyIntents()].map((request) =>
      encodeStream(wrapCompressed(request), { security: PLAIN, role: 'dialler', nonce: undefined }),
    )
    let responses: Uint8Array[] = []
    await member.during(async () => {
      responses = await inParallel(150, async (number) => {
        await pause(number * 200)
        return member.stream((socket) => void socket.write(requests[number % 2] as Uint8Array))
      })
    })
    assert.equal(responses.filter(isResponse).length, 150)
  })

  it('decompresses 8 streams of the largest allowed size one after the other', TIMEOUT, async () => {
    const most = wrapCompressed(new Uint8Array(41_943_040))
    const { counted } = await member.during(async () => {
      await inParallel(8, () => member.stream((socket) => void socket.write(most)))
    })
    // The content is only zeros, which is not a valid message.
    assert.equal(counted('message-invalid'), 8)
  })

  it(
    'closes 200 streams that send a byte now and then, and responds to other push/pulls meanwhile',
    TIMEOUT,
    async () => {
      let answered = 0
      const { counted } = await member.during(async () => {
        const slow = inParallel(200, () =>
          member.stream(async (socket) => {
            for (const byte of body()) {
              if (socket.destroyed || socket.readableEnded) break
              socket.write(Uint8Array.of(byte))
              await pause(250)
            }
          }),
        )
        await pause(100)
        answered = 0
        for (let round = 0; round < 10; round++) {
          if (isResponse(await member.stream((socket) => void socket.write(body())))) answered++
        }
        await slow
      })
      assert.equal(answered, 10)
      assert.equal(counted('limit-exceeded') + counted('message-invalid'), 200)
      assert.ok(counted('limit-exceeded') >= 200 - 127, 'the streams beyond the limit were closed to admit new ones')
    },
  )

  it('responds to 128 push/pulls at once, or counts those that it closes', TIMEOUT, async () => {
    let responses: Uint8Array[] = []
    const { counted } = await member.during(async () => {
      const allOpen = new Promise<void>((resolve) => setTimeout(resolve, 300))
      responses = await inParallel(128, () =>
        member.stream(async (socket) => {
          const bytes = body()
          socket.write(bytes.subarray(0, 3))
          await allOpen
          socket.write(bytes.subarray(3))
        }),
      )
    })
    const answered = responses.filter(isResponse).length
    assert.equal(answered + counted('limit-exceeded'), 128)
    assert.ok(answered >= 126, `${answered} responses`)
  })

  it('keeps nothing of 50 connections for messages that end within a frame', TIMEOUT, async () => {
    const frame = (items: readonly unknown[]): Uint8Array => {
      const message = concat(encodeStreamUser({ type: 'user', payload: packPayload(items) }))
      return encodeStream(message, { security: PLAIN, role: 'dialler', nonce: undefined })
    }
    await member.during(async () => {
      await inParallel(50, () =>
        member.stream(async (socket) => {
          const response = once(socket, 'data')
          socket.write(frame(['random text', null, 0, VICTIM, 'peer-1']))
          await response
          socket.end(frame([new Uint8Array(1_000_000)]).subarray(0, 900_000))
        }),
      )
    })
  })

  it('closes streams that are reset in any phase, or never send anything', TIMEOUT, async () => {
    const bytes = body()
    const { counted } = await member.during(async () => {
      await inParallel(120, (number) =>
        member.stream(async (socket) => {
          const phase = number % 4
          // Phase 1: reset within the request. The member must have read the first bytes, because a reset discards
          // unread ones.
          if (phase === 1) {
            socket.write(bytes.subarray(0, 5))
            await member.untilRead()
          }
          // Phase 2: reset after the response has begun. An earlier reset could count as one within the request.
          if (phase === 2) {
            const response = once(socket, 'data')
            socket.write(bytes)
            await response
          }
          // Phase 3: sends nothing until the member closes the stream.
          if (phase === 3) return
          await pause(number)
          socket.resetAndDestroy()
        }),
      )
    })
    // Phases 1 and 3 count as invalid. A reset before the first byte (phase 0) or after the response does not.
    assert.equal(counted('message-invalid'), 60)
  })

  it(
    'responds if the stream is half-closed after the request, and ignores data after a complete message',
    TIMEOUT,
    async () => {
      let halfClosed: Uint8Array[] = []
      let followed: Uint8Array[] = []
      const { counted } = await member.during(async () => {
        halfClosed = await inParallel(20, () => member.stream((socket) => void socket.end(body())))
        const garbage = randomBytes(100_000, random)
        followed = await inParallel(20, () =>
          member.stream((socket) => {
            socket.write(body())
            socket.write(garbage)
          }),
        )
      })
      assert.ok(halfClosed.every(isResponse))
      // If the member closes the stream while more bytes arrive, the stream may be reset, and the response is lost.
      assert.ok(followed.every((bytes) => bytes.length === 0 || isResponse(bytes)))
      assert.equal(counted('message-invalid'), 0)
    },
  )
})

/** The largest push/pull that an outsider can send, with records about an invented member. */
function manyRecords(): Uint8Array {
  const record = encodePushPullMember({
    name: 'invented',
    addr: Uint8Array.of(127, 0, 0, 3),
    port: 7946,
    meta: NO_BYTES,
    incarnation: 1,
    state: 0,
    vsn: Uint8Array.of(1, 5, 2, 2, 5, 5),
  })
  const count = Math.floor((MAX_OUTSIDER_BYTES - 100) / record.length)
  return joinPushPull(false, Array<Uint8Array>(count).fill(record), NO_BYTES)
}

/** The same with join intents of unknown members. */
function manyIntents(): Uint8Array {
  const names = Array.from({ length: 90_000 }, (_, index) => index.toString(36))
  const statusLamportTimes = new Map(names.map((name) => [name, 1] as const))
  const times = {
    lamportTime: 1,
    eventLamportTime: 1,
    queryLamportTime: 1,
    isSearching: false,
    hasAges: false,
    senders: new Uint8Array(0),
  }
  const state = encodeSerfMessage({ type: 'push-pull', ...times, statusLamportTimes, leftMembers: [], events: [] })
  assert.ok(state.length < MAX_OUTSIDER_BYTES - 100, `${state.length} bytes`)
  return joinPushPull(false, [], state)
}
