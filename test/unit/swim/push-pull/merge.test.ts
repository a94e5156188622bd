// Stale records in a received push/pull (docs/internals/serf-behaviour.md §4.4 and §9).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type PushPullMember, WireState } from '../../../../src/wire/types.ts'
import { at, Bench, pushPull, row, suspect } from '../support.ts'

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
