// A test with a mistake in it must fail with a clear error, instead of passing or hanging (docs/guide/testing.md).
// test/install has the assertions of the real Jest and Vitest, and test/slow/sim/stopped-time.test.ts the long loops.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { type Membership, OptionsError, StorageError, TimeoutError } from '../../../src/index.ts'
import { Cluster, type ClusterOptions, type ServiceSetup, SimulationError } from '../../../src/sim/index.ts'
import { seeds } from '../support/seeds.ts'

const [seed = 1] = seeds(1)

async function settled<Service>(count: number, options: Omit<ClusterOptions<Service>, 'seed'> = {}) {
  const sim = new Cluster({ seed, ...options })
  await sim.start(count)
  await sim.settle()
  return sim
}

function causedBy(cause: unknown): (error: unknown) => boolean {
  return (error) => error instanceof SimulationError && error.cause === cause
}

describe('an error in a callback', () => {
  interface Place {
    /** Hands the callback to the member, and makes the member call it. */
    use(member: Membership, callback: () => never | Promise<never>): Promise<unknown>
    /** Where an ordinary error shows: in the transcript, or in the result of `use`. */
    readonly shownAs: RegExp
  }

  const places: Record<string, Place> = {
    whileOwner: {
      use: async (member, callback) => member.whileOwner('job', callback),
      shownAs: /task-failed: .*disk full/,
    },
    onMessage: {
      use(member, callback) {
        member.onMessage('save', callback)
        return member.send('m-1', 'save').catch(String)
      },
      shownAs: /RemoteError: .*disk full/,
    },
    onEvent: {
      use(member, callback) {
        member.onEvent('save', callback)
        return member.sendEvent('save')
      },
      shownAs: /event-invalid: .*disk full/,
    },
    onQuery: {
      use(member, callback) {
        member.serf.onQuery('save', callback)
        return member.serf.query('save').collect()
      },
      shownAs: /event-invalid: .*disk full/,
    },
    'a seeds function': {
      use: async (member, callback) => (await member.join(callback)).failed[0]?.error,
      shownAs: /Error: disk full/,
    },
  }

  for (const [title, { use, shownAs }] of Object.entries(places)) {
    for (const when of ['immediately', 'after an await']) {
      /** Makes the callback throw `error`, and returns what a test can see afterwards. */
      const run = async (error: unknown): Promise<string> => {
        const sim = await settled(1)
        const fail = (): never => {
          throw error
        }
        const callback = when === 'immediately' ? fail : () => sim.sleep(50).then(fail)
        const result = await sim.finish(use(sim.member('m-1'), callback))
        await sim.run(5000)
        return `${result}\n${sim.transcript}`
      }

      it(`fails the run if it's a failed assertion: ${title}, ${when}`, async () => {
        const error = new assert.AssertionError({ message: 'two owners' })
        await assert.rejects(run(error), causedBy(error))
      })

      it(`is handled as in production otherwise: ${title}, ${when}`, async () => {
        assert.match(await run(new Error('disk full')), shownAs)
      })
    }
  }

  const errorAt = (file: string): Error =>
    Object.assign(new TypeError('no'), { stack: `TypeError: no\n    at keys (<anonymous>)\n    at f (${file}:1:2)` })
  const errors: readonly [title: string, error: unknown, failsRun: boolean][] = [
    ['sim.error', new Cluster({ seed }).error('two owners'), true],
    ["Jest's matchers", Object.assign(new Error('2 is even'), { matcherResult: { pass: false } }), true],
    ["Jest's type checks", new TypeError('\u001b[2mexpect(\u001b[22mreceived).toHaveLength(expected)'), true],
    ["Vitest's type checks", errorAt('file:///app/node_modules/@vitest/expect/dist/index.js'), true],
    ['another package', errorAt('file:///app/node_modules/pg/lib/client.js'), false],
    ['a version conflict', Object.assign(new Error('conflict'), { expected: 1, actual: 2 }), false],
    ['throw undefined', undefined, false],
  ]
  for (const [title, error, failsRun] of errors) {
    it(`${failsRun ? 'fails' : "doesn't fail"} the run if it comes from ${title}`, async () => {
      const sim = await settled(1, {
        service: ({ membership }) => membership.onEvent('save', () => Promise.reject(error)),
      })
      const run = sim.finish(sim.member('m-1').sendEvent('save')).then(() => sim.close())
      await (failsRun ? assert.rejects(run, causedBy(error)) : run)
    })
  }

  it('fails the wait that it ends, so that it counts even without close', async () => {
    const sim = await settled(2)
    let hasRun = false
    sim.member('m-2').onMessage('save', () => {
      hasRun = true
      assert.fail('two owners')
    })
    void sim.member('m-1').send('m-2', 'save')
    await assert.rejects(
      sim.until(() => hasRun, { everyMs: 0 }),
      /two owners/,
    )
  })

  it('fails the wait that it ends if it comes from an async action', async () => {
    const sim = await settled(1)
    let hasRun = false
    sim.at(sim.now + 10, async () => {
      hasRun = true
      assert.fail('two owners')
    })
    await assert.rejects(
      sim.until(() => hasRun, { everyMs: 0 }),
      /two owners/,
    )
  })

  it('fails close if it comes from the cleanup of a task, a step later', async () => {
    const sim = await settled(1)
    sim.member('m-1').whileOwner('job', async (signal) => {
      await once(signal, 'abort')
      await sim.sleep(0)
      assert.fail('no cleanup')
    })
    await sim.run(2000)
    await assert.rejects(sim.close(), /no cleanup/)
  })

  it('fails close too, in case the test has mistaken it for the error that it expected', async () => {
    const sim = await settled(2)
    sim.member('m-2').onMessage('save', () => assert.fail('two owners'))
    await assert.rejects(sim.finish(sim.member('m-1').send('m-2', 'save')))
    await assert.rejects(sim.close(), /two owners/)
  })

  for (const isCaught of [false, true]) {
    it(`ends an await using block as itself, if the test ${isCaught ? 'catches' : "doesn't catch"} it`, async () => {
      const error = new assert.AssertionError({ message: 'two owners' })
      const block = async (): Promise<void> => {
        await using sim = await settled(2)
        sim.member('m-2').onMessage('save', () => Promise.reject(error))
        const response = sim.finish(sim.member('m-1').send('m-2', 'save'))
        await (isCaught ? response.catch(() => {}) : response)
        await sim.run(1000)
      }
      await assert.rejects(block(), causedBy(error))
    })
  }

  it("still lets the member reject a callback that isn't a function", async () => {
    await using sim = await settled(1)
    assert.throws(() => sim.member('m-1').onMessage('save', 'handler' as never), OptionsError)
  })
})

