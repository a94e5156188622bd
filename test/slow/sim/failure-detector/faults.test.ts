// Network faults between running members: which of them must not lead to a dead member, and which must.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { allKnowWithinMs } from '../../../support/sim/bounds.ts'
import { forEachSeed, itForEachSeed } from '../../../support/sim/seeds.ts'
import { everywhere, untilDead } from '../../../support/sim/states.ts'

const deaths = (cluster: Cluster): string[] =>
  cluster.events.filter(({ type }) => type === 'member-dead').map(({ observer, about }) => `${about} by ${observer}`)

const suspicions = (cluster: Cluster): number => cluster.events.filter(({ type }) => type === 'member-suspect').length

function cutFromAll(cluster: Cluster, name: string, kind: 'all' | 'packets', isOneWay: boolean): void {
  for (const other of cluster.names) if (other !== name) cluster.cut(other, name, { kind, isOneWay })
}

describe('faults without a dead member', () => {
  itForEachSeed(
    'one link that is cut in both directions causes no suspicion, because indirect pings succeed',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(8)
      await cluster.settle()
      cluster.cut('m-2', 'm-5')
      await cluster.run(60_000)
      assert.equal(suspicions(cluster), 0)
      await cluster.settle()
    },
  )

  itForEachSeed(
    'a member that is reachable only over TCP is not suspected',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(8)
      await cluster.settle()
      cutFromAll(cluster, 'm-5', 'packets', false)
      await cluster.run(20_000)
      assert.equal(suspicions(cluster), 0)
      assert.ok(everywhere(cluster, 'm-5', 'alive'))
    },
  )

  const refuted = 'a member that receives few packets, but can send, refutes suspicions and is never declared dead'
  it(refuted, async () => {
    let recoveries = 0
    await forEachSeed({ file: import.meta.url, test: refuted }, 3, {}, async (cluster) => {
      await cluster.start(10)
      await cluster.settle()
      // 60 % of the packets and stream data to m-5 is lost. Everything from m-5 arrives.
      for (const other of cluster.names) if (other !== 'm-5') cluster.link(other, 'm-5', { lossRatio: 0.6 })
      await cluster.run(60_000)
      assert.deepEqual(deaths(cluster), [])
      recoveries += cluster.events.filter(({ type, about }) => type === 'member-recover' && about === 'm-5').length
      for (const other of cluster.names) if (other !== 'm-5') cluster.link(other, 'm-5', { lossRatio: 0 })
      await cluster.settle()
      const { incarnation } = cluster.member('m-5').local
      const wasSuspected = cluster.events.some(({ type, about }) => type === 'member-suspect' && about === 'm-5')
      if (wasSuspected) assert.ok(incarnation > 1, 'a refutation raises the incarnation')
    })
    assert.ok(recoveries > 0, 'no member was suspected with any seed')
  })

  itForEachSeed(
    'with 10 % loss on all links, no member is declared dead within two minutes',
    { file: import.meta.url, seeds: 2, lossRatio: 0.1 },
    async (cluster) => {
      await cluster.start(20)
      await cluster.settle({ withinMs: 120_000 })
      await cluster.run(120_000)
      assert.deepEqual(deaths(cluster), [])
      await cluster.settle()
    },
  )

  const short = 'a partition that heals while suspicions are still broadcast causes no dead member'
  it(short, async () => {
    let withSuspicions = 0
    await forEachSeed({ file: import.meta.url, test: short }, 5, {}, async (cluster) => {
      await cluster.start(10)
      await cluster.settle()
      await cluster.run(2_000)
      const { names } = cluster
      cluster.partition([names.slice(0, 5), names.slice(5)])
      await cluster.run(1_500)
      cluster.heal()
      await cluster.run(30_000)
      assert.deepEqual(deaths(cluster), [])
      await cluster.settle()
      if (suspicions(cluster) > 0) withSuspicions++
    })
    assert.ok(withSuspicions > 0, 'the partition caused no suspicion with any seed')
  })

  // A suspected member learns of the suspicion only while it is broadcast, or with the next probe. So a member may be
  // declared dead after the partition has healed, and refute that.
  itForEachSeed(
    'after a partition that heals before any member is declared dead, all members see all others alive',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(10)
      await cluster.settle()
      const { names } = cluster
      cluster.partition([names.slice(0, 5), names.slice(5)])
      await cluster.run(4_000)
      cluster.heal()
      assert.ok(suspicions(cluster) > 0, 'the partition causes suspicions')
      await cluster.run(15_000)
      await cluster.settle({ withinMs: 45_000 })
    },
  )
})

describe('faults with dead members', () => {
  itForEachSeed(
    'in each half of a partitioned cluster, the members of the other half are dead',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(12)
      await cluster.settle()
      const { names } = cluster
      const halves = [names.slice(0, 6), names.slice(6)]
      cluster.partition(halves)
      const isSplit = (): boolean =>
        halves.every((half) =>
          half.every((observer) =>
            cluster
              .member(observer)
              .members({ state: 'all' })
              .every(({ name, state }) => state === (half.includes(name) ? 'alive' : 'dead')),
          ),
        )
      // This takes longer than one crash, because each half probes six unreachable members in turn, and only six
      // members can confirm a suspicion.
      await cluster.until(isSplit, {
        withinMs: 2 * allKnowWithinMs(12),
        what: 'each half considers the other half dead',
      })
    },
  )

  itForEachSeed(
    'a member that receives nothing is declared dead by the others',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await cluster.start(10)
      await cluster.settle()
      cutFromAll(cluster, 'm-5', 'all', true)
      await untilDead(cluster, 'm-5')
    },
  )
})
