// A test with a mistake in it must fail with a clear error, instead of passing or hanging (docs/guide/testing.md).
// test/install has the real test runners, and test/slow/sim/stopped-time.test.ts the long loops.
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { type Membership, OptionsError, StorageError, TimeoutError } from '../../../src/index.ts'
import { Cluster, type ClusterOptions, type ServiceSetup, SimulationError } from '../../../src/sim/index.ts'
import { seeds } from '../../support/sim/seeds.ts'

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
    use(member: Membership, callback: () => never | Promise<never>, clock: ServiceSetup['clock']): Promise<unknown>
    /** Where a declared error shows: in the transcript, or in the result of `use`. */
    readonly shownAs?: RegExp
  }

  const places: Record<string, Place> = {
    'whileOwner task': {
      use: async (member, callback) => member.whileOwner('job', callback),
      shownAs: /task-failed: .*disk full/,
    },
    'onMessage handler': {
      use(member, callback) {
        member.onMessage('save', callback)
        return member.send('m-1', 'save').catch(String)
      },
      shownAs: /RemoteError: .*disk full/,
    },
    'onEvent listener': {
      use(member, callback) {
        member.onEvent('save', callback)
        return member.sendEvent('save')
      },
      shownAs: /event-invalid: .*disk full/,
    },
    'onQuery listener': {
      use(member, callback) {
        member.serf.onQuery('save', callback)
        return member.serf.query('save').collect()
      },
      shownAs: /event-invalid: .*disk full/,
    },
    'seeds function': {
      use: async (member, callback) => (await member.join(callback)).failed[0]?.error,
      shownAs: /Error: disk full/,
    },
    'event listener': { use: (member, callback) => member.on('user-event', callback).sendEvent('save') },
    'watch listener': { use: async (member, callback) => member.watch(callback) },
    timer: { use: async (_, callback, clock) => clock.after(10, callback) },
  }

  for (const [title, { use, shownAs }] of Object.entries(places)) {
    for (const when of ['immediately', 'after an await']) {
      /** Makes the callback throw `error`, and returns what a test can see afterwards. */
      const run = async (error: unknown, expectedErrors = (_: unknown) => false): Promise<string> => {
        const sim = await settled(1, { expectedErrors, service: (setup) => setup })
        const fail = (): never => {
          throw error
        }
        const callback = when === 'immediately' ? fail : () => sim.sleep(50).then(fail)
        // `watch` throws the error of its first call.
        const result = await sim.finish(use(sim.member('m-1'), callback, sim.service('m-1').clock).catch(String))
        await sim.run(5000)
        return `${result}\n${sim.transcript}`
      }

      it(`fails the run: ${title}, ${when}`, async () => {
        const error = new TypeError('two owners')
        const failure = await run(error).catch((thrown) => thrown)
        assert.ok(causedBy(error)(failure))
        assert.match(failure.message, new RegExp(`^m-1's ${title} threw: two owners\n.* expectedErrors`))
      })

      it(`is handled as in production if it's declared: ${title}, ${when}`, async () => {
        const error = new Error('disk full')
        const seen: unknown[] = []
        const shown = await run(error, (each) => seen.push(each) > 0 && each === error)
        assert.ok(seen.length > 0)
        if (shownAs !== undefined) assert.match(shown, shownAs)
      })
    }
  }

  const aborted = new DOMException('stopped', 'AbortError')
  for (const [title, error] of Object.entries({
    undefined,
    'a string': 'no',
    'an AbortError without an abort': aborted,
  })) {
    it(`fails the run even if it's ${title}`, async () => {
      const sim = await settled(1)
      sim.member('m-1').whileOwner('job', () => Promise.reject(error))
      await assert.rejects(sim.run(2000), causedBy(error))
    })
  }

  it("doesn't fail the run if it's the AbortError of an aborted task", async () => {
    const sim = await settled(1, {
      service: ({ membership, clock }) => membership.whileOwner('job', (signal) => clock.sleep(60_000, signal)),
    })
    await sim.run(2000)
    await assert.doesNotReject(sim.close())
  })

  it('fails the run from a later call of a watch listener, and from an async interval', async () => {
    const sim = await settled(2, { service: (setup) => setup })
    sim.member('m-1').watch(async ({ removed }) => assert.deepEqual(removed, []))
    sim.crash('m-2')
    await assert.rejects(sim.run(5000), /m-1's watch listener threw/)

    sim.service('m-1').clock.every(10, async () => assert.fail('no'))
    await assert.rejects(sim.run(100), /m-1's timer threw: no/)
  })

  it('is not declared by a predicate that is async, is a class, throws or is no function', async () => {
    for (const expectedErrors of [async () => false, RangeError, () => assert.fail('no')]) {
      const sim = await settled(1, { expectedErrors: expectedErrors as never })
      sim.member('m-1').whileOwner('job', () => Promise.reject(new Error('disk full')))
      await assert.rejects(sim.run(2000), SimulationError)
    }
    assert.throws(() => new Cluster({ seed, expectedErrors: /full/ as never }), { option: 'expectedErrors' })
  })

  it("isn't hidden by the timers that the failed run has left behind", async () => {
    const sim = await settled(1, { service: (setup) => setup })
    sim.service('m-1').clock.every(100, () => assert.fail('two owners'))
    await assert.rejects(sim.run(500), /two owners/)
    await assert.rejects(sim.close(), /two owners/)
  })

  it('ends an await using block as itself, if several tasks fail at one time', async () => {
    const error = new Error('two owners')
    const block = async (): Promise<void> => {
      await using sim = await settled(2, { service: (setup) => setup })
      for (const name of sim.names) {
        sim.member(name).on('closed', () => assert.fail(error))
        sim.service(name).clock.after(10, () => Promise.reject(error))
      }
      await sim.run(1000)
    }
    await assert.rejects(block(), causedBy(error))
  })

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

describe('a callback', () => {
  it("doesn't start after an earlier one has crashed its process", async () => {
    const sim = await settled(2)
    const calls: unknown[] = []
    sim.member('m-2').onMessage('write', (count) => calls.push(count) === 2 && sim.crash('m-2'))
    await sim.finish(Promise.allSettled([1, 2, 3, 4].map((count) => sim.member('m-1').send('m-2', 'write', count))))

    const member = sim.member('m-1')
    member.on('user-event', () => sim.crash('m-1')).on('user-event', () => calls.push('second listener'))
    void member.sendEvent('deploy')
    await sim.close()
    assert.deepEqual(calls, [1, 2])
  })

  it('of a timer runs in the async context that has set the timer', async () => {
    await using sim = await settled(1, { service: (setup) => setup })
    const { clock } = sim.service('m-1')
    const tenant = new AsyncLocalStorage<string>()
    const seen: unknown[] = []
    const note = () => seen.push(tenant.getStore())
    const stop = tenant.run('acme', () => clock.every(10, note))
    tenant.run('other', () => clock.after(15, note))
    await sim.run(25)
    stop()
    assert.deepEqual(seen, ['acme', 'other', 'acme'])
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

  it("doesn't change the transcript of a busy member, or of one that has lost its quorum", async () => {
    const transcriptOf = async (isChecked: boolean): Promise<string> => {
      let sim: Cluster | undefined
      const afterStep = () => isChecked && sim?.names.map((name) => sim?.member(name).isOwner('job'))
      sim = await settled(3, { transcript: 'packets', options: { expectedMembers: 3 }, observer: { afterStep } })
      sim.busy('m-2', 300)
      sim.partition([['m-1', 'm-2'], ['m-3']])
      await sim.run(25_000)
      return sim.transcript
    }
    assert.ok((await transcriptOf(true)) === (await transcriptOf(false)))
  })

  it("gets false from a member that hasn't noticed its long pause yet", async () => {
    await using sim = await settled(2)
    const owner = sim.names.find((name) => sim.member(name).isOwner('job')) as string
    await sim.run(10)
    sim.pause(owner)
    await sim.until(() => !sim.member(owner).isOwner('job'), { everyMs: 0, withinMs: 4000 })
  })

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
    await sim.run(5000)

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
