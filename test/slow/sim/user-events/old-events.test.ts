// User events that were sent before a member started are not emitted there, and all later ones are.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { serfOf } from '../../../../src/membership/membership.ts'
import type { Cluster, SimMemberOptions } from '../../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

/** Longer than the push/pull interval, the pauses between two join rounds, and the timeouts of both. */
const LONG_MS = 180_000
/**
 * An event's age leaves out its time in transit. So if a peer gets an event in the millisecond before a restart, the
 * new process can take it for new (docs/reference/limits.md#user-events). We wait this long to avoid that.
 */
const TRANSIT_MS = 10
const SNAPSHOT = { snapshotPath: 'snapshot', internal: { reconnectIntervalMs: 0 } }

function scenario(title: string, options: SimMemberOptions, run: (cluster: Cluster) => Promise<void>): void {
  itForEachSeed(title, { file: import.meta.url, seeds: 5, options }, run)
}

/** Returns the names of the user events that a member emits from now on. */
function received(cluster: Cluster, name: string): string[] {
  const names: string[] = []
  cluster.member(name).on('user-event', (event) => names.push(event.name))
  return names
}

/** Restarts members at the same time. They join through `seeds`. Returns the events that each of them emits. */
async function restart(cluster: Cluster, names: readonly string[], seeds: readonly string[]): Promise<string[][]> {
  const addresses = seeds.map((seed) => cluster.member(seed).local.address)
  const started = names.map((name) => cluster.restart(name, { joins: false }))
  const events = names.map((name) => received(cluster, name))
  const joined = names.map((name) => cluster.member(name).join(addresses))
  await cluster.simulation.finish(Promise.all([...started, ...joined]))
  return events
}

/** Sends a user event, and returns as soon as these members have received it. They still gossip it then. */
async function sendTo(cluster: Cluster, members: readonly string[], name: string): Promise<void> {
  const events = members.map((member) => received(cluster, member))
  cluster.member('m-1').sendEvent(name)
  await cluster.until(() => events.every((names) => names.includes(name)), { everyMs: 1 })
}

/** Refuses all connections for half a second, so that a restarted member gets gossip before its first push/pull. */
function delayPushPulls(cluster: Cluster): void {
  for (const machine of cluster.simulation.network.machines) {
    machine.rejectsStreams = 'refused'
    cluster.at(cluster.now + 500, () => {
      machine.rejectsStreams = undefined
    })
  }
}

async function startWithEvent(cluster: Cluster, count: number): Promise<void> {
  await cluster.start(count)
  await cluster.settle()
  cluster.member('m-1').sendEvent('old')
  await cluster.run(2000)
}

