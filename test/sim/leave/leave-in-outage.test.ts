// A member that has left says so on its connections, where TCP repeats it (docs/internals/wire-protocol.md §12.2).
import assert from 'node:assert/strict'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 3 }

function eventsAbout(cluster: Cluster, name: string): string[] {
  return cluster.events.filter(({ observer, about }) => observer === 'm-1' && about === name).map(({ type }) => type)
}

itForEachSeed('D-100: a member that leaves during an outage is reported as left', setup, async (cluster) => {
  await cluster.start(2)
  await cluster.run(5000)

  cluster.cut('m-1', 'm-2')
  cluster.at(cluster.now + 2000, () => cluster.heal())
  await cluster.leave('m-2')
  await cluster.run(15_000)
  assert.equal(eventsAbout(cluster, 'm-2').at(-1), 'member-left')
  assert.ok(!eventsAbout(cluster, 'm-2').includes('member-dead'))
})

itForEachSeed("a leave that TCP delivers late doesn't apply to the member's next process", setup, async (cluster) => {
  await cluster.start(2)
  await cluster.run(5000)

  // m-1 misses the gossip of the leave, so it keeps its connection.
  const restore = cluster.simulation.network.links.addRule(({ from, carries }) => {
    if (from !== 'm-2') return 'pass'
    return carries === 'stream' ? { delayMs: 1000 } : 'drop'
  })
  await cluster.leave('m-2')
  restore()
  await cluster.restart('m-2')

  const before = eventsAbout(cluster, 'm-2')
  assert.equal(before.at(-1), 'member-join')
  await cluster.run(15_000)
  assert.deepEqual(eventsAbout(cluster, 'm-2'), before)
})
