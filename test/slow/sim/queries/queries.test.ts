// Queries in whole clusters: responses, acks, filters, timeouts, and relays on lossy links.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { QueryOptions } from '../../../../src/membership/queries/queries.ts'
import type { Query } from '../../../../src/membership/queries/query.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { forEachSeed, itForEachSeed } from '../../../support/sim/seeds.ts'

/** Makes all members but `silent` respond to the query `load` with their names. */
function respondToLoad(cluster: Cluster, ...silent: readonly string[]): void {
  for (const name of cluster.names) {
    if (silent.includes(name)) continue
    cluster.member(name).serf.onQuery('load', (_, { respond }) => respond(name))
  }
}

interface Result {
  readonly query: Query
  readonly from: readonly string[]
  readonly acks: readonly string[]
  readonly tookMs: number
}

/** Sends the query `load` and waits until it has ended. */
async function queryLoad(cluster: Cluster, requester: string, options: QueryOptions = {}): Promise<Result> {
  const began = cluster.now
  const query = cluster.member(requester).serf.query('load', undefined, options)
  await cluster.finish(query.ended)
  const tookMs = cluster.now - began
  const [responses, acks] = await Promise.all([query.collect(), query.acks.collect()])
  for (const { from, payload } of responses) assert.equal(payload, from)
  return { query, from: responses.map(({ from }) => from), acks, tookMs }
}

describe('a query', () => {
  itForEachSeed(
    'in a cluster of thirty gets exactly one response from each member, and ends long before its timeout',
    { file: import.meta.url, seeds: 2 },
    async (cluster) => {
      await cluster.start(30)
      await cluster.settle()
      respondToLoad(cluster)
      const { query, from, acks, tookMs } = await queryLoad(cluster, 'm-7', { ack: true })
      assert.equal(query.outcome, 'complete')
      assert.deepEqual([...from].sort(), [...cluster.names].sort())
      assert.deepEqual([...acks].sort(), [...cluster.names].sort())
      assert.ok(tookMs < 4_000, `${tookMs} ms of 9600`)
    },
  )

  itForEachSeed(
    'gets responses only from members that match its filters, and waits for no others',
    {
      file: import.meta.url,
      seeds: 5,
      options: (name: string) => ({ tags: { role: Number(name.slice(2)) % 2 === 0 ? 'web' : 'db' } }),
    },
    async (cluster) => {
      await cluster.start(10)
      await cluster.settle()
      respondToLoad(cluster, 'm-1', 'm-3')
      const even = ['m-10', 'm-2', 'm-4', 'm-6', 'm-8']
      const web = await queryLoad(cluster, 'm-1', { tagPatterns: { role: '^web$' } })
      assert.deepEqual([...web.from].sort(), even)
      assert.equal(web.query.outcome, 'complete')
      const two = await queryLoad(cluster, 'm-1', {
        tagPatterns: { role: 'e' },
        names: ['m-2', 'm-3', 'm-9'],
        ack: true,
      })
      assert.deepEqual([two.from, two.acks, two.query.outcome], [['m-2'], ['m-2'], 'complete'])
      const none = await queryLoad(cluster, 'm-1', { tagPatterns: { role: 'nothing' } })
      // Members that the requester does not know could match, so the query lasts until its timeout.
      assert.deepEqual([none.from, none.query.outcome, Math.round(none.tookMs)], [[], 'timeout', 6400])
    },
  )

  itForEachSeed(
    'lasts until its timeout if a member does not respond, or until that member is known to be dead',
    // Some gossip is sent to the dead member. With more retransmits, no other member misses the query.
    { file: import.meta.url, seeds: 3, options: { internal: { retransmitMult: 8 } } },
    async (cluster) => {
      await cluster.start(8)
      await cluster.settle()
      respondToLoad(cluster, 'm-3')
      const { from, query, tookMs } = await queryLoad(cluster, 'm-1')
      assert.deepEqual([from.length, query.outcome, Math.round(tookMs)], [7, 'timeout', 3200])
      cluster.crash('m-3', { how: 'unplugged' })
      const dead = await queryLoad(cluster, 'm-1', { timeoutMs: 60_000 })
      assert.deepEqual([dead.from.length, dead.query.outcome], [7, 'complete'])
      assert.ok(dead.tookMs > 1_000 && dead.tookMs < 30_000, `${dead.tookMs} ms`)
    },
  )

  const lossy = 'on lossy links, relays deliver responses that would be lost, and each only once'
  it(lossy, async () => {
    let [direct, relayed, sent] = [0, 0, 0]
    await forEachSeed({ file: import.meta.url, test: lossy }, 6, {}, async (cluster) => {
      await cluster.start(12)
      await cluster.settle()
      respondToLoad(cluster)
      for (const from of cluster.names) {
        for (const to of cluster.names) if (from !== to) cluster.link(from, to, { lossRatio: 0.3 })
      }
      for (const requester of ['m-2', 'm-9']) {
        const without = await queryLoad(cluster, requester, { relayFactor: 0 })
        const withRelays = await queryLoad(cluster, requester, { relayFactor: 3 })
        for (const { from } of [without, withRelays]) assert.equal(new Set(from).size, from.length, 'no duplicates')
        direct += without.from.length
        relayed += withRelays.from.length
        sent += cluster.names.length
      }
    })
    assert.ok(direct < relayed, `${direct} responses without relays, ${relayed} with relays`)
    assert.ok(relayed > 0.85 * sent, `${relayed} of ${sent} with relays`)
  })

  itForEachSeed(
    'ends if its signal is aborted or its member is closed',
    { file: import.meta.url, seeds: 1 },
    async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      const control = new AbortController()
      const [one, two] = [
        cluster.member('m-1').serf.query('load'),
        cluster.member('m-1').serf.query('load', undefined, { signal: control.signal }),
      ]
      control.abort(new Error('enough'))
      await assert.rejects(two.collect(), /enough/)
      await cluster.finish(cluster.member('m-1').destroy())
      assert.equal(one.outcome, 'closed')
      const late = cluster.member('m-1').serf.query('load', undefined, { signal: new AbortController().signal })
      assert.deepEqual([late.outcome, await late.collect()], ['closed', []])
    },
  )
})
