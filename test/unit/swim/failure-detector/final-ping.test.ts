// The final ping before a suspicion timeout (`sendFinalPing`).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { alive, type Bench, type BenchSetup, bench, suspect } from '../support.ts'

function benchWithFinalPings(setup: BenchSetup = {}): Bench {
  return bench(5, { finalPings: true, ...setup })
}

/** The times of final pings to m2. */
function finalPingsAt(made: Bench): number[] {
  return made.swim.history.of('m2').flatMap(({ kind, atMs }) => (kind === 'final-ping' ? [atMs] : []))
}

describe('SWIM: the final ping', () => {
  it('D-21: is sent with a suspect message, two probe intervals before the timeout of an unconfirmed suspicion', () => {
    const made = benchWithFinalPings()
    made.receive(suspect('m2', 1, 'm3'))
    made.passTo(21_999)
    made.drain()
    assert.deepEqual(finalPingsAt(made), [])
    while (finalPingsAt(made).length === 0) made.step()
    assert.deepEqual(finalPingsAt(made), [22_000])
    const sent = made.packets().find(({ messages }) => messages[1]?.type === 'suspect')
    assert.equal(sent?.to.key, '10.0.0.2:7946')
    assert.equal(sent.messages[0]?.type, 'ping')
    assert.deepEqual(sent.messages.slice(1), [suspect('m2', 1, 'm1')])
    assert.equal(sent.crc, true)
  })

  it('does not prevent the death if the member acks without a refutation', () => {
    const made = benchWithFinalPings()
    made.receive(suspect('m2', 1, 'm3'))
    made.passTo(23_999)
    assert.equal(made.status('m2'), 'suspect')
    made.passTo(24_000)
    assert.equal(made.status('m2'), 'dead')
  })

  it('is sent earlier if a confirmation shortens the suspicion, and not at all if the suspicion is too short', () => {
    const made = benchWithFinalPings()
    made.receive(suspect('m2', 1, 'm3'), suspect('m2', 1, 'm4'))
    made.passTo(20_000)
    assert.deepEqual(finalPingsAt(made), [9381])
    const short = benchWithFinalPings({ suspicionMaxTimeoutMult: 1, suspicionMult: 2 })
    short.receive(suspect('m2', 1, 'm3'))
    short.passTo(20_000)
    assert.deepEqual([finalPingsAt(short), short.status('m2')], [[], 'dead'])
  })

  it('is sent later if a local pause extends the suspicion', () => {
    const made = benchWithFinalPings()
    made.receive(suspect('m2', 1, 'm3'))
    made.passTo(1000)
    made.now = 6500
    made.swim.onLocalPause(5500)
    made.passTo(40_000)
    assert.deepEqual(finalPingsAt(made), [27_000])
  })

  it('is not sent for a confirmed or refuted suspicion, or with `finalPings: false`', () => {
    const confirmed = benchWithFinalPings()
    confirmed.receive(suspect('m2', 1, 'm3'), suspect('m2', 1, 'm4'), suspect('m2', 1, 'm5'))
    const off = benchWithFinalPings({ finalPings: false })
    off.receive(suspect('m2', 1, 'm3'))
    const refuted = benchWithFinalPings()
    refuted.receive(suspect('m2', 1, 'm3'), alive('m2', 2))
    for (const made of [confirmed, off, refuted]) {
      made.passTo(30_000)
      assert.deepEqual(finalPingsAt(made), [])
    }
    assert.equal(refuted.status('m2'), 'alive')
  })
})
