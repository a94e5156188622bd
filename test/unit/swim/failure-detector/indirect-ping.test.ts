// Which helpers a member asks, and what it concludes from their acks. test/sim/failure-detector has whole clusters.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { gossipTick } from '../../../../src/swim/dissemination/gossip.ts'
import { schedulePushPull } from '../../../../src/swim/dissemination/push-pull-schedule.ts'
import { alive, at, type Bench, bench, indirectPing, left, named, ping, suspect } from '../../../support/unit/swim.ts'

const RARE_PUSH_PULLS = { pushPullIntervalMs: 3_600_000 }

interface IndirectPhase {
  readonly seqNo: number
  /** The indirect pings, one entry for each packet. */
  readonly requests: readonly { readonly helper: string; readonly nack: boolean }[]
  readonly tcpPingId: number
}

/** Acks probes until one goes to `target`, and then waits for its probe timeout. */
function missPing(made: Bench, target: string): IndirectPhase {
  let probe = made.untilProbe()
  while (named(probe) !== target) {
    made.ack(probe.seqNo)
    probe = made.untilProbe()
  }
  made.advanceTo(made.now + made.options.probeTimeoutMs)

  const effects = made.effects()
  const tcpPing = effects.find((effect) => effect.kind === 'request' && effect.purpose === 'probe')
  assert.ok(tcpPing?.kind === 'request')

  for (const effect of effects) made.outbox.push(effect)
  const requests = made.packets().flatMap(({ to, messages: [first] }) => {
    return first?.type === 'indirect-ping' ? [{ helper: made.swim.members.at(to)!.name, nack: first.nack }] : []
  })
  return { seqNo: probe.seqNo, requests, tcpPingId: tcpPing.id }
}

function ackThrough(made: Bench, helper: string, { seqNo }: IndirectPhase): void {
  made.receiveFrom(made.swim.members.get(helper)!.address, { type: 'ack', seqNo, payload: null })
}

function provenHelpers({ requests }: IndirectPhase): string[] {
  return requests.filter(({ nack }) => !nack).map(({ helper }) => helper)
}

describe('D-110: an indirect ping', () => {
  it("goes to three random helpers, and twice without a nack to the one that relayed the target's last ack", () => {
    const made = bench(10)
    const first = missPing(made, 'm2')
    assert.deepEqual(provenHelpers(first), [])
    ackThrough(made, 'm7', first)

    const second = missPing(made, 'm2')
    assert.deepEqual(provenHelpers(second), ['m7', 'm7'])
    assert.equal(second.requests.length, 5)
  })

  it('goes to the helper that relayed the last ack of another target, although others have acked directly since', () => {
    const made = bench(10)
    ackThrough(made, 'm7', missPing(made, 'm3'))
    ackThrough(made, 'm2', missPing(made, 'm2'))
    assert.deepEqual(provenHelpers(missPing(made, 'm2')), ['m7'])
  })

  it('forgets a helper once the member that it helped with has acked directly', () => {
    const made = bench(10)
    ackThrough(made, 'm7', missPing(made, 'm2'))
    ackThrough(made, 'm2', missPing(made, 'm2'))
    assert.deepEqual(provenHelpers(missPing(made, 'm2')), [])
  })

  it('forgets a helper once the member that it helped with is no longer listed', () => {
    const made = bench(10)
    ackThrough(made, 'm7', missPing(made, 'm2'))
    made.learn(left('m2', 1))
    made.passTo(made.now + 2 * made.options.gossipToTheDeadMs)

    assert.equal(made.status('m2'), undefined)
    assert.deepEqual(provenHelpers(missPing(made, 'm3')), [])
  })

  it('remembers the helper whose ack came only during the machine check', () => {
    const made = bench(10)
    const failed = missPing(made, 'm2')
    made.advanceTo(made.now + 600)
    assert.equal(made.status('m2'), 'suspect')
    ackThrough(made, 'm7', failed)

    assert.equal(made.swim.members.get('m2')?.ackedThrough, 'm7')
  })

  it("doesn't go to a proven helper that's suspect, or is the target", () => {
    const made = bench(10)
    ackThrough(made, 'm7', missPing(made, 'm2'))
    const ofHelper = missPing(made, 'm7')
    assert.deepEqual(provenHelpers(ofHelper), [])
    ackThrough(made, 'm7', ofHelper)

    made.receive(suspect('m7', 1))
    assert.deepEqual(provenHelpers(missPing(made, 'm2')), [])
  })

  it('leaves each helper in the history once, and counts only the nacks that it asked for', () => {
    const made = bench(10)
    ackThrough(made, 'm7', missPing(made, 'm2'))
    const { seqNo, requests } = missPing(made, 'm2')
    for (const { helper } of requests.filter(({ nack }) => nack)) {
      made.receiveFrom(made.swim.members.get(helper)!.address, { type: 'nack', seqNo })
    }
    made.advanceTo(made.now + 500)

    const history = made.swim.state.history.of('m2')
    const sent = history.findLast((entry) => entry.kind === 'indirect-ping-sent')
    assert.deepEqual(sent?.helpers, [...new Set(requests.map(({ helper }) => helper))])
    const failed = history.findLast((entry) => entry.kind === 'probe-failed')
    assert.deepEqual([failed?.nacks, failed?.nacksWanted, failed?.health], [3, 3, 0])
  })
})

