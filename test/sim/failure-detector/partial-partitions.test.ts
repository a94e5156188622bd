// Zones a and b can't reach each other, and both reach zone c: "Zones and regions" in docs/deployment/networking.md.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { partialPartitionOf } from '../../explore/links/plans.ts'
import { runPartialPartition } from '../../explore/links/run.ts'
import { itForEachSeed } from '../support/seeds.ts'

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