describe('a member without a snapshot', () => {
  scenario('that has just joined, and is paused while another one joins, misses no event', {}, async (cluster) => {
    await cluster.start(4)
    await cluster.settle()
    await cluster.run(15_000)
    const names = received(cluster, 'm-3')
    const { now } = cluster
    for (let count = 0; count < 30; count++)
      cluster.at(now + 200 + 500 * count, () => void cluster.member('m-1').sendEvent(`event-${count}`))
    cluster.pause('m-3')
    await cluster.run(9000)
    await cluster.start(['new'])
    await cluster.run(now + 15_000 - cluster.now)
    cluster.resume('m-3')
    await cluster.run(LONG_MS)
    assert.equal(names.length, 30)
  })

  scenario('D-75: that restarts ignores old events, even if a peer contacts it first', {}, async (cluster) => {
    await startWithEvent(cluster, 4)
    cluster.crash('m-3')
    const started = cluster.restart('m-3', { joins: false })
    const names = received(cluster, 'm-3')
    await started
    await cluster.run(LONG_MS)
    assert.equal(cluster.member('m-3').size, 4)
    await cluster.simulation.finish(cluster.member('m-3').join([cluster.member('m-1').local.address]))
    cluster.member('m-2').sendEvent('new')
    await cluster.run(LONG_MS)
    assert.deepEqual(names, ['new'])
  })

  scenario('that starts at the same time as others emits an event sent right after the joins', {}, async (cluster) => {
    await cluster.start(3)
    const all = cluster.names
    const seeds = all.map((name) => cluster.member(name).local.address)
    for (const name of all) cluster.crash(name)
    await cluster.finish(Promise.all(all.map((name) => cluster.restart(name, { joins: false }))))
    const events = all.map((name) => received(cluster, name))
    await cluster.finish(Promise.all(all.map((name) => cluster.member(name).join(seeds))))
    await cluster.until(() => all.every((name) => cluster.member(name).members({ state: 'alive' }).length === 3), {
      everyMs: 0,
    })
    void cluster.member('m-1').sendEvent('new')
    await cluster.run(5000)
    assert.deepEqual(events, [['new'], ['new'], ['new']])
  })

  scenario('that restarts at once ignores an event that is still gossiped', {}, async (cluster) => {
    await cluster.start(8)
    await cluster.run(LONG_MS)
    await sendTo(cluster, cluster.names, 'old')
    await cluster.run(TRANSIT_MS)
    cluster.crash('m-3')
    const started = cluster.restart('m-3', { joins: false })
    const names = received(cluster, 'm-3')
    delayPushPulls(cluster)
    await started
    await cluster.run(LONG_MS)
    assert.equal(cluster.member('m-3').size, 8)
    assert.deepEqual(names, [])
  })

  scenario('that restarts ignores an event that is still gossiped while others join', {}, async (cluster) => {
    await cluster.start(12)
    await cluster.run(30_000)
    const all = cluster.names
    const joined = cluster.start(2)
    await cluster.run(300)
    await sendTo(cluster, all, 'old')
    // If m-3 joined through a member that the event has not reached, the event would be new for both.
    const hasReached = (name: string) => (serfOf(cluster.member(name))?.lamportTimes.events ?? 0) > 1
    await cluster.until(() => cluster.names.every(hasReached), { everyMs: 1 })
    await cluster.run(TRANSIT_MS)
    cluster.crash('m-3')
    const started = cluster.restart('m-3', { joins: false })
    const names = received(cluster, 'm-3')
    delayPushPulls(cluster)
    await cluster.simulation.finish(Promise.all([started, joined]))
    await cluster.run(LONG_MS)
    assert.deepEqual(names, [])
  })

  scenario('ignores old events if it first finds another one that has restarted', {}, async (cluster) => {
    await startWithEvent(cluster, 4)
    const seeds = ['m-2', 'm-3', 'm-1']
    for (const name of ['m-2', 'm-3']) cluster.crash(name)
    const events = await restart(cluster, ['m-2', 'm-3'], seeds)
    await cluster.run(LONG_MS)
    assert.deepEqual(events, [[], []])
  })

  scenario('ignores old events if it joins another new member, which then finds the cluster', {}, async (cluster) => {
    await startWithEvent(cluster, 3)
    for (let count = 0; count < 4; count++) cluster.member('m-1').sendEvent('old')
    await cluster.run(2000)
    const group = ['m-2', 'm-3']
    for (const name of group) cluster.crash(name)
    cluster.partition([['m-1'], group])
    await cluster.finish(Promise.all(group.map((name) => cluster.restart(name, { joins: false }))))
    const events = group.map((name) => received(cluster, name))
    const join = (name: string, seed: string) =>
      cluster.finish(cluster.member(name).join([cluster.member(seed).local.address]))
    await join('m-2', 'm-3')
    cluster.member('m-2').sendEvent('new')
    await cluster.run(1000)
    cluster.heal()
    await join('m-3', 'm-1')
    await cluster.run(LONG_MS)
    assert.equal(cluster.member('m-2').members({ state: 'alive' }).length, 3)
    assert.deepEqual(events, [['new'], ['new']])
  })

  for (const [peer, disk] of [
    ['a new peer', 'lost'],
    ['a peer with a snapshot', 'kept'],
  ] as const) {
    scenario(`ignores old events that ${peer} has fetched in the middle of a join`, SNAPSHOT, async (cluster) => {
      const join = (name: string, seed: string) => cluster.member(name).join([cluster.member(seed).local.address])
      await cluster.start(['seed', 'peer', 'new'])
      await cluster.run(LONG_MS)
      for (const name of ['peer', 'new']) await cluster.leave(name)
      cluster.member('seed').sendEvent('old')
      await cluster.run(LONG_MS)

      await cluster.restart('peer', { joins: false, disk })
      await cluster.restart('new', { joins: false, disk: 'lost' })
      const names = received(cluster, 'new')
      const hasFetched = (name: string) => serfOf(cluster.member(name))?.swim.awaitsList === true

      // The new member's first push/pull comes while the peer has no events yet.
      const contacted = join('new', 'peer')
      await cluster.until(() => hasFetched('new'), { everyMs: 0 })
      cluster.pause('new')

      // When it continues, the peer has the old event, but is still waiting for the seed's member list.
      const joined = join('peer', 'seed')
      await cluster.until(() => hasFetched('peer'), { everyMs: 0 })
      cluster.pause('seed')
      cluster.resume('new')
      await cluster.run(1000)
      cluster.resume('seed')
      await cluster.finish(Promise.all([joined, contacted]))

      cluster.member('seed').sendEvent('new')
      await cluster.run(LONG_MS)
      assert.deepEqual(names, ['new'])
    })
  }

  scenario('ignores old events if most members restart and send events at once', {}, async (cluster) => {
    await startWithEvent(cluster, 6)
    // The new events must not get the Lamport times of all old ones.
    for (let count = 0; count < 4; count++) cluster.member('m-1').sendEvent('old')
    await cluster.run(LONG_MS)
    const group = ['m-2', 'm-3', 'm-4', 'm-5', 'm-6']
    const seeds = [...group, 'm-1'].map((name) => cluster.member(name).local.address)
    for (const name of group) cluster.crash(name)
    await cluster.simulation.finish(Promise.all(group.map((name) => cluster.restart(name, { joins: false }))))
    const events = group.map((name) => received(cluster, name))
    const members = group.map((name) => cluster.member(name))
    for (const member of members) member.on('member-join', () => member.sendEvent('new', member.local.name))
    await cluster.simulation.finish(Promise.all(members.map((member) => member.join(seeds))))
    await cluster.run(LONG_MS)
    for (const names of events) assert.ok(!names.includes('old'))
  })

  scenario('emits exactly the events since its start if the seeds answer only later', {}, async (cluster) => {
    await startWithEvent(cluster, 3)
    cluster.crash('m-3')
    cluster.partition([['m-3'], ['m-1', 'm-2']])
    const [names] = await restart(cluster, ['m-3'], ['m-1', 'm-2'])
    await cluster.run(LONG_MS)
    cluster.member('m-1').sendEvent('before the join')
    await cluster.run(LONG_MS)
    cluster.heal()
    await cluster.settle({ withinMs: LONG_MS })
    cluster.member('m-1').sendEvent('new')
    await cluster.run(2000)
    assert.deepEqual(names, ['before the join', 'new'])
  })

  scenario('ignores old events if it reaches only another new member for over a minute', {}, async (cluster) => {
    await startWithEvent(cluster, 3)
    const group = ['m-2', 'm-3']
    for (const name of group) await cluster.leave(name)
    cluster.partition([['m-1'], group])
    const events = await restart(cluster, group, ['m-1', ...group])
    await cluster.run(70_000)
    assert.equal(cluster.member('m-2').size, 2)
    cluster.heal()
    await cluster.settle({ withinMs: LONG_MS })
    cluster.member('m-1').sendEvent('new')
    await cluster.run(60_000)
    assert.deepEqual(events, [['new'], ['new']])
  })

  scenario('emits the events since its start although their senders restart with it', {}, async (cluster) => {
    await startWithEvent(cluster, 3)
    for (let count = 0; count < 50; count++) cluster.member('m-1').sendEvent('old')
    await cluster.run(15_000)

    const seed = cluster.address('m-1')
    const due = new Map<string, string[]>()
    const emitted = new Map<string, string[]>()
    const restartAndSend = async (name: string, afterMs: number): Promise<void> => {
      await cluster.sleep(afterMs)
      await cluster.leave(name)
      await cluster.restart(name, { joins: false })
      due.set(name, [])
      emitted.set(name, received(cluster, name))
      await cluster.member(name).join([seed])
      for (let count = 0; count < 10; count++) {
        for (const names of due.values()) names.push(`${name} ${count}`)
        cluster.member(name).sendEvent(`${name} ${count}`)
        await cluster.sleep(200)
      }
    }
    // m-2 is back in time to get the old seed's event clock, while the others start again at 1.
    await cluster.finish(
      Promise.all([restartAndSend('m-2', 0), restartAndSend('m-1', 500), restartAndSend('m-3', 500)]),
    )
    await cluster.run(60_000)

    for (const [name, names] of emitted) {
      const missing = due.get(name)?.filter((event) => !names.includes(event))
      assert.deepEqual([missing, names.includes('old')], [[], false], name)
    }
  })
})

