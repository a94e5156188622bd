import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parseIp } from '../../../../src/wire/address.ts'
import { WireState } from '../../../../src/wire/types.ts'
import { AGENT_VERSIONS, at, Bench, left, pushPull, row } from '../../../support/unit/swim.ts'

const SENDER = row('m2', WireState.alive, 1)
const IPV6 = parseIp('fd00::1')
const BOTH_VERSIONS = [at(2).key, '[fd00::2]:7946']
const WARNING = /m2 responds over IPv6, but not at 10\.0\.0\.2:7946.*list only IPv6 seeds/

describe('a push/pull over IPv6 from a seed that advertises IPv4', () => {
  for (const direction of ['request', 'response']) {
    it(`causes a warning if its machine accepts no connection there, as a ${direction}`, () => {
      const bench = knowingSender()
      if (direction === 'request') bench.swim.receiveRequest(1, pushPull([SENDER]), at(2), IPV6)
      else bench.swim.receiveReply(bench.swim.pushPull(at(2), false), pushPull([SENDER]), IPV6)
      assert.match(warningsAfterCheck(bench), WARNING)
    })
  }

  const excuses: Record<string, (bench: Bench, id: number) => void> = {
    'is only busy': (bench, id) => bench.swim.requestOpened(id),
    'has accepted the connection and closed it': (bench, id) => {
      bench.swim.requestOpened(id)
      bench.swim.requestFailed(id, { reason: 'no-response', message: 'closed', detail: 'closed' })
    },
    'has left meanwhile': (bench) => bench.learn(left('m2', 1)),
  }
  for (const [title, excuse] of Object.entries(excuses)) {
    it(`causes no warning if the sender ${title}`, () => {
      const bench = knowingSender()
      bench.swim.receiveRequest(1, pushPull([SENDER]), at(2), IPV6)
      const [id] = bench.swim.state.requests.keys()
      excuse(bench, id ?? assert.fail('a TCP ping is open'))
      assert.doesNotMatch(warningsAfterCheck(bench), WARNING)
    })
  }

  it('causes no ping if the seeds have only IPv6, or if it has come over IPv4', () => {
    for (const [seeds, localIp] of [
      [['[fd00::2]:7946'], IPV6],
      [BOTH_VERSIONS, at(1).ip],
    ] as const) {
      const bench = knowingSender(seeds)
      bench.swim.receiveRequest(1, pushPull([SENDER]), at(2), localIp)
      assert.equal(bench.swim.state.requests.size, 0)
    }
  })

  it("causes no ping if it may be a Serf agent's, whose first record can be any member's", () => {
    const bench = knowingSender()
    const agent = row('m3', WireState.alive, 1, { vsn: AGENT_VERSIONS })
    bench.swim.receiveRequest(1, pushPull([SENDER, agent]), at(3), IPV6)
    assert.equal(bench.swim.state.requests.size, 0)
  })

  it('causes a limited number of pings', () => {
    const bench = knowingSender()
    for (let id = 1; id <= 100; id++) bench.swim.receiveRequest(id, pushPull([SENDER]), at(2), IPV6)
    assert.equal(bench.swim.state.requests.size, 16)
  })
})

function knowingSender(seeds: readonly string[] = BOTH_VERSIONS): Bench {
  const bench = new Bench({ seeds })
  bench.know(2)
  return bench
}

function warningsAfterCheck(bench: Bench): string {
  bench.advanceTo(bench.now + 2 * bench.options.probeIntervalMs)
  return bench.delegate.warnings.map(({ message }) => message).join()
}
