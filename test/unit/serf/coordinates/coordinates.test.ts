import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Random } from '../../../../src/base/random.ts'
import { Coordinates } from '../../../../src/serf/coordinates/coordinates.ts'
import { freshCoordinate } from '../../../../src/serf/coordinates/vivaldi.ts'
import { decodeAckPayload, encodeCoordinate } from '../../../../src/wire/messages/coordinate.ts'
import type { Coordinate } from '../../../../src/wire/types.ts'
import { alive, Mesh } from '../support.ts'

const NEAR: Coordinate = { vector: [0.01, 0, 0, 0, 0, 0, 0, 0], error: 0.5, adjustment: 0, height: 10e-6 }

function newCoordinates(): Coordinates {
  return new Coordinates('m1', new Random(1))
}

describe('coordinates', () => {
  test('an ack contains the coordinate of this member, which is encoded once per change', () => {
    const coordinates = newCoordinates()
    const first = coordinates.ackPayload(0)
    assert.deepEqual(decodeAckPayload(first).coordinate, freshCoordinate())
    assert.equal(coordinates.ackPayload(0), first)
    assert.equal(coordinates.addRtt('m2', 20, NEAR), undefined)
    assert.notEqual(coordinates.ackPayload(0), first)
    assert.deepEqual(decodeAckPayload(coordinates.ackPayload(7)), { coordinate: coordinates.of('m1'), eventTime: 7 })
  })

  test('a round-trip time moves this member, and stores the coordinate of the other', () => {
    const coordinates = newCoordinates()
    assert.equal(coordinates.of('m2'), undefined)
    assert.equal(coordinates.rttMs('m1', 'm2'), undefined)
    coordinates.addRtt('m2', 20, NEAR)
    assert.deepEqual(coordinates.of('m2'), NEAR)
    assert.ok(Object.isFrozen(coordinates.of('m2')?.vector))
    assert.notDeepEqual(coordinates.of('m1'), freshCoordinate())
    assert.equal(coordinates.rttMs('m2', 'm1'), coordinates.rttMs('m1', 'm2'))
  })

  test('after many round-trip times of 20 ms the predicted time is 20 ms', () => {
    const coordinates = newCoordinates()
    for (let round = 0; round < 200; round++) coordinates.addRtt('m2', 20, { ...NEAR, error: 0.1 })
    assert.ok(Math.abs((coordinates.rttMs('m1', 'm2') as number) - 20) < 0.5)
  })

  test('rejects a coordinate that is not finite, and a round-trip time of 11 s', () => {
    const coordinates = newCoordinates()
    const before = coordinates.of('m1')
    const notANumber = { ...NEAR, vector: [Number.NaN, 0, 0, 0, 0, 0, 0, 0] }
    assert.match(coordinates.addRtt('m2', 20, notANumber) ?? '', /not finite/)
    assert.match(coordinates.addRtt('m2', 11_000, NEAR) ?? '', /11 s/)
    assert.equal(coordinates.of('m1'), before)
    assert.equal(coordinates.of('m2'), undefined)
  })

  test('accepts a round-trip time of 0 ms', () => {
    const coordinates = newCoordinates()
    assert.equal(coordinates.addRtt('m2', 0, NEAR), undefined)
    assert.deepEqual(coordinates.of('m2'), NEAR)
  })

  test('remove drops the coordinate of a member', () => {
    const coordinates = newCoordinates()
    coordinates.addRtt('m2', 20, NEAR)
    coordinates.remove('m2')
    assert.equal(coordinates.of('m2'), undefined)
  })
})

describe('coordinates in Serf', () => {
  test('members learn coordinates from acks, and remove that of a pruned member', () => {
    const mesh = new Mesh()
    const [one, two] = [mesh.add('one', 1), mesh.add('two', 2)]
    mesh.join(one, two)
    mesh.run(10_000)
    assert.ok(one.serf.coordinates?.of('two') !== undefined)
    assert.ok(two.serf.coordinates?.of('one') !== undefined)
    assert.notEqual(one.serf.coordinates?.rttMs('one', 'two'), undefined)
    mesh.silent.add('two')
    mesh.run(120_000)
    assert.ok(one.serf.coordinates?.of('two') !== undefined, 'the coordinate of a dead member is kept')
    mesh.call(one, (serf) => serf.forceLeave('two', true))
    assert.equal(one.serf.member('two'), undefined)
    assert.equal(one.serf.coordinates?.of('two'), undefined)
  })

  test('the coordinate of a member is removed if a process at another address takes over the name', () => {
    const mesh = new Mesh()
    const [one, two] = [mesh.add('one', 1), mesh.add('two', 2)]
    mesh.join(one, two)
    mesh.run(10_000)
    mesh.silent.add('two')
    mesh.feed(one, { ...alive(3), node: 'two' })
    mesh.run(5_000)
    assert.match(one.serf.member('two')?.address ?? '', /^10\.0\.0\.3:/)
    assert.equal(one.serf.coordinates?.of('two'), undefined)
  })

  test('if turned off, coordinates are neither sent nor stored', () => {
    const mesh = new Mesh()
    const [one, two] = [mesh.add('one', 1, { coordinates: false }), mesh.add('two', 2)]
    mesh.join(one, two)
    mesh.run(10_000)
    const acks = mesh.sent.flatMap(({ from, message }) => (message.type === 'ack' ? [{ from, ...message }] : []))
    assert.ok(acks.some(({ from }) => from === 'one') && acks.some(({ from }) => from === 'two'))
    for (const { from, payload } of acks) assert.equal(payload === null, from === 'one')
    assert.equal(one.serf.coordinates, undefined)
    assert.equal(two.serf.coordinates?.of('one'), undefined)
    assert.ok(!one.takeNotices().some((notice) => notice.type === 'warning'))
  })

  for (const [what, payload, expected] of [
    ['a value that is not finite', encodeCoordinate({ ...NEAR, error: Number.NaN }), ['message-invalid']],
    ['another version', Uint8Array.of(2, 0x80), ['message-invalid']],
    ['a malformed coordinate', Uint8Array.of(1, 0xc1), ['message-invalid']],
    ['no payload', null, []],
    ['an empty payload', new Uint8Array(0), []],
  ] as const) {
    test(`an ack with ${what} counts, stores no coordinate, and causes ${expected.length} warning(s)`, () => {
      const mesh = new Mesh()
      const one = mesh.add('one', 1)
      mesh.feed(one, alive(2))
      mesh.silent.add('ghost-2')
      for (let at = 0; at < 20; at++) {
        mesh.forgetSent()
        mesh.run(500)
        const ping = mesh.sent.find(({ to, message }) => to === 'ghost-2' && message.type === 'ping')?.message
        if (ping?.type !== 'ping') continue
        mesh.feed(one, { type: 'ack', seqNo: ping.seqNo, payload })
        break
      }
      const warnings = one.takeNotices().flatMap((notice) => (notice.type === 'warning' ? [notice.code] : []))
      assert.deepEqual(warnings, expected)
      assert.equal(one.stateOf('ghost-2'), 'alive')
      assert.equal(one.serf.coordinates?.of('ghost-2'), undefined)
    })
  }
})
