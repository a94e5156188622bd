// The warning for a connection that goes silent while its peer is listed as alive: "message-failed" in
// docs/reference/warnings.md.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster, ServiceSetup } from '../../../src/sim/cluster.ts'
import type { Rule } from '../../../src/sim/links/links.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const SETUP = { file: import.meta.url, seeds: 1, checked: 0, service: handleNotes }
const LARGE = new Uint8Array(4000)
const WARNING =
  'messages to m-3 may have been lost, because nothing was received on the connection for 10 s. An outage or a blocked event loop on either side can cause that. If it keeps happening while both members are healthy, check the MTU between their machines'

/** An MTU black hole on the way to m-3. */
const dropLargeSegments: Rule = ({ to, carries, bytes }) =>
  to === 'm-3' && carries === 'stream' && bytes > 1500 ? 'drop' : 'pass'

describe('a silent connection causes a warning', () => {
  itForEachSeed('if a large broadcast stalls it, and the small ones behind it are lost', SETUP, async (cluster) => {
    const { sender, warnings } = await startThree(cluster)
    cluster.simulation.network.links.addRule(dropLargeSegments)

    void sender.sendToAll('note', LARGE)
    void sender.sendToAll('note', 'behind it')
    await cluster.run(14_000)
    void sender.sendToAll('note', 'on a new connection')
    await cluster.run(1000)

    assert.deepEqual(cluster.service('m-3'), ['first', 'on a new connection'])
    assert.deepEqual(warnings, [WARNING])
  })

  itForEachSeed('if only a send is pending, but it has carried a broadcast', SETUP, async (cluster) => {
    const { sender, warnings } = await startThree(cluster)
    cluster.simulation.network.links.addRule(dropLargeSegments)

    await assert.rejects(cluster.finish(sender.send('m-3', 'note', LARGE)), { code: 'ERR_TIMEOUT' })
    await cluster.run(5000)
    assert.deepEqual(warnings, [WARNING])
  })
})

describe('there is no such warning', () => {
  itForEachSeed('if the connection has never carried a broadcast', SETUP, async (cluster) => {
    const { warnings } = await startThree(cluster)
    cluster.simulation.network.links.addRule(dropLargeSegments)

    const sent = cluster.member('m-2').send('m-3', 'note', LARGE, { timeoutMs: 30_000 })
    await assert.rejects(cluster.finish(sent), /lost the connection to m-3/)
    await cluster.run(5000)
    assert.deepEqual(warnings, [])
  })

  itForEachSeed('if the peer was reported dead meanwhile', SETUP, async (cluster) => {
    const { sender, warnings } = await startThree(cluster)
    cluster.simulation.network.links.addRule(dropLargeSegments)

    const sent = sender.sendToAll('note', LARGE, { timeoutMs: 60_000 })
    cluster.pause('m-3')
    await cluster.until(() => sender.member('m-3')?.state === 'dead')
    cluster.resume('m-3')

    const results = await cluster.finish(sent)
    await cluster.run(5000)
    assert.match(results.find(({ error }) => error)?.error?.message ?? '', /^lost the connection to m-3/)
    assert.deepEqual(warnings, [])
  })

  itForEachSeed('if an idle connection is closed because there are too many', SETUP, async (cluster) => {
    await cluster.start(27)
    await cluster.settle()
    const warnings = messageWarningsOf(cluster)

    await cluster.finish(cluster.member('m-1').sendToAll('note', 'first'))
    await cluster.run(25_000)
    assert.deepEqual(warnings, [])
  })

  const ends: Readonly<Record<string, (cluster: Cluster) => unknown>> = {
    'after a crash': (cluster) => cluster.crash('m-3'),
    'after a machine failure': (cluster) => cluster.crash('m-3', { how: 'unplugged' }),
    'after a leave': (cluster) => cluster.leave('m-3'),
    'in a rollout': async (cluster) => {
      for (const name of ['m-2', 'm-3']) {
        await cluster.leave(name)
        await cluster.restart(name)
      }
    },
  }
  for (const [when, end] of Object.entries(ends)) {
    itForEachSeed(when, SETUP, async (cluster) => {
      const { sender, warnings } = await startThree(cluster)
      for (let ms = 0; ms < 30_000; ms += 250) cluster.at(cluster.now + ms, () => void sender.sendToAll('note', ms))

      await cluster.run(1000)
      await end(cluster)
      await cluster.run(45_000)
      assert.deepEqual(warnings, [])
    })
  }

  for (const [when, count] of [
    ['with a slow handler', 1],
    ['under backpressure', 80],
  ] as const) {
    itForEachSeed(when, SETUP, async (cluster) => {
      const { sender, warnings } = await startThree(cluster)
      let started = 0
      for (const name of cluster.names) {
        cluster.member(name).onMessage('slow', () => {
          if (name === 'm-3') started++
          return cluster.sleep(25_000)
        })
      }

      const payload = new Uint8Array(50_000)
      for (let sent = 0; sent < count; sent++) void sender.sendToAll('slow', payload, { timeoutMs: 60_000 })
      await cluster.run(20_000)
      assert.equal(started < count, when === 'under backpressure', 'whether m-3 has stopped reading')

      await cluster.run(40_000)
      assert.deepEqual([started, warnings], [count, []])
    })
  }
})

/** Starts three members. Once this resolves, the connections from m-1, the sender, have carried a broadcast. */
async function startThree(cluster: Cluster) {
  await cluster.start(3)
  await cluster.settle()
  const sender = cluster.member('m-1')
  await cluster.finish(sender.sendToAll('note', 'first'))
  return { sender, warnings: messageWarningsOf(cluster) }
}

function messageWarningsOf(cluster: Cluster): readonly string[] {
  const warnings: string[] = []
  for (const name of cluster.names) {
    cluster.member(name).on('warning', ({ code, message }) => {
      if (code === 'message-failed') warnings.push(message)
    })
  }
  return warnings
}

function handleNotes({ membership }: ServiceSetup): unknown[] {
  const notes: unknown[] = []
  membership.onMessage('note', (payload) => void notes.push(payload))
  return notes
}
