// An alive message or a push/pull record with protocol versions that no member speaks is ignored. Everything else that
// came with it is applied.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { Attacker, ackPings, addressOf } from '../../../support/sim/attacker.ts'

describe('an invented member with unknown protocol versions', () => {
  it('D-7: does not keep a new member from joining', async () => {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(2)
    await cluster.settle()
    const attacker = await Attacker.start(cluster, { onMessage: ackPings })
    const vsn = Uint8Array.of(5, 5, 5, 5, 5, 5)
    attacker.send([attacker.alive('invented', { vsn })], addressOf(cluster, 'm-1'))
    attacker.pushPull([attacker.record('other', { vsn })], addressOf(cluster, 'm-2'))
    await cluster.run(2_000)
    await cluster.start(['late'])
    await cluster.settle()
    for (const name of cluster.names) {
      const listed = cluster.member(name).members({ state: 'all' })
      assert.deepEqual(listed.map((member) => member.name).sort(), ['late', 'm-1', 'm-2'])
    }
    await cluster.close()
  })
})