describe('a member that sends an event before it has found its cluster', () => {
  for (const [what, old, options] of [
    ['if the cluster has sent more events', 5, {}],
    ['if the cluster has sent none', 0, {}],
    ['if it has a snapshot', 5, SNAPSHOT],
  ] as const) {
    scenario(`has it delivered once to all others ${what}`, options, async (cluster) => {
      await cluster.start(4)
      await cluster.settle()
      for (let count = 0; count < old; count++) await cluster.finish(cluster.member('m-1').sendEvent('old'))
      // All members restart, so all of them ignore events with the Lamport times of the old ones.
      for (const name of cluster.names) {
        await cluster.leave(name)
        await cluster.restart(name)
        await cluster.settle()
      }
      const others = ['m-1', 'm-2', 'm-3']
      const seeds = others.map((name) => cluster.member(name).local.address)
      cluster.crash('m-4')
      cluster.partition([['m-4'], others])
      await cluster.restart('m-4', { joins: false })
      const events = cluster.names.map((name) => received(cluster, name))
      await cluster.finish(cluster.member('m-4').sendEvent('early'))
      assert.deepEqual(events, [[], [], [], ['early']])
      cluster.at(cluster.now + 14_000, () => cluster.heal())
      await cluster.finish(cluster.member('m-4').join(seeds), { withinMs: 60_000 })
      for (const ms of [10_000, LONG_MS]) {
        await cluster.run(ms)
        assert.deepEqual(events, [['early'], ['early'], ['early'], ['early']])
      }
      for (const name of others) assert.equal(cluster.member(name).stats().warnings['events-missed'], undefined)
    })
  }

  scenario('reaches the cluster, also if a member of the cluster contacts the sender first', {}, async (cluster) => {
    await cluster.start(3)
    await cluster.settle()
    for (const name of ['a', 'b', 'c']) await cluster.finish(cluster.member('m-1').sendEvent(name))
    // The others ignore events in push/pulls if their Lamport times are those of events before their own restart.
    for (const name of ['m-1', 'm-2']) {
      await cluster.leave(name)
      await cluster.restart(name)
      await cluster.settle()
    }
    await cluster.leave('m-3')
    await cluster.run(LONG_MS)
    const events = ['m-1', 'm-2'].map((name) => received(cluster, name))
    await cluster.restart('m-3', { joins: false })
    cluster.member('m-3').sendEvent('early')
    const join = (name: string, seed: string) => cluster.member(name).join([cluster.member(seed).local.address])
    const joined = join('m-3', 'm-1')
    cluster.pause('m-3')
    await cluster.run(1)
    const contacted = join('m-1', 'm-3')
    await cluster.run(100)
    cluster.resume('m-3')
    await cluster.finish(Promise.all([joined, contacted]))
    await cluster.run(LONG_MS)
    assert.deepEqual(events, [['early'], ['early']])
  })

  scenario('reaches the cluster if its seed is down, and a member of the cluster joins it', {}, async (cluster) => {
    await cluster.start(3)
    await cluster.settle()
    for (const name of ['a', 'b', 'c']) await cluster.finish(cluster.member('m-1').sendEvent(name))
    // After a restart, they ignore events in push/pulls that have the Lamport times of those three.
    for (const name of ['m-1', 'm-2']) {
      await cluster.leave(name)
      await cluster.restart(name)
      await cluster.settle()
    }
    const events = ['m-1', 'm-2'].map((name) => received(cluster, name))
    await cluster.leave('m-3')
    await cluster.restart('m-3', { joins: false })
    void cluster.member('m-3').sendEvent('early')
    void cluster.member('m-3').join(['10.0.9.9'])
    await cluster.finish(cluster.member('m-1').join([cluster.member('m-3').local.address]))
    for (const ms of [2000, LONG_MS]) {
      await cluster.run(ms)
      assert.deepEqual(events, [['early'], ['early']])
    }
  })

  scenario('does not reach a later member, if each of the two has started a cluster alone', {}, async (cluster) => {
    await cluster.start(2)
    for (const name of cluster.names) cluster.crash(name)
    await cluster.restart('m-1', { joins: false })
    await cluster.finish(cluster.member('m-1').join([]))
    void cluster.member('m-1').sendEvent('old')
    await cluster.run(60_000)

    await cluster.restart('m-2', { joins: false })
    const names = received(cluster, 'm-2')
    for (const seeds of [[], [cluster.address('m-1')]]) await cluster.finish(cluster.member('m-2').join(seeds))
    await cluster.run(LONG_MS)
    assert.deepEqual(names, [])
  })

  scenario(
    'does not send it to a member that starts later, even if that one has sent more events',
    {},
    async (cluster) => {
      await cluster.start(2)
      for (const name of cluster.names) cluster.crash(name)
      await cluster.restart('m-1', { joins: false })
      const first = received(cluster, 'm-1')
      cluster.member('m-1').sendEvent('old')
      await cluster.run(60_000)
      // The seed does not answer, so m-1 is still joining when m-2 contacts it.
      cluster.member('m-1').join(['10.0.9.9'])
      await cluster.restart('m-2', { joins: false })
      const second = received(cluster, 'm-2')
      for (const name of ['a', 'b', 'c']) cluster.member('m-2').sendEvent(name)
      await cluster.finish(cluster.member('m-2').join([cluster.member('m-1').local.address]))
      await cluster.run(LONG_MS)
      assert.deepEqual(
        [first.toSorted(), second],
        [
          ['a', 'b', 'c', 'old'],
          ['a', 'b', 'c'],
        ],
      )
    },
  )
})

