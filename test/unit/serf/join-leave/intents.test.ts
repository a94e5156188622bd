import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { concat } from '../../../../src/base/bytes.ts'
import { SizeError } from '../../../../src/base/errors.ts'
import { encodeSerfMessage } from '../../../../src/wire/messages/serf-messages.ts'
import {
  addressOf,
  alive,
  dead,
  joinIntent,
  joinThroughGhost,
  leaveIntent,
  leaveMessage,
  type Machine,
  Mesh,
  olderWithPeer,
  pushPull,
  serfStateOf,
  suspect,
  withPeer,
} from '../support.ts'

describe('an intent about a member in each state', () => {
  it('alive, newer leave intent: leaving, with member-leaving', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5))
    assert.equal(us.stateOf('ghost-2'), 'leaving')
    const [notice] = us.takeNotices()
    assert.ok(notice?.type === 'member-leaving')
    assert.deepEqual([notice.previous?.state, notice.member.state], ['alive', 'leaving'])
  })

  it('suspect, newer leave intent: leaving, and the previous state is suspect', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, suspect(2))
    us.takeNotices()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5))
    const [notice] = us.takeNotices()
    assert.ok(notice?.type === 'member-leaving')
    assert.deepEqual([notice.previous?.state, notice.member.state], ['suspect', 'leaving'])
  })

  it('alive, newer join intent: only the Lamport time changes', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, joinIntent('ghost-2', 5), leaveIntent('ghost-2', 5))
    assert.equal(us.stateOf('ghost-2'), 'alive')
    assert.deepEqual(us.takeNotices(), [])
  })

  it('leaving, newer leave intent: only the Lamport time changes', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5))
    us.takeNotices()
    mesh.feedSerf(us, leaveIntent('ghost-2', 9), joinIntent('ghost-2', 9))
    assert.equal(us.stateOf('ghost-2'), 'leaving')
    assert.deepEqual(us.takeNotices(), [])
  })

  it('leaving, newer join intent: alive, with member-recover', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5))
    us.takeNotices()
    mesh.feedSerf(us, joinIntent('ghost-2', 6))
    assert.equal(us.stateOf('ghost-2'), 'alive')
    const [notice, ...more] = us.takeNotices()
    assert.ok(notice?.type === 'member-recover' && more.length === 0)
    assert.deepEqual([notice.previous?.state, notice.member.state], ['leaving', 'alive'])
  })

  it('leaving and suspect, newer join intent: suspect, with member-suspect', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, suspect(2))
    mesh.feedSerf(us, leaveIntent('ghost-2', 5))
    us.takeNotices()
    mesh.feedSerf(us, joinIntent('ghost-2', 6))
    assert.equal(us.stateOf('ghost-2'), 'suspect')
    const [notice, ...more] = us.takeNotices()
    assert.ok(notice?.type === 'member-suspect' && more.length === 0)
    assert.deepEqual([notice.previous?.state, notice.member.state], ['leaving', 'suspect'])
  })

  it('left, newer intents: only the Lamport time changes', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, leaveMessage(2))
    us.takeNotices()
    mesh.feedSerf(us, joinIntent('ghost-2', 5), leaveIntent('ghost-2', 6))
    assert.equal(us.stateOf('ghost-2'), 'left')
    assert.deepEqual(us.takeNotices(), [])
    assert.equal(lamportTimeOf(mesh, us, 'ghost-2'), 6)
  })

  it('dead, newer leave intent: left, with member-left', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, dead(2))
    us.takeNotices()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5))
    assert.equal(us.stateOf('ghost-2'), 'left')
    const [notice, ...more] = us.takeNotices()
    assert.ok(notice?.type === 'member-left' && more.length === 0)
    assert.deepEqual([notice.previous?.state, notice.member.state], ['dead', 'left'])
  })

  it('dead, newer join intent: only the Lamport time changes', () => {
    const { mesh, us } = withPeer()
    mesh.feed(us, dead(2))
    us.takeNotices()
    mesh.feedSerf(us, joinIntent('ghost-2', 5))
    assert.equal(us.stateOf('ghost-2'), 'dead')
    assert.deepEqual(us.takeNotices(), [])
    assert.equal(lamportTimeOf(mesh, us, 'ghost-2'), 5)
  })
})

