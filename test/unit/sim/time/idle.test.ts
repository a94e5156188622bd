// Promises that a test awaits while no virtual time passes.
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { nodeClock } from '../../../../src/node/clock.ts'
import { Cluster } from '../../../../src/sim/cluster.ts'
import type { ServiceSetup } from '../../../../src/sim/sim-member.ts'

class Service {
  readonly #setup: ServiceSetup

  constructor(setup: ServiceSetup) {
    this.#setup = setup
  }

  async publish(text: string): Promise<void> {
    await this.#setup.membership.setTags({ text })
  }

  async work(): Promise<void> {
    await this.#setup.clock.sleep(5_000)
  }
}

/** Starts a cluster. Its checks in real time follow each other without a pause. */
async function startCluster({ mock }: TestContext): Promise<Cluster<Service>> {
  mock.method(nodeClock, 'wakeAt', (_at: number, wake: () => void) => {
    const immediate = setImmediate(wake)
    return () => clearImmediate(immediate)
  })
  const cluster = new Cluster({
    seed: 1,
    options: { secretKey: new Uint8Array(16) },
    service: (setup) => new Service(setup),
  })
  await cluster.start(['a', 'b'])
  await cluster.settle()
  return cluster
}

/** Waits until the checks have found that no virtual time passes. */
async function turns(): Promise<void> {
  for (let turn = 0; turn < 100; turn++) await new Promise((resolve) => setImmediate(resolve))
}

describe('sim/time/idle.ts', () => {
  it('promises that need virtual time reject with the correct code', async (test) => {
    const cluster = await startCluster(test)
    const member = cluster.member('a')
    const readQuery = async (): Promise<void> => {
      for await (const _ of member.serf.query('name'));
    }
    const finish = (call: string): string => `sim.finish(sim.member('a').${call})`
    const cases: [() => Promise<unknown>, string][] = [
      [() => member.setTags({ role: 'db' }), finish('setTags(...)')],
      [() => member.serf.ping('b'), finish('serf.ping(...)')],
      [() => member.keyring.list(), finish('keyring.list(...)')],
      [() => member.serf.query('name').collect(), finish('serf.query(...).collect()')],
      [readQuery, finish('serf.query(...).collect()')],
      [() => cluster.service('a').publish('text'), finish('setTags(...)')],
      [() => cluster.service('a').work(), 'sim.finish(...)'],
      [() => cluster.sleep(100), 'sim.run(100)'],
      // Not enough time passes for these.
      [() => Promise.all([cluster.run(1), member.setTags({ role: 'web' })]), finish('setTags(...)')],
      [() => member.leave(), finish('leave(...)')],
    ]
    const reason = 'virtual time only advances while you await a cluster method: write await'
    for (const [wait, code] of cases) {
      await assert.rejects(wait, ({ name, message }: Error) => {
        assert.deepEqual([name, message.split(' (seed')[0]], ['SimulationError', `${reason} ${code}`])
        return true
      })
    }
    await cluster.run(5_000) // until the work is done
    await cluster.close()
  })

  it('promises settle if time passes before they are awaited, or meanwhile', async (test) => {
    const cluster = await startCluster(test)
    const member = cluster.member('a')
    const tagged = member.setTags({ role: 'db' })
    await cluster.run(1_000)
    await tagged
    await Promise.all([member.setTags({ role: 'web' }), cluster.run(1_000)])
    await Promise.all([cluster.run(1_000), member.setTags({ role: 'api' })])
    await cluster.finish(cluster.service('a').work())
    const late = member.setTags({ role: 'log' })
    await turns()
    await cluster.finish(late)
    await cluster.close()
  })

  it('nothing rejects if a process crashes, or if the test does not await its promise', async (test) => {
    const cluster = await startCluster(test)
    const publishing = cluster.service('b').publish('text')
    publishing.catch(() => assert.fail('it never settles, because the process has crashed'))
    await cluster.run(1)
    cluster.crash('b')
    void cluster.member('a').setTags({ role: 'db' })
    void cluster.member('a').serf.query('name')
    await turns()
    await cluster.close()
  })
})
