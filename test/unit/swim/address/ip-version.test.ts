import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parseIp } from '../../../../src/wire/address.ts'
import { type PushPullMember, WireState } from '../../../../src/wire/types.ts'
import { at, Bench, pushPull, row } from '../../../support/unit/swim.ts'

const FOUR = '10.0.0.1'
const SIX = 'fd00::1'
const SEED = row('m2', WireState.alive, 1)
const IPV6_SENDER = row('m3', WireState.alive, 1, { addr: ip('fd00::3') })

describe('D-81: a member whose first response comes over IPv6', () => {
  it("keeps IPv4 if the seed acks there, and doesn't reveal an address before", () => {
    const bench = respondedOverIpv6([SEED])
    assert.deepEqual(purposes(bench), ['probe'])

    ackOverIpv4(bench)
    assert.deepEqual([bench.swim.self.address.host, purposes(bench)], [FOUR, ['push-pull']])
  })

  it('lets another IPv4 seed decide if the pinged one has crashed', () => {
    const bench = respondedOverIpv6([IPV6_SENDER, SEED])
    bench.swim.requestFailed(tcpPingOf(bench).id, { reason: 'port-closed', message: 'refused' })
    bench.swim.receiveReply(bench.swim.pushPull(at(4), true), pushPull([SEED]), ip(FOUR))

    bench.advanceTo(1000)
    assert.deepEqual([bench.swim.self.address.host, purposes(bench)], [FOUR, ['push-pull', 'push-pull']])
  })

  it('takes IPv6 after one probe timeout if IPv4 is silent', () => {
    const bench = respondedOverIpv6([SEED])
    bench.advanceTo(bench.options.probeTimeoutMs - 1)
    assert.equal(bench.swim.self.address.host, FOUR)
    bench.advanceTo(bench.options.probeTimeoutMs)
    assert.equal(bench.swim.self.address.host, SIX)
  })

  it('waits for a busy seed whose machine has accepted the connection', () => {
    const bench = respondedOverIpv6([SEED])
    bench.swim.requestOpened(tcpPingOf(bench).id)
    bench.advanceTo(5000)
    ackOverIpv4(bench)
    assert.equal(bench.swim.self.address.host, FOUR)
  })

  it("doesn't wait for a hung member that isn't the sender", () => {
    const bench = respondedOverIpv6([IPV6_SENDER, SEED])
    bench.swim.requestOpened(tcpPingOf(bench).id)
    bench.advanceTo(bench.options.probeTimeoutMs)
    assert.equal(bench.swim.self.address.host, SIX)
  })

  it("lets an IPv4 seed's response decide if the sender's address isn't a seed's", () => {
    const bench = respondedOverIpv6([SEED], [at(3).key])
    assert.deepEqual(purposes(bench), [], 'nobody pings an address that the user has not chosen')

    bench.swim.receiveReply(bench.swim.pushPull(at(3), true), pushPull([SEED]), ip(FOUR))
    bench.advanceTo(bench.options.probeTimeoutMs)
    assert.deepEqual([bench.swim.self.address.host, purposes(bench)], [FOUR, ['push-pull', 'push-pull']])
  })

  it('waits one probe timeout for that response', () => {
    const bench = respondedOverIpv6([SEED], [at(3).key])
    bench.advanceTo(bench.options.probeTimeoutMs - 1)
    assert.equal(bench.swim.self.address.host, FOUR)
    bench.advanceTo(bench.options.probeTimeoutMs)
    assert.deepEqual([bench.swim.self.address.host, purposes(bench)], [SIX, ['push-pull']])
  })

  const withoutPing: Record<string, () => Bench> = {
    'no seed has IPv4': () => respondedOverIpv6([SEED], ['[fd00::2]:7946']),
    'the only IPv4 seed is loopback': () => respondedOverIpv6([SEED], ['[fd00::2]:7946', '127.0.0.1:7946']),
    "the sender has IPv6, and the member with IPv4 isn't a seed": () =>
      respondedOverIpv6([IPV6_SENDER, SEED], [at(4).key]),
    'its earlier run had IPv6': () => respondedOverIpv6([SEED, row('m1', WireState.alive, 1, { addr: ip(SIX) })]),
    'all members advertise IPv6': () => respondedOverIpv6([{ ...SEED, addr: ip('fd00::2') }]),
    'the only member with IPv4 is dead': () => respondedOverIpv6([{ ...SEED, state: WireState.dead }]),
  }
  for (const [title, setUp] of Object.entries(withoutPing)) {
    it(`takes IPv6 without a ping if ${title}`, () => {
      const bench = setUp()
      assert.deepEqual([bench.swim.self.address.host, purposes(bench)], [SIX, ['push-pull']])
    })
  }
})

function respondedOverIpv6(records: PushPullMember[], seeds = [at(2).key]): Bench {
  const bench = new Bench({ ownIps: [FOUR, SIX], seeds })
  bench.swim.receiveReply(bench.swim.pushPull(at(2), true), pushPull(records), ip(SIX))
  return bench
}

function purposes(bench: Bench): string[] {
  return [...bench.swim.state.requests.values()].map(({ purpose }) => purpose)
}

function tcpPingOf(bench: Bench): { id: number; seqNo: number } {
  for (const [id, request] of bench.swim.state.requests) {
    if (request.purpose === 'probe') return { id, seqNo: request.seqNo }
  }
  assert.fail('a TCP ping is open')
}

function ackOverIpv4(bench: Bench): void {
  const { id, seqNo } = tcpPingOf(bench)
  bench.swim.receiveReply(id, { type: 'ack', seqNo, payload: null }, ip(FOUR))
}

function ip(text: string): Uint8Array {
  return parseIp(text) ?? assert.fail(text)
}
