// The rules of previews, the copies of a user event that its sender sends ahead of gossip (previews.ts).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { concat, NO_BYTES } from '../../../../src/base/bytes.ts'
import { encodeTags, FEATURES, PROCESS_SUFFIX } from '../../../../src/wire/messages/tags.ts'
import type { SerfUserEvent } from '../../../../src/wire/types.ts'
import { alive, joinIntent, type Machine, type MachineOptions, Mesh, suspect } from '../support.ts'

/** Longer than a sender waits before it sends a preview, in a cluster of any size. */
const SOON_MS = 20
const ROLLCALL = Uint8Array.of(1, 5, 3, 2, 5, 5)
const CURRENT = { vsn: ROLLCALL, meta: concat([encodeTags({}), PROCESS_SUFFIX, FEATURES]) }
const OLDER = { vsn: ROLLCALL, meta: concat([encodeTags({}), PROCESS_SUFFIX]) }
const AGENT = {}
const QUERY = { name: 'status', payload: NO_BYTES, filters: [], wantsAcks: false, relayFactor: 0, endsEarly: false }

/** The member `us` with these peers, after all gossip about them has ended. */
function quietCluster(peers: readonly object[] = [CURRENT, CURRENT], options: MachineOptions = {}) {
  const mesh = new Mesh()
  const us = mesh.add('us', 1, options)
  mesh.feed(us, ...peers.map((peer, index) => alive(index + 2, 1, peer)))
  mesh.run(20_000)
  assert.deepEqual([us.serf.presentMembers().length, us.serf.queued], [peers.length + 1, 0])
  us.takeNotices()
  mesh.forgetSent()

  const send = (name: string, payload: Uint8Array = NO_BYTES) =>
    mesh.call(us, (serf) => serf.sendEvent(name, payload, false))

  /** The names of the events that `us` has sent since `forgetSent`, in the order of the packets' bytes. */
  const sent = (isPreview: boolean, to?: string) =>
    mesh.gossiped('us', to).flatMap((one) => (one.type === 'user-event' && one.isPreview === isPreview ? one.name : []))

  /** Sends an event, and returns whether it was previewed. */
  const isPreviewed = (payload?: Uint8Array) => {
    mesh.forgetSent()
    send('probe', payload)
    mesh.run(SOON_MS)
    return sent(true).includes('probe')
  }

  return { mesh, us, send, sent, isPreviewed }
}

function gossip(name: string, lamportTime: number, source = 7): SerfUserEvent {
  return { type: 'user-event', lamportTime, name, payload: NO_BYTES, coalesce: false, source, isPreview: false }
}

function preview(name: string, lamportTime: number, source = 7): SerfUserEvent {
  return { ...gossip(name, lamportTime, source), isPreview: true }
}

function delivered(machine: Machine): string[] {
  return machine.takeNotices().flatMap((notice) => (notice.type === 'user-event' ? notice.name : []))
}

