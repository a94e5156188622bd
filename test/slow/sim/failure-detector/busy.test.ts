// Processes that always have other work, so each turn of their event loops takes long. The others consider them alive,
// so they must do the work of a member.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Host } from '../../../../src/driver/host.ts'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

const NAMES = ['m-1', 'm-2', 'm-3', 'm-4', 'm-5']
const KEYS = Array.from({ length: 50 }, (_, number) => `job-${number}`)

/** Returns the members that others have reported as suspect or dead. */
function suspected({ events }: Cluster): string[] {
  const reports = events.filter(({ type }) => type === 'member-suspect' || type === 'member-dead')
  return [...new Set(reports.map(({ about }) => about))]
}

for (const turnMs of [60, 300, 700]) {
  describe(`a cluster with turns of ${turnMs} ms`, () => {
    const test = (name: string, run: (cluster: Cluster) => Promise<void>): void => {
      itForEachSeed(`${name}, with turns of ${turnMs} ms`, { file: import.meta.url, seeds: 3 }, async (cluster) => {
        await cluster.start(NAMES.length)
        await cluster.settle({ withinMs: 60_000 })
        for (const name of NAMES) cluster.busy(name, turnMs)
        await cluster.run(5_000)
        await run(cluster)
      })
    }

    test('each job has one owner', async (cluster) => {
      for (let seconds = 0; seconds < 30; seconds++) {
        await cluster.run(1_000)
        const owners = KEYS.map((key) => NAMES.filter((name) => cluster.member(name).isOwner(key)).length)
        assert.ok(owners.every((count) => count === 1))
      }
    })

    test('the failure of a machine is noticed, and no other member is suspected', async (cluster) => {
      cluster.crash('m-5', { how: 'unplugged' })
      await cluster.until(() => cluster.allSee('m-5', 'dead'), { withinMs: 20_000, what: 'all see the failure' })
      assert.deepEqual(suspected(cluster), ['m-5'])
    })

    test('a member that is stopped for 10 s suspects no other', async (cluster) => {
      cluster.pause('m-1')
      await cluster.run(10_000)
      cluster.resume('m-1')
      await cluster.run(20_000)
      await cluster.settle({ withinMs: 60_000 })
      assert.deepEqual(suspected(cluster), ['m-1'])
    })

    test('all user events arrive', async (cluster) => {
      const received = new Set<string>()
      cluster.member('m-5').on('user-event', ({ payload }) => received.add(payload))
      for (let count = 0; count < 100; count++) {
        cluster.member('m-1').sendEvent('changed', `${count}`)
        await cluster.run(100)
      }
      await cluster.run(10_000)
      assert.equal(received.size, 100)
    })

    test('leave() ends, and with `timeoutMs` at most one turn later', async (cluster) => {
      await cluster.leave('m-1', { withinMs: 10_000 })
      const startedAt = cluster.now
      await cluster.finish(cluster.member('m-2').leave({ timeoutMs: 1000 }))
      assert.ok(cluster.now - startedAt <= 1000 + turnMs, `${cluster.now - startedAt} ms`)
    })
  })
}

describe('the warning about a process with turns that are too short for a warning each', () => {
  /**
   * Returns the texts of the warnings of m-1 within a minute.
   * @param turnMs the length of each turn
   * @param idleMs the pause after each turn
   * @param host replaces methods of its host
   */
  async function warningsOf(turnMs: number, idleMs: number, host: Partial<Host> = {}): Promise<string[]> {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(3)
    await cluster.settle()
    const texts: string[] = []
    Object.assign(cluster.host('m-1'), host)
    cluster.member('m-1').on('warning', ({ code, message }) => texts.push(`${code}: ${message}`))
    for (const endsAt = cluster.now + 60_000; cluster.now < endsAt;) {
      cluster.busy('m-1', turnMs)
      await cluster.run(turnMs / 2)
      if (idleMs > 0) cluster.busy('m-1', 0)
      await cluster.run(turnMs / 2 + idleMs)
    }
    await cluster.close()
    return texts
  }

  for (const turnMs of [100, 300, 450]) {
    it(`is emitted if the process is always busy, with turns of ${turnMs} ms`, async () => {
      const [text] = await warningsOf(turnMs, 0)
      const expected = `blocked repeatedly over the last 2\\d s, for up to ${turnMs} ms at a time. Look for CPU-heavy synchronous code`
      assert.match(text ?? '', new RegExp(`^local-pause: the event loop was ${expected}`))
    })
  }

  it('names the CPU limit if the process has used no CPU in these turns', async () => {
    const [text] = await warningsOf(100, 0, { cpuMs: () => 0 })
    assert.match(text ?? '', /^local-pause: this process stalled repeatedly .* CPU throttling/)
  })

  it('is not emitted for a process with short turns, with idle time, or with a busy second now and then', async () => {
    assert.deepEqual(await warningsOf(20, 0), [])
    assert.deepEqual(await warningsOf(100, 120), [])
    assert.deepEqual(await warningsOf(450, 9000), [])
  })
})