describe('a member that has joined', () => {
  const ALL = ['m-1', 'm-2', 'm-3', 'm-4']
  const HALVES = [
    ['m-1', 'm-2'],
    ['m-3', 'm-4'],
  ]

  scenario('emits the first event of its cluster, even if it has never joined another one', {}, async (cluster) => {
    await cluster.start(1)
    const names = received(cluster, 'm-1')
    await cluster.start(1)
    cluster.member('m-2').sendEvent('first')
    await cluster.run(2000)
    assert.deepEqual(names, ['first'])
  })

  scenario('emits an event that it misses shortly after its join', {}, async (cluster) => {
    await cluster.start(5)
    await cluster.settle()
    await cluster.run(40_000)
    await cluster.start(['late'])
    await cluster.until(() => cluster.allSee('late', 'alive'), { withinMs: 30_000 })
    await cluster.run(5000)
    const names = received(cluster, 'late')
    cluster.partition([['late'], cluster.names.filter((name) => name !== 'late')])
    cluster.member('m-1').sendEvent('missed')
    await cluster.run(4000)
    cluster.heal()
    await cluster.run(LONG_MS)
    assert.deepEqual(names, ['missed'])
  })

  scenario(
    'emits an event that it misses, although some peers know a leaver that its seed does not',
    {},
    async (cluster) => {
      await cluster.start(['seed', 'sender', 'other', 'retired'])
      await cluster.run(3000)
      await cluster.leave('retired')
      await cluster.run(45_000)
      await cluster.leave('seed')
      await cluster.restart('seed')
      await cluster.run(5000)
      await cluster.start(['new'])
      await cluster.run(5000)

      const names = received(cluster, 'new')
      for (const peer of ['seed', 'sender', 'other']) cluster.cut('new', peer, { kind: 'packets' })
      cluster.member('sender').sendEvent('missed')
      await cluster.run(900)
      cluster.heal()
      await cluster.run(90_000)
      assert.deepEqual(names, ['missed'])
    },
  )

  scenario('emits an event that it misses while another member restarts', {}, async (cluster) => {
    await cluster.start(ALL)
    await cluster.settle()
    const names = received(cluster, 'm-3')
    await cluster.leave('m-4')
    cluster.partition([['m-3'], ['m-1', 'm-2', 'm-4']])
    await cluster.restart('m-4')
    await cluster.finish(cluster.member('m-4').sendEvent('missed'))
    await cluster.run(1000)
    cluster.heal()
    await cluster.run(LONG_MS)
    assert.deepEqual(names, ['missed'])
  })

  scenario('emits an event of a member whose clock is behind that of its seed', {}, async (cluster) => {
    await startWithEvent(cluster, 3)
    for (const name of ['m-2', 'm-3']) cluster.crash(name)
    await cluster.restart('m-2', { joins: false })
    for (let count = 0; count < 4; count++) cluster.member('m-2').sendEvent('early')
    const join = (name: string, seed: string) => cluster.member(name).join([cluster.member(seed).local.address])
    await cluster.restart('m-3', { joins: false })
    const names = received(cluster, 'm-3')
    await cluster.finish(join('m-2', 'm-1'))
    await cluster.finish(join('m-3', 'm-2'))
    cluster.member('m-1').sendEvent('new')
    await cluster.run(LONG_MS)
    assert.ok(names.includes('new'))
    assert.ok(!names.includes('old'))
  })

  scenario('emits an event although a join has just advanced the clock of its seed', {}, async (cluster) => {
    const join = (name: string, seed: string) => cluster.member(name).join([cluster.member(seed).local.address])
    const all = ['seed', 'sender', 'loner', 'first-seed', 'new']
    await cluster.start(all)
    for (const name of all) cluster.crash(name)
    for (const name of all) await cluster.restart(name, { joins: false })
    const names = received(cluster, 'new')
    await cluster.finish(join('sender', 'seed'))
    await cluster.run(LONG_MS)

    // The loner's first seed crashes during the join. So it can't gossip its event, and the sender's clock stays behind.
    join('loner', 'first-seed').catch(() => {})
    await cluster.until(() => serfOf(cluster.member('loner'))?.swim.awaitsList === true, { everyMs: 0 })
    cluster.crash('first-seed')
    await cluster.run(50)
    await cluster.finish(cluster.member('loner').sendEvent('first'))
    await cluster.finish(join('loner', 'seed'))
    cluster.crash('loner')
    await cluster.finish(join('new', 'seed'))

    cluster.member('sender').sendEvent('new')
    await cluster.run(LONG_MS)
    assert.deepEqual(names, ['first', 'new'])
  })

  scenario('warns if an event that it sent while it was cut off has reached no other one', {}, async (cluster) => {
    await cluster.start(ALL)
    await cluster.settle()
    await cluster.run(70_000)
    const names = received(cluster, 'm-1')
    cluster.partition([['m-4'], ['m-1', 'm-2', 'm-3']])
    await cluster.run(1000)
    cluster.member('m-4').sendEvent('lost')
    for (let count = 0; count < 1000; count++) {
      cluster.at(cluster.now + 7 * count, () => void cluster.member('m-1').sendEvent(`event-${count}`))
    }
    await cluster.run(8000)
    cluster.heal()
    await cluster.run(LONG_MS)
    assert.ok(!names.includes('lost'))
    assert.equal(cluster.member('m-4').stats().warnings['events-unsent'], 1)
    assert.equal(cluster.member('m-1').stats().warnings['events-unsent'], undefined)
  })

  scenario('emits the first event of its cluster after a partition', {}, async (cluster) => {
    await cluster.start(ALL)
    await cluster.settle()
    const events = ['m-1', 'm-2'].map((name) => received(cluster, name))
    cluster.partition(HALVES)
    cluster.member('m-3').sendEvent('first')
    await cluster.run(LONG_MS)
    assert.deepEqual(events, [[], []])
    cluster.heal()
    await cluster.run(LONG_MS)
    assert.deepEqual(events, [['first'], ['first']])
  })

  scenario('emits the events of the other half if the cluster was split from the start', {}, async (cluster) => {
    await cluster.start(ALL)
    await cluster.settle()
    for (const name of ALL) cluster.crash(name)
    cluster.partition(HALVES)
    const events = await restart(cluster, ALL, ALL)
    cluster.member('m-3').sendEvent('first')
    await cluster.run(LONG_MS)
    assert.deepEqual(events, [[], [], ['first'], ['first']])
    cluster.heal()
    await cluster.settle({ withinMs: 2 * LONG_MS })
    await cluster.run(60_000)
    assert.deepEqual(events, [['first'], ['first'], ['first'], ['first']])
  })
})