describe('an intent about an unknown member', () => {
  it('after a leave intent, the member is leaving when it joins', () => {
    const { mesh, us } = olderWithPeer()
    mesh.feedSerf(us, leaveIntent('ghost-3', 5))
    assert.equal(us.serf.member('ghost-3'), undefined)
    mesh.feed(us, alive(3))
    const [notice] = us.takeNotices()
    assert.ok(notice?.type === 'member-join')
    assert.deepEqual([notice.previous, notice.member.state], [undefined, 'leaving'])
    mesh.feedSerf(us, joinIntent('ghost-3', 5))
    assert.equal(us.stateOf('ghost-3'), 'leaving')
    mesh.feedSerf(us, joinIntent('ghost-3', 6))
    assert.equal(us.stateOf('ghost-3'), 'alive', 'the intent at time 5 is kept')
  })

  it('a join intent only sets its Lamport time', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, joinIntent('ghost-3', 5))
    mesh.feed(us, alive(3))
    assert.equal(us.stateOf('ghost-3'), 'alive')
    assert.equal(lamportTimeOf(mesh, us, 'ghost-3'), 5)
  })

  it('the newest intent is used, in whichever order they arrive', () => {
    for (const intents of [
      [leaveIntent('ghost-3', 5), joinIntent('ghost-3', 6)],
      [joinIntent('ghost-3', 6), leaveIntent('ghost-3', 5)],
    ]) {
      const { mesh, us } = olderWithPeer()
      mesh.feedSerf(us, ...intents)
      mesh.feed(us, alive(3))
      assert.equal(us.stateOf('ghost-3'), 'alive')
    }
  })
})

describe('a leave intent about this member, which does not leave', () => {
  it('is refuted with a newer join intent and not broadcast, and all members show this member as alive again', () => {
    const { mesh, machines } = cluster(4)
    const [us, other] = machines as [Machine, Machine]
    mesh.forgetSent()
    mesh.feedSerf(other, leaveIntent(us.serf.local.name, 40))
    assert.equal(other.stateOf('m-1'), 'leaving')
    mesh.run(5000)
    for (const machine of machines) {
      assert.equal(machine.stateOf('m-1'), 'alive')
      assert.ok(lamportTimeOf(mesh, machine, 'm-1') > 40)
    }
    const sent = mesh.gossiped('m-1')
    assert.ok(
      sent.some((message) => message.type === 'join' && message.node === 'm-1' && Number(message.lamportTime) > 40),
    )
    assert.ok(sent.every((message) => message.type === 'join'))
  })

  it('is refuted also if it has the Lamport time of our last intent, but not if it is older', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, joinIntent('ghost-2', 9))
    mesh.call(us, (serf) => serf.announceJoin())
    mesh.run(5000)
    assert.equal(lamportTimeOf(mesh, us, 'us'), 10)
    mesh.feedSerf(us, leaveIntent('us', 9))
    assert.equal(lamportTimeOf(mesh, us, 'us'), 10)
    mesh.feedSerf(us, leaveIntent('us', 10))
    assert.equal(lamportTimeOf(mesh, us, 'us'), 11)
    mesh.feedSerf(us, leaveIntent('us', 10))
    assert.equal(lamportTimeOf(mesh, us, 'us'), 11, 'it is refuted once')
  })

  it('is not refuted while this member leaves', () => {
    const { mesh, us } = withPeer()
    mesh.call(us, (serf) => serf.leave())
    mesh.forgetSent()
    mesh.feedSerf(us, leaveIntent('us', 40))
    assert.equal(us.serf.local.state, 'leaving')
    mesh.run(5000)
    assert.equal(us.serf.local.state, 'left')
    assert.ok(mesh.gossiped('us').length > 0)
    assert.ok(mesh.gossiped('us').every((message) => message.type === 'leave'))
  })
})

describe('the Lamport clock after a push/pull', () => {
  it('a new member and a very old cluster accept the Lamport times of each other', () => {
    const mesh = new Mesh()
    const [old, fresh] = [mesh.add('old', 1), mesh.add('fresh', 2)]
    mesh.call(old, (serf) => serf.contact(addressOf(50)))
    const { id } = mesh.requests[0] as (typeof mesh.requests)[number]
    mesh.call(old, (serf) => serf.swim.receiveReply(id, pushPull({ lamportTime: 2 ** 45 })))
    mesh.join(fresh, old)
    mesh.run(5000)
    assert.deepEqual(
      [old, fresh].flatMap((machine) => machine.takeNotices()).filter(({ type }) => type === 'warning'),
      [],
    )
    assert.ok(lamportTimeOf(mesh, old, 'fresh') >= 2 ** 45)
  })
})

