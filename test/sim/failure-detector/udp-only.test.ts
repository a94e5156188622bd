// Members that reach each other over UDP only, because a firewall drops TCP.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { Rule, Transmission } from '../../../src/sim/links/links.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const WITHIN_MS = 150_000

/** Collects the messages of all warnings `tcp-unreachable`, by the member that emits them. */
function warningsOf(cluster: Cluster): (readonly [by: string, message: string])[] {
  const found: (readonly [string, string])[] = []
  for (const name of cluster.names) {
    cluster.member(name).on('warning', ({ code, message }) => {
      if (code === 'tcp-unreachable') found.push([name, message])
    })
  }
  return found
}

const dropTcp = ({ carries }: Transmission) => (carries === 'stream' ? 'drop' : 'pass')

const BLOCKED = /\(TCP connection failed: timed out after 10000 ms\): open the port for TCP and UDP/
const LONG_LOST =
  /\(connected over TCP, but got no response: timed out after 10000 ms\): the network may be dropping large packets/

const networks: Readonly<Record<string, readonly [Rule, RegExp]>> = {
  'all TCP': [dropTcp, BLOCKED],
  'TCP to m-2': [(sent) => (sent.to === 'm-2' ? dropTcp(sent) : 'pass'), BLOCKED],
  'long TCP packets': [(sent) => (sent.bytes > 100 ? dropTcp(sent) : 'pass'), LONG_LOST],
}

describe('D-74: a warning about members that answer over UDP only', () => {
  for (const [what, [rule, expected]] of Object.entries(networks)) {
    itForEachSeed(
      `is emitted if the network drops ${what}`,
      { file: import.meta.url, seeds: 5, checked: 0 },
      async (cluster) => {
        await cluster.start(3)
        await cluster.settle()
        const warnings = warningsOf(cluster)
        cluster.simulation.network.links.addRule(rule)
        await cluster.until(() => warnings.length > 0, { withinMs: WITHIN_MS, what: 'a warning' })
        const [by, message] = warnings[0] as (typeof warnings)[number]
        assert.match(message, /^m-\d responds over UDP, but not over TCP at /)
        assert.match(message, expected)
        assert.match(String(cluster.member(by).explain(message.slice(0, 3))), /push\/pull \(full state sync\) failed: /)
      },
    )
  }

  itForEachSeed(
    'is not emitted because of packet loss, pauses, restarts, and a firewall that drops TCP for 12 seconds',
    { file: import.meta.url, seeds: 2, checked: 0, lossRatio: 0.1 },
    async (cluster) => {
      await cluster.start(5)
      const warnings = warningsOf(cluster)
      for (let round = 0; round < 10; round++) {
        cluster.pause('m-2')
        cluster.crash('m-3')
        const open = cluster.simulation.network.links.addRule(dropTcp)
        await cluster.run(12_000)
        open()
        cluster.resume('m-2')
        await cluster.restart('m-3')
        await cluster.run(48_000)
      }
      assert.deepEqual(warnings, [])
    },
  )
})
