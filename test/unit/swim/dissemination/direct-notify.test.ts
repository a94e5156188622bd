// Messages to a member that has missed a suspicion of itself, or a refutation of this member.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { WireState } from '../../../../src/wire/types.ts'
import {
  alive,
  at,
  Bench,
  bench,
  dead,
  left,
  metaOf,
  ping,
  pushPull,
  row,
  suspect,
} from '../../../support/unit/swim.ts'

describe('serf-behaviour §4 hardening: a member that does not know that it is suspect, dead or left', () => {
  it('gets a suspect message when it sends a stale alive message', () => {
    for (const message of [suspect('m2', 5), dead('m2', 5), left('m2', 5)]) {
      const made = bench()
      made.learn(alive('m2', 5), message)
      made.drain()
      made.receive(alive('m2', 1))
      const [sent, ...others] = made.packets()
      assert.deepEqual(others, [])
      assert.deepEqual(sent?.messages, [suspect('m2', 5, 'm1')])
      assert.equal(sent?.to.key, '10.0.0.2:7946')
      assert.equal(made.swim.queued, 0)
    }
  })

  it('gets a suspect message when it pings this member', () => {
    for (const message of [suspect('m2', 1), dead('m2', 1), left('m2', 1)]) {
      const made = bench()
      made.learn(message)
      made.drain()
      made.receiveFrom(at(2), ping('m1', 7))
      const [sent] = made.packets()
      assert.deepEqual([sent?.to.key, sent?.messages], [at(2).key, [suspect('m2', 1, 'm1')]])
    }
  })

  it('is notified at most once per probe interval, and not while it is alive', () => {
    const made = bench()
    made.learn(dead('m2', 5), dead('m3', 5))
    made.drain()
    made.receive(alive('m2', 1), alive('m2', 1), alive('m3', 1), alive('m4', 1))
    assert.deepEqual(
      made.packets().map(({ to }) => to.key),
      ['10.0.0.2:7946', '10.0.0.3:7946'],
    )
    made.now += 999
    made.receive(alive('m2', 1))
    assert.deepEqual(made.packets(), [])
    made.now += 1
    made.receive(alive('m2', 1))
    assert.equal(made.packets().length, 1)
  })

  it('at most 64 members are notified per probe interval, the others later', () => {
    const made = new Bench({ probeIntervalMs: 1000 })
    const names = Array.from({ length: 200 }, (_, index) => `m${index + 2}`)
    for (const name of names) made.learn(alive(name, 5), left(name, 5))
    made.outbox.take()
    const receiveStale = (): void =>
      made.swim.receiveRequest(1, pushPull(names.map((name) => row(name, WireState.alive, 1))), at(2))
    const notified = (): string[] => made.packets().map(({ to }) => to.key)
    const refuted = new Set<string>()
    for (let round = 0; round < 4; round++) {
      made.now = 1000 * round
      receiveStale()
      const addresses = notified()
      assert.equal(addresses.length, round < 3 ? 64 : 200 - 3 * 64)
      receiveStale()
      made.receive(alive(names[199] as string, 1))
      made.now += 999
      receiveStale()
      assert.deepEqual(notified(), [], 'no more in this interval')
      // The notified members refute, so that the others get their turn.
      for (const name of names) {
        const member = made.swim.members.get(name)
        if (!addresses.includes(member?.address.key ?? '') || refuted.has(name)) continue
        refuted.add(name)
        made.learn(alive(name, 6))
      }
      made.outbox.take()
    }
    assert.equal(refuted.size, 200)
  })

  it('a member that was dead at incarnation 100 and restarts at 1 rejoins without a push/pull', () => {
    const [peer, restarted] = [bench(), new Bench({ name: 'm2' })]
    peer.learn(alive('m2', 100), dead('m2', 100))
    peer.drain()
    peer.receive(...restarted.takeBroadcasts())
    restarted.receive(...peer.packets().flatMap(({ messages }) => messages))
    peer.learn(...restarted.takeBroadcasts())
    assert.deepEqual([peer.status('m2'), peer.incarnation('m2')], ['alive', 101])
  })
})

