// All traffic is encrypted. An attacker without the key records the push/pulls. Later it sends the requests again, or
// takes a seed's address and responds with the recorded responses. docs/deployment/security.md says what may happen.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster, type SimMemberOptions } from '../../../../src/sim/cluster.ts'
import { Attacker, addressOf } from '../../../support/sim/attacker.ts'
import { type Recording, record } from '../../../support/sim/recording.ts'
import { seeds } from '../../../support/sim/seeds.ts'

type Direction = 'requests' | 'responses'

const [SEED = 1] = seeds(1)
const NAMES = ['m-1', 'm-2', 'm-3']
const SETUP = { secretKey: new Uint8Array(32).fill(1), label: 'blue' }
const WITH_SNAPSHOTS = { ...SETUP, snapshotPath: 'snapshot' }

for (const direction of ['requests', 'responses'] as const) {
  describe(`the recorded push/pull ${direction} of an encrypted cluster`, () => {
    it('cause no user event in the running cluster', async () => {
      const { cluster, recording } = await startWithEvent(SETUP)
      const recorded = await recordPushPulls(cluster, recording, direction)

      assert.deepEqual(await eventsAfterReplay(cluster, recorded, 'm-1'), [])
      await cluster.close()
    })

    for (const [outcome, first, next, isRepeated] of [
      ['repeat a user event after a restart of all members with the same key and label', SETUP, SETUP, true],
      ['cause no user event after a restart with snapshots', WITH_SNAPSHOTS, WITH_SNAPSHOTS, false],
      ['cause no user event after a restart with a new key', SETUP, { ...SETUP, secretKey: new Uint8Array(32) }, false],
      ['cause no user event after a restart with another label', SETUP, { ...SETUP, label: 'green' }, false],
    ] as const) {
      it(outcome, async () => {
        const options: SimMemberOptions = { ...first }
        const { cluster, recording } = await startWithEvent(options)
        const recorded = await recordPushPulls(cluster, recording, direction)

        Object.assign(options, next)
        for (const name of NAMES) cluster.crash(name)
        for (const name of NAMES) await cluster.restart(name)

        const events = await eventsAfterReplay(cluster, recorded, 'm-1')
        assert.equal(events.includes('m-1 user-event'), isRepeated)
        await cluster.close()
      })
    }

    it('repeat a user event after a restart with snapshots, at a member that had missed it', async () => {
      const cluster = new Cluster({ seed: SEED, options: WITH_SNAPSHOTS })
      const recording = record(cluster)
      await cluster.start(NAMES)
      await cluster.run(2000)
      cluster.crash('m-3')
      await cluster.finish(cluster.member('m-1').sendEvent('deploy'))
      await cluster.run(2000)
      const recorded = await recordPushPulls(cluster, recording, direction)

      for (const name of ['m-1', 'm-2']) cluster.crash(name)
      for (const name of NAMES) await cluster.restart(name)

      assert.ok((await eventsAfterReplay(cluster, recorded, 'm-3')).includes('m-3 user-event'))
      await cluster.close()
    })

    it('cause no user event after the members have restarted one by one', async () => {
      const { cluster, recording } = await startWithEvent(SETUP)
      const recorded = await recordPushPulls(cluster, recording, direction)
      for (const name of NAMES) await restart(cluster, name)

      assert.deepEqual(await eventsAfterReplay(cluster, recorded, 'm-1'), [])
      await cluster.close()
    })

    it('D-75: cause no user event at a new member, although its peers no longer store that event', async () => {
      const { cluster, recording } = await startWithEvent(SETUP)
      const recorded = await recordPushPulls(cluster, recording, direction)
      for (let count = 0; count < 600; count++) void cluster.member('m-1').sendEvent('later', count)
      await cluster.run(20_000)
      await cluster.start(['m-4'])

      assert.deepEqual(await eventsAfterReplay(cluster, recorded, 'm-4'), [])
      await cluster.close()
    })

    it("cause no user event if they're from after the member's start, and its seed knew the event", async () => {
      const { cluster, recording } = await startWithEvent(SETUP)
      await restart(cluster, 'm-1')
      const recorded = await recordPushPulls(cluster, recording, direction)

      assert.deepEqual(await eventsAfterReplay(cluster, recorded, 'm-1'), [])
      await cluster.close()
    })

    it("don't repeat the leave of a member that has rejoined", async () => {
      const { cluster, recording } = await startWithEvent(SETUP)
      await cluster.leave('m-3')
      const recorded = await recordPushPulls(cluster, recording, direction)
      await cluster.restart('m-3')

      assert.deepEqual(await eventsAfterReplay(cluster, recorded, 'm-1'), [])
      assert.ok(cluster.allSee('m-3', 'alive'))
      await cluster.close()
    })

    for (const target of ['m-1', 'm-4']) {
      it(`don't keep a crashed member listed at ${target === 'm-4' ? 'a new member' : 'its peer'}`, async () => {
        const { cluster, recording } = await startWithEvent(SETUP)
        const recorded = await recordPushPulls(cluster, recording, direction)
        cluster.crash('m-3')
        await cluster.start(['m-4'])

        await eventsAfterReplay(cluster, recorded, target)
        assert.match(cluster.member(target).member('m-3')?.state ?? 'unknown', /^(dead|unknown)$/)
        await cluster.close()
      })
    }
  })
}