describe('forceLeave', () => {
  it('an unknown name is broadcast too', () => {
    const { mesh, us } = withPeer()
    mesh.run(3000)
    mesh.forgetSent()
    mesh.call(us, (serf) => serf.forceLeave('unknown', true, us.done('sent')))
    assert.deepEqual(us.takeResults(), [])
    mesh.run(3000)
    assert.deepEqual(us.takeResults(), ['sent'])
    const sent = mesh.gossiped('us')
    assert.ok(sent.length > 0)
    assert.ok(sent.every((message) => message.type === 'leave' && message.node === 'unknown' && message.prune))
  })

  it('the broadcast is reported at once if there are no other members', () => {
    const mesh = new Mesh()
    const us = mesh.add('us', 1)
    mesh.feed(us, alive(2), dead(2))
    us.takeNotices()
    mesh.call(us, (serf) => serf.forceLeave('ghost-2', false, us.done('sent')))
    assert.deepEqual([us.takeSummaries(), us.takeResults()], [['member-left ghost-2'], ['sent']])
  })

  it('each intent has a Lamport time of its own, above all times seen', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, joinIntent('ghost-2', 40))
    mesh.run(3000)
    mesh.forgetSent()
    mesh.call(us, (serf) => serf.forceLeave('one', false))
    mesh.call(us, (serf) => serf.forceLeave('other', false))
    mesh.run(3000)
    const sent = mesh
      .gossiped('us')
      .map((message) => ('node' in message ? `${message.node} ${message.lamportTime}` : ''))
    assert.deepEqual([...new Set(sent)].sort(), ['one 41', 'other 42'])
  })

  it('rejects a name that does not fit into a packet, and changes nothing', () => {
    const { mesh, us } = withPeer()
    const before = us.serf.queued
    assert.throws(() => mesh.call(us, (serf) => serf.forceLeave('x'.repeat(1400), false)), SizeError)
    assert.equal(us.serf.queued, before)
    assert.deepEqual(us.takeNotices(), [])
  })
})

describe('broadcasting intents', () => {
  it('an accepted intent is broadcast exactly as received, with its unknown fields', () => {
    const { mesh, us } = withPeer()
    const known = encodeSerfMessage(leaveIntent('ghost-2', 5))
    // An additional field, `X`, with the value 1.
    const foreign = concat([
      known.subarray(0, 1),
      Uint8Array.of((known[1] as number) + 1),
      known.subarray(2),
      Uint8Array.of(0xa1, 0x58, 0x01),
    ])
    mesh.feedSerf(us, foreign)
    assert.equal(us.stateOf('ghost-2'), 'leaving')
    mesh.run(1000)
    const payloads = mesh.sent.flatMap(({ message }) => (message.type === 'user' ? [message.payload] : []))
    assert.ok(payloads.length > 0)
    for (const payload of payloads) assert.deepEqual(payload, foreign)
  })

  it('an intent with an equal or older Lamport time is neither applied nor broadcast', () => {
    const { mesh, us } = withPeer()
    mesh.feedSerf(us, joinIntent('ghost-2', 5))
    mesh.run(5000)
    mesh.forgetSent()
    mesh.feedSerf(us, leaveIntent('ghost-2', 5), leaveIntent('ghost-2', 4), joinIntent('ghost-2', 5))
    mesh.run(5000)
    assert.equal(us.stateOf('ghost-2'), 'alive')
    assert.deepEqual(mesh.gossiped('us'), [])
  })

  it('the same is true for intents about unknown members', () => {
    const { mesh, us } = olderWithPeer()
    mesh.feedSerf(us, leaveIntent('ghost-3', 5))
    mesh.run(5000)
    assert.ok(mesh.gossiped('us').length > 0)
    mesh.forgetSent()
    mesh.feedSerf(us, leaveIntent('ghost-3', 5), joinIntent('ghost-3', 5), joinIntent('ghost-3', 4))
    mesh.run(5000)
    assert.deepEqual(mesh.gossiped('us'), [])
  })

  it('without other members, an intent is not queued for members that join later', () => {
    const mesh = new Mesh()
    const us = mesh.add('us', 1)
    mesh.feedSerf(us, leaveIntent('ghost-3', 5), joinIntent('ghost-4', 6))
    mesh.feed(us, alive(2))
    mesh.run(5000)
    assert.deepEqual(mesh.gossiped('us'), [])
  })
})

