// An alive message with the name and address of a member, but another process ID.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { alive, Bench, type BenchSetup, bench, dead, ping, processWith } from '../../../support/unit/swim.ts'

const FIRST = processWith(1)
const SECOND = processWith(2)

/** A member that lists the first process of m2, with incarnation 5. No peer has announced a leave. */
function listingFirstProcess(setup: BenchSetup = {}): Bench {
  const made = new Bench(setup)
  made.delegate.announcesLeaves = false
  made.learn(alive('m2', 5, FIRST))
  made.drain()
  return made
}

describe('D-106: an alive message with another process ID', () => {
  it('is rejected if its protocol versions are unsupported', () => {
    const made = listingFirstProcess()
    made.receive(alive('m2', 6, { ...SECOND, vsn: new Uint8Array(6) }))
    made.advanceTo(made.options.probeTimeoutMs)
    assert.deepEqual([made.delegate.take(), made.delegate.codes()], [[], ['member-rejected']])
  })

  it('is dropped if the listed process refutes it during the check', () => {
    const made = listingFirstProcess()
    made.receive(alive('m2', 6, SECOND))
    made.receive(alive('m2', 7, FIRST))
    made.advanceTo(made.options.probeTimeoutMs)
    assert.deepEqual([made.delegate.take(), made.incarnation('m2')], [[], 7])
  })

  it('brings a dead member back only after an ack', () => {
    const made = listingFirstProcess()
    made.learn(dead('m2', 5))

    made.receive(alive('m2', 6, SECOND))
    made.advanceTo(2_000)
    assert.equal(made.status('m2'), 'dead')

    made.ackNewcomers()
    assert.equal(made.status('m2'), 'alive')
  })

  it('shows as a restart in the history, unless the old process was already dead', () => {
    for (const wasDead of [false, true]) {
      const made = listingFirstProcess()
      if (wasDead) made.learn(dead('m2', 5))
      made.learn(alive('m2', 6, SECOND))
      made.advanceTo(900) // after the check, and before the first probe

      const kinds = made.swim.history.of('m2').map(({ kind }) => kind)
      assert.equal(kinds.at(-1), 'rejoined')
      assert.equal(kinds.includes('restarted'), !wasDead)
    }
  })

  it('is answered with the listed incarnation if its own is lower, even if the old process was leaving', () => {
    const made = listingFirstProcess()
    made.delegate.announcesLeaves = true
    made.receive(alive('m2', 1, SECOND))
    assert.deepEqual(made.packets()[0]?.messages[0], alive('m2', 5, FIRST))
  })

  it("is accepted without a ping if the two don't fit into one packet", () => {
    const made = listingFirstProcess({ maxPacketBytes: 800 })
    const node = 'n'.repeat(400) // the alive message and the ping each contain the name
    made.learn(alive('m3', 1, { ...FIRST, node }))

    made.receive(alive('m3', 2, { ...SECOND, node }))
    assert.deepEqual([made.packets(), made.incarnation(node)], [[], 2])
  })

  it('is accepted without a ping if 32 checks are already running', () => {
    const made = bench(40)
    made.delegate.announcesLeaves = false
    for (let number = 2; number <= 40; number++) made.receive(alive(`m${number}`, 2, SECOND))
    assert.deepEqual([made.packets().length, made.incarnation('m40')], [32, 2])
  })
})

it('D-106: a ping that follows an alive message is acked, unless that message is about our earlier process', () => {
  for (const [message, isAcked] of [
    [alive('m1', 1, SECOND), true],
    [alive('m3', 1, FIRST), true],
    [alive('m1', 1, FIRST), false],
  ] as const) {
    const made = bench(2, SECOND)
    made.receive(message, ping('m1', 7))
    assert.equal(
      made.packets().some(({ messages }) => messages[0]?.type === 'ack'),
      isAcked,
    )
  }
})
