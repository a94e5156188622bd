// When the event time in an ack leads to a push/pull. test/sim/user-events/short-outages.test.ts has the normal case.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { NO_BYTES } from '../../../../src/base/bytes.ts'
import { freshCoordinate } from '../../../../src/serf/coordinates/vivaldi.ts'
import { decodeAckPayload, encodeCoordinate } from '../../../../src/wire/messages/coordinate.ts'
import { alive, Mesh } from '../support.ts'

/** A member with one peer, whose acks have the event time that a test gives. */
function setUp() {
  const mesh = new Mesh()
  const us = mesh.add('us', 1, { pushPullIntervalMs: 3_600_000_000 })
  mesh.feed(us, alive(2))
  mesh.pushPull(us, { statusLamportTimes: { 'ghost-2': 1 }, hasAges: true })
  mesh.silent.add('ghost-2')

  /** Acks all probes for five seconds. Returns how many push/pulls the member has started meanwhile. */
  function ackWith(eventTime: number): number {
    const payload = encodeCoordinate(freshCoordinate(), eventTime)
    mesh.requests.length = 0
    for (let step = 0; step < 50; step++) {
      mesh.forgetSent()
      mesh.run(100)
      const pings = mesh.sent.flatMap(({ message }) => (message.type === 'ping' ? message : []))
      for (const { seqNo } of pings) mesh.feed(us, { type: 'ack', seqNo, payload })
    }
    return mesh.requests.length
  }

  function receiveEvent(lamportTime: number): void {
    const event = { name: 'changed', payload: NO_BYTES, coalesce: false, source: 7, isPreview: false }
    mesh.feedSerf(us, { type: 'user-event', lamportTime, ...event })
  }

  function ownEventTime(): number {
    mesh.forgetSent()
    mesh.feed(us, { type: 'ping', seqNo: 1, node: 'us', sourceAddr: NO_BYTES, sourcePort: 0, sourceNode: '' })
    const [ack] = mesh.sent.flatMap(({ message }) => (message.type === 'ack' ? message : []))
    return decodeAckPayload(ack!.payload!).eventTime
  }

  return { ackWith, receiveEvent, ownEventTime }
}

describe('the event time in an ack', () => {
  it('is absent before the first event, and then names the first event that is missing', () => {
    const { receiveEvent, ownEventTime } = setUp()
    assert.equal(ownEventTime(), 0)

    for (const lamportTime of [1, 2, 4]) receiveEvent(lamportTime)
    assert.equal(ownEventTime(), 3)

    receiveEvent(3)
    assert.equal(ownEventTime(), 5)
  })

  it('causes one push/pull for each missing event, and none if the peer is not ahead', () => {
    const { ackWith, receiveEvent } = setUp()
    receiveEvent(1)
    assert.deepEqual([0, 1, 2, 3, 3, 4].map(ackWith), [0, 0, 0, 1, 0, 0])

    receiveEvent(2)
    assert.deepEqual([3, 4].map(ackWith), [0, 1])
  })

  it("causes only one push/pull if it's absurd, however long the peer keeps sending it", () => {
    const { ackWith, receiveEvent } = setUp()
    const counts = [1, 2, 3, 4].map((lamportTime) => {
      receiveEvent(lamportTime)
      return ackWith(2 ** 40)
    })
    assert.deepEqual(counts, [1, 0, 0, 0])
    assert.equal(ackWith(6), 1, 'a real gap is still noticed')
  })
})
