// A member that misses the gossip about a user event notices that from an ack, and fetches the event.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 8 }

/** Cuts m-3 off for 1.2 s while `sender` sends an event. Fails unless each member gets it once, and in time. */
async function sendInOutage(cluster: Cluster, sender: string, withinMs: number): Promise<void> {
  const counts = cluster.names.map(() => 0)
  const stops = cluster.names.map((name, at) => cluster.member(name).onEvent('changed', () => counts[at]!++))

  cluster.partition([['m-3'], cluster.names.filter((name) => name !== 'm-3')])
  void cluster.member(sender).sendEvent('changed')
  await cluster.run(1200)
  cluster.heal()
  await cluster.run(withinMs - 1200)

  assert.deepEqual(new Set(counts), new Set([1]))
  for (const stop of stops) stop()
}

describe('after an outage of about a second', () => {
  itForEachSeed('D-87: the member that was cut off gets each missed event within 5 s', setup, async (cluster) => {
    await cluster.start(5)
    await cluster.run(3000)
    for (let round = 0; round < 2; round++) await sendInOutage(cluster, 'm-2', 5000)
  })

  itForEachSeed(
    'D-87: its own event reaches all of ten members within 12 s',
    { ...setup, seeds: 4 },
    async (cluster) => {
      await cluster.start(10)
      await cluster.run(3000)
      await sendInOutage(cluster, 'm-3', 12_000)
    },
  )
})

describe('a member that has joined with replayOnJoin, over 512 events late', () => {
  const options = { replayOnJoin: true }

  itForEachSeed('gets a missed event within 5 s too', { ...setup, seeds: 3, checked: 0, options }, async (cluster) => {
    await cluster.start(2)
    for (let count = 0; count < 600; count++) void cluster.member('m-1').sendEvent('earlier')
    await cluster.run(10_000)
    await cluster.start(2)
    await cluster.run(5000)
    await sendInOutage(cluster, 'm-2', 5000)
  })
})

describe('without an outage', () => {
  const options = { internal: { pushPullIntervalMs: 3_600_000 } }

  itForEachSeed(
    'user events cause no push/pull',
    { ...setup, seeds: 2, options, transcript: 'packets' },
    async (cluster) => {
      await cluster.start(5)
      await cluster.run(20_000)
      const { length } = cluster.transcript

      for (const name of [...cluster.names, ...cluster.names, ...cluster.names]) {
        void cluster.member(name).sendEvent('changed')
        await cluster.run(730)
      }
      assert.doesNotMatch(cluster.transcript.slice(length), /push-pull/)
    },
  )
})
