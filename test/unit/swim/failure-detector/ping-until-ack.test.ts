import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { BUSY_MS } from '../../../../src/swim/swim.ts'
import type { IndirectPing, Ping } from '../../../../src/wire/types.ts'
import { alive, at, Bench, bench, type Sent } from '../../../support/unit/swim.ts'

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

describe('a ping to whichever process is at an address', () => {
  it('is sent four times within two probe timeouts, because packets can be lost', () => {
    const made = new Bench()
    const endedAt: number[] = []
    made.swim.pingAddress(at(2), () => void endedAt.push(made.now))
    made.advanceTo(5000)
    assert.deepEqual([made.packets().length, endedAt], [4, [1000]])
  })
})

describe('a ping that is repeated until the member acks', () => {
  /** Returns a member whose probes and push/pulls do not disturb the test. */
  function quietBench(): Bench {
    return bench(3, { probeIntervalMs: 60_000, pushPullIntervalMs: 0 })
  }

  /** Returns the ids of the TCP requests since the last call. */
  function requestIds(made: Bench): number[] {
    return made.effects().flatMap((effect) => (effect.kind === 'request' ? [effect.id] : []))
  }

  /** Starts `count` pings to `m2`, and repeats each of them once. */
  function repeatPings(made: Bench, count: number): void {
    const member = made.swim.members.get('m2')!
    for (let started = 0; started < count; started++)
      made.swim.startPing(member, { hidesName: false, acked() {} }).repeat(count, 500)
  }

  function indirectPings(made: Bench): IndirectPing[] {
    return made.packets().flatMap(({ messages }) => messages.filter((message) => message.type === 'indirect-ping'))
  }

  it('asks its helpers for no nacks', () => {
    const made = quietBench()
    repeatPings(made, 1)
    assert.deepEqual(
      indirectPings(made).map(({ nack }) => nack),
      [false],
    )
  })

  it('rarely uses helpers or TCP if many are running', () => {
    const made = quietBench()

    // The choice is random. On average, 2 of the pings use helpers, and 16 use TCP.
    repeatPings(made, 200)
    assert.ok(indirectPings(made).length < 12)
    repeatPings(made, 200)
    assert.ok(requestIds(made).length < 40)
  })

  it('uses TCP even if many other TCP pings to the member are connected', () => {
    const made = quietBench()

    // Only the pings to newcomers stop at 32 open requests.
    for (let connected = 0; connected < 40; connected++) {
      repeatPings(made, 1)
      const [id] = requestIds(made)
      assert.ok(id !== undefined, `with ${connected} connected`)
      made.swim.requestOpened(id)
    }
  })

  it('does not delay a takeover if the old address accepts the connection, but never acks', () => {
    const made = quietBench()
    made.learn(alive('m2', 2, { addr: at(9).ip }))

    // The first TCP ping is sent after 0.3 s, and a takeover takes 1.7 s.
    made.advanceTo(300)
    made.swim.requestOpened(requestIds(made)[0]!)
    made.advanceTo(1700)

    assert.deepEqual(made.delegate.take(), ['dead m2', 'joined m2'])
  })

  it('gives up on a hung newcomer soon after its TCP ping has timed out', () => {
    const made = new Bench()
    made.receive(alive('m2', 1))
    made.advanceTo(500)
    const id = requestIds(made)[0]!
    made.swim.requestOpened(id)

    made.advanceTo(30_500)
    assert.deepEqual(made.delegate.codes(), [])

    // The last and longest wait for an ack takes 4 s.
    made.swim.requestFailed(id, { reason: 'no-response', message: 'timed out' })
    made.advanceTo(34_500)
    assert.deepEqual(made.delegate.codes(), ['member-unreachable'])
  })

  it('reports a newcomer as hung only if its own machine has accepted a connection', () => {
    for (const [connectedTo, advice] of [
      [at(2), /overloaded or hung/],
      [at(3), /open its port/],
    ] as const) {
      const made = new Bench()
      made.swim.requestOpened(made.swim.pushPull(connectedTo, false))
      made.receive(alive('m2', 1))
      made.advanceTo(10_000)
      assert.match(made.delegate.warnings[0]?.message ?? '', advice)
    }
  })
})
