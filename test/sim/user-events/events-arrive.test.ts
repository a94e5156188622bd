// Each member emits every user event since its start, once (docs/reference/limits.md#user-events).
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 3, checked: 0 }

/** Returns the payloads of the events `changed` that each of these members emits from now on. */
function listen(cluster: Cluster, names: readonly string[]): unknown[][] {
  return names.map((name) => {
    const payloads: unknown[] = []
    cluster.member(name).onEvent('changed', (payload) => payloads.push(payload))
    return payloads
  })
}

async function send(cluster: Cluster, name: string, payloads: readonly string[]): Promise<void> {
  for (const payload of payloads) await cluster.finish(cluster.member(name).sendEvent('changed', payload))
}

describe('D-101: equal events', () => {
  itForEachSeed('of four members all reach one that was cut off', setup, async (cluster) => {
    await cluster.start(5)
    await cluster.run(5000)
    const heard = listen(cluster, cluster.names)
    const senders = cluster.names.slice(0, 4)

    cluster.partition([senders, ['m-5']])
    for (const name of senders) void cluster.member(name).sendEvent('changed', 'config')
    await cluster.run(2000)
    cluster.heal()
    await cluster.run(70_000)
    assert.deepEqual(heard, Array(5).fill(Array(4).fill('config')))
  })

  itForEachSeed('of two processes at one address are told apart, each with its own age', setup, async (cluster) => {
    await cluster.start(['a', 'b'])
    await cluster.run(3000)
    await send(cluster, 'a', ['config'])
    await cluster.run(5000)
    await cluster.start(['c'])
    await cluster.run(5000)

    // The next process starts a second cluster, so its event has the same Lamport time.
    cluster.crash('a')
    cluster.partition([['a'], ['b', 'c']])
    await cluster.restart('a', { joins: false })
    await cluster.finish(cluster.member('a').join([]))
    const joining = cluster.start(['d'])
    cluster.partition([
      ['a', 'd'],
      ['b', 'c'],
    ])
    await joining
    await cluster.run(3000)
    const heard = listen(cluster, ['a', 'b', 'c', 'd'])
    await send(cluster, 'a', ['config'])
    await cluster.run(3000)

    cluster.heal()
    await cluster.run(120_000)
    assert.deepEqual(heard, Array(4).fill(['config']))
  })
})

describe('both seeds restart, and send events right after join', () => {
  const numbered = (count: number, from: number) => Array.from({ length: count }, (_, index) => String(from + index))

  itForEachSeed('the others get them, although the cluster has had over 512', setup, async (cluster) => {
    const seeds = ['m-1', 'm-2']
    const join = (name: string) => cluster.member(name).join(seeds.map((seed) => cluster.address(seed)))
    await cluster.start(5)
    await cluster.finish(Promise.all(cluster.names.map(join)))
    await send(cluster, 'm-1', numbered(600, 0))
    await cluster.run(20_000)
    const heard = listen(cluster, cluster.names.slice(2))

    for (const name of seeds) cluster.crash(name)
    await cluster.run(10_000)
    for (const name of seeds) await cluster.restart(name, { joins: false })
    await cluster.finish(Promise.all(seeds.map(join)))
    await send(cluster, 'm-1', numbered(5, 600))
    await cluster.run(40_000)
    assert.deepEqual(heard, Array(3).fill(numbered(5, 600)))
  })
})

describe('the only seed restarts, and sends an event right after join', () => {
  // With 505 earlier events, the stores fill up just after the restart.
  for (const earlier of [505, 600]) {
    itForEachSeed(`the others get it once, after ${earlier} earlier ones`, setup, async (cluster) => {
      await cluster.start(3)
      const join = (name: string) => cluster.member(name).join([cluster.address('m-1')])
      await cluster.finish(Promise.all(cluster.names.map(join)))
      for (let count = 0; count < earlier; count++) await cluster.finish(cluster.member('m-2').sendEvent('other'))
      await cluster.run(10_000)
      const heard = listen(cluster, ['m-2', 'm-3'])

      await cluster.leave('m-1')
      await cluster.run(2000)
      await cluster.restart('m-1', { joins: false })
      await cluster.finish(join('m-1'))
      await send(cluster, 'm-1', ['deployed'])
      await cluster.run(1000)
      for (let count = 0; count < 20; count++) await cluster.finish(cluster.member('m-2').sendEvent('other'))
      await cluster.run(40_000)
      assert.deepEqual(heard, [['deployed'], ['deployed']])
    })
  }
})

describe('D-86: events without await', () => {
  const once = { ...setup, seeds: 1, transcript: 'off' } as const

  itForEachSeed('all of 2,000 arrive', once, async (cluster) => {
    await cluster.start(2)
    const [heard = []] = listen(cluster, ['m-2'])
    for (let key = 0; key < 2000; key++) void cluster.member('m-1').sendEvent('changed', key)
    await cluster.run(20_000)
    assert.deepEqual([heard.length, new Set(heard).size], [2000, 2000])
  })

  itForEachSeed('warn once one has waited for 5 seconds, and no sooner', once, async (cluster) => {
    await cluster.start(2)
    await cluster.run(3000)
    const member = cluster.member('m-1')
    const warnings: string[] = []
    member.on('warning', ({ code, message }) => warnings.push(`${code}: ${message}`))

    for (let key = 0; key < 2000; key++) void member.sendEvent('changed', key)
    await cluster.run(5000)
    assert.deepEqual(warnings, [])
    await cluster.run(100)
    assert.match(warnings.join(), /^events-late: a user event waited 50\d\d ms to be sent, and \d+ more are waiting/)
  })

  itForEachSeed('are refused beyond 16,384, and leave() says how many were still waiting', once, async (cluster) => {
    await cluster.start(2)
    const member = cluster.member('m-1')
    const warnings: string[] = []
    member.on('warning', ({ code, message }) => warnings.push(`${code}: ${message}`))
    const [sent = []] = listen(cluster, ['m-1'])
    const payload = 'x'.repeat(450)

    const sending = Array.from({ length: 17_000 }, () => member.sendEvent('changed', payload))
    await cluster.run(1000)
    const later = member.sendEvent('changed', payload)
    await cluster.finish(member.leave())

    // About 250 are sent at once.
    const accepted = (await Promise.all(sending)).filter(Boolean).length
    assert.ok(accepted > 16_384 && accepted < 16_700, `${accepted}`)
    assert.equal(await later, true)
    assert.equal(warnings.length, 3)
    assert.match(warnings[0] ?? '', /^queue-full: user event changed not sent: 16384 events/)
    assert.match(warnings[1] ?? '', /^events-late: /)
    assert.match(warnings[2] ?? '', new RegExp(`^events-unsent: ${accepted + 1 - sent.length} user event`))
  })
})

describe('two members have just started a cluster', () => {
  itForEachSeed('a short leave still sends the events that it holds', setup, async (cluster) => {
    await cluster.start(2)
    for (const name of cluster.names) cluster.crash(name)
    for (const name of ['m-1', 'm-2']) await cluster.restart(name, { joins: false })
    const seeds = cluster.names.map((name) => cluster.address(name))
    await cluster.finish(Promise.all(cluster.names.map((name) => cluster.member(name).join(seeds))))
    const heard = listen(cluster, cluster.names)

    void cluster.member('m-1').sendEvent('changed', 'config')
    assert.deepEqual(heard, [[], []])
    await cluster.finish(
      cluster
        .member('m-1')
        .leave({ timeoutMs: 600 })
        .catch(() => {}),
    )
    assert.deepEqual(heard, [['config'], ['config']])
  })
})