describe('D-98: the sender of a user event', () => {
  it('sends each peer one preview, and gossips the event without the mark', () => {
    const { mesh, send, sent } = quietCluster()
    send('deploy')
    mesh.run(SOON_MS)
    assert.deepEqual([sent(true, 'ghost-2'), sent(true, 'ghost-3')], [['deploy'], ['deploy']])

    mesh.run(3000)
    assert.equal(sent(true).length, 2)
    assert.ok(sent(false).length >= 4)
  })

  it('puts the events of one turn into one packet, newest first', () => {
    const { mesh, send, sent } = quietCluster()
    for (const name of ['a', 'b', 'c']) send(name)
    mesh.run(SOON_MS)
    assert.deepEqual(sent(true, 'ghost-2'), ['c', 'b', 'a'])
  })

  it('adds the events of the last four gossip intervals, whoever has sent them', () => {
    const { mesh, us, send, sent } = quietCluster()
    mesh.feedSerf(us, gossip('too old', 1))
    mesh.run(100)
    mesh.feedSerf(us, gossip('gossiped', 2), preview('previewed', 3))
    send('own')
    mesh.run(750)
    mesh.forgetSent()

    send('last')
    mesh.run(SOON_MS)
    assert.deepEqual(sent(true, 'ghost-2'), ['last', 'own', 'previewed', 'gossiped'])
  })

  it("sends none if the recent events don't fit into one packet", () => {
    const { mesh, isPreviewed } = quietCluster()
    const large = () => isPreviewed(new Uint8Array(440))
    assert.deepEqual([large(), large(), large()], [true, true, false])
    mesh.run(800)
    assert.equal(large(), true)
  })

  it('never previews an event with the Lamport time that it had before the join', () => {
    const mesh = new Mesh()
    const peer = mesh.add('peer', 2, { gossipIntervalMs: 10 })
    const us = mesh.add('us', 1, { gossipIntervalMs: 2000, setup: { replayOnJoin: false, joinState: 'searching' } })
    for (const name of ['one', 'two']) mesh.call(peer, (serf) => serf.sendEvent(name, NO_BYTES, false))
    mesh.call(us, (serf) => serf.sendEvent('early', NO_BYTES, false))
    mesh.join(us, peer)
    while (us.serf.queued > 0) mesh.run(100)
    assert.ok(mesh.now < 9000, 'the early event is still recent')

    mesh.call(us, (serf) => serf.sendEvent('late', NO_BYTES, false))
    mesh.run(SOON_MS)
    assert.deepEqual(delivered(peer), ['one', 'two', 'early', 'late'])
  })

  for (const [peers, what, expected] of [
    [Array(64).fill(CURRENT), '64 peers', true],
    [Array(65).fill(CURRENT), '65 peers', false],
    [[CURRENT, OLDER], 'an older member', false],
    [[CURRENT, AGENT], 'a Serf agent', false],
  ] as const) {
    it(`with ${what}, sends previews to ${expected ? 'all' : 'none'}`, () => {
      const { isPreviewed, sent } = quietCluster(peers)
      isPreviewed()
      assert.equal(sent(true).length, expected ? peers.length : 0)
    })
  }

  for (const [what, start] of [
    ['its tags', (mesh: Mesh, us: Machine) => mesh.call(us, (serf) => serf.setTags({ role: 'web' }))],
    ["a peer's tags", (mesh: Mesh, us: Machine) => mesh.feed(us, alive(2, 2, CURRENT))],
    ['an intent', (mesh: Mesh, us: Machine) => mesh.feedSerf(us, joinIntent('ghost-2', 9))],
    ['a query', (mesh: Mesh, us: Machine) => mesh.call(us, (serf) => serf.query(QUERY, us.queryHandler))],
  ] as const) {
    it(`sends none while it gossips ${what}`, () => {
      const { mesh, us, isPreviewed } = quietCluster()
      start(mesh, us)
      assert.equal(isPreviewed(), false)
      mesh.run(3000)
      assert.equal(isPreviewed(), true)
    })
  }

  it('sends none for a probe interval after it has gossiped its tags', () => {
    const { mesh, us, isPreviewed } = quietCluster()
    mesh.call(us, (serf) => serf.setTags({ role: 'web' }, us.done('gossiped')))
    while (us.results.length === 0) mesh.run(10)

    mesh.run(900)
    assert.equal(isPreviewed(), false)
    mesh.run(100)
    assert.equal(isPreviewed(), true)
  })

  for (const [perSecond, expected] of [
    [4, true],
    [6, false],
  ] as const) {
    it(`sends ${expected ? 'them' : 'none'} while the cluster has ${perSecond} events a second`, () => {
      const { mesh, us, isPreviewed } = quietCluster()
      for (let time = 1; time <= 20 * perSecond; time++) {
        mesh.feedSerf(us, time % 2 === 0 ? gossip('other', time) : preview('other', time))
        mesh.run(1000 / perSecond)
      }
      assert.equal(isPreviewed(), expected)
    })
  }

  it('sends none for 30 probe intervals after a peer was suspected', () => {
    const { mesh, us, isPreviewed } = quietCluster()
    mesh.feed(us, suspect(2), alive(2, 2, CURRENT))
    mesh.run(29_000)
    assert.equal(isPreviewed(), false)
    mesh.run(1000)
    assert.equal(isPreviewed(), true)
  })

  it('allows no more events if the probe interval is shorter', () => {
    const { mesh, us, isPreviewed } = quietCluster(undefined, { probeIntervalMs: 100, probeTimeoutMs: 50 })
    for (let time = 1; time <= 40; time++) {
      mesh.feedSerf(us, gossip('other', time))
      mesh.run(100)
    }
    assert.equal(isPreviewed(), false)
  })

  it('sends none if the cluster gets busy while it waits', () => {
    const { mesh, us, send, sent } = quietCluster()
    send('own')
    for (let source = 1; source <= 9; source++) mesh.feedSerf(us, preview('other', 1, source))
    mesh.run(SOON_MS)
    assert.deepEqual(sent(true), [])
  })

  it('sends them again ten probe intervals after any burst', () => {
    const { mesh, us, isPreviewed } = quietCluster()
    for (let time = 1; time <= 200; time++) mesh.feedSerf(us, gossip('other', time))
    mesh.run(9000)
    assert.equal(isPreviewed(), false)
    mesh.run(1500)
    assert.equal(isPreviewed(), true)
  })
})

