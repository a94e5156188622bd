// Pings and indirect pings from other members: serf-behaviour §5.3.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { BUSY_MS } from '../../../../src/swim/swim.ts'
import { at, Bench, indirectPing, left, ping, source, suspect } from '../../../support/unit/swim.ts'

const REQUESTER = at(50)

/** m1 after an indirect ping for m3 with sequence number 700, and the sequence number of its own ping to m3. */
function startRelay(more: Parameters<typeof indirectPing>[2] = {}): { made: Bench; seqNo: number } {
  const made = new Bench({ gossipIntervalMs: 0 })
  made.know(3)
  made.receiveFrom(REQUESTER, indirectPing('m3', 700, more))
  const [sent] = made.packets()
  const [first] = sent?.messages ?? []
  assert.ok(first?.type === 'ping')
  return { made, seqNo: first.seqNo }
}

describe('serf-behaviour §5.3: pings', () => {
  it('a ping that names this member or no member is acked, with the payload and broadcasts', () => {
    for (const name of ['m1', '']) {
      const made = new Bench()
      made.know(2)
      made.receive(suspect('m2', 1))
      made.delegate.payload = Uint8Array.of(7)
      made.receiveFrom(REQUESTER, ping(name, 33, source('m2')))
      const [sent, ...others] = made.packets()
      assert.deepEqual(others, [])
      assert.deepEqual(sent?.messages, [{ type: 'ack', seqNo: 33, payload: Uint8Array.of(7) }, suspect('m2', 1)])
      assert.equal(sent?.to.key, '10.0.0.2:7946')
      assert.equal(sent?.crc, false)
    }
  })

  it('a ping is acked even if a probe by this member has the same sequence number', () => {
    const made = new Bench()
    made.know(2)
    const { seqNo } = made.untilProbe()
    made.receiveFrom(at(2), ping('m1', seqNo))
    assert.deepEqual(made.packets()[0]?.messages, [{ type: 'ack', seqNo, payload: null }])
  })

  it('a ping for another member is not acked, and causes a warning a minute after the start', () => {
    const made = new Bench()
    const receive = (): readonly string[] => {
      made.receive(ping('m2', 1))
      made.swim.receiveRequest(5, ping('m2', 1), REQUESTER)
      assert.deepEqual(made.effects(), [])
      return made.delegate.codes()
    }
    assert.deepEqual(receive(), [], 'an earlier process at this address can have had the name')
    made.now = 60_001
    assert.deepEqual(receive(), ['message-invalid', 'message-invalid'])
  })

  it('D-84: a member that has just started joins an unknown member that pings it by name', () => {
    const join = (made: Bench, ...pings: readonly ReturnType<typeof ping>[]): string[] => {
      for (const one of pings) made.receiveFrom(REQUESTER, one)
      return made.effects().flatMap((effect) => (effect.kind === 'request' ? [effect.to.key] : []))
    }
    const restarted = new Bench()
    restarted.know(2)
    assert.deepEqual(join(restarted, ping('m1', 1, source('m2')), ping('', 2, source('m50')), ping('m1', 3)), [])
    const named = ping('m1', 4, source('m50'))
    assert.deepEqual(join(restarted, named, named), ['10.0.0.50:7946'], 'one push/pull at a time')
    const older = new Bench()
    older.now = 60_001
    assert.deepEqual(join(older, named), [])
  })

  it('the ack is sent to the source address in the ping, IPv4 or IPv6', () => {
    const made = new Bench()
    const ipv6 = Uint8Array.of(0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1)
    made.receiveFrom(REQUESTER, ping('m1', 1, { sourceAddr: at(60).ip, sourcePort: 9 }))
    made.receiveFrom(REQUESTER, ping('m1', 2, { sourceAddr: ipv6, sourcePort: 9 }))
    assert.deepEqual(
      made.packets().map(({ to }) => to.key),
      ['10.0.0.60:9', '[fd00::1]:9'],
    )
  })

  it('the ack is sent to the sender of the packet if the source address in the ping is missing or invalid', () => {
    const made = new Bench()
    for (const source of [
      { sourceAddr: null, sourcePort: 9 },
      { sourceAddr: at(60).ip, sourcePort: 0 },
      { sourceAddr: new Uint8Array(0), sourcePort: 9 },
      { sourceAddr: new Uint8Array(5), sourcePort: 9 },
    ]) {
      const received = { message: ping('m1', 1, source), bytes: new Uint8Array(0) }
      made.swim.receivePacket([received], REQUESTER)
    }
    assert.deepEqual(
      made.packets().map(({ to }) => to.key),
      new Array(4).fill(REQUESTER.key),
    )
  })
})

