// An attacker makes a member start a vote about its name, and then responds in the names of all members and of members
// that it has invented.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { SerfMember } from '../../../../src/wire/types.ts'
import { Attacker, addressOf } from '../../../support/sim/attacker.ts'
import { decodeSerfMessage, encodeSerfMessage } from '../../../support/wire.ts'

for (const honest of ['that are added to the honest ones', 'while the honest ones are prevented']) {
  test(`D-46: forged votes ${honest} do not make a member close`, async () => {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(5)
    await cluster.settle()
    // By now, the members have pinged each other.
    await cluster.run(10_000)
    const victim = addressOf(cluster, 'm-1')
    const invented = Array.from({ length: 20 }, (_, index) => `invented-${index}`)
    let votes = 0
    const attacker = await Attacker.start(cluster, {
      onMessage(message, _from, { address }) {
        if (message.type !== 'user') return
        const query = decodeSerfMessage(message.payload)
        if (query.type !== 'query' || query.name !== '_serf_conflict') return
        const { lamportTime, id } = query
        if (honest.startsWith('while')) {
          // The members take the real query for a duplicate of this one.
          const other = { ...query, name: '_serf_ping' }
          for (const name of cluster.names) attacker.sendSerf([other], addressOf(cluster, name))
        }
        const { ip: addr, port } = address
        const member = { ...SerfMember.zero, name: 'm-1', addr, port, status: 1 }
        const payload = encodeSerfMessage({ type: 'conflict-response', member })
        for (const from of [...cluster.names, ...invented]) {
          // The ack in the victim's name shows that the other process with this name is running.
          const flags = from === 'm-1' ? 1 : 0
          attacker.sendSerf([{ type: 'query-response', lamportTime, id, from, flags, payload }], victim)
          votes++
        }
      },
    })
    attacker.send(
      invented.map((name) => attacker.alive(name)),
      victim,
    )
    attacker.send([attacker.alive('m-1', { incarnation: 99 })], victim)
    await cluster.run(20_000)
    assert.ok(votes >= 25)
    assert.equal(cluster.member('m-1').status, 'running')
    await cluster.close()
  })
}
