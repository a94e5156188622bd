import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { alive, dead, joinIntent, leaveIntent, leaveMessage, type Machine, Mesh, withPeer } from '../support.ts'

/** The time to refute: `BROADCAST_TIMEOUT_MS` and `leavePropagateDelayMs`. */
const REFUTE_MS = 6000

describe('a leave intent with prune', () => {
  it('removes a dead member at once, with member-left and member-reap', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, dead(2))
    us.takeNotices()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    assert.deepEqual(us.takeSummaries(), ['member-left ghost-2', 'member-reap ghost-2'])
    assert.equal(us.serf.member('ghost-2'), undefined)
  })

  it('removes a member that has left at once, with its previous state', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, leaveMessage(2))
    us.takeNotices()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    const [notice, ...more] = us.takeNotices()
    assert.ok(notice?.type === 'member-reap' && more.length === 0)
    assert.deepEqual([notice.member.state, notice.previous?.state], ['left', 'left'])
    assert.equal(us.serf.members().length, 1)
  })

  it('is newer than the time that an agent derives from a push/pull of this member', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, alive(3, 1), dead(2))
    mesh.feedSerf(us, leaveIntent('ghost-2', 20))
    mesh.call(us, (serf) => serf.forceLeave('ghost-2', true))
    mesh.run(1000)
    const sent = mesh.gossiped('us').find((message) => message.type === 'leave' && message.prune)
    assert.deepEqual(sent, leaveIntent('ghost-2', 22, true), 'an agent would have stored 20 + 1')
  })

  it('removes nothing if it is old', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, joinIntent('ghost-2', 5))
    mesh.feed(us, leaveMessage(2))
    us.takeNotices()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true), leaveIntent('ghost-2', 4, true))
    assert.deepEqual(us.takeNotices(), [])
    assert.equal(us.stateOf('ghost-2'), 'left')
  })

  it('removes an alive member only when it has died', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    mesh.run(REFUTE_MS + 1000)
    assert.deepEqual(us.takeSummaries(), ['member-leaving ghost-2'])
    mesh.feed(us, dead(2))
    assert.deepEqual(us.takeSummaries(), ['member-left ghost-2'])
    mesh.run(REFUTE_MS)
    assert.deepEqual(us.takeSummaries(), ['member-reap ghost-2'])
  })

  it('does not remove a member that has refuted, even after another leave intent', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    mesh.run(1000)
    mesh.feedSerf(us, joinIntent('ghost-2', 6), leaveIntent('ghost-2', 7))
    mesh.run(REFUTE_MS)
    assert.deepEqual(us.takeSummaries(), ['member-leaving ghost-2', 'member-recover ghost-2', 'member-leaving ghost-2'])
    assert.equal(us.stateOf('ghost-2'), 'leaving')
  })

  it('does not remove a member that has left and rejoined in the meantime', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    mesh.feed(us, leaveMessage(2), alive(2, 2))
    mesh.feedSerf(us, leaveIntent('ghost-2', 6)) // without prune
    us.takeNotices()
    mesh.run(REFUTE_MS)
    assert.deepEqual(us.takeNotices(), [])
    assert.equal(us.stateOf('ghost-2'), 'leaving')
  })

  it('removes a member that leaves in the meantime only when the time to refute is over', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    mesh.feed(us, leaveMessage(2))
    mesh.run(REFUTE_MS)
    assert.deepEqual(us.takeSummaries(), ['member-leaving ghost-2', 'member-left ghost-2', 'member-reap ghost-2'])
  })

  it('is refuted if it is about this member', () => {
    const { mesh, us } = withPeer()
    mesh.run(3000)
    mesh.forgetSent()
    mesh.feedSerf(us, leaveIntent('us', 40, true))
    mesh.run(2 * REFUTE_MS)
    assert.equal(us.serf.local.state, 'alive')
    const sent = mesh.gossiped('us')
    assert.ok(sent.length > 0 && sent.every((message) => message.type === 'join' && message.lamportTime === 41))
  })

  it('does not remove this member while it leaves', () => {
    const { mesh, us } = withPeer()
    mesh.call(us, (serf) => serf.leave())
    mesh.feedSerf(us, leaveIntent('us', 40, true))
    mesh.run(60_000)
    assert.equal(us.serf.local.state, 'left')
  })
})

describe('a pruned member', () => {
  it('is alive, not leaving, if the same intent arrives again before it rejoins', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, dead(2))
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    mesh.feedSerf(us, leaveIntent('ghost-2', 5, true))
    mesh.feed(us, alive(2, 2))
    assert.equal(us.stateOf('ghost-2'), 'alive')
  })
})

describe('while a prune is pending', () => {
  it('this member acks pings and applies other messages', () => {
    const { mesh, us } = withPeer()
    mesh.call(us, (serf) => serf.forceLeave('ghost-2', true))
    for (let passed = 0; passed < REFUTE_MS; passed += 500) {
      mesh.forgetSent()
      mesh.feed(us, { type: 'ping', seqNo: 7, node: 'us', sourceAddr: null, sourcePort: 0, sourceNode: '' })
      assert.equal(mesh.sent[0]?.message.type, 'ack')
      mesh.feed(us, alive(3, passed + 1))
      assert.equal(us.stateOf('ghost-3'), 'alive')
      mesh.run(500)
    }
  })
})

describe('a cluster in which a prune and its refutation cross', () => {
  it('ends with all members listed as alive everywhere', () => {
    const mesh = new Mesh()
    const machines = Array.from({ length: 5 }, (_, at) => mesh.add(`m-${at + 1}`, at + 1))
    for (const machine of machines.slice(1)) mesh.join(machine, machines[0] as Machine)
    mesh.run(10_000)
    // Three members receive the intent directly. The refutation of `m-5` arrives late.
    mesh.silent.add('m-5')
    for (const machine of machines.slice(0, 3)) mesh.feedSerf(machine, leaveIntent('m-5', 100, true))
    mesh.run(500)
    mesh.silent.delete('m-5')
    mesh.run(30_000)
    for (const machine of machines) {
      assert.deepEqual(
        machines.map(({ serf }) => machine.stateOf(serf.local.name)),
        new Array(5).fill('alive'),
        machine.serf.local.name,
      )
    }
  })
})
