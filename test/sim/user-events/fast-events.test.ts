// In a quiet cluster, a user event takes one trip through the network, and is as reliable as with gossip alone
// (docs/guide/messaging.md).
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { record } from '../../support/sim/recording.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'
import { decodePacket, decodeSerfMessage } from '../../support/wire.ts'

const setup = { file: import.meta.url, seeds: 2, checked: 0, transcript: 'off' } as const

/** Starts a cluster, and returns the payloads of the events `changed` that each member emits. */
async function quietCluster(cluster: Cluster, size: number): Promise<unknown[][]> {
  await cluster.start(size)
  await cluster.settle()
  await cluster.run(8000)
  return cluster.names.map((name) => {
    const payloads: unknown[] = []
    cluster.member(name).onEvent('changed', (payload) => payloads.push(payload))
    return payloads
  })
}

function isPreview(packet: Uint8Array): boolean {
  return decodePacket(packet).messages.some(
    ({ message }) => message.type === 'user' && Object(decodeSerfMessage(message.payload)).isPreview,
  )
}

describe('previews of user events', () => {
  itForEachSeed('bring four events a second to all members within 15 ms each, once', setup, async (cluster) => {
    const heard = await quietCluster(cluster, 12)
    const sent: number[] = []
    for (let count = 0; count < 40; count++) {
      sent.push(count)
      void cluster.member(`m-${1 + (count % 12)}`).sendEvent('changed', count)
      await cluster.run(15)
      assert.deepEqual(heard, Array(12).fill(sent))
      await cluster.run(235)
    }

    await cluster.run(35_000)
    assert.deepEqual(heard, Array(12).fill(sent))
  })

  itForEachSeed("reach a member that the sender can't, by gossip", setup, async (cluster) => {
    const heard = await quietCluster(cluster, 5)
    cluster.cut('m-1', 'm-5')
    void cluster.member('m-1').sendEvent('changed', 'config')
    await cluster.run(1500)
    assert.deepEqual(heard, Array(5).fill(['config']))
  })

  itForEachSeed('nearly always keep a reply behind its cause, with 5 % loss', setup, async (cluster) => {
    const heard = await quietCluster(cluster, 12)
    const replier = cluster.member('m-2')
    replier.onEvent('changed', (payload) => payload === 'cause' && replier.sendEvent('changed', 'reply'))
    cluster.links({ lossRatio: 0.05 })

    let inOrder = 0
    for (let round = 0; round < 30; round++) {
      void cluster.member('m-1').sendEvent('changed', 'cause')
      await cluster.run(2037)
      inOrder += heard.filter((payloads) => payloads.splice(0).join() === 'cause,reply').length
    }
    assert.ok(inOrder >= 358, `${inOrder} of 360`)
  })

  itForEachSeed("don't get a member with turns of 1.6 s declared dead", { ...setup, seeds: 1 }, async (cluster) => {
    await quietCluster(cluster, 10)
    cluster.busy('m-2', 1600)
    for (let count = 0; count < 240; count++) {
      void cluster.member(`m-${3 + (count % 8)}`).sendEvent('changed', count)
      await cluster.run(250)
    }
    cluster.busy('m-2', 0)
    assert.deepEqual(
      cluster.events.filter(({ type }) => type === 'member-dead'),
      [],
    )
  })

  itForEachSeed('come from only a few members if all send at the same moment', setup, async (cluster) => {
    const heard = await quietCluster(cluster, 30)
    const { packets } = record(cluster)
    for (const name of cluster.names) void cluster.member(name).sendEvent('changed', name)
    await cluster.run(3000)

    const senders = packets.filter(isPreview).length / 29
    assert.ok(senders > 0 && senders <= 18, `${senders} of 30`)
    assert.deepEqual(new Set(heard.map(({ length }) => length)), new Set([30]))
  })
})
