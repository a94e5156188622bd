// The stages of a push/pull that this member starts: ping, fetch and sync (see the head of push-pull.ts).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type PushPull, type StreamMessage, WireState } from '../../../../src/wire/types.ts'
import {
  AGENT_VERSIONS,
  alive,
  at,
  Bench,
  bench,
  dead,
  decodeStream,
  left,
  ping,
  processWith,
  pushPull,
  row,
  source,
} from '../../../support/unit/swim.ts'

const ACK = { type: 'ack', seqNo: 1, payload: null } as const

/** A push/pull that lists `count` alive members, from m2 on. */
function listOf(count: number): PushPull {
  return pushPull(Array.from({ length: count }, (_, index) => row(`m${2 + index}`, WireState.alive, 1)))
}

/** Returns the TCP requests since the last call. */
function requestsOf(made: Bench) {
  return made.effects().filter((effect) => effect.kind === 'request')
}

/** Answers the latest request, and each one that follows from it, with the next of `responses`. */
function respond(made: Bench, ...responses: StreamMessage[]): void {
  for (const response of responses) {
    const request = requestsOf(made).at(-1) ?? assert.fail('no request was sent')
    made.swim.receiveReply(request.id, response)
  }
}

/** A member that has joined m2 and m3. */
function joined(): Bench {
  const made = new Bench()
  made.pull(listOf(2))
  made.drain()
  return made
}

describe('D-83: contacting a known member', () => {
  it('merges its list even if the two have no peer in common', () => {
    const made = joined()
    made.learn(dead('m3', 1))

    made.swim.contact('m3', at(3))
    respond(made, ACK, pushPull([row('m3', WireState.alive, 2)]))
    made.ackNewcomers()
    assert.equal(made.status('m3'), 'alive')
  })

  it('stops after the ping if this member has left meanwhile', () => {
    const made = joined()
    const errors: (string | undefined)[] = []
    made.swim.contact('m3', at(3), (failure) => void errors.push(failure?.message))

    made.swim.leave(made.done(1))
    respond(made, ACK)
    assert.deepEqual([requestsOf(made), errors], [[], ['this member is leaving']])
  })
})

describe('D-84: an unknown member that pings this one', () => {
  const sender = row('m9', WireState.alive, 1)
  const withSharedPeer = pushPull([sender, row('m3', WireState.alive, 1)])
  const receivePing = (made: Bench): void => made.receiveFrom(at(9), ping('m1', 1, source('m9')))

  it('is joined if its first response lists one of our peers', () => {
    const made = joined()
    receivePing(made)
    respond(made, ACK, withSharedPeer, pushPull([sender]))
    made.ackNewcomers()
    assert.equal(made.status('m9'), 'alive')
  })

  it("doesn't get our state if the only peer in common is dead", () => {
    const made = joined()
    made.learn(dead('m3', 1))
    receivePing(made)
    respond(made, ACK, withSharedPeer)
    assert.deepEqual(requestsOf(made), [])
  })

  it("isn't contacted while a newcomer is being pinged", () => {
    const made = joined()
    made.receive(alive('m4', 1))
    receivePing(made)
    assert.deepEqual(requestsOf(made), [])
  })

  it("isn't contacted by a member that has left", () => {
    const made = joined()
    made.swim.leave(made.done(1))
    receivePing(made)
    assert.deepEqual(requestsOf(made), [])
  })
})

describe('D-49: the fetch stage', () => {
  function startsWithFetch(made: Bench, { join }: { join: boolean }): boolean {
    made.swim.pushPull(at(2), join)
    const [sent] = requestsOf(made).map(({ body }) => decodeStream(body()))
    assert.ok(sent?.type === 'push-pull')
    return sent.members.length === 0
  }

  it('is only part of a join', () => {
    assert.equal(startsWithFetch(new Bench(), { join: true }), true)
    assert.equal(startsWithFetch(new Bench(), { join: false }), false)
  })

  it('is needed with an IPv6 address only if that address is a guess', () => {
    const address = 'fd00::1'
    assert.equal(startsWithFetch(new Bench({ address, ownIps: [address] }), { join: true }), true)
    assert.equal(startsWithFetch(new Bench({ address }), { join: true }), false)
  })

  it('decides which seeds get the leave message of a joining member: those that have responded', () => {
    const made = new Bench()
    made.swim.pushPull(at(3), true)
    made.swim.pushPull(at(2), true)
    respond(made, listOf(1))

    made.swim.leave(made.done(1))
    assert.deepEqual(
      made.packets().map(({ to, messages }) => [to.key, messages]),
      [[at(2).key, [left('m1', 1)]]],
    )
  })
})

