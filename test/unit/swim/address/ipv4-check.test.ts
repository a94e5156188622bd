import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parseAddress } from '../../../../src/wire/address.ts'
import { WireState } from '../../../../src/wire/types.ts'
import { AGENT_VERSIONS, at, Bench, pushPull, row } from '../../../support/unit/swim.ts'

const SENDER = row('m2', WireState.alive, 1)
const OVER_IPV6 = parseAddress('[fd00::2]:7946')!
const BOTH_VERSIONS = ['10.0.0.100:7946', '[fd00::100]:7946']
const WARNING = /m2 responds over IPv6, but not at 10\.0\.0\.2:7946.*list only IPv6 seeds/

describe('a push/pull over IPv6 from a member that advertises IPv4', () => {
  for (const direction of ['request', 'response']) {
    it(`causes a warning if its machine accepts no connection there, as a ${direction}`, () => {
      const bench = knowingSender()
      if (direction === 'request') bench.swim.receiveRequest(1, pushPull([SENDER]), OVER_IPV6)
      else bench.swim.receiveReply(bench.swim.pushPull(OVER_IPV6, false), pushPull([SENDER]))
      assert.match(warningsAfterCheck(bench, { isRunning: true }), WARNING)
    })
  }

  it('causes no warning if the sender has exited', () => {
    const bench = knowingSender()
    bench.swim.receiveRequest(1, pushPull([SENDER]), OVER_IPV6)
    assert.doesNotMatch(warningsAfterCheck(bench, { isRunning: false }), WARNING)
  })

  const excuses: Record<string, (bench: Bench, id: number) => void> = {
    'is only busy': (bench, id) => bench.swim.requestOpened(id),
    'has accepted the connection and closed it': (bench, id) => {
      bench.swim.requestOpened(id)
      bench.swim.requestFailed(id, { reason: 'no-response', message: 'closed', detail: 'closed' })
    },
  }
  for (const [title, excuse] of Object.entries(excuses)) {
    it(`causes no warning if the sender ${title}`, () => {
      const bench = knowingSender()
      bench.swim.receiveRequest(1, pushPull([SENDER]), OVER_IPV6)
      const [id] = bench.swim.state.requests.keys()
      excuse(bench, id ?? assert.fail('a TCP ping is open'))
      assert.doesNotMatch(warningsAfterCheck(bench, { isRunning: true }), WARNING)
    })
  }

  const agent = row('m3', WireState.alive, 1, { vsn: AGENT_VERSIONS })
  for (const [title, setup, records, remote] of [
    ['the seeds have only IPv6', { seeds: [OVER_IPV6.key] }, [SENDER], OVER_IPV6],
    ['it has come over IPv4', {}, [SENDER], at(2)],
    ['allowedCidrs excludes the advertised address', { allowedCidrs: ['fd00::/64'] }, [SENDER], OVER_IPV6],
    ["it may be a Serf agent's, whose first record can be any member's", {}, [SENDER, agent], OVER_IPV6],
  ] as const) {
    it(`causes no ping if ${title}`, () => {
      const bench = new Bench({ seeds: BOTH_VERSIONS, ...setup })
      bench.swim.receiveRequest(1, pushPull([...records]), remote)
      assert.equal(bench.swim.state.requests.size, 0)
    })
  }

  it('causes a limited number of pings', () => {
    const bench = knowingSender()
    for (let id = 1; id <= 100; id++) bench.swim.receiveRequest(id, pushPull([SENDER]), OVER_IPV6)
    assert.equal(bench.swim.state.requests.size, 16)
  })
})

function knowingSender(): Bench {
  const bench = new Bench({ seeds: BOTH_VERSIONS })
  bench.know(2)
  return bench
}

/** Lets the IPv4 ping time out. If the sender is running, it then acks any ping over IPv6. */
function warningsAfterCheck(bench: Bench, { isRunning }: { isRunning: boolean }): string {
  bench.advanceTo(bench.now + 2 * bench.options.probeIntervalMs)

  const overIpv6 = bench.packets().filter(({ to }) => `${to}` === OVER_IPV6.key)
  for (const message of overIpv6.flatMap(({ messages }) => messages)) {
    if (message.type !== 'ping') continue
    assert.equal(message.node, '', 'the sender would count itself as reachable')

    // The ack would go to any source address in the ping, and ours is IPv4.
    const arrives = isRunning && message.sourceAddr === null
    if (arrives) bench.receiveFrom(OVER_IPV6, { type: 'ack', seqNo: message.seqNo, payload: null })
  }

  bench.advanceTo(bench.now + bench.options.probeIntervalMs)
  return bench.delegate.warnings.map(({ message }) => message).join()
}
