// Zones a and b can't reach each other, and both reach zone c: "Zones and regions" in docs/deployment/networking.md.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { HistoryEntry } from '../../../src/swim/members/history.ts'
import { partialPartitionOf } from '../../explore/links/plans.ts'
import { runPartialPartition } from '../../explore/links/run.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const SETUP = { file: import.meta.url, seeds: 1, checked: 0 }
const A = ['a1', 'a2']
const B = ['b1', 'b2']

describe('D-110: while random links are down', () => {
  // The first three all have the profile `wan` and a crash. Seed 9 has the default profile and a machine failure.
  for (const seed of [1, 2, 3, 9]) {
    it(`suspicions die down, and a failure is detected: npm run explore -- --links --seed ${seed}`, async () => {
      const { problems } = await runPartialPartition(partialPartitionOf(seed))
      assert.deepEqual(problems, [])
    })
  }
})

describe('D-110: two zones have lost their link', () => {
  itForEachSeed('all stay alive, and warn, but messages across the cut fail', SETUP, async (cluster) => {
    await cluster.start([...A, ...B, 'c1'])
    await cluster.settle()
    await cluster.run(5000)
    const [a1, b1] = [cluster.member('a1'), cluster.member('b1')]
    b1.onMessage('hello', () => 'hi')
    const warnings = new Set<string>()
    for (const name of cluster.names) cluster.member(name).on('warning', ({ code }) => warnings.add(code))

    cluster.partition([A, B])
    await cluster.run(90_000)

    assert.deepEqual(
      cluster.events.filter(({ type }) => type === 'member-suspect' || type === 'member-dead'),
      [],
    )
    assert.deepEqual(warnings, new Set(['member-unreachable']))
    await assert.rejects(cluster.finish(a1.send('b1', 'hello', '')), { code: 'ERR_TIMEOUT' })
  })

  itForEachSeed('if only UDP is blocked, a warning says so', SETUP, async (cluster) => {
    await cluster.start([...A, ...B, 'c1'])
    await cluster.settle()
    const warnings = new Set<string>()
    for (const name of cluster.names) cluster.member(name).on('warning', ({ code }) => warnings.add(code))

    for (const one of A) for (const other of B) cluster.cut(one, other, { kind: 'packets' })
    await cluster.run(90_000)

    assert.deepEqual(warnings, new Set(['member-unreachable', 'udp-unreachable']))
  })

  itForEachSeed('a suspect that acks through a helper stays alive', { ...SETUP, seeds: 12 }, async (cluster) => {
    await cluster.start([...A, ...B, 'c1'])
    await cluster.settle()
    cluster.partition([A, B])
    await cluster.run(20_000 + 170 * (cluster.seed % 12)) // The next fault hits another phase of the probes.

    // Zone a loses its only helper for a moment. So it suspects members of b, and its gossip about that is lost.
    cluster.partition([A, ['c1']])
    await cluster.run(2000)
    cluster.heal('c1')
    await cluster.run(30_000)

    assert.deepEqual(
      cluster.events.filter(({ type }) => type === 'member-dead'),
      [],
    )
    assert.ok(cluster.names.every((name) => cluster.allSee(name, 'alive')))
  })

  itForEachSeed('a zone keeps its keys, until its members call setReady(false)', SETUP, async (cluster) => {
    await cluster.start([...A, ...B, 'c1'])
    await cluster.settle()
    const ownersSeenFromA = () =>
      cluster
        .member('a1')
        .owners('job', { count: 5 })
        .map(({ name }) => name)
        .sort()

    cluster.partition([A, B])
    await cluster.run(30_000)
    assert.deepEqual(ownersSeenFromA(), [...A, ...B, 'c1'])

    for (const name of B) void cluster.member(name).setReady(false)
    await cluster.until(() => ownersSeenFromA().length === 3, { withinMs: 120_000 })
    assert.deepEqual(ownersSeenFromA(), [...A, 'c1'])
  })
})

describe('D-110: an overloaded member', () => {
  itForEachSeed('gets no extra pings because of earlier packet loss', SETUP, async (cluster) => {
    await cluster.start(10)
    await cluster.settle()
    cluster.links({ lossRatio: 0.05 })
    await cluster.run(60_000)
    cluster.links({ lossRatio: 0 })
    await cluster.run(40_000) // Each member probes all of its peers in this time.

    const busySince = cluster.now
    cluster.busy('m-1', 2750)

    // Each helper pings the overloaded member. We count those of each peer's first attempt, because later a peer can
    // have a new proven helper. And we look every second, because the history drops old entries.
    const helperCounts = new Map<string, number>()
    for (let second = 0; second < 60 && helperCounts.size < 5; second++) {
      await cluster.run(1000)
      for (const name of cluster.names.filter((name) => !helperCounts.has(name))) {
        const entries = cluster.member(name).explain('m-1').entries as readonly HistoryEntry[]
        const attempt = entries.find(({ kind, atMs }) => kind === 'indirect-ping-sent' && atMs > busySince)
        if (attempt?.kind === 'indirect-ping-sent') helperCounts.set(name, attempt.helpers.length)
      }
    }
    cluster.busy('m-1', 0)

    assert.ok(helperCounts.size >= 5, `only ${helperCounts.size} peers have asked helpers`)
    assert.deepEqual(new Set(helperCounts.values()), new Set([3]))
  })
})