describe('a member that has missed a refutation of this member', () => {
  /** `m1` has refuted incarnation 1 with incarnation 2, and has transmitted the refutation. */
  function afterRefutation(last = 5): Bench {
    const made = bench(last)
    made.receive(suspect('m1', 1))
    made.drain()
    assert.equal(made.incarnation('m1'), 2)
    return made
  }

  it('gets the same refutation again, when it sends a stale suspect or dead message', () => {
    for (const message of [suspect('m1', 1, 'm3'), dead('m1', 1, 'm3')]) {
      const made = bench(5, { meta: metaOf('tags') })
      made.receive(suspect('m1', 1))
      made.drain()
      const health = made.swim.health
      made.receiveFrom(at(3), message)
      const [sent, ...others] = made.packets()
      assert.deepEqual(others, [])
      assert.deepEqual(sent?.messages, [alive('m1', 2, { meta: metaOf('tags') })])
      assert.deepEqual([sent?.to.key, sent?.crc], [at(3).key, true])
      assert.deepEqual([made.incarnation('m1'), made.swim.queued, made.swim.health], [2, 0, health])
      assert.deepEqual([made.delegate.take(), made.delegate.codes()], [[], []])
    }
  })

  it('gets the refutation before the ack to its ping', () => {
    const made = afterRefutation()
    made.receiveFrom(at(3), ping('m1', 7), suspect('m1', 1, 'm3'))
    const kinds = made.packets().map(({ to, messages }) => [to.key, messages.map(({ type }) => type)])
    assert.deepEqual(kinds, [
      [at(3).key, ['alive']],
      [at(3).key, ['ack']],
    ])
  })

  it('gets the refutation at most once per probe interval', () => {
    const made = afterRefutation()
    for (const from of ['m3', 'm3', 'm4', 'm3']) made.receiveFrom(at(Number(from[1])), suspect('m1', 1, from))
    assert.deepEqual(
      made.packets().map(({ to }) => to.key),
      [at(3).key, at(4).key],
    )
    made.now = 999
    made.receiveFrom(at(3), dead('m1', 1, 'm3'))
    assert.deepEqual(made.packets(), [])
    made.now = 1000
    made.receiveFrom(at(3), dead('m1', 1, 'm3'))
    assert.equal(made.packets().length, 1)
  })

  it('the limit of 64 members per probe interval applies to both cases together', () => {
    const made = afterRefutation(100)
    for (let number = 2; number <= 40; number++) made.receiveFrom(at(number), suspect('m1', 1, `m${number}`))
    assert.equal(made.packets().length, 39)
    for (let number = 41; number <= 100; number++) made.receive(left(`m${number}`, 1), alive(`m${number}`, 1))
    assert.equal(made.packets().length, 25)
    made.receiveFrom(at(50), suspect('m1', 1, 'm50'))
    assert.deepEqual(made.packets(), [])
    made.now = 1000
    made.receiveFrom(at(50), suspect('m1', 1, 'm50'))
    assert.equal(made.packets().length, 1)
  })

  it('a suspicion that is not stale is refuted by gossip, and directly to its author', () => {
    const made = afterRefutation()
    made.receiveFrom(at(4), suspect('m1', 2, 'm3'))
    assert.deepEqual([made.packets(), made.incarnation('m1'), made.swim.queued], [[], 3, 1], 'only forwarded')
    made.receiveFrom(at(4), suspect('m1', 3, 'm4'))
    const [sent, ...others] = made.packets()
    assert.deepEqual(others, [])
    assert.deepEqual([sent?.to.key, sent?.messages], [at(4).key, [alive('m1', 4)]])
  })

  it('the refutation is sent only if the packet comes from the member that suspects this member', () => {
    const made = afterRefutation()
    made.receive(suspect('m1', 1, 'm3'))
    made.receiveFrom(at(4), suspect('m1', 1, 'm3'), dead('m1', 1, 'm3'))
    made.receiveFrom(at(3, 4000), suspect('m1', 1, 'm3'))
    made.receiveFrom(at(99), suspect('m1', 1, 'm99'))
    made.receiveFrom(at(1), suspect('m1', 1, 'm1'), dead('m1', 1, 'm1'))
    made.receiveFrom(at(3), suspect('m2', 0, 'm3'))
    assert.deepEqual(made.packets(), [])
  })

  it('stale records in a push/pull cause no further packet', () => {
    const made = afterRefutation()
    made.swim.receiveRequest(1, pushPull([row('m1', WireState.suspect, 1), row('m1', WireState.left, 1)]), at(3))
    assert.deepEqual(made.packets(), [])
  })

  it('a leaving member sends no refutation', () => {
    const made = afterRefutation()
    made.swim.leave(made.done(1))
    made.drain()
    made.receiveFrom(at(3), suspect('m1', 1, 'm3'), dead('m1', 1, 'm3'))
    assert.deepEqual(made.packets(), [])
  })
})
