import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { BUSY_MS } from '../../../../src/swim/swim.ts'
import type { Ping } from '../../../../src/wire/types.ts'
import { at, Bench, bench, type Sent } from '../support.ts'

interface SentPing extends Sent {
  readonly ping: Ping
}

/** The results of the pings. */
const results: { readonly id: number; readonly rttMs: number | undefined }[] = []
beforeEach(() => void results.splice(0))

/** Pings `m2`. Returns the packet. */
function startPing(made: Bench, id = 7): SentPing {
  made.swim.ping('m2', at(2), (rttMs) => void results.push({ id, rttMs }))
  return sentPing(made)
}

/** Returns the first packet since the last call, which must contain a ping. */
function sentPing(made: Bench): SentPing {
  const [sent] = made.packets()
  const first = sent?.messages[0]
  assert.ok(sent !== undefined && first?.type === 'ping')
  return { ...sent, ping: first }
}

describe('serf-behaviour §5.4: a ping by the application', () => {
  it('is one packet without broadcasts, and its ack gives the round-trip time', () => {
    const made = bench()
    const { to, messages, ping, crc } = startPing(made)
    assert.deepEqual([to.key, messages.length, ping.node, ping.sourceNode, crc], [at(2).key, 1, 'm2', 'm1', false])
    made.now += 30
    made.ack(ping.seqNo)
    assert.deepEqual(results, [{ id: 7, rttMs: 30 }])
  })

  it('does not count as a probe, and changes no coordinates', () => {
    const made = bench()
    made.ack(startPing(made).ping.seqNo)
    assert.deepEqual(made.delegate.pings, [])
  })

  it('ends after the probe timeout, without indirect pings and without a suspicion', () => {
    const made = bench()
    const { ping } = startPing(made)
    const end = made.now + made.options.probeTimeoutMs
    made.advanceTo(end - 1)
    assert.deepEqual(results, [])
    made.advanceTo(end)
    assert.deepEqual(results, [{ id: 7, rttMs: undefined }])
    assert.equal(made.status('m2'), 'alive')
    made.ack(ping.seqNo)
    assert.equal(results.length, 1)
  })

  it('also works for an unknown member', () => {
    const made = new Bench()
    made.ack(startPing(made).ping.seqNo)
    assert.equal(results.length, 1)
  })

  it('several pings at once are independent, and a second ack is ignored', () => {
    const made = bench()
    const [one, two] = [startPing(made, 1), startPing(made, 2)]
    made.now += 10
    made.ack(two.ping.seqNo)
    made.ack(two.ping.seqNo)
    made.now += 10
    made.ack(one.ping.seqNo)
    assert.deepEqual(results, [
      { id: 2, rttMs: 10 },
      { id: 1, rttMs: 20 },
    ])
  })

  it('is repeated if its ack arrives during a local pause', () => {
    const made = bench()
    const { ping } = startPing(made)
    made.now += 4000
    made.swim.onLocalPause(BUSY_MS + 4000)
    made.swim.advance(made.now)
    assert.deepEqual(results, [])
    made.packets()
    made.ack(ping.seqNo)
    const { ping: again } = sentPing(made)
    assert.ok(again.seqNo !== ping.seqNo && again.node === 'm2')
    made.now += 12
    made.ack(again.seqNo)
    assert.deepEqual(results, [{ id: 7, rttMs: 12 }])
  })

  it('is repeated only once, even if there is a local pause before each ack', () => {
    const made = bench()
    const ackAfterPause = ({ ping }: SentPing): void => {
      made.now += 60
      made.swim.onLocalPause(60)
      made.ack(ping.seqNo)
    }
    ackAfterPause(startPing(made))
    ackAfterPause(sentPing(made))
    assert.deepEqual(results, [{ id: 7, rttMs: 60 }])
  })

  it('is extended by a local pause', () => {
    const made = bench()
    startPing(made)
    made.now += 2000
    made.swim.onLocalPause(BUSY_MS + 2000)
    made.advanceTo(made.now + made.options.probeTimeoutMs - 1)
    assert.deepEqual(results, [])
    made.advanceTo(made.now + 1)
    assert.deepEqual(results, [{ id: 7, rttMs: undefined }])
  })
})