describe('D-110: a relayed ack causes', () => {
  /** Returns the members that get a push/pull within the next 500 ms. */
  function nextPartners(made: Bench): string[] {
    made.advanceTo(made.now + 500)
    return made.effects().flatMap((effect) => {
      return effect.kind === 'request' && effect.purpose === 'push-pull' ? [made.swim.members.at(effect.to)!.name] : []
    })
  }

  it('a push/pull with the helper if the target is suspect', () => {
    const made = bench(10, RARE_PUSH_PULLS)
    const phase = missPing(made, 'm2')
    made.receive(suspect('m2', 1))
    ackThrough(made, 'm7', phase)
    assert.deepEqual(nextPartners(made), ['m7'])
  })

  it('such a push/pull during the machine check too', () => {
    const made = bench(10, RARE_PUSH_PULLS)
    const failed = missPing(made, 'm2')
    made.advanceTo(made.now + 600)
    ackThrough(made, 'm7', failed)
    assert.deepEqual(nextPartners(made), ['m7'])
  })

  it("no push/pull in the papers' detectors, which don't reuse helpers", () => {
    const made = bench(10, { ...RARE_PUSH_PULLS, reusesHelpers: false })
    const phase = missPing(made, 'm2')
    made.receive(suspect('m2', 1))
    ackThrough(made, 'm7', phase)
    assert.deepEqual(nextPartners(made), [])
  })

  it('no push/pull if the target is alive', () => {
    const made = bench(10, RARE_PUSH_PULLS)
    ackThrough(made, 'm7', missPing(made, 'm2'))
    assert.deepEqual(nextPartners(made), [])
  })
})

it('D-6: a helper tells a requester that it suspects it', () => {
  const made = bench(5)
  const messagesToRequester = () => {
    made.receiveFrom(at(2), indirectPing('m3', 700))
    return made.packets().flatMap(({ to, messages }) => (to.key === at(2).key ? messages : []))
  }
  assert.deepEqual(messagesToRequester(), [])

  made.receive(suspect('m2', 1))
  made.drain()
  assert.deepEqual(messagesToRequester(), [suspect('m2', 1, 'm1')])
})