describe('serf-behaviour §5.3: indirect pings', () => {
  it('port 0 stands for the port of this member', () => {
    const made = new Bench()
    made.receiveFrom(REQUESTER, indirectPing('m3', 700, { port: 0 }))
    assert.equal(made.packets()[0]?.to.key, '10.0.0.3:7946')
  })

  it('an ack is relayed once with the requester’s sequence number, without payload, and no nack follows', () => {
    const { made, seqNo } = startRelay()
    made.now = 399
    made.ack(seqNo, Uint8Array.of(1))
    made.ack(seqNo, Uint8Array.of(1))
    const [sent, ...others] = made.packets()
    assert.deepEqual(others, [])
    assert.equal(sent?.to.key, REQUESTER.key)
    assert.deepEqual(sent?.messages, [{ type: 'ack', seqNo: 700, payload: null }])
    assert.ok((made.swim.nextDeadline() as number) >= 1000, 'no timer is left')
    made.advanceTo(900)
    assert.deepEqual(made.effects(), [])
    assert.deepEqual(made.delegate.pings, [])
  })

  it('D-102: without an ack, one nack is sent before the probe timeout, and a late ack is ignored', () => {
    const { made, seqNo } = startRelay()
    made.advanceTo(399)
    assert.deepEqual(made.effects(), [])
    made.advanceTo(400)
    const [sent, ...others] = made.packets()
    assert.deepEqual(others, [])
    assert.equal(sent?.to.key, REQUESTER.key)
    assert.deepEqual(sent?.messages, [{ type: 'nack', seqNo: 700 }])
    made.ack(seqNo)
    assert.deepEqual(made.effects(), [])
  })

  it('no nack is sent if the requester does not want it', () => {
    const { made } = startRelay({ nack: false })
    made.advanceTo(900)
    assert.deepEqual(made.effects(), [])
  })

  it('the ack is sent to the source address in the request', () => {
    const { made, seqNo } = startRelay({ sourceAddr: at(60).ip, sourcePort: 9 })
    made.ack(seqNo)
    assert.equal(made.packets()[0]?.to.key, '10.0.0.60:9')
  })

  it('two requesters can use the same sequence number', () => {
    const made = new Bench()
    made.receiveFrom(at(50), indirectPing('m3', 700))
    made.receiveFrom(at(51), indirectPing('m3', 700))
    const pings = made.packets().map(({ messages }) => messages[0])
    for (const sent of pings) if (sent?.type === 'ping') made.ack(sent.seqNo)
    assert.deepEqual(
      made.packets().map(({ to, messages }) => [to.key, messages[0]]),
      [
        ['10.0.0.50:7946', { type: 'ack', seqNo: 700, payload: null }],
        ['10.0.0.51:7946', { type: 'ack', seqNo: 700, payload: null }],
      ],
    )
  })

  it('at most 1024 indirect pings run at the same time; further ones are rejected with a warning', () => {
    const made = new Bench()
    // Ten requesters on different hosts, with 103 requests each.
    for (let number = 0; number < 1030; number++) made.receiveFrom(at(50 + (number % 10)), indirectPing('m3', number))
    assert.equal(made.packets().length, 1024)
    assert.deepEqual(made.delegate.codes(), new Array(6).fill('limit-exceeded'))
    made.advanceTo(500)
    assert.equal(made.packets().length, 1024)
    made.receiveFrom(REQUESTER, indirectPing('m3', 1))
    assert.equal(made.packets().length, 1)
  })

  it('at most 128 indirect pings run at the same time for one host', () => {
    const made = new Bench()
    for (let number = 0; number < 1030; number++) made.receiveFrom(at(50, 1 + number), indirectPing('m3', number))
    assert.equal(made.packets().length, 128)
    assert.deepEqual(made.delegate.codes(), new Array(902).fill('limit-exceeded'))
    assert.match(made.delegate.warnings[0]?.message ?? '', /128 .* 10\.0\.0\.50$/)
    made.receiveFrom(at(51), indirectPing('m3', 1))
    const [sent] = made.packets()
    assert.equal(sent?.to.key, '10.0.0.3:7946')
    made.advanceTo(500)
    made.effects()
    made.receiveFrom(at(50), indirectPing('m3', 1))
    assert.equal(made.packets().length, 1)
  })

  it('pings that this member sends for itself do not count towards the limit', () => {
    const made = new Bench()
    for (let count = 0; count < 1024; count++) made.swim.ping('m2', at(2), () => {})
    made.effects()
    made.receiveFrom(REQUESTER, indirectPing('m3', 1))
    assert.deepEqual([made.packets().length, made.delegate.codes()], [1, []])
  })

  it('an acked indirect ping no longer counts towards the limit', () => {
    const made = new Bench()
    for (let number = 0; number < 128; number++) made.receiveFrom(REQUESTER, indirectPing('m3', number))
    const [sent] = made.packets()
    const [first] = sent?.messages ?? []
    assert.ok(first?.type === 'ping')
    made.ack(first.seqNo)
    made.effects()
    made.receiveFrom(REQUESTER, indirectPing('m3', 1))
    assert.deepEqual([made.packets().length, made.delegate.codes()], [1, []])
  })

  it('a local pause postpones the nack, and an ack that was waiting to be read is relayed', () => {
    for (const isAcked of [false, true]) {
      const { made, seqNo } = startRelay()
      made.now = 5000
      made.swim.onLocalPause(BUSY_MS + 4900)
      made.swim.advance(made.now)
      if (isAcked) made.ack(seqNo)
      made.advanceTo(5299)
      const responses = (): (string | undefined)[] =>
        made.packets().flatMap(({ to, messages }) => (to.key === REQUESTER.key ? [messages[0]?.type] : []))
      assert.deepEqual(responses(), isAcked ? ['ack'] : [])
      made.advanceTo(5300)
      assert.deepEqual(responses(), isAcked ? [] : ['nack'])
    }
  })

  it('a request with an invalid address, or a name that is too long for a packet, is ignored', () => {
    const made = new Bench()
    const invalid = { message: indirectPing('m3', 1, { target: new Uint8Array(3) }), bytes: new Uint8Array(0) }
    made.swim.receivePacket([invalid], REQUESTER)
    // This name is within the limit of 512 characters, but each of them takes three bytes.
    made.receiveFrom(REQUESTER, indirectPing('m3', 1, { node: '€'.repeat(500) }))
    assert.deepEqual(made.effects(), [])
    made.advanceTo(900)
    assert.deepEqual(made.effects(), [])
  })
})

it('D-6: a helper responds with the leave of the target, but not if the request is for a successor elsewhere', () => {
  for (const [target, expected] of [
    [at(3).ip, [left('m3', 4)]],
    [at(77).ip, []],
  ] as const) {
    const made = new Bench({ gossipIntervalMs: 0 })
    made.know(3)
    made.learn(left('m3', 4))
    made.takeBroadcasts()
    made.drain()
    made.receiveFrom(REQUESTER, indirectPing('m3', 700, { target }))
    const responses = made.packets().flatMap(({ to, messages }) => (to.host === target.join('.') ? [] : messages))
    assert.deepEqual(responses, expected)
  }
})
