// Local pauses: the process was stopped, or its event loop was blocked. Afterwards its timers are late, and its socket
// holds unread packets. The member must not suspect others because of its own pause.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const PAUSED = 'm-3'
const PAUSES_MS = [2_000, 5_000, 20_000, 30_000]

/**
 * Returns the suspicions and deaths since `fromMs` as text. Those that other members report about PAUSED are correct,
 * and left out.
 */
function falseReports(cluster: Cluster, fromMs: number): string[] {
  return cluster.events
    .filter(({ atMs, type, about, observer }) => {
      const isReport = type === 'member-suspect' || type === 'member-dead'
      return atMs >= fromMs && isReport && (about !== PAUSED || observer === PAUSED)
    })
    .map(({ observer, type, about }) => `${observer}: ${type} ${about}`)
}

/**
 * Runs until PAUSED has just sent a ping, which is a packet without a received one before it. If it is paused now, the
 * ack arrives during the pause.
 */
async function untilPing(cluster: Cluster): Promise<void> {
  const { traffic } = cluster.host(PAUSED).machine
  let sent = traffic.sent.packets
  let received = traffic.delivered.packets
  let hasPinged = false
  const isPing = (): boolean => {
    hasPinged ||= traffic.sent.packets - sent > traffic.delivered.packets - received
    sent = traffic.sent.packets
    received = traffic.delivered.packets
    return hasPinged
  }
  await cluster.until(isPing, { everyMs: 0, what: `${PAUSED} sends a ping` })
}

async function startIdle(cluster: Cluster, members: number): Promise<void> {
  await cluster.start(members)
  await cluster.settle({ withinMs: 180_000 })
  await cluster.run(15_000) // until no broadcast is pending
  assert.deepEqual(falseReports(cluster, 0), [])
}

describe('a member that is paused during a probe', () => {
  for (const [members, seeds] of [
    [5, 5],
    [20, 1],
  ] as const) {
    for (const pauseMs of PAUSES_MS) {
      itForEachSeed(
        `for ${pauseMs / 1_000} s in a cluster of ${members} suspects no member afterwards, and all agree again`,
        { file: import.meta.url, seeds },
        async (cluster) => {
          await startIdle(cluster, members)
          await untilPing(cluster)
          const { now } = cluster
          cluster.pause(PAUSED)
          await cluster.run(pauseMs)
          cluster.resume(PAUSED)
          await cluster.run(20_000)
          assert.deepEqual(falseReports(cluster, now), [])
          await cluster.settle({ withinMs: 60_000 })
          await cluster.run(10_000)
          assert.deepEqual(falseReports(cluster, now), [])
          assert.equal(cluster.member(PAUSED).stats().warnings['local-pause'], 1)
          assert.equal(cluster.member(PAUSED).stats().health, 0, 'its health score has recovered')
        },
      )
    }
  }
})

describe('a member that is paused while others are suspect or dead', () => {
  itForEachSeed(
    'does not declare a member dead that has refuted during the pause',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await startIdle(cluster, 5)
      cluster.pause('m-5')
      const isSuspect = (): boolean => cluster.member(PAUSED).member('m-5')?.state === 'suspect'
      await cluster.until(isSuspect, { what: `${PAUSED} suspects m-5` })
      cluster.resume('m-5')
      cluster.pause(PAUSED)
      await cluster.run(30_000)
      const { now } = cluster
      cluster.resume(PAUSED)
      await cluster.run(20_000)
      await cluster.settle({ withinMs: 60_000 })
      assert.deepEqual(falseReports(cluster, now), [])
    },
  )

  itForEachSeed(
    'detects the members that crashed during the pause, and suspects no others',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await startIdle(cluster, 5)
      await untilPing(cluster)
      cluster.pause(PAUSED)
      cluster.crash('m-5')
      await cluster.run(5_000)
      cluster.resume(PAUSED)
      const isDead = (): boolean => cluster.member(PAUSED).member('m-5')?.state === 'dead'
      await cluster.until(isDead, { what: `${PAUSED} considers m-5 dead` })
      await cluster.settle({ withinMs: 60_000 })
      const wrong = falseReports(cluster, 0).filter((report) => !report.endsWith(' m-5'))
      assert.deepEqual(wrong, [])
    },
  )
})

describe('setTags() while all members are paused, as on a suspended machine', () => {
  itForEachSeed(
    'succeeds afterwards, because the pause does not count towards the timeout',
    { file: import.meta.url, seeds: 3 },
    async (cluster) => {
      await startIdle(cluster, 5)
      const names = Array.from({ length: 5 }, (_, at) => `m-${at + 1}`)
      const changed = cluster.member(PAUSED).setTags({ role: 'log' })
      for (const member of names) cluster.pause(member)
      await cluster.run(5_500) // the timeout is 5 s
      for (const member of names) cluster.resume(member)
      await cluster.simulation.finish(changed)
    },
  )
})

describe('a user event that a member sends right after a pause', () => {
  it('reaches a member that has joined meanwhile', async () => {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(5)
    await cluster.settle()
    await cluster.run(70_000)
    cluster.pause('m-5')
    for (let count = 0; count < 5; count++) {
      await cluster.run(500)
      void cluster.member('m-1').sendEvent(`other ${count}`)
    }
    await cluster.start(['new'])
    await cluster.run(3000)
    const names: string[] = []
    cluster.member('new').on('user-event', ({ name }) => names.push(name))
    cluster.resume('m-5')
    void cluster.member('m-5').sendEvent('important')
    await cluster.run(200_000)
    assert.deepEqual(names, ['important'])
    await cluster.close()
  })
})

describe('a query that is cancelled right after a pause', () => {
  itForEachSeed("doesn't hide the pause", { file: import.meta.url, seeds: 1 }, async (cluster) => {
    await startIdle(cluster, 3)
    // With such a short timeout, the timer that the pause makes late is the query's.
    const query = cluster.member(PAUSED).serf.query('load', '', { timeoutMs: 1 })
    cluster.pause(PAUSED)
    await cluster.run(3_000)
    cluster.resume(PAUSED)
    query.cancel()
    await cluster.run(1_000)
    assert.equal(cluster.member(PAUSED).stats().warnings['local-pause'], 1)
  })
})

describe('a member that is paused again and again', () => {
  itForEachSeed(
    'suspects no member, even if the pauses follow each other at once',
    { file: import.meta.url, seeds: 5 },
    async (cluster) => {
      await startIdle(cluster, 5)
      const { now } = cluster
      const random = cluster.simulation.random('pauses')
      for (let count = 0; count < 30; count++) {
        await untilPing(cluster)
        cluster.pause(PAUSED)
        await cluster.run(random.below(3_000))
        cluster.resume(PAUSED)
        await cluster.run(random.below(3)) // 0 to 2 ms between the pauses
      }
      await cluster.run(20_000)
      await cluster.settle({ withinMs: 60_000 })
      assert.deepEqual(falseReports(cluster, now), [])
    },
  )
})
