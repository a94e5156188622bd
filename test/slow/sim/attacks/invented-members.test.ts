// An attacker invents members, in alive messages and in push/pulls. They do not ack.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { Attacker, addressOf } from '../../../support/sim/attacker.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

/** One packet can contain this many alive messages. */
const PER_PACKET = 22

/**
 * Sends invented members every five seconds, in one packet to one member.
 * @param isApart in a packet each to all members
 */
function invent(cluster: Cluster, attacker: Attacker, isApart: boolean, first = 0): void {
  const invented = Array.from({ length: PER_PACKET }, (_, at) => attacker.alive(`invented-${first + at}`))
  if (isApart) {
    for (const name of cluster.names) for (const one of invented) attacker.send([one], addressOf(cluster, name))
  } else {
    attacker.send(invented, addressOf(cluster, 'm-1'))
  }
  cluster.at(cluster.now + 5_000, () => invent(cluster, attacker, isApart, first + PER_PACKET))
}

describe('D-97: invented members', () => {
  for (const [members, isApart] of [
    [3, false],
    [5, false],
    [5, true],
  ] as const) {
    itForEachSeed(
      `are not listed, and do not delay the detection of a crash in a cluster of ${members}${isApart ? ', in a packet each' : ''}`,
      { file: import.meta.url, seeds: 3, checked: 0 },
      async (cluster) => {
        await cluster.start(members)
        await cluster.settle()
        invent(cluster, await Attacker.start(cluster), isApart)
        await cluster.run(60_000)
        for (const name of cluster.names) assert.equal(cluster.member(name).size, members)
        cluster.crash('m-3')
        // Without an attack, it takes 5 to 8 seconds.
        await cluster.until(() => cluster.allSee('m-3', 'dead'), { withinMs: 15_000 })
      },
    )
  }

  itForEachSeed(
    'from one push/pull delay neither a new member nor a restart from the snapshot',
    { file: import.meta.url, seeds: 2, checked: 0, options: { snapshotPath: 'members.snapshot' } },
    async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      await cluster.run(5_000)
      const attacker = await Attacker.start(cluster)
      const records = Array.from({ length: 5_000 }, (_, at) => attacker.record(`invented-${at}`))
      attacker.pushPull(records, addressOf(cluster, 'm-1'))
      await cluster.run(10)
      await cluster.start(['late'])
      await cluster.until(() => cluster.allSee('late', 'alive'), { withinMs: 5_000 })
      await cluster.run(1_000)
      cluster.crash('m-1')
      await cluster.restart('m-1', { joins: false })
      await cluster.until(() => cluster.member('m-1').member('m-2')?.state === 'alive', { withinMs: 1_000 })
    },
  )
})
