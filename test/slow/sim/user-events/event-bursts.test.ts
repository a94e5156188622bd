// Bursts of user events: the sender limits its rate, so that each member emits all of them.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { serfOf } from '../../../../src/membership/membership.ts'
import { Cluster, type ClusterOptions } from '../../../../src/sim/cluster.ts'

/** Starts members with the profile `local`, which is the fastest. Returns how many user events each of them emits. */
async function start(members: number, options: Partial<ClusterOptions> = {}) {
  const cluster = new Cluster({ seed: 1, transcript: 'off', options: { profile: 'local' }, ...options })
  await cluster.start(members)
  await cluster.settle()
  const counts = new Map(cluster.names.map((name) => [name, 0]))
  for (const name of cluster.names) {
    cluster.member(name).on('user-event', () => counts.set(name, (counts.get(name) ?? 0) + 1))
  }
  return { cluster, counts, sender: cluster.member('m-1') }
}

describe('a member that was paused', () => {
  it('D-87: soon receives the events that it has missed', async () => {
    for (const seed of [1, 2, 3, 4, 5]) {
      const { cluster, counts, sender } = await start(4, { seed, options: {} })
      cluster.pause('m-3')
      await cluster.until(() => cluster.allSee('m-3', 'dead'))
      void sender.sendEvent('missed')
      await cluster.run(5000)
      cluster.resume('m-3')
      await cluster.run(3000)
      assert.equal(counts.get('m-3'), 1)
      await cluster.close()
    }
  })
})

describe('two user events in a row', () => {
  it('D-103: arrive in the order in which they were sent', async () => {
    const { cluster, sender } = await start(5, { options: {} })
    const settings = cluster.names.map((name) => {
      const flags = new Map<string, string>()
      cluster.member(name).onEvent('flag', ({ flag, value }) => flags.set(flag, value))
      return flags
    })
    for (let flag = 0; flag < 20; flag++) {
      void sender.sendEvent('flag', { flag, value: 'on' })
      void sender.sendEvent('flag', { flag, value: 'off' })
      await cluster.run(2000)
    }
    for (const flags of settings) assert.deepEqual([...flags.values()], new Array(20).fill('off'))
    await cluster.close()
  })
})

describe('a burst of user events', () => {
  it('D-86: reaches all members: about 250 events are sent at once, and the others wait', async () => {
    const { cluster, counts, sender } = await start(4)
    let sent = 0
    const send = () => {
      void sender.sendEvent('invalidate', String(sent))
      sent++
    }
    const waiting = () => sent - (counts.get('m-1') ?? 0)
    while (waiting() < 1000) send()
    assert.ok(sent > 1250 && sent < 1260, `${sent}`)
    assert.equal(serfOf(sender)?.queues.events, sent)
    await cluster.until(() => [...counts.values()].every((count) => count === sent), { withinMs: 60_000 })
    await cluster.close()
  })

  it('D-87: reaches nearly all members although gossip misses many: push/pulls come earlier', async () => {
    const options = { profile: 'local', internal: { retransmitMult: 1 } } as const
    const { cluster, counts, sender } = await start(10, { options, lossRatio: 0.05 })
    const sending = async () => {
      // More than the 512 events after which a missed one is too old.
      for (let sent = 0; sent < 1500; sent++) await sender.sendEvent('invalidate', String(sent))
    }
    await cluster.finish(sending(), { withinMs: 14_000 })
    await cluster.run(40_000)
    const missing = [...counts.values()].reduce((sum, count) => sum + 1500 - count, 0)
    // Gossip alone misses about 1,000.
    assert.ok(missing < 10, `${missing}`)
    await cluster.close()
  })

  it('D-92: reaches all members by gossip alone if it needs several rounds', async () => {
    const { cluster, counts, sender } = await start(3)
    for (let sent = 0; sent < 1000; sent++) void sender.sendEvent('invalidate', String(sent).padEnd(450))
    await cluster.run(15_000)
    assert.deepEqual([...counts.values()], [1000, 1000, 1000])
    await cluster.close()
  })

  it('of several members at once reaches all members', async () => {
    const { cluster, counts } = await start(5)
    const sending = cluster.names.map(async (name) => {
      for (let sent = 0; sent < 200; sent++) await cluster.member(name).sendEvent(name, String(sent))
    })
    await cluster.finish(Promise.all(sending), { withinMs: 60_000 })
    await cluster.until(() => [...counts.values()].every((count) => count === 1000), { withinMs: 60_000 })
    await cluster.close()
  })
})

describe('user events that wait', () => {
  it('are sent before a member leaves', async () => {
    const { cluster, counts, sender } = await start(3)
    const warnings: string[] = []
    sender.on('warning', ({ code }) => warnings.push(code))
    for (let sent = 0; sent < 300; sent++) void sender.sendEvent('invalidate', String(sent))
    assert.ok((counts.get('m-1') ?? 0) < 300)
    await cluster.leave('m-1')
    assert.deepEqual([[...counts.values()], warnings], [[300, 300, 300], []])
    assert.ok(cluster.allSee('m-1', 'left'))
    await cluster.close()
  })

  it('are sent by gossip alone during the leave, which takes few packets', async () => {
    const { cluster, counts, sender } = await start(10)
    for (let sent = 0; sent < 1000; sent++) void sender.sendEvent('invalidate', String(sent))
    const { sent } = cluster.host('m-1').machine.traffic
    const before = sent.packets
    await cluster.leave('m-1')
    assert.ok(sent.packets - before < 1000, `${sent.packets - before} packets`)
    assert.ok([...counts.values()].every((count) => count === 1000))
    await cluster.close()
  })

  it('do not extend the leave if they are sent during it, and are reported', async () => {
    const { cluster, sender } = await start(3)
    const warnings: string[] = []
    sender.on('warning', ({ code }) => warnings.push(code))
    const before = cluster.now
    const left = sender.leave()
    while (sender.status !== 'closed') {
      for (let sent = 0; sent < 100; sent++) void sender.sendEvent('invalidate', String(sent))
      await cluster.run(50)
    }
    await left
    assert.ok(cluster.now - before < 3000, `${cluster.now - before} ms`)
    assert.ok(warnings.includes('events-unsent'))
    await cluster.close()
  })

  it('resolve and are reported if the instance closes first', async () => {
    const { cluster, counts, sender } = await start(3)
    const events: string[] = []
    sender.on('warning', ({ code, message }) => events.push(`${code}: ${message}`))
    sender.on('closed', ({ type }) => events.push(type))
    const sent = Array.from({ length: 300 }, (_, index) => sender.sendEvent('invalidate', String(index)))
    const unsent = 300 - (counts.get('m-1') ?? 0)
    await cluster.finish(sender.destroy())
    await Promise.all(sent)
    const message = `${unsent} user event(s) weren't sent, because this Membership closed first. Await sendEvent() before you close it`
    assert.deepEqual(events, [`events-unsent: ${message}`, 'closed'])
    await cluster.close()
  })
})

it('all members emit both of two equal events that two members send at the same moment', async () => {
  const { cluster, counts } = await start(5)
  for (const name of ['m-1', 'm-2']) void cluster.member(name).sendEvent('changed', 'user:42')
  await cluster.run(5000)
  assert.deepEqual([...counts.values()], [2, 2, 2, 2, 2])
  await cluster.close()
})
