// Alive messages about other members (`receiveAlive`): serf-behaviour §4.1.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { NO_BYTES } from '../../../../src/base/bytes.ts'
import { MAX_MEMBERS } from '../../../../src/swim/members/member.ts'
import { decodePacketMessage, encodeSwimMessage } from '../../../../src/wire/messages/swim-messages.ts'
import { encodeTags } from '../../../../src/wire/messages/tags.ts'
import { type Alive, WireState } from '../../../../src/wire/types.ts'
import {
  AGENT_VERSIONS,
  alive,
  at,
  bench,
  dead,
  left,
  mapped,
  metaOf,
  processWith,
  pushPull,
  row,
  suspect,
  VERSIONS,
} from '../../../support/unit/swim.ts'

describe('serf-behaviour §4.1: alive messages', () => {
  it('an alive message is rejected if a protocol version is 0, or the lowest is above the highest', () => {
    for (const vsn of [
      [0, 5, 2, 2, 5, 5],
      [1, 0, 2, 2, 5, 5],
      [3, 2, 2, 2, 5, 5],
    ]) {
      const made = bench()
      made.learn(alive('m6', 1, { vsn: Uint8Array.from(vsn) }), alive('m2', 9, { vsn: Uint8Array.from(vsn) }))
      assert.equal(made.swim.members.get('m6'), undefined)
      assert.equal(made.incarnation('m2'), 1)
      assert.deepEqual(made.delegate.codes(), ['member-rejected', 'member-rejected'])
      assert.equal(made.swim.queued, 0)
    }
  })

  it('an empty name, an address of 5 bytes and 513 bytes of metadata are rejected', () => {
    const made = bench()
    const invalid: Alive[] = [
      alive('m6', 1, { node: '' }),
      alive('m6', 1, { addr: new Uint8Array(5) }),
      alive('m6', 1, { meta: new Uint8Array(513) }),
    ]
    for (const message of invalid) made.swim.receivePacket([{ message, bytes: NO_BYTES }], at(9))
    made.ackNewcomers()
    assert.equal(made.swim.members.size, 5)
    assert.deepEqual(made.delegate.codes(), new Array(invalid.length).fill('message-invalid'))
    made.learn(alive('m6', 1, { meta: new Uint8Array(512) }))
    assert.equal(made.status('m6'), 'alive')
  })

  it('an alive message that does not fit into a packet is rejected', () => {
    const made = bench(5, { maxPacketBytes: 800 })
    // The name and the metadata are each within their own limit.
    const node = 'n'.repeat(500)
    made.learn(alive('m6', 1, { node, meta: new Uint8Array(500) }))
    assert.equal(made.swim.members.get(node), undefined)
    assert.deepEqual(made.delegate.codes(), ['message-invalid'])
  })

  it('a name of 513 characters is rejected, in a packet and in a push/pull; 512 characters are accepted', () => {
    const [longest, longer] = ['n'.repeat(512), 'n'.repeat(513)]
    const made = bench()
    made.learn({ ...alive('m6', 1), node: longer })
    made.swim.receiveRequest(1, pushPull([{ ...row('m6', WireState.alive, 1), name: longer }]), at(9))
    made.ackNewcomers()
    assert.deepEqual([made.swim.members.get(longer), made.swim.members.size, made.swim.queued], [undefined, 5, 0])
    assert.deepEqual(made.delegate.codes(), ['message-invalid', 'message-invalid'])
    made.learn({ ...alive('m6', 1), node: longest })
    assert.equal(made.status(longest), 'alive')
    assert.deepEqual(made.takeBroadcasts(), [{ ...alive('m6', 1), node: longest }])
  })

  it('port 0 stands for the port of this member, and causes no name conflict', () => {
    const made = bench()
    made.learn(alive('m6', 1, { port: 0 }), alive('m2', 2, { port: 0 }))
    assert.equal(made.swim.members.get('m6')?.address.key, '10.0.0.6:7946')
    assert.equal(made.incarnation('m2'), 2)
    assert.deepEqual(made.delegate.take(), ['joined m6'])
  })

  it('the 4- and 16-byte forms of an IPv4 address are no name conflict, and the last received form is kept', () => {
    const made = bench()
    made.receive(alive('m2', 2, { addr: mapped(at(2).ip) }))
    assert.deepEqual(made.swim.members.get('m2')?.address.ip, mapped(at(2).ip))
    made.receive(alive('m2', 3))
    assert.deepEqual(made.swim.members.get('m2')?.address.ip, at(2).ip)
    assert.equal(made.swim.members.get('m2')?.address.key, '10.0.0.2:7946')
    assert.deepEqual(made.delegate.take(), ['updated m2', 'updated m2'])
  })

  it('the alive message of this member is not refuted if it has the 16-byte form of the address', () => {
    const made = bench()
    made.receive(alive('m1', 1, { addr: mapped(at(1).ip) }))
    assert.deepEqual([made.incarnation('m1'), made.swim.queued, made.delegate.take()], [1, 0, []])
  })

  it('a member record shares no memory with the packet', () => {
    const made = bench()
    const packet = encodeSwimMessage(alive('m6', 1, { meta: metaOf('abc') })).slice()
    made.swim.receivePacket([{ message: decodePacketMessage(packet), bytes: packet }], at(9))
    packet.fill(0xff)
    made.ackNewcomers()
    const member = made.swim.members.get('m6')
    assert.deepEqual([member?.meta, member?.address.ip, member?.vsn], [metaOf('abc'), at(6).ip, VERSIONS])
  })

  it('this member adopts the form of its address in a push/pull record, and refutes with it', () => {
    for (const state of [WireState.suspect, WireState.dead, WireState.left]) {
      const made = bench()
      made.swim.receiveRequest(1, pushPull([row('m1', state, 4, { addr: mapped(at(1).ip) })]), at(2))
      const [refutation] = made.takeBroadcasts()
      assert.ok(refutation?.type === 'alive')
      assert.deepEqual([refutation.incarnation, refutation.addr], [5, mapped(at(1).ip)])
    }
    const made = bench()
    made.swim.receiveRequest(1, pushPull([row('m1', WireState.dead, 0, { addr: mapped(at(1).ip) })]), at(2))
    made.swim.receiveRequest(2, pushPull([row('m1', WireState.dead, 4, { addr: at(77).ip })]), at(2))
    const [refutation] = made.takeBroadcasts()
    assert.ok(refutation?.type === 'alive')
    assert.deepEqual(refutation.addr, at(1).ip, 'a stale record and another address do not change the form')
  })

  it('a refutation with new metadata is reported as a recovery, then as an update', () => {
    const made = bench()
    made.receive(suspect('m2', 1))
    made.receive(alive('m2', 2, { meta: metaOf('b') }))
    assert.deepEqual(made.delegate.take(), ['suspected m2', 'recovered m2', 'updated m2'])
  })

  it('new protocol versions are reported as an update', () => {
    const made = bench()
    made.receive(alive('m2', 2, { vsn: AGENT_VERSIONS }))
    assert.deepEqual(made.delegate.take(), ['updated m2'])
  })

  it('the history shows a rejoin only for a member that was listed before', () => {
    const made = bench()
    made.learn(dead('m2', 1), alive('m2', 2), alive('m6', 1))

    const hasRejoined = (name: string) => made.swim.history.of(name).some(({ kind }) => kind === 'rejoined')
    assert.deepEqual([hasRejoined('m2'), hasRejoined('m6')], [true, false])
  })

  it('`changedAt` is the time of the last change of the status, not of the incarnation', () => {
    const made = bench()
    made.now = 50
    made.receive(suspect('m2', 1))
    assert.equal(made.swim.members.get('m2')?.changedAt, 50)
    made.now = 60
    made.receive(suspect('m2', 3))
    assert.equal(made.swim.members.get('m2')?.changedAt, 50)
    made.receive(alive('m2', 4))
    assert.equal(made.swim.members.get('m2')?.changedAt, 60)
    made.now = 70
    made.receive(alive('m2', 5))
    assert.equal(made.swim.members.get('m2')?.changedAt, 60)
  })
})

