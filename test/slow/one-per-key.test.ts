// `rollcall/one-per-key`: clients send messages to counters from all members, while members join, leave, crash and freeze.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type OnePerKey, onePerKey } from '../../src/one-per-key/index.ts'
import { Cluster } from '../../src/sim/cluster.ts'

const SEEDS = 3
const KEYS = Array.from({ length: 20 }, (_, index) => `key-${index}`)
const SAVE_MS = 100

interface Counter {
  count: number
}

/** A cluster of four members with one counter for each key, and a database. By default, a counter is saved only when it
 *  closes. With `isSavedAtOnce`, it is saved after each change, unless another member has changed it. */
class Counters {
  readonly cluster: Cluster<OnePerKey<Counter>>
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
        const counters = onePerKey<Counter>(membership, 'counter', {
          open: async (key) => {
            const other = this.openAt.get(key)
            if (other !== undefined) this.overlaps.push(`${key}: ${other}, ${name}`)
            this.openAt.set(key, name)
            await clock.sleep(10)
            return { count: this.saved.get(key) ?? 0 }
          },
          close: async ({ count }, key) => {
            await clock.sleep(SAVE_MS)
            if (!isSavedAtOnce) this.saved.set(key, count)
            this.openAt.delete(key)
          },
        })
        counters.onMessage('add', (counter, _payload, key) => {
          if (isSavedAtOnce && counter.count !== (this.saved.get(key) ?? 0))
            throw new Error('changed by another member')
          counter.count++
          if (isSavedAtOnce) this.saved.set(key, counter.count)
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
    const cluster: Cluster<OnePerKey<string>> = new Cluster({
      seed: 1,
      service: ({ membership }) => {
        const objects = onePerKey(membership, 'object', { open: (key) => key, isIdle: (key) => key !== 'busy' })
        objects.onMessage('use', () => {})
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

  it('another member opens an object only after slow handlers and a slow `close` have ended', async () => {
    const open = new Set<string>()
    const cluster: Cluster<OnePerKey<string>> = new Cluster({
      seed: 1,
      service: ({ membership, clock }) => {
        const objects = onePerKey(membership, 'object', {
          open: (key) => {
            assert.ok(!open.has(key), key)
            open.add(key)
            return key
          },
          close: async (key) => {
            await clock.sleep(9000)
            open.delete(key)
          },
        })
        objects.onMessage('use', () => clock.sleep(4400))
        return objects
      },
    })
    for (const name of ['m-1', 'm-2']) {
      await cluster.start(1)
      const objects = cluster.service(name)
      const used = KEYS.map((key) => objects.send(key, 'use', null, { timeoutMs: 30_000 }))
      await (name === 'm-1' ? cluster.run(100) : cluster.finish(Promise.all(used)))
    }
    assert.ok(cluster.service('m-2').size > 0)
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
