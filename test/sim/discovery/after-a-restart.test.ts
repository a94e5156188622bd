// What differs between a first start and a restart. Each test checks that the docs say so, and that it's true.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const file = import.meta.url

/** Asserts that a page or a doc comment has this text, however its lines are wrapped. */
function assertSays(path: string, text: string): void {
  const content = readFileSync(new URL(`../../../${path}`, file), 'utf8').replaceAll(/\n\s*(\* )?/g, ' ')
  assert.ok(content.includes(text), `${path} doesn't say "${text}"`)
}

async function settled(cluster: Cluster, count: number): Promise<void> {
  await cluster.start(count)
  await cluster.settle()
  await cluster.run(3000)
}

describe('a restarted member', () => {
  itForEachSeed('emits member-join, gets ready and owns keys before join', { file, seeds: 3 }, async (cluster) => {
    assertSays('src/membership/membership.ts', 'Everything that belongs before `join` belongs before `start`')

    await settled(cluster, 3)
    const key = Array.from({ length: 100 }, (_, index) => `${index}`).find((one) => cluster.member('m-3').isOwner(one))
    cluster.crash('m-3')
    await cluster.settle()

    const restartedAt = cluster.now
    await cluster.restart('m-3', { joins: false }) // only calls `start`
    const member = cluster.member('m-3')
    await cluster.until(() => member.isReady && member.size === 3 && member.isOwner(key!), { withinMs: 600_000 })

    const events = cluster.events.filter(({ observer, atMs }) => observer === 'm-3' && atMs >= restartedAt)
    const joined = events.filter(({ type }) => type === 'member-join').map(({ about }) => about)
    assert.deepEqual(joined.sort(), ['m-1', 'm-2'])
  })

  for (const [stop, rejoinAfterLeave, rejoins] of [
    ['crash', false, true],
    ['leave', true, true],
    ['leave', false, false],
  ] as const) {
    itForEachSeed(
      `${rejoins ? 'rejoins' : 'stays alone'} with a snapshot after a ${stop}, rejoinAfterLeave: ${rejoinAfterLeave}`,
      { file, seeds: 3, options: { snapshotPath: 'members', rejoinAfterLeave } },
      async (cluster) => {
        assertSays('src/membership/options.ts', 'After a `leave()`, rejoining needs `rejoinAfterLeave` too')
        assertSays('src/membership/membership.ts', 'after a `leave()` only if you set `rejoinAfterLeave`')

        await settled(cluster, 3)
        await cluster[stop]('m-3')
        await cluster.run(90_000) // until the peers have stopped gossiping to it

        await cluster.restart('m-3', { joins: false })
        await cluster.finish(cluster.member('m-3').join([]))
        await cluster.run(5000)
        const owners = cluster.names.filter((name) => cluster.member(name).isOwner('job'))
        assert.deepEqual([cluster.member('m-3').size, owners.length], rejoins ? [3, 1] : [1, 2])
      },
    )
  }

  itForEachSeed(
    "doesn't list a peer that died earlier, and gets no event for it",
    { file, seeds: 3, options: { snapshotPath: 'members', rejoinAfterLeave: true } },
    async (cluster) => {
      assertSays('docs/reference/events.md', 'A member that starts later neither lists it nor gets an event')

      await settled(cluster, 4)
      cluster.crash('m-4', { how: 'unplugged' })
      await cluster.settle()
      await cluster.leave('m-3')

      const restartedAt = cluster.now
      await cluster.restart('m-3')
      await cluster.run(60_000)
      const states = cluster.names.map((name) => cluster.member(name).member('m-4')?.state)
      assert.deepEqual(states, ['dead', 'dead', undefined])

      await cluster.finish(cluster.member('m-1').forceLeave('m-4'))
      await cluster.run(60_000)
      const events = cluster.events.filter(({ about, atMs }) => about === 'm-4' && atMs >= restartedAt)
      assert.deepEqual(events.map(({ observer }) => observer).sort(), ['m-1', 'm-2'])
    },
  )
})