/** Starts the members, and lets m-1 send a user event. Each member reads `options` when it starts. */
async function startWithEvent(options: SimMemberOptions): Promise<{ cluster: Cluster; recording: Recording }> {
  const cluster = new Cluster({ seed: SEED, options: () => options })
  const recording = record(cluster)
  await cluster.start(NAMES)
  await cluster.finish(cluster.member('m-1').sendEvent('deploy'))
  await cluster.run(2000)
  return { cluster, recording }
}

async function restart(cluster: Cluster, name: string): Promise<void> {
  cluster.crash(name)
  await cluster.restart(name)
  await cluster.settle()
}

interface Recorded {
  readonly direction: Direction
  readonly messages: readonly Uint8Array[]
}

/** Lets m-1 and m-2 each start a push/pull with the other. Returns what was sent over TCP in one direction. */
async function recordPushPulls(cluster: Cluster, { sides }: Recording, direction: Direction): Promise<Recorded> {
  const before = sides.length
  await cluster.finish(cluster.member('m-1').join([cluster.address('m-2')]))
  await cluster.finish(cluster.member('m-2').join([cluster.address('m-1')]))

  const wantedRole = direction === 'requests' ? 'dialler' : 'listener'
  const wanted = sides.slice(before).filter(({ role, writes }) => role === wantedRole && writes.length > 0)
  assert.ok(wanted.length >= 2)
  return { direction, messages: wanted.map(({ writes }) => Buffer.concat(writes)) }
}

/** Replays the messages to one member. Returns the user events and member events that follow, with their observers. */
async function eventsAfterReplay(cluster: Cluster, recorded: Recorded, target: string): Promise<string[]> {
  // An old event looks new only if the member has been running for longer than the recorded age.
  await cluster.run(20_000)
  const before = cluster.events.length

  let response: Uint8Array
  const attacker = await Attacker.start(cluster, { respond: () => response })
  for (const message of recorded.messages) {
    if (recorded.direction === 'requests') {
      attacker.dial(addressOf(cluster, target)).write(message)
    } else {
      response = message
      await cluster.finish(cluster.member(target).join([attacker.address.key]))
    }
    await cluster.run(1000)
  }
  await cluster.run(15_000)

  const events = cluster.events.slice(before).filter(({ type }) => /^(user-event|member-)/.test(type))
  return events.map(({ observer, type }) => `${observer} ${type}`)
}