describe('D-110: a peer that only acks through helpers', () => {
  /** Returns a member that knows two peers. The last `count` acks of `m2` came through `m3`. */
  function afterRelayedAcks(count: number, tcp: 'fails' | 'connects' | 'connects after the ack' = 'fails'): Bench {
    const made = bench(3, RARE_PUSH_PULLS)
    made.receive(ping('m1', 1), alive('m1', 0)) // Without these, it would blame its own address instead of UDP.
    for (let probe = 0; probe < count; probe++) {
      const phase = missPing(made, 'm2')
      if (tcp === 'connects') made.swim.requestOpened(phase.tcpPingId)
      ackThrough(made, 'm3', phase)
      if (tcp === 'connects after the ack') made.swim.requestOpened(phase.tcpPingId)
    }
    return made
  }

  function roundsOfGossip(made: Bench): number {
    made.userQueue.push(Uint8Array.of(8, 1))
    made.swim.settle()

    let rounds = 0
    while (made.userQueue.size > 0) {
      made.step()
      const packets = made.packets()
      if (packets.some(({ messages }) => messages[0]?.type === 'user')) rounds++
      for (const { messages } of packets) if (messages[0]?.type === 'ping') made.ack(messages[0].seqNo)
    }
    return rounds
  }

  function randomPartners(made: Bench): string[] {
    const partners = Array.from({ length: 9 }, () => schedulePushPull(made.swim.state)?.name)
    return [...new Set(partners)].sort() as string[]
  }

  it("doesn't use up the transmissions of a broadcast", () => {
    assert.ok(roundsOfGossip(afterRelayedAcks(2)) > roundsOfGossip(afterRelayedAcks(1)))
  })

  it("doesn't keep a broadcast queued if it's the only peer left", () => {
    const made = afterRelayedAcks(2)
    made.learn(left('m3', 1))
    made.drain()
    made.userQueue.push(Uint8Array.of(8, 1))

    for (let round = 0; round < 10; round++) gossipTick(made.swim.state)
    assert.equal(made.userQueue.size, 0)
  })

  it("isn't a random push/pull partner, but one relayed ack doesn't rule it out", () => {
    assert.deepEqual(randomPartners(afterRelayedAcks(1)), ['m2', 'm3'])
    assert.deepEqual(randomPartners(afterRelayedAcks(2)), ['m3'])
  })

  for (const tcp of ['connects', 'connects after the ack'] as const) {
    it(`gets push/pulls after eight relayed acks, if TCP ${tcp}`, () => {
      assert.equal(afterRelayedAcks(7, tcp).swim.hasTcpOnlyMembers, false)

      const made = afterRelayedAcks(8, tcp)
      assert.equal(schedulePushPull(made.swim.state)?.name, 'm2')
      assert.deepEqual(randomPartners(made), ['m2', 'm3'])
    })
  }

  function warningCodes({ delegate }: Bench): string[] {
    return delegate.warnings.map(({ code }) => code)
  }

  it('is reported with `udp-unreachable` after 16 relayed acks, if TCP connects', () => {
    assert.deepEqual(warningCodes(afterRelayedAcks(15, 'connects')), ['member-unreachable'])
    assert.equal(warningCodes(afterRelayedAcks(16, 'connects')).at(-1), 'udp-unreachable')
  })

  it("isn't reported with `udp-unreachable` if the link heals between the UDP ping and the TCP ping", () => {
    const made = afterRelayedAcks(15)
    const healing = missPing(made, 'm2')
    made.swim.requestOpened(healing.tcpPingId)
    ackThrough(made, 'm3', healing)
    assert.deepEqual(warningCodes(made), ['member-unreachable', 'member-unreachable'])
  })

  it("isn't reported with `udp-unreachable` if TCP has stopped connecting", () => {
    const made = afterRelayedAcks(14, 'connects')
    for (let probe = 0; probe < 2; probe++) ackThrough(made, 'm3', missPing(made, 'm2'))
    assert.deepEqual(warningCodes(made), ['member-unreachable', 'member-unreachable'])
  })

  it('gets no push/pulls once TCP fails too', () => {
    const made = afterRelayedAcks(8, 'connects')
    for (let probe = 0; probe < 2; probe++) ackThrough(made, 'm3', missPing(made, 'm2'))
    assert.equal(made.swim.hasTcpOnlyMembers, false)
  })
})
