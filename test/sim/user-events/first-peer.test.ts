// The user events that a member has sent before it meets its first peer.
// test/slow/sim/user-events/old-events.test.ts has the cases with larger clusters, restarts and partitions.
// docs/internals/decisions/0008-early-user-events.md describes three simpler designs, each of which fails a test here.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { MAX_TIMES } from '../../../src/serf/lamport/recent-times.ts'
import type { Cluster, CrashOptions } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 2 }
const withSnapshots = { ...setup, options: { snapshotPath: 'snapshot' } }

const FEW = 3
/** More events than a member stores. Peers then drop an event with the lowest Lamport time as too old. */
const MANY = MAX_TIMES + 100
/** Long enough for each member's periodic push/pull, which could bring an old event, or a new one again. */
const SYNCS_MS = 70_000
/** Long enough for gossip to deliver an event. */
const GOSSIP_MS = 5000

describe("a newcomer gets none of a lone member's old events, and both get each later event once", () => {
  itForEachSeed('if the newcomer dials', setup, async (cluster) => {
    await runAlone(cluster, FEW, { how: 'killed' })
    await checkMeeting(cluster, () => join(cluster, 'new', ['lone']))
  })

  for (const oldCount of [FEW, MANY]) {
    itForEachSeed(`if the lone member dials first, after ${oldCount} events`, setup, async (cluster) => {
      await runAlone(cluster, oldCount, { how: 'killed' })
      await checkMeeting(cluster, async () => {
        await cluster.until(() => cluster.member('lone').size === 2)
        await join(cluster, 'new', ['lone'])
      })
    })
  }

  // A dial to a machine that's down lasts 10 seconds. Depending on when the machine boots, it connects or times out.
  for (const bootMs of [0, 3000, 6000, 9000]) {
    const title = `if the newcomer joins while the lone member is dialing its machine, which boots after ${bootMs} ms`
    itForEachSeed(title, setup, async (cluster) => {
      await runAlone(cluster, FEW, { how: 'unplugged' })
      await cluster.run(bootMs)
      await checkMeeting(cluster, () => join(cluster, 'new', ['lone']))
    })
  }

  // docs/reference/errors.md recommends these two calls for running alone right away.
  itForEachSeed('if the newcomer calls join with no seeds, and then with its seeds', setup, async (cluster) => {
    await runAlone(cluster, FEW, { how: 'unplugged' })
    await checkMeeting(cluster, async () => {
      await join(cluster, 'new', [])
      await join(cluster, 'new', ['lone', 'new'])
    })
  })
})

describe('a member that joins a cluster with many events has its own earlier event delivered', () => {
  itForEachSeed('if it had started a cluster of its own', setup, async (cluster) => {
    await runAlone(cluster, MANY, { how: 'killed' })
    const events = received(cluster, 'lone')

    await cluster.restart('new', { joins: false })
    await join(cluster, 'new', [])
    await send(cluster, 'new', 'early')
    await join(cluster, 'new', ['lone'])
    await cluster.run(SYNCS_MS)

    assert.deepEqual(events, ['early'])
  })

  itForEachSeed('if it was cut off, and its seed reaches it while it is still dialing', setup, async (cluster) => {
    await startCutOff(cluster)
    const events = [received(cluster, 'running'), received(cluster, 'seed')]
    await send(cluster, 'new', 'early')

    // The partition drops this dial's first SYN, and TCP only sends the next one after a second.
    const joined = cluster.member('new').join([cluster.address('seed')])
    await cluster.run(100)
    cluster.heal()
    await join(cluster, 'seed', ['new'])
    await cluster.finish(joined)
    await cluster.run(SYNCS_MS)

    assert.deepEqual(events, [['early'], ['early']])
  })

  itForEachSeed('if it was cut off, and joins through a seed that has just restarted', setup, async (cluster) => {
    await startCutOff(cluster)
    const events = received(cluster, 'running')
    await send(cluster, 'new', 'early')
    await cluster.run(40_000)

    // The event is from before the seed's start. The seed gets it too, but that isn't a promise, so we don't check it.
    await cluster.leave('seed')
    await cluster.restart('seed')
    cluster.heal()
    await cluster.until(() => cluster.allSee('new', 'alive'))
    await cluster.run(GOSSIP_MS)

    assert.deepEqual(events, ['early'])
  })

  itForEachSeed('if a restarted member has joined it while both were searching', withSnapshots, async (cluster) => {
    await cluster.start(['running', 'restarted', 'new'])
    for (let count = 0; count < MANY; count++) await send(cluster, 'running', 'old')
    await cluster.run(SYNCS_MS)
    const events = received(cluster, 'running')
    cluster.partition([['running'], ['restarted', 'new']])
    for (const name of ['restarted', 'new']) cluster.crash(name, { how: 'unplugged' })

    await cluster.restart('new', { joins: false, disk: 'lost' })
    await send(cluster, 'new', 'early')
    const joined = cluster.member('new').join([cluster.address('restarted')])
    await cluster.run(200)
    // The snapshot has the cluster's Lamport time, and the address of `new`.
    await cluster.restart('restarted', { joins: false })
    await cluster.finish(joined)
    cluster.heal()
    await cluster.run(2 * SYNCS_MS)

    assert.deepEqual(events, ['early'])
  })
})