describe('serf-behaviour §4.1: names and addresses', () => {
  const elsewhere = (incarnation: number): Alive => alive('m2', incarnation, { addr: at(77).ip })

  it('an alive message with our name and another address is a name conflict, and not refuted', () => {
    const made = bench()
    made.receive(alive('m1', 1), alive('m1', 50, { addr: at(77).ip }))
    assert.deepEqual(made.delegate.take(), ['conflict m1 10.0.0.77:7946'])
    assert.deepEqual([made.incarnation('m1'), made.swim.queued, made.swim.health], [1, 0, 0])
  })

  it('another address can take over the name of a member that has left, even with a lower incarnation', () => {
    const made = bench()
    made.receive(alive('m2', 9), left('m2', 9))
    made.drain()
    made.learn(elsewhere(1))
    assert.equal(made.status('m2'), 'left', 'its old address is pinged first')
    made.advanceTo(1700)
    const member = made.swim.members.get('m2')
    assert.deepEqual([member?.status, member?.incarnation, member?.address.key], ['alive', 1, '10.0.0.77:7946'])
    assert.deepEqual(made.delegate.take(), ['joined m2'])
    assert.deepEqual(made.takeBroadcasts(), [elsewhere(1)])
  })
})

describe('D-52: a member that a push/pull lists as left', () => {
  const agent = { meta: encodeTags({}) }
  const [leaver, successor] = [processWith(1), processWith(2)]

  function statusAfter(listed: typeof agent, message: Alive, isSeed = true): string | undefined {
    const made = bench()
    made.pull(pushPull([row('m2', WireState.alive, 1), row('m6', WireState.left, 3, listed)]), isSeed)
    made.learn(message)
    return made.status('m6')
  }

  it("isn't added by an old alive message", () => {
    assert.equal(statusAfter(leaver, alive('m6', 3, leaver)), undefined)
  })

  it('is added with a higher incarnation', () => {
    assert.equal(statusAfter(leaver, alive('m6', 4, leaver)), 'alive')
  })

  it("doesn't keep its successor out, even if both are Serf agents", () => {
    assert.equal(statusAfter(leaver, alive('m6', 1, successor)), 'alive')
    assert.equal(statusAfter(agent, alive('m6', 1, agent)), 'alive')
  })

  it('takes no memory if its name is too long', () => {
    const made = bench()
    const oversized = row('m7', WireState.left, 3, { ...leaver, name: 'x'.repeat(60_000) })
    made.pull(pushPull([row('m6', WireState.left, 3, leaver), oversized]))
    assert.equal(made.swim.state.leftBeforeJoin.size, 1)
  })

  it('is forgotten if the seed has already listed as many leaves as a cluster can have members', () => {
    const made = bench()
    const leave = row('m6', WireState.left, 3, leaver)
    const earlierLeaves = Array.from({ length: MAX_MEMBERS }, (_, index) => ({ ...leave, name: `old-${index}` }))
    made.pull(pushPull([...earlierLeaves, leave]))
    made.advanceTo(500) // a long list is merged in slices

    made.learn(alive('m6', 3, { ...leaver, node: 'old-0' }), alive('m6', 3, leaver))
    assert.deepEqual([made.status('old-0'), made.status('m6')], [undefined, 'alive'])
  })

  it('is prompted to refute when its alive message arrives, if this member already listed it', () => {
    const made = bench()
    made.learn(alive('m6', 3, leaver))
    made.pull(pushPull([row('m6', WireState.left, 3, leaver)]))
    made.drain()

    made.receive(alive('m6', 3, leaver))
    assert.deepEqual(made.packets()[0]?.messages, [suspect('m6', 3, 'm1')])
  })

  it("is added if the list didn't come from a seed", () => {
    assert.equal(statusAfter(leaver, alive('m6', 3, leaver), false), 'alive')
  })
})
