// Merging a received push/pull (docs/internals/serf-behaviour.md §4.4 and §9).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { SwimDelegate } from '../../../../src/swim/delegate.ts'
import { type PushPullMember, WireState } from '../../../../src/wire/types.ts'
import { at, Bench, bench, dead, processWith, pushPull, row, suspect } from '../../../support/unit/swim.ts'

/** Receives a push/pull that another member has started. */
function receive(made: Bench, members: readonly PushPullMember[]): void {
  made.swim.receiveRequest(77, pushPull(members), at(99))
}

describe('stale records', () => {
  it('change nothing, and are neither reported nor broadcast', () => {
    const made = new Bench()
    made.know(5)
    receive(made, [row('m2', WireState.alive, 1), row('m3', WireState.alive, 1), row('m5', WireState.alive, 0)])
    assert.deepEqual([made.delegate.take(), made.swim.queued], [[], 0])
  })

  it('cause a notification if the member is suspect, and a ping if the address differs', () => {
    const made = new Bench()
    made.know(4)
    made.receive(suspect('m2', 1), suspect('m4', 1))
    made.drain()
    const far = at(77).ip
    made.now = 100
    receive(made, [row('m2', WireState.alive, 1), row('m3', WireState.alive, 1, { addr: far })])
    made.ackNewcomers()
    assert.deepEqual(
      made.packets().map(({ to }) => to.key),
      [at(2).key, at(3).key],
    )
    assert.deepEqual(made.delegate.take(), [])
  })
})

it("a suspect in a seed's list doesn't bring back a member that's listed as dead", () => {
  const made = bench()
  made.learn(dead('m3', 1))
  made.pull(pushPull([row('m3', WireState.suspect, 2)]))
  assert.deepEqual(made.delegate.take(), ['dead m3'])
})

it("a long list doesn't delay the merge of an earlier one", () => {
  const made = bench()
  const longList = new Array(300).fill(row('m2', WireState.alive, 2))
  receive(made, longList)

  made.advanceTo(0.5) // the first slice is due after 1 ms
  receive(made, longList)
  made.advanceTo(1)
  assert.equal(made.incarnation('m2'), 2)
})

describe("Serf's part of a push/pull", () => {
  const userState = Uint8Array.of(2)
  const seed = row('m2', WireState.alive, 1)
  const join = pushPull([seed], { userState, join: true })
  const periodic = pushPull([seed], { userState })

  it('is skipped in a join that lists the seed whose first response this member is waiting for', () => {
    const made = new Bench()
    made.swim.pushPull(at(2), true)
    made.swim.receiveRequest(77, join, at(2))
    assert.deepEqual(made.delegate.merged, [])
  })

  it("is merged while this member waits for its seed if the sender isn't joining", () => {
    const made = new Bench()
    made.swim.pushPull(at(2), true)
    made.swim.receiveRequest(77, periodic, at(2))
    assert.deepEqual(made.delegate.merged, [userState])
  })

  it('is merged from overlapping joins once a seed has responded', () => {
    const made = new Bench()
    made.pull(pushPull([seed]))
    made.swim.pushPull(at(2), true)
    made.swim.receiveRequest(77, join, at(2))
    assert.deepEqual(made.delegate.merged, [userState])
  })

  it("doesn't count as a join of the seed, although the seed's response has the join flag", (t) => {
    const made = bench()
    const { mock } = t.mock.method(made.delegate as SwimDelegate, 'mergeRemoteState')
    made.pull(join)
    assert.equal(mock.calls[0]?.arguments[1].isJoining, false)
  })

  it("is trusted only in the seed's second response, whose members are merged too", (t) => {
    const made = new Bench()
    const { mock } = t.mock.method(made.delegate as SwimDelegate, 'mergeRemoteState')
    made.pull(join)
    assert.deepEqual(
      mock.calls.map((call) => call.arguments[1].isTrusted),
      [false, true],
    )
  })

  it('counts as sent after our start only if a record has both our name and our process ID', (t) => {
    const made = bench(2, processWith(1))
    const { mock } = t.mock.method(made.delegate as SwimDelegate, 'mergeRemoteState')
    for (const name of ['m1', 'm3']) {
      made.pull(pushPull([seed, row(name, WireState.alive, 1, processWith(1))], { userState }))
    }
    assert.deepEqual(
      mock.calls.map((call) => call.arguments[1].listsThisProcess),
      [true, false],
    )
  })
})
