// A sender whose event loop is blocked just after it has dialled (membership/connections/outgoing-connection.ts).
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 3, checked: 0 }

/** Starts two members, and waits until their connections are idle, so that the next message dials. */
async function startIdle(cluster: Cluster) {
  await cluster.start(['a', 'b'])
  const notes: number[] = []
  cluster.member('a').onMessage('note', () => {})
  cluster.member('b').onMessage('note', (id) => void notes.push(id))
  await cluster.run(25_000)
  return { sender: cluster.member('a'), notes }
}

/** A simulated peer doesn't see a connection until its sender resumes. So we close it, as a real one does by then. */
async function block(cluster: Cluster, ms: number): Promise<void> {
  const { machine } = cluster.host('b')
  machine.rejectsStreams = 'closed'
  cluster.pause('a')
  await cluster.run(ms)
  machine.rejectsStreams = undefined
  cluster.resume('a')
}

describe('a sender that is blocked after it has dialled', () => {
  for (const [profile, blockMs] of [
    ['lan', 12_000],
    ['local', 1500],
  ] as const) {
    const title = `delivers its messages once and in order, after ${blockMs} ms with ${profile}`
    itForEachSeed(title, { ...setup, options: { profile } }, async (cluster) => {
      const { sender, notes } = await startIdle(cluster)
      void sender.sendToAll('note', 1)
      const expiring = sender.send('b', 'note', 2, { timeoutMs: 500 }).catch((error) => error.maybeHandled)
      const lasting = sender.send('b', 'note', 3, { timeoutMs: 30_000 })
      await block(cluster, blockMs)
      void sender.sendToAll('note', 4)

      await cluster.finish(lasting)
      await cluster.run(1000)
      assert.equal(await expiring, false)
      assert.deepEqual(notes, [1, 3, 4])
    })
  }

  itForEachSeed('dials only once more', setup, async (cluster) => {
    const { sender, notes } = await startIdle(cluster)
    const failure = sender.send('b', 'note', 1, { timeoutMs: 60_000 }).catch((error) => error.code)
    await block(cluster, 12_000)
    cluster.host('b').machine.rejectsStreams = 'closed'
    const resumedAt = cluster.now

    assert.equal(await cluster.finish(failure), 'ERR_TRANSPORT')
    assert.ok(cluster.now - resumedAt < 100)
    assert.deepEqual(notes, [])
  })
})

describe('a sender on a slow link', () => {
  itForEachSeed("doesn't dial a peer again that closes the connection", setup, async (cluster) => {
    const { sender } = await startIdle(cluster)
    cluster.links({ latencyMs: 300 })
    cluster.host('b').machine.rejectsStreams = 'closed'
    const sentAt = cluster.now

    await assert.rejects(cluster.finish(sender.send('b', 'note', 1)), { code: 'ERR_TRANSPORT' })
    assert.ok(cluster.now - sentAt < 1000, 'one round trip')
  })
})