describe('a check of the owners after every step', () => {
  /** Splits a cluster, and returns how many owners `check` saw at most, and the member events. */
  async function split(where: 'afterStep' | 'until' | 'both' | 'nowhere') {
    let isChecking = false
    let mostOwners = 0
    const check = (): boolean => {
      if (!isChecking) return false
      const owners = sim.names.filter((name) => sim.member(name).isOwner('job'))
      mostOwners = Math.max(mostOwners, owners.length)
      return false
    }

    const sim = await settled(4, { observer: where === 'afterStep' || where === 'both' ? { afterStep: check } : {} })
    isChecking = true
    sim.partition([sim.names.slice(0, 2), sim.names.slice(2)])
    const condition = where === 'until' || where === 'both' ? check : () => false
    await assert.rejects(sim.until(condition, { everyMs: 0, withinMs: 40_000 }), TimeoutError)
    return { mostOwners, events: sim.events.filter(({ type }) => type.startsWith('member-')) }
  }

  for (const where of ['afterStep', 'until', 'both'] as const) {
    it(`sees both owners of a split cluster, and changes no member event: ${where}`, async () => {
      const { events } = await split('nowhere')
      assert.deepEqual(await split(where), { mostOwners: 2, events })
    })
  }

  it('still follows a step that a check has scheduled for a later time', async () => {
    await using sim = await settled(1)
    const startedAt = sim.now
    let dueAt: number | undefined
    const isDue = (): boolean => {
      if (dueAt === undefined && sim.now > startedAt) {
        dueAt = sim.now + 0.001
        sim.at(dueAt, () => {})
      }
      return dueAt !== undefined && sim.now >= dueAt
    }
    await sim.until(isDue, { everyMs: 0 })
    assert.equal(sim.now, dueAt)
  })

  it("doesn't make a later `until` advance the time if its condition is already true", async () => {
    const afterStep = (name: string): unknown => sim.member(name).isOwner('job')
    await using sim: Cluster = new Cluster({ seed, observer: { afterStep } })
    await sim.start(2)
    await sim.run(5000) // Its last step is the task that `isOwner` has deferred.

    const before = sim.now
    await sim.until(() => true, { everyMs: 0 })
    assert.equal(sim.now, before)
  })
})

