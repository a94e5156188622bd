// Members that reach each other over TCP only, because a firewall drops UDP.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'
import { everywhere } from '../../support/sim/states.ts'

const MEMBERS = 12
/** The periodic push/pulls are 30 seconds apart. */
const SOON = { withinMs: 5_000 } as const

const isOdd = (name: string): boolean => Number(name.slice(2)) % 2 === 1

const networks = {
  'without UDP': () => true,
  'without UDP between two halves': (from: string, to: string) => isOdd(from) !== isOdd(to),
}

describe('D-88: within seconds', () => {
  for (const [network, isBlocked] of Object.entries(networks)) {
    itForEachSeed(
      `${network}, all members receive new tags, user events and a forced leave, and see a leave`,
      { file: import.meta.url, seeds: 1, checked: 0 },
      async (cluster) => {
        cluster.simulation.network.links.addRule(({ carries, from, to }) =>
          carries === 'packet' && isBlocked(from, to) ? 'drop' : 'pass',
        )
        await cluster.start(MEMBERS)
        await cluster.settle({ withinMs: 10_000 })
        await cluster.finish(cluster.member('m-2').setTags({ role: 'changed' }))
        await cluster.settle(SOON)
        cluster.member('m-3').sendEvent('deploy')
        await cluster.until(() => receiversOf(cluster, 'deploy') === MEMBERS, {
          ...SOON,
          what: 'all receive the event',
        })
        cluster.crash('m-4')
        await cluster.until(() => everywhere(cluster, 'm-4', 'dead'), { what: 'm-4 is dead' })
        await cluster.finish(cluster.member('m-5').forceLeave('m-4'))
        await cluster.until(() => everywhere(cluster, 'm-4', 'left'), { ...SOON, what: 'm-4 is left' })
        await cluster.leave('m-2')
        await cluster.until(() => everywhere(cluster, 'm-2', 'left'), { ...SOON, what: 'm-2 is left' })
        const dead = cluster.events.filter(({ type }) => type === 'member-dead').map(({ about }) => about)
        assert.deepEqual(new Set(dead), new Set(['m-4']))
      },
    )
  }
})

describe('a single member without UDP', () => {
  /** Starts eight members. `m-8` is reachable over TCP only. */
  async function start(cluster: Cluster): Promise<void> {
    cluster.simulation.network.links.addRule(({ carries, from, to }) =>
      carries === 'packet' && (from === 'm-8' || to === 'm-8') ? 'drop' : 'pass',
    )
    await cluster.start(8)
    await cluster.settle()
    await cluster.run(10_000) // until each member has probed m-8
  }

  itForEachSeed(
    'refutes the suspicion of a member that cannot reach it',
    { file: import.meta.url, seeds: 1 },
    async (cluster) => {
      await start(cluster)
      cluster.cut('m-1', 'm-8')
      await cluster.run(40_000)
      const types = cluster.events.filter(({ about }) => about === 'm-8').map(({ type }) => type)
      assert.ok(types.includes('member-suspect'))
      assert.ok(!types.includes('member-dead'))
    },
  )

  itForEachSeed(
    'causes no additional push/pulls when it is dead',
    { file: import.meta.url, seeds: 1, options: { internal: { pushPullIntervalMs: 600_000, reconnectIntervalMs: 0 } } },
    async (cluster) => {
      await start(cluster)
      cluster.crash('m-8')
      await cluster.until(() => everywhere(cluster, 'm-8', 'dead'), { what: 'm-8 is dead' })
      await cluster.run(1_000)
      const { streams } = cluster.simulation.network.traffic
      const before = streams.dialled
      cluster.member('m-1').sendEvent('deploy')
      await cluster.run(5_000)
      assert.equal(streams.dialled, before)
    },
  )
})

function receiversOf(cluster: Cluster, name: string): number {
  return cluster.events.filter(({ type, about }) => type === 'user-event' && about === name).length
}