describe('a member with a snapshot', () => {
  for (const how of ['crash', 'leave'] as const) {
    const what = how === 'leave' ? 'left' : 'crashed'
    scenario(
      `D-75: that has ${what} and restarts emits exactly the events it has missed, although all peers send all of them`,
      SNAPSHOT,
      async (cluster) => {
        await cluster.start(5)
        await cluster.settle()
        await cluster.run(1000)
        // The first event of the cluster is sent while m-3 is down.
        for (const missed of ['first', 'second']) {
          await cluster[how]('m-3')
          cluster.member('m-1').sendEvent(missed)
          await cluster.run(5000)
          const [names] = await restart(cluster, ['m-3'], ['m-1', 'm-2', 'm-4', 'm-5'])
          cluster.member('m-1').sendEvent(`after ${missed}`)
          await cluster.run(LONG_MS)
          assert.deepEqual(names, [missed, `after ${missed}`])
        }
      },
    )
  }

  scenario('that crashes in a listener emits the same event once more, and then no more', SNAPSHOT, async (cluster) => {
    await cluster.start(3)
    await cluster.settle()
    let crashes = 0
    const listen = (): void =>
      void cluster.member('m-3').on('user-event', ({ name }) => {
        if (name !== 'poison') return
        crashes++
        cluster.crash('m-3')
      })
    listen()
    cluster.member('m-1').sendEvent('harmless')
    await cluster.run(1000)
    cluster.member('m-1').sendEvent('poison')
    await cluster.until(() => crashes === 1)
    for (let count = 0; count < 3; count++) {
      cluster.restart('m-3').catch(() => {})
      listen()
      await cluster.run(LONG_MS)
    }
    assert.equal(crashes, 2)
    assert.equal(cluster.member('m-3').status, 'running')
  })

  scenario('emits missed events even if the process before has found no other member', SNAPSHOT, async (cluster) => {
    await startWithEvent(cluster, 3)
    cluster.crash('m-3')
    cluster.member('m-1').sendEvent('missed')
    cluster.partition([['m-3'], ['m-1', 'm-2']])
    await cluster.restart('m-3', { joins: false })
    await cluster.run(5000)
    cluster.crash('m-3')
    cluster.heal()
    const [names] = await restart(cluster, ['m-3'], [])
    await cluster.run(5000)
    assert.deepEqual(names, ['missed'])
  })

  scenario('ignores events that are older than its first start, also after a restart', SNAPSHOT, async (cluster) => {
    await startWithEvent(cluster, 3)
    cluster.crash('m-3')
    cluster.partition([['m-3'], ['m-1', 'm-2']])
    await cluster.restart('m-3', { joins: false, disk: 'lost' })
    // It leaves without having joined.
    await cluster.leave('m-3')
    await cluster.run(LONG_MS)
    cluster.heal()
    for (let count = 0; count < 2; count++) {
      const [names] = await restart(cluster, ['m-3'], ['m-1'])
      await cluster.run(1000)
      assert.deepEqual(names, [])
      cluster.crash('m-3')
    }
  })
})