describe('a loop that stops virtual time', () => {
  /** A loop gives up after this many rounds, so that a test fails instead of hanging. */
  const MAX_ROUNDS = 3_000_000

  const loops: Record<string, (setup: ServiceSetup) => unknown> = {
    'takes a step in each round'({ clock }) {
      let count = 0
      const again = (): unknown => count++ < MAX_ROUNDS && clock.after(0, again)
      again()
    },
    async 'never lets the simulation take a step'({ membership }) {
      for (let count = 0; count < MAX_ROUNDS; count++) await membership.start()
    },
  }
  for (const [title, loop] of Object.entries(loops)) {
    it(`fails the run with advice if it ${title}`, async () => {
      const sim = await settled(1, { service: (setup) => setup })
      const stopAt = sim.now + 10
      sim.at(stopAt, () => loop(sim.service('m-1')))
      const failure = await sim.run(1000).catch((error) => error)
      assert.match(String(failure), /^SimulationError: virtual time has stopped.*Add await clock\.sleep/)
      assert.equal(sim.now, stopAt)

      // The cluster can still close, and then repeats the first error.
      sim.crash('m-1')
      await assert.rejects(sim.close(), (error) => error === failure)
    })
  }

  it("isn't assumed if as much work is spread over time", async () => {
    await using sim = await settled(1)
    for (const delayMs of [1, 2]) {
      sim.at(sim.now + delayMs, () => {
        for (let count = 0; count < 600_000; count++) void sim.member('m-1').start()
      })
    }
    await sim.run(10)
  })
})

describe('a cluster', () => {
  it('refuses an async service, even one that rejects', async () => {
    for (const service of [async () => ({ close() {} }), () => Promise.reject(new Error('no port'))]) {
      await using sim = new Cluster<unknown>({ seed, service })
      await assert.rejects(sim.start(1), /the service for m-1 failed to start: .*can't be async/)
    }
  })

  it('rejects an unknown option in every method, before it does anything', async () => {
    await using sim = await settled(3)
    sim.crash('m-3')
    const { transcript, now } = sim

    const calls: readonly ((options: never) => unknown)[] = [
      (options) => sim.start(1, options),
      (options) => sim.restart('m-3', options),
      (options) => sim.leave('m-2', options),
      (options) => sim.until(() => true, options),
      (options) => sim.finish(Promise.resolve(), options),
      (options) => sim.settle(options),
      (options) => sim.crash('m-2', options),
      (options) => sim.cut('m-1', 'm-2', options),
      (options) => sim.link('m-1', 'm-2', options),
      (options) => sim.links(options),
    ]
    for (const call of calls) {
      await assert.rejects(async () => call({ timeoutMs: 1000 } as never), /unknown option "timeoutMs"/, `${call}`)
      await assert.rejects(async () => call(1000 as never), /is 1000: must be an object/, `${call}`)
    }
    assert.deepEqual([sim.transcript, sim.now, sim.names], [transcript, now, ['m-1', 'm-2']])
  })

  it('leaves out paused members in allSee, as in settle', async () => {
    await using sim = await settled(4)
    sim.pause('m-1')
    sim.crash('m-2')
    await sim.settle()
    assert.equal(sim.member('m-1').member('m-2')?.state, 'alive')
    assert.equal(sim.allSee('m-2', 'dead'), true)
  })
})

describe('a member whose start has failed', () => {
  for (const part of ['options', 'service'] as const) {
    it(`can restart after an error in its ${part}`, async () => {
      let brokenPart: string | undefined
      const throwIfBroken = (thisPart: string): void => {
        if (thisPart === brokenPart) throw new Error('no config')
      }
      await using sim = await settled(2, {
        options: () => {
          throwIfBroken('options')
          return {}
        },
        service: ({ clock }) => {
          const close = clock.every(1000, () => {})
          throwIfBroken('service')
          return { close }
        },
      })
      sim.crash('m-2')

      brokenPart = part
      await assert.rejects(sim.restart('m-2'), /no config/)
      assert.deepEqual(sim.names, ['m-1'])

      brokenPart = undefined
      await sim.restart('m-2')
      await sim.settle()
      assert.equal(sim.allSee('m-2', 'alive'), true)
    })
  }

  const retries: Record<string, (sim: Cluster) => Promise<unknown>> = {
    restart: (sim) => sim.restart('m-2'),
    'call join again': (sim) => sim.finish(sim.member('m-2').join([sim.address('m-1')])),
  }
  for (const [title, retry] of Object.entries(retries)) {
    it(`can ${title} after an error of its disk`, async () => {
      await using sim = await settled(2, { options: { snapshotPath: 'members' } })
      sim.crash('m-2')

      sim.disk('m-2').fault = 'stuck'
      await assert.rejects(sim.restart('m-2'), StorageError)
      assert.deepEqual(sim.names, ['m-1'])

      sim.disk('m-2').fault = undefined
      await sim.run(1000)
      await retry(sim)
      await sim.settle()
      assert.deepEqual(sim.names, ['m-1', 'm-2'])
      assert.equal(sim.allSee('m-2', 'alive'), true)
    })
  }
})
