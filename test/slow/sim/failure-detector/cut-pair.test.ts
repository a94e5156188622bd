// Two members that cannot reach each other, while the others reach both.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { Rule } from '../../../../src/sim/links/links.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

/** Collects the warnings `member-unreachable` of all members, with the address cut out. */
function warningsOf(cluster: Cluster): string[] {
  const found: string[] = []
  for (const name of cluster.names) {
    cluster.member(name).on('warning', ({ code, message }) => {
      if (code === 'member-unreachable') found.push(`${name}: ${message.replace(/ at .*, only/, ' only')}`)
    })
  }
  return found
}

const firewalls: Readonly<Record<string, Rule>> = {
  'all packets between them': ({ from, to }) => ([from, to].sort().join() === 'm-4,m-5' ? 'drop' : 'pass'),
  'UDP in one direction': ({ from, to, carries }) =>
    from === 'm-5' && to === 'm-4' && carries === 'packet' ? 'drop' : 'pass',
}

describe('D-74: two members that reach each other only through others', () => {
  for (const [what, rule] of Object.entries(firewalls)) {
    itForEachSeed(`both warn if a firewall drops ${what}`, { file: import.meta.url, seeds: 5 }, async (cluster) => {
      await cluster.start(5)
      await cluster.settle()
      const warnings = warningsOf(cluster)
      cluster.simulation.network.links.addRule(rule)
      await cluster.run(120_000)
      const advice = 'check the firewall and the route between the two machines'
      const expected = [
        ['m-4', 'm-5'],
        ['m-5', 'm-4'],
      ].map(([from, to]) => `${from}: ${to} isn't directly reachable only through other members: ${advice}`)
      assert.deepEqual([...new Set(warnings)].sort(), expected)
    })
  }

  itForEachSeed(
    'do not warn because of lost packets',
    { file: import.meta.url, seeds: 2, lossRatio: 0.1 },
    async (cluster) => {
      await cluster.start(5)
      const warnings = warningsOf(cluster)
      await cluster.run(600_000)
      assert.deepEqual(warnings, [])
    },
  )
})