describe('forged and excessive intents', () => {
  it('in a large cluster, the queue holds two intents for each member', () => {
    const { mesh, us } = withPeer()
    for (let start = 0; start < 2500; start += 100) {
      const messages = Array.from({ length: 100 }, (_, at) => alive(3, 1, { node: `member-${start + at}` }))
      mesh.feed(us, ...messages)
    }
    mesh.run(5000)
    const size = us.serf.members().length
    const before = us.serf.queued
    us.takeNotices()
    for (let lamportTime = 5; lamportTime < 6000; lamportTime++) mesh.feedSerf(us, joinIntent('ghost-2', lamportTime))
    assert.equal(us.serf.queued - before, 2 * size)
    assert.ok(us.takeNotices().some((notice) => notice.type === 'warning' && notice.code === 'queue-full'))
  })

  it('the queue holds 4096 intents; if more are dropped, there is one warning for each burst', () => {
    const { mesh, us } = withPeer()
    mesh.run(5000)
    for (let lamportTime = 5; lamportTime < 5 + 4096; lamportTime++)
      mesh.feedSerf(us, joinIntent('ghost-2', lamportTime))
    assert.deepEqual(us.takeNotices(), [])
    assert.equal(us.serf.queued, 4096)
    mesh.feedSerf(us, joinIntent('ghost-2', 9000), joinIntent('ghost-2', 9001))
    assert.deepEqual(us.takeSummaries(), ['queue-full'])
    assert.equal(us.serf.queued, 4096)
  })

  it('an intent with an impossible Lamport time is dropped with a warning', () => {
    const { mesh, us } = withPeer()
    for (const lamportTime of [2 ** 51, 2n ** 64n - 1n]) mesh.feedSerf(us, leaveIntent('ghost-2', lamportTime))
    assert.equal(us.stateOf('ghost-2'), 'alive')
    assert.deepEqual(us.takeSummaries(), ['message-invalid', 'message-invalid'])
    mesh.run(3000)
    assert.deepEqual(mesh.gossiped('us'), [])
    mesh.feedSerf(us, leaveIntent('ghost-2', 5))
    assert.equal(us.stateOf('ghost-2'), 'leaving')
  })
})

describe('the leave of this member', () => {
  it('is not cancelled by its own join intent, which had to wait for its name to be free', () => {
    const { mesh, us } = withPeer()
    joinThroughGhost(mesh, us, [alive(2), alive(3, 1, { node: 'us' })])
    mesh.call(us, (serf) => serf.announceJoin())

    // The cluster now lists this process under the name.
    mesh.feed(us, alive(1, 1, { node: 'us' }))
    mesh.call(us, (serf) => serf.leave())
    mesh.run(5000)
    assert.deepEqual(new Set(mesh.gossiped('us').map(({ type }) => type)), new Set(['leave']))
  })

  it('is not cancelled by a join intent from others', () => {
    const { mesh, us } = withPeer()
    mesh.call(us, (serf) => serf.leave())
    mesh.forgetSent()
    mesh.feedSerf(us, joinIntent('us', 90))
    assert.equal(us.serf.local.state, 'leaving')
    mesh.run(300)
    assert.deepEqual(
      mesh.gossiped('us').filter(({ type }) => type === 'join'),
      [],
    )
    mesh.run(10_000)
    assert.equal(us.serf.local.state, 'left')
  })
})

/** Creates members `m-1`, `m-2` and so on, which know each other. */
function cluster(count: number) {
  const mesh = new Mesh()
  const machines = Array.from({ length: count }, (_, at) => mesh.add(`m-${at + 1}`, at + 1))
  for (const machine of machines.slice(1)) mesh.join(machine, machines[0] as Machine)
  mesh.run(10_000)
  for (const machine of machines) assert.equal(machine.serf.members().length, count)
  return { mesh, machines }
}

/** The Lamport time of a member's last intent, as a push/pull contains it. */
function lamportTimeOf(mesh: Mesh, machine: Machine, name: string): number {
  return Number(serfStateOf(mesh.pushPull(machine, {})).statusLamportTimes.get(name))
}