describe('after a restart of all members with snapshots', () => {
  itForEachSeed('each gets the startup events, and none warns events-missed', withSnapshots, async (cluster) => {
    const names = ['first', 'second']
    await cluster.start(names)
    for (let count = 0; count < FEW; count++) await send(cluster, 'first', 'old')
    await cluster.run(GOSSIP_MS)
    for (const name of names) cluster.crash(name)
    await cluster.run(60_000)

    const events: Record<string, string[]> = {}
    const warningCodes: string[] = []
    for (const name of names) {
      await cluster.restart(name, { joins: false })
      events[name] = received(cluster, name)
      cluster.member(name).on('warning', ({ code }) => warningCodes.push(code))
      await send(cluster, name, `from ${name}`)
      await join(cluster, name, names)
    }
    // A member only warns about a missing event after two more push/pull intervals.
    await cluster.run(3 * SYNCS_MS)

    assert.deepEqual(events, { first: ['from first', 'from second'], second: ['from second', 'from first'] })
    assert.ok(!warningCodes.includes('events-missed'), `warnings: ${warningCodes}`)
  })
})

/** Has `lone` start a cluster and send events, with `new` as a seed that isn't running. */
async function runAlone(cluster: Cluster, oldCount: number, absence: CrashOptions): Promise<void> {
  // Only `restart` can start a process that doesn't join.
  await cluster.start(['lone', 'new'])
  for (const name of cluster.names) cluster.crash(name, absence)
  await cluster.run(60_000)

  await cluster.restart('lone', { joins: false })
  await join(cluster, 'lone', ['lone', 'new'])
  await cluster.until(() => cluster.member('lone').isReady)
  for (let count = 0; count < oldCount; count++) await send(cluster, 'lone', 'old')
  await cluster.run(60_000)
}

/** Starts a cluster with `MANY` events. `new` can't reach its seed there, so it starts a cluster of its own. */
async function startCutOff(cluster: Cluster): Promise<void> {
  await cluster.start(['running', 'seed', 'new'])
  await cluster.leave('new')
  for (let count = 0; count < MANY; count++) await send(cluster, 'running', 'old')
  await cluster.run(SYNCS_MS)

  cluster.partition([['running', 'seed'], ['new']])
  await cluster.restart('new', { joins: false })
  await join(cluster, 'new', ['seed'])
  await cluster.until(() => cluster.member('new').isReady)
}

/** Starts `new`, and checks the events that both members send before and after `meet`. */
async function checkMeeting(cluster: Cluster, meet: () => Promise<void>): Promise<void> {
  await cluster.restart('new', { joins: false })
  const events = cluster.names.map((name) => received(cluster, name))

  for (const name of cluster.names) await send(cluster, name, `${name} before`)
  await meet()
  for (const name of cluster.names) await send(cluster, name, `${name} after`)
  await cluster.run(SYNCS_MS)

  for (const names of events) assert.deepEqual(names.sort(), ['lone after', 'lone before', 'new after', 'new before'])
}

/** Returns the names of the user events that a member emits from now on. */
function received(cluster: Cluster, name: string): string[] {
  const names: string[] = []
  cluster.member(name).on('user-event', (event) => names.push(event.name))
  return names
}

async function join(cluster: Cluster, name: string, seeds: readonly string[]): Promise<void> {
  await cluster.finish(cluster.member(name).join(seeds.map((seed) => cluster.address(seed))))
}

async function send(cluster: Cluster, sender: string, eventName: string): Promise<void> {
  await cluster.finish(cluster.member(sender).sendEvent(eventName))
}