describe("the timeout for a seed's response", () => {
  const timeout = { reason: 'no-response', message: 'timeout', detail: 'timeout' } as const
  const refusal = { reason: 'port-closed', message: 'refused', detail: 'refused' } as const

  it('grows from 10 to 60 seconds once the seed has responded to the fetch', () => {
    const made = new Bench()
    made.swim.receiveReply(made.swim.pushPull(at(2), true), listOf(1))
    assert.deepEqual(
      requestsOf(made).map(({ timeoutMs }) => timeoutMs),
      [10_000, 60_000],
    )
  })

  for (const { title, peers, join, failure, expectedMs } of [
    { title: 'doubles after a join has timed out', peers: 0, join: true, failure: timeout, expectedMs: 20_000 },
    { title: 'stays after a refused connection', peers: 0, join: true, failure: refusal, expectedMs: 10_000 },
    { title: 'stays after a periodic push/pull', peers: 0, join: false, failure: timeout, expectedMs: 10_000 },
    { title: 'stays if this member has peers', peers: 1, join: true, failure: timeout, expectedMs: 10_000 },
  ]) {
    it(title, () => {
      const made = bench(1 + peers)
      made.swim.requestFailed(made.swim.pushPull(at(9), join), failure)
      made.swim.pushPull(at(9), true)
      assert.equal(requestsOf(made).at(-1)?.timeoutMs, expectedMs)
    })
  }
})

describe('a seed that leads back to this member', () => {
  const self = row('m1', WireState.alive, 1, processWith(1))

  it('gets no second request if this member itself has responded to the fetch', () => {
    const made = new Bench(processWith(1))
    made.swim.pushPull(at(9), true)
    respond(made, pushPull([self]))
    assert.deepEqual(requestsOf(made), [])
    assert.match(made.swim.pushPulls[0]?.error ?? '', /it's this member itself/)
  })

  it("is recognized even if Serf's state has changed since the request", () => {
    const made = new Bench(processWith(1))
    made.pull(pushPull([self], { userState: Uint8Array.of(2) }))
    assert.deepEqual([made.swim.isListed, made.delegate.merged], [false, []])
  })

  it("isn't confused with a Serf agent that happens to list this member first", () => {
    const made = new Bench(processWith(1))
    const agent = row('m2', WireState.alive, 1, { vsn: AGENT_VERSIONS })
    made.pull(pushPull([self, agent], { userState: Uint8Array.of(2) }))
    assert.equal(made.status('m2'), 'alive')
  })
})

describe('a member announces its join', () => {
  /** A member whose seed lists `before` members at the fetch stage, and `after` at the sync stage. */
  function joinedWhileGrowing(before: number, after: number): Bench {
    const made = new Bench()
    made.swim.pushPull(at(2), true)
    respond(made, listOf(before), listOf(after))
    return made
  }

  function countNotified(made: Bench): number {
    made.effects()
    made.swim.notifyJoin()
    return made.packets().length
  }

  it('to all peers if at most 16 have joined at the same time', () => {
    assert.equal(countNotified(joinedWhileGrowing(3, 3 + 16)), 3 + 16)
  })

  it('only to the older members if more have joined at the same time', () => {
    assert.equal(countNotified(joinedWhileGrowing(3, 3 + 17)), 3)
  })

  it('to the older members of the longest list, if several seeds respond', () => {
    const made = new Bench()
    const first = made.swim.pushPull(at(2), true)
    const second = made.swim.pushPull(at(3), true)
    made.swim.receiveReply(first, listOf(5))
    made.swim.receiveReply(second, listOf(2))

    made.swim.receiveReply(first, listOf(30))
    assert.equal(countNotified(made), 5)
  })

  it('to all peers after another join without a fetch stage, but not after a periodic push/pull', () => {
    for (const join of [true, false]) {
      const made = joinedWhileGrowing(3, 30)
      made.pull(listOf(30), join)
      assert.equal(countNotified(made), join ? 30 : 3)
    }
  })
})

it('D-92: an update from a periodic push/pull is retransmitted as often as one from gossip', () => {
  const made = bench()
  made.pull(pushPull([row('m2', WireState.alive, 2)]), false)

  let transmits = 0
  while (made.takeBroadcasts().length > 0) transmits++
  assert.equal(transmits, made.options.retransmitMult)
})

describe('a member whose seed lists another process under its name', () => {
  const otherProcess = row('m1', WireState.alive, 3, { addr: at(77).ip })

  it("doesn't report a failed seed, because the name conflict is the cause", () => {
    const made = new Bench()
    made.pull(pushPull([otherProcess]))
    assert.deepEqual(
      made.swim.pushPulls.map(({ error }) => error),
      [undefined],
    )
  })

  it('responds to push/pulls with its list only if it has peers', () => {
    for (const hasPeer of [false, true]) {
      const made = bench(hasPeer ? 2 : 1)
      made.pull(pushPull([otherProcess]))
      made.swim.receiveRequest(77, pushPull([]), at(9))

      const reply = made.effects().find((effect) => effect.kind === 'reply') ?? assert.fail()
      const response = decodeStream(reply.body)
      assert.ok(response.type === 'push-pull')
      assert.equal(response.members.length, hasPeer ? 2 : 0)
    }
  })
})
