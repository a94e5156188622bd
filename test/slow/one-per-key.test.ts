// `rollcall/one-per-key`: clients send messages to counters from all members, while members join, leave, crash and freeze.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type OnePerKey, onePerKey } from '../../src/one-per-key/index.ts'
import { Cluster } from '../../src/sim/cluster.ts'

const SEEDS = 3
const KEYS = Array.from({ length: 20 }, (_, index) => `key-${index}`)
const SAVE_MS = 100

interface Counter {
  readonly key: string
  count: number
}

type Objects<Item, Name extends string> = OnePerKey<Item, undefined, Record<Name, (item: Item) => unknown>>

/** A cluster of four members with one counter for each key, and a database. By default, a counter is saved only when it
 *  closes. With `isSavedAtOnce`, it is saved after each change, unless another member has changed it. */
class Counters {
  readonly cluster: Cluster<Objects<Counter, 'add'>>
  readonly saved = new Map<string, number>()
  readonly openAt = new Map<string, string>()
  readonly acknowledged = new Map<string, number>()
  readonly overlaps: string[] = []
  longestMs = 0
  readonly errors: string[] = []
  readonly #busy = new Set<string>()
  #sent = 0

  constructor(seed: number, isSavedAtOnce = false) {
    this.cluster = new Cluster({
      seed,
      service: ({ name, membership, clock }) => {
        const counters = onePerKey(membership, 'counter', {
          open: async (key) => {
            const other = this.openAt.get(key)
            if (other !== undefined) this.overlaps.push(`${key}: ${other}, ${name}`)
            this.openAt.set(key, name)
            await clock.sleep(10)
            return { key, count: this.saved.get(key) ?? 0 }
          },
          save: async ({ count }, key) => {
            await clock.sleep(SAVE_MS)
            if (!isSavedAtOnce) this.saved.set(key, count)
            this.openAt.delete(key)
          },
          messages: {
            add: (counter) => {
              if (isSavedAtOnce && counter.count !== (this.saved.get(counter.key) ?? 0))
                throw new Error('changed by another member')
              counter.count++
              if (isSavedAtOnce) this.saved.set(counter.key, counter.count)
            },
          },
        })
        return counters
      },
    })
  }

  async start(): Promise<void> {
    await this.cluster.start(4)
    await this.cluster.settle()
    await this.run(2000)
    this.longestMs = 0
  }

  /** Lets time pass. A key gets the next message when the last one has ended, each time from another member. */
  async run(ms: number): Promise<void> {
    for (const end = this.cluster.now + ms; this.cluster.now < end; ) {
      const running = this.cluster.names.filter((name) => this.cluster.member(name).status === 'running')
      for (const key of KEYS)
        if (!this.#busy.has(key)) void this.#send(key, running[this.#sent++ % running.length] as string)
      await this.cluster.run(50)
    }
  }

  async #send(key: string, from: string): Promise<void> {
    this.#busy.add(key)
    const sentAt = this.cluster.now
    try {
      await this.cluster.service(from).send(key, 'add')
      this.acknowledged.set(key, (this.acknowledged.get(key) ?? 0) + 1)
      this.longestMs = Math.max(this.longestMs, this.cluster.now - sentAt)
    } catch (error) {
      this.errors.push(`${error}`)
    }
    this.#busy.delete(key)
  }

  crash(name: string): void {
    this.cluster.crash(name)
    for (const [key, at] of this.openAt) if (at === name) this.openAt.delete(key)
  }

  async end(): Promise<void> {
    await this.run(5000)
    await this.cluster.run(2000)
    for (const name of this.cluster.names) await this.cluster.leave(name)
  }
}

const changes: Readonly<Record<string, (counters: Counters) => Promise<void>>> = {
  'a member leaves': ({ cluster }) => cluster.leave(cluster.names[1] as string),
  'three members join': async ({ cluster }) => void (await cluster.start(3)),
  'rolling deployment': async (counters) => {
    const { cluster } = counters
    for (const name of cluster.names) {
      await cluster.leave(name)
      await cluster.restart(name)
      await counters.run(1000)
    }
  },
}

type PlaceMessages = { where(place: string): string; sleep(place: string, ms: number): Promise<void> }

