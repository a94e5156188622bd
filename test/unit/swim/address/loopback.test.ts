import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { SeedAddresses } from '../../../../src/swim/address/seed-addresses.ts'
import { parseIp } from '../../../../src/wire/address.ts'
import { type PushPullMember, WireState } from '../../../../src/wire/types.ts'
import { AGENT_VERSIONS, at, Bench, pushPull, row } from '../../../support/unit/swim.ts'

const GUESS = '10.0.0.1'
const NEIGHBORS = '192.168.0.1'
const ROUTED = '172.16.0.1'
const LOOPBACK = ip('127.0.0.1')
const NEIGHBOR = row('m3', WireState.alive, 1, { addr: ip(NEIGHBORS), port: 7947 })
const ELSEWHERE = row('m2', WireState.alive, 1)

describe('D-81: a member whose first connection uses loopback', () => {
  it('takes its address on the route to the other seeds, if it still has that', () => {
    assert.equal(hostAfterResponse(member({ route: ROUTED }), [NEIGHBOR, ELSEWHERE]), ROUTED)
    assert.equal(hostAfterRequest(member({ route: ROUTED }), []), ROUTED)
    assert.equal(hostAfterResponse(member({ route: ROUTED, ownIps: [GUESS] }), [ELSEWHERE]), GUESS)
  })

  it('prefers the address of its earlier run, and a cluster on loopback', () => {
    const earlierRun = row('m1', WireState.alive, 4)
    assert.equal(hostAfterResponse(member({ route: ROUTED }), [NEIGHBOR, earlierRun]), GUESS)
    assert.equal(hostAfterResponse(member({ route: ROUTED }), [{ ...ELSEWHERE, addr: LOOPBACK }]), '127.0.0.1')
  })

  it("without a route, takes the neighbor's address if that neighbor lists another machine", () => {
    assert.equal(hostAfterResponse(member(), [NEIGHBOR, ELSEWHERE]), NEIGHBORS)
    assert.equal(hostAfterResponse(member(), [NEIGHBOR, { ...ELSEWHERE, state: WireState.left }]), GUESS)
    assert.equal(hostAfterResponse(member(), [NEIGHBOR]), GUESS)
  })

  it("takes a lone neighbor's address only if that calls while it's resolving its own seeds", () => {
    assert.equal(hostAfterRequest(member({ isResolving: true }), [NEIGHBOR]), NEIGHBORS)
    assert.equal(hostAfterRequest(member(), [NEIGHBOR]), GUESS)
    assert.equal(hostAfterResponse(member({ isResolving: true }), [NEIGHBOR]), GUESS)
  })

  it("doesn't take a neighbor's virtual IP in the network of its own guess", () => {
    const bench = member({ ownIps: [GUESS, '10.0.0.200'] })
    assert.equal(hostAfterResponse(bench, [{ ...NEIGHBOR, addr: ip('10.0.0.200') }, ELSEWHERE]), GUESS)
  })

  it("doesn't take the address of a Serf agent, or of a sender that may be behind a proxy", () => {
    const sandbox = { isResolving: true, ownIps: [GUESS, NEIGHBORS, '0.0.0.0'] }
    assert.equal(hostAfterRequest(member(sandbox), [NEIGHBOR]), GUESS)
    assert.equal(hostAfterRequest(member({ isResolving: true }), [{ ...NEIGHBOR, vsn: AGENT_VERSIONS }]), GUESS)
    assert.equal(hostAfterResponse(member(), [{ ...ELSEWHERE, addr: ip('10.7.0.2') }]), GUESS)
  })

  it("doesn't take a neighbor's loopback address", () => {
    const bench = member({ ownIps: [GUESS, '127.0.0.1'] })
    assert.equal(hostAfterResponse(bench, [{ ...NEIGHBOR, addr: LOOPBACK }, ELSEWHERE]), GUESS)
  })

  it("doesn't move once it has peers", () => {
    const bench = member({ route: ROUTED })
    bench.know(3)
    assert.equal(hostAfterResponse(bench, [NEIGHBOR, ELSEWHERE]), GUESS)
  })
})

function member({ route = '', isResolving = false, ownIps = [GUESS, NEIGHBORS, ROUTED] } = {}): Bench {
  const bench = new Bench({ ownIps })
  const seeds = Object.assign(new SeedAddresses(), { sourceIp: parseIp(route), isResolving })
  bench.swim.useSeeds(() => seeds)
  return bench
}

function hostAfterResponse({ swim }: Bench, records: readonly PushPullMember[]): string {
  swim.receiveReply(swim.pushPull(at(2), true), pushPull(records), LOOPBACK)
  return swim.self.address.host
}

function hostAfterRequest({ swim }: Bench, records: readonly PushPullMember[]): string {
  swim.receiveRequest(1, pushPull(records, { join: records.length > 0 }), at(2), LOOPBACK)
  return swim.self.address.host
}

function ip(text: string): Uint8Array {
  return parseIp(text) ?? assert.fail(text)
}
