// An attacker that is listed as a member receives pings. From their numbers, it guesses those of the pings to a crashed
// member, and acks them.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { Attacker, ackPings, addressOf } from '../../../support/sim/attacker.ts'
import type { PacketMessage } from '../../../support/wire.ts'

const GUESSES = 40

describe('acks with guessed numbers', () => {
  it('D-96: do not keep a crashed member alive', async () => {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(5)
    await cluster.settle()
    const lastNumbers = new Map<string, number>()
    const attacker = await Attacker.start(cluster, {
      onMessage(message, from, self) {
        if (message.type === 'ping') lastNumbers.set(from.key, message.seqNo)
        ackPings(message, from, self)
      },
    })
    attacker.send([attacker.alive('invented')], addressOf(cluster, 'm-1'))
    await cluster.until(() => lastNumbers.size === 5)
    cluster.crash('m-5', { how: 'unplugged' })
    for (let rounds = 0; rounds < 300 && !cluster.allSee('m-5', 'dead'); rounds++) {
      for (const name of ['m-1', 'm-2', 'm-3', 'm-4']) {
        const to = addressOf(cluster, name)
        const last = lastNumbers.get(to.key) as number
        const acks = Array.from({ length: GUESSES }, (_, at): PacketMessage => {
          return { type: 'ack', seqNo: (last + 1 + at) >>> 0, payload: null }
        })
        attacker.send(acks, to)
      }
      await cluster.run(100)
    }
    assert.ok(cluster.allSee('m-5', 'dead'))
    await cluster.close()
  })
})