describe('D-98: the receiver of a preview', () => {
  it('delivers the event once, and forwards it only when gossip first brings it', () => {
    const { mesh, us, sent } = quietCluster()
    mesh.feedSerf(us, preview('deploy', 1), preview('deploy', 1))
    mesh.run(3000)
    assert.deepEqual([delivered(us), sent(true), sent(false)], [['deploy'], [], []])

    mesh.feedSerf(us, gossip('deploy', 1))
    mesh.run(3000)
    assert.deepEqual([delivered(us), sent(true), [...new Set(sent(false))]], [[], [], ['deploy']])

    mesh.forgetSent()
    mesh.feedSerf(us, gossip('deploy', 1), preview('deploy', 1), gossip('deploy', 1))
    mesh.run(3000)
    assert.deepEqual([delivered(us), sent(false)], [[], []])
  })

  it('tells the events apart that it still has to forward', () => {
    const { mesh, us } = quietCluster()
    mesh.feedSerf(us, gossip('known', 1, 7), gossip('a', 1, 7))
    mesh.run(3000)
    mesh.feedSerf(us, preview('a', 1, 8), preview('b', 1, 7), preview('known', 2, 7))

    mesh.feedSerf(us, gossip('known', 1, 7), gossip('a', 1, 7))
    assert.equal(us.serf.queues.events, 0)
    mesh.feedSerf(us, gossip('a', 1, 8), gossip('b', 1, 7))
    assert.equal(us.serf.queues.events, 2)
  })

  it('ignores one that is larger than any event of a member', () => {
    const { mesh, us } = quietCluster()
    mesh.feedSerf(us, { ...preview('large', 1), payload: new Uint8Array(513) })
    assert.deepEqual(delivered(us), [])
  })

  it('ignores it if an earlier event is missing', () => {
    const { mesh, us } = quietCluster()
    mesh.feedSerf(us, preview('second', 2), gossip('first', 1), gossip('second', 2))
    assert.deepEqual(delivered(us), ['first', 'second'])
  })

  it("ignores it before the first push/pull, when it can't tell old events from new ones", () => {
    const mesh = new Mesh()
    const us = mesh.add('us', 1, { setup: { replayOnJoin: false } })
    mesh.feedSerf(us, preview('deploy', 1))
    assert.deepEqual(delivered(us), [])
  })

  it('remembers at most 512 previews that gossip has not brought', () => {
    const { mesh, us } = quietCluster()
    for (let source = 1; source <= 513; source++) mesh.feedSerf(us, preview('forged', 1, source))
    mesh.feedSerf(us, gossip('forged', 1, 1), gossip('forged', 1, 2))
    assert.equal(us.serf.queues.events, 1)
  })
})