/** Starts members whose objects are the name of their member. `log` has the steps of all objects. */
async function startPlaces(count: number, saveMs = 0, expectedMembers?: number) {
  const log: string[] = []
  const cluster: Cluster<OnePerKey<string, undefined, PlaceMessages>> = new Cluster({
    seed: 1,
    options: { expectedMembers },
    service: ({ name, membership, clock }) => {
      return onePerKey(membership, 'place', {
        open: (_key, signal) => {
          log.push(`open ${name}`)
          signal.addEventListener('abort', () => log.push(`abort ${name}`))
          return name
        },
        save: () => clock.sleep(saveMs).then(() => log.push(`saved ${name}`)),
        close: () => log.push(`close ${name}`),
        messages: { where: (place) => place, sleep: (_place, ms: number) => clock.sleep(ms) },
      })
    },
  })
  await cluster.start(count)
  await cluster.settle()
  const where = (from: string, keys: readonly string[]): Promise<string[]> =>
    cluster.finish(
      Promise.all(keys.map((key) => cluster.service(from).send(key, 'where', undefined, { timeoutMs: 60_000 }))),
    )
  return { cluster, log, where }
}

describe('onePerKey', () => {
  for (const [what, change] of Object.entries(changes))
    it(`${what}: no object is open twice, and no acknowledged message is lost`, async () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const counters = new Counters(seed)
        await counters.start()
        await change(counters)
        await counters.end()
        assert.deepEqual([counters.overlaps, counters.errors], [[], []])
        assert.deepEqual([...counters.saved].sort(), [...counters.acknowledged].sort())
        assert.ok(counters.longestMs < 1500, `${counters.longestMs} ms`)
        await counters.cluster.close()
      }
    })

  it('crash: no object is open twice', async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const counters = new Counters(seed)
      await counters.start()
      counters.crash(counters.cluster.names[1] as string)
      await counters.end()
      assert.deepEqual(counters.overlaps, [])
      assert.ok(counters.longestMs < 6000, `${counters.longestMs} ms`)
      await counters.cluster.close()
    }
  })

  it('an object closes a minute after its last message, unless `isIdle` returns false', async () => {
    const cluster: Cluster<Objects<string, 'use'>> = new Cluster({
      seed: 1,
      service: ({ membership }) => {
        const objects = onePerKey(membership, 'object', {
          open: (key) => key,
          isIdle: (key) => key !== 'busy',
          messages: { use() {} },
        })
        return objects
      },
    })
    await cluster.start(1)
    await cluster.settle()
    const objects = cluster.service('m-1')
    await cluster.finish(Promise.all(['idle', 'busy'].map((key) => objects.send(key, 'use'))))
    await cluster.run(55_000)
    assert.equal(objects.size, 2)
    await cluster.run(15_000)
    assert.equal(objects.size, 1)
    await cluster.close()
  })

  it('an instance without options reaches the objects, also if it has joined before', async () => {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(2)
    onePerKey(cluster.member('m-1'), 'object', { open: (key) => key, messages: { key: (key) => key } })
    await cluster.run(10_000)
    const objects = onePerKey<string, undefined, { key(): string }>(cluster.member('m-2'), 'object')
    assert.equal(await cluster.finish(objects.send('a', 'key')), 'a')
    await cluster.close()
  })

  it('a join moves nothing, also if the list of the keys is longer than a message', async () => {
    const { cluster, log, where } = await startPlaces(1)
    const keys = Array.from({ length: 80 }, (_, index) => `${index}`.padEnd(40_000, 'x'))
    assert.deepEqual(new Set(await where('m-1', keys)), new Set(['m-1']))
    await cluster.start(1)
    await cluster.run(5000)
    assert.deepEqual(new Set(await where('m-2', keys)), new Set(['m-1']))
    assert.deepEqual(new Set(await where('m-2', KEYS)), new Set(['m-1', 'm-2']))
    assert.ok(log.every((line) => line.startsWith('open')))
    await cluster.finish(Promise.all(keys.map((key) => cluster.service('m-2').evict(key))))
    assert.deepEqual(new Set(await where('m-2', keys)), new Set(['m-1', 'm-2']))
    await cluster.close()
  })

  it('`leave` waits for a slow handler and a slow `save`, and so does the next `open`', async () => {
    const { cluster, log, where } = await startPlaces(1, 20_000)
    const slow = cluster.service('m-1').send('a', 'sleep', 15_000, { timeoutMs: 60_000 })
    await cluster.start(1)
    const left = cluster.member('m-1').leave({ timeoutMs: 60_000 })
    await cluster.run(100)
    assert.deepEqual(await where('m-2', ['a']), ['m-2'])
    assert.deepEqual(log, ['open m-1', 'abort m-1', 'saved m-1', 'close m-1', 'open m-2'])
    await cluster.finish(Promise.all([slow, left]))
    await cluster.close()
  })

  it('a handler that outlives the time of `leave` fails', async () => {
    const { cluster } = await startPlaces(1)
    const slow = cluster.service('m-1').send('a', 'sleep', 4500)
    await cluster.run(10)
    void cluster.member('m-1').leave()
    await cluster.finish(assert.rejects(slow))
    await cluster.run(5000)
    await cluster.close()
  })

  it('the handshake does not wait behind messages of the application', async () => {
    const { cluster } = await startPlaces(2)
    const [key = ''] = KEYS.filter((each) => cluster.member('m-1').isOwner(`place:${each}`))
    await cluster.finish(cluster.service('m-2').send(key, 'where'))
    for (let count = 0; count < 1500; count++) cluster.service('m-2').send(key, 'sleep', 8000).catch(String)
    await cluster.run(100)
    void cluster.member('m-1').leave({ timeoutMs: 60_000 })
    await cluster.run(100)
    const unused = KEYS.filter((each) => each !== key).map((each) => cluster.service('m-2').send(each, 'where'))
    await cluster.finish(Promise.all(unused), { withinMs: 200 })
    await cluster.run(30_000)
    await cluster.close()
  })

  it('with `expectedMembers`, the last members to leave still save', async () => {
    const { cluster, log, where } = await startPlaces(3, 100, 3)
    for (const name of ['m-1', 'm-2']) {
      await where('m-3', KEYS)
      await cluster.leave(name)
    }
    await cluster.run(10_000)
    await cluster.leave('m-3')
    const count = (step: string): number => log.filter((line) => line.startsWith(step)).length
    assert.equal(count('saved'), count('open'))
  })

  for (const then of ['stays', 'is evicted', 'leaves'])
    it(`a frozen member neither serves nor saves an object that another one has opened, which ${then}`, async () => {
      const { cluster, log, where } = await startPlaces(2)
      const [frozen = ''] = await where('m-1', ['a'])
      const other = frozen === 'm-1' ? 'm-2' : 'm-1'
      cluster.pause(frozen)
      await cluster.until(() => cluster.allSee(frozen, 'dead'))
      await where(other, ['a'])
      if (then === 'is evicted') await cluster.finish(cluster.service(other).evict('a'))
      if (then === 'leaves') await cluster.leave(other)
      await cluster.run(1000)
      log.length = 0
      cluster.resume(frozen)
      const [at] = await where(frozen, ['a'])
      assert.deepEqual(log, [`abort ${frozen}`, `close ${frozen}`, ...(then === 'stays' ? [] : [`open ${at}`])])
      await cluster.close()
    })

  const cuts: Readonly<Record<string, (counters: Counters) => Promise<void>>> = {
    'a member is frozen for 10 s': async (counters) => {
      const { cluster } = counters
      const [, frozen = ''] = cluster.names
      cluster.pause(frozen)
      await counters.run(10_000)
      cluster.resume(frozen)
    },
    'a partition of 15 s': async (counters) => {
      const { cluster } = counters
      cluster.partition([cluster.names.slice(0, 2), cluster.names.slice(2)])
      await counters.run(15_000)
      cluster.heal()
    },
  }
  for (const [what, cut] of Object.entries(cuts))
    it(`${what}: a few seconds later, all members reach the newest object of each key`, async () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const counters = new Counters(seed, true)
        await counters.start()
        await cut(counters)
        await counters.run(12_000)
        counters.errors.length = 0
        await counters.end()
        assert.deepEqual(counters.errors, [])
        for (const [key, count] of counters.acknowledged) assert.ok((counters.saved.get(key) ?? 0) >= count, key)
        await counters.cluster.close()
      }
    })
})
