// An attacker that is listed as a member pings another member 400 times a second. Each ack could carry broadcasts.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { Attacker, ackPings, addressOf } from '../../../support/sim/attacker.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

/** Gossip reaches each member, although some of it goes to the attacker. No push/pull repeats it. */
const options = { internal: { retransmitMult: 20, pushPullIntervalMs: 0 } }
const OTHERS = ['m-2', 'm-3', 'm-4', 'm-5']

/** Adds an attacker that is listed as `invented`, and pings m-1. */
async function startAttack(cluster: Cluster): Promise<Attacker> {
  const attacker = await Attacker.start(cluster, { onMessage: ackPings })
  const victim = addressOf(cluster, 'm-1')
  attacker.send([attacker.alive('invented')], victim)
  await cluster.until(() => cluster.names.every((name) => cluster.member(name).size === 6))
  const { ip: sourceAddr, port: sourcePort } = attacker.address
  let seqNo = 0
  const ping = (): void => {
    attacker.send(
      [{ type: 'ping', seqNo: ++seqNo, node: 'm-1', sourceAddr, sourcePort, sourceNode: 'invented' }],
      victim,
    )
    cluster.at(cluster.now + 2.5, ping)
  }
  ping()
  return attacker
}

describe('a member that receives 400 pings a second', () => {
  itForEachSeed(
    'still reaches all members with its user events and refutations',
    { file: import.meta.url, seeds: 2, checked: 0, options },
    async (cluster) => {
      await cluster.start(5)
      await cluster.settle()
      const attacker = await startAttack(cluster)
      for (let round = 0; round < 5; round++) {
        cluster.member('m-1').sendEvent('deploy')
        const { incarnation } = cluster.member('m-1').local
        const suspect = { type: 'suspect', node: 'm-1', incarnation, from: 'invented' } as const
        for (const name of OTHERS) attacker.send([suspect], addressOf(cluster, name))
        await cluster.run(1000)
      }
      const countOf = (type: string): number =>
        cluster.events.filter((event) => event.type === type && OTHERS.includes(event.observer)).length
      await cluster.run(2000)
      assert.equal(countOf('user-event'), 20)
      assert.ok(countOf('member-suspect') >= 5)
      assert.equal(countOf('member-recover'), countOf('member-suspect'))
    },
  )
})
