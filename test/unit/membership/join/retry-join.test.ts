import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ClosedError, JoinError, TimeoutError } from '../../../../src/base/errors.ts'
import { Random } from '../../../../src/base/random.ts'
import { TimerQueue } from '../../../../src/base/timer-queue.ts'
import type { JoinOptions } from '../../../../src/membership/join/join-api.ts'
import { RetryJoin, type RetryJoinSetup } from '../../../../src/membership/join/retry-join.ts'
import type { JoinResult, Seeds } from '../../../../src/membership/join/seeds.ts'
import type { Member, MemberState } from '../../../../src/serf/members.ts'
import type { PushPullDone } from '../../../../src/swim/state.ts'
import { Address, parseIp } from '../../../../src/wire/address.ts'

const OWN = '10.0.0.1:7946'
const FAILURE = { reason: 'no-response', message: 'refused' } as const
const never = new Promise<never>(() => {})

describe('while other members are present', () => {
  it('sends nothing if all seeds are present', async () => {
    const harness = new Harness(['10.0.0.2:7946', '10.0.0.3:7946', '10.0.0.9:7946'])
    await harness.join(['10.0.0.2', '10.0.0.3', '10.0.0.1'])
    await harness.run(3_600_000)
    assert.equal(harness.contacted.length, 2, 'the first round, without this member')
  })

  it('if no seed is present, contacts them at the next check, then less and less often, without a warning', async () => {
    const harness = new Harness(['10.0.0.2:7946', '10.0.0.9:7946'])
    await harness.join(['10.0.0.2'])
    harness.setState('10.0.0.2:7946', 'dead')
    harness.answers = () => false
    const lostAt = harness.now
    await harness.run(3_600_000)
    const times = harness.contacted.slice(1).map(({ at }) => at)
    assert.ok((times[0] as number) - lostAt <= 45_000, `first after ${times[0]} ms`)
    const pauses = times.slice(1).map((time, at) => time - (times[at] as number))
    for (const [at, pause] of pauses.entries()) {
      const usual = Math.min(2000 * 2 ** at, 60_000)
      assert.ok(pause >= 0.5 * usual && pause <= 1.5 * usual + 1, `pause ${at}: ${pause} ms`)
    }
    assert.ok(times.length > 40 && times.length < 90, `${times.length} in an hour`)
    assert.deepEqual([harness.warnings, harness.announced], [[], 1])
  })

  it('stops when the seed is present again, and starts at once when it is lost again', async () => {
    const harness = new Harness(['10.0.0.2:7946', '10.0.0.9:7946'])
    await harness.join(['10.0.0.2'])
    harness.setState('10.0.0.2:7946', 'dead')
    harness.answers = () => false
    await harness.run(600_000)
    harness.setState('10.0.0.2:7946', 'suspect')
    const contacted = harness.contacted.length
    await harness.run(600_000)
    assert.equal(harness.contacted.length, contacted, 'a suspected member is present')
    harness.setState('10.0.0.2:7946', 'left')
    await harness.run(45_001)
    assert.ok(harness.contacted.length > contacted)
  })

  it('if some seeds are missing, contacts only these, about every five minutes', async () => {
    const harness = new Harness(['10.0.0.2:7946', '10.0.0.3:7946'])
    await harness.join(['10.0.0.2', '10.0.0.3'])
    harness.setState('10.0.0.3:7946', 'dead')
    harness.answers = () => false
    await harness.run(3_600_000)
    const later = harness.contacted.slice(2)
    assert.deepEqual([...new Set(later.map(({ key }) => key))], ['10.0.0.3:7946'])
    assert.ok(later.length >= 8 && later.length <= 25, `${later.length} in an hour`)
    assert.deepEqual(harness.warnings, [])
  })

  it('a load balancer, which answers but is not the address of a member, is contacted every five minutes', async () => {
    const harness = new Harness(['10.0.0.2:7946'])
    await harness.join(['10.9.9.9'])
    await harness.run(3_600_000)
    const later = harness.contacted.slice(1)
    assert.ok(later.length >= 8 && later.length <= 25, `${later.length} in an hour`)
    assert.deepEqual([harness.warnings, harness.announced], [[], 1], 'no further join message')
    // It no longer answers, so the cluster may be split.
    harness.answers = () => false
    const from = harness.contacted.length
    await harness.run(3_600_000)
    assert.ok(harness.contacted.length - from > 40, `${harness.contacted.length - from} in an hour`)
  })

  it('calls a seeds function for each attempt', async () => {
    const harness = new Harness(['10.0.0.2:7946', '10.0.0.9:7946'])
    let seeds = ['10.0.0.2']
    await harness.join(() => seeds)
    harness.setState('10.0.0.2:7946', 'dead')
    seeds = ['10.0.0.4']
    harness.answers = () => false
    await harness.run(60_000)
    assert.equal(harness.contacted.at(-1)?.key, '10.0.0.4:7946')
  })

  it('calls a seeds function every five minutes even if all seeds are present, because it can return others', async () => {
    const harness = new Harness(['10.0.0.2:7946', '10.0.0.9:7946'])
    let calls = 0
    await harness.join(() => {
      calls++
      return ['10.0.0.2']
    })
    await harness.run(3_600_000)
    assert.ok(calls > 8 && calls < 25, `${calls} in an hour`)
    assert.equal(harness.contacted.length, 1)
  })

  it('if a seeds function fails, the addresses of the last round still count', async () => {
    const harness = new Harness(['10.0.0.2:7946', '10.0.0.9:7946'])
    let calls = 0
    await harness.join(() => {
      calls++
      if (calls > 1) throw new Error('no DNS')
      return ['10.0.0.2']
    })
    harness.setState('10.0.0.2:7946', 'dead')
    await harness.run(3_600_000)
    assert.ok(calls > 40, `${calls} in an hour`)
    harness.setState('10.0.0.2:7946', 'alive')
    const before = calls
    await harness.run(3_600_000)
    assert.ok(calls - before < 25, `${calls - before} in an hour`)
  })
})

describe('while no other member is present', () => {
  it('warns if no seed answers, and sends a join message when one does', async () => {
    const harness = new Harness([])
    harness.answers = () => false
    assert.deepEqual((await harness.join(['10.0.0.2'])).joined, [])
    await harness.run(100_000)
    assert.deepEqual([...new Set(harness.warnings)], ['join-failed'])
    assert.equal(harness.announced, 0)
    harness.answers = () => {
      harness.states.set('10.0.0.2:7946', 'alive')
      return true
    }
    await harness.run(50_000)
    assert.equal(harness.announced, 1)
  })

  it('a signal that is aborted after the join does not end the attempts in the background', async () => {
    const harness = new Harness([])
    harness.answers = () => false
    const controller = new AbortController()
    await harness.join(['10.0.0.2'], { signal: controller.signal })
    controller.abort()
    await harness.run(600_000)
    assert.ok(harness.contacted.length > 10, `contacted ${harness.contacted.length} times`)
  })
})

describe('the members in the snapshot', () => {
  const knownPeers = new Map(Array.from({ length: 20 }, (_, at) => [`10.0.1.${at}:1`, `old-${at}`]))

  it('contacts them by name and without a join message, until another member is present', async () => {
    const harness = new Harness([], { knownPeers })
    harness.answers = () => false
    harness.retryJoin.rejoin()
    await harness.run(100_000)
    assert.ok(harness.contacted.length >= 5 * knownPeers.size)
    assert.ok(harness.contacted.every(({ key, name }) => name === knownPeers.get(key)))
    assert.deepEqual([...new Set(harness.warnings)], ['join-failed'])
    harness.answers = (key) => {
      harness.setState(key, 'alive')
      return true
    }
    await harness.run(45_000)
    const joinedWith = harness.contacted.length
    await harness.run(3_600_000)
    assert.deepEqual([harness.contacted.length, harness.announced], [joinedWith, 0])
    for (const name of harness.states.keys()) harness.setState(name, 'dead')
    await harness.run(45_000)
    assert.ok(harness.contacted.length > joinedWith)
  })

  it('contacts only eight more of them after a join has found another member, because many can be dead', async () => {
    const harness = new Harness([], { knownPeers })
    harness.answers = () => undefined
    harness.retryJoin.rejoin()
    await harness.run(10)
    harness.setState('10.9.9.9:1', 'alive')
    for (let id = 1; id <= 20; id++) {
      harness.end(id, 'refused')
      await flush()
    }
    assert.equal(harness.contacted.length, 4 + 8)
  })
})

describe('after the first seed has answered', () => {
  /** Joins through 10.0.0.2, while 10.0.0.3 does not answer. */
  async function joinFirst(harness: Harness, signal?: AbortSignal): Promise<JoinResult> {
    harness.answers = (key) => {
      if (key !== '10.0.0.2:7946') return undefined
      harness.setState(key, 'alive')
      return true
    }
    return harness.join(['10.0.0.2', '10.0.0.3'], { signal })
  }

  it('D-77: join resolves, and an aborted signal does not end the push/pull with the others', async () => {
    const harness = new Harness([])
    const controller = new AbortController()
    const result = await joinFirst(harness, controller.signal)
    assert.deepEqual(result, { joined: ['10.0.0.2:7946'], failed: [] })
    controller.abort()
    await flush()
    harness.setState('10.0.0.3:7946', 'alive')
    harness.end(2, undefined)
    await flush()
    assert.equal(harness.announced, 1)
    await harness.run(3_600_000)
    assert.equal(harness.contacted.length, 2, 'all seeds are present')
  })

  it('seeds that are missing after the first round are contacted again within three seconds', async () => {
    const harness = new Harness(['10.0.0.2:7946'])
    harness.answers = (key) => key === '10.0.0.2:7946'
    await harness.join(['10.0.0.2', '10.0.0.3'])
    await harness.run(3000)
    assert.deepEqual(
      harness.contacted.slice(2).map(({ key }) => key),
      ['10.0.0.3:7946'],
    )
  })

  it('contacts at most eight others, because the member list can have other addresses of them', async () => {
    const harness = new Harness(['10.0.0.2:7946'])
    await harness.join(Array.from({ length: 100 }, (_, at) => `10.0.1.${at}`))
    assert.ok(harness.contacted.length > 8 && harness.contacted.length <= 4 + 8, `${harness.contacted.length}`)
  })

  it('close ends the push/pull with the others, and they are not contacted again', async () => {
    const harness = new Harness([])
    await joinFirst(harness)
    harness.isRunning = false
    harness.retryJoin.close()
    await harness.run(3_600_000)
    assert.deepEqual([harness.contacted.length, harness.thrown], [2, []])
  })
})

describe('a join that is aborted during a push/pull', () => {
  /** Starts a join with 10.0.0.2 and 10.0.0.3, and aborts it before they answer. */
  async function abandoned(harness: Harness): Promise<void> {
    harness.answers = () => undefined
    const controller = new AbortController()
    const joined = harness.join(['10.0.0.2', '10.0.0.3'], { signal: controller.signal })
    await flush()
    controller.abort(new RangeError('enough'))
    await assert.rejects(joined, RangeError)
  }

  it('still succeeds if the push/pull does: it sends one join message and keeps the seeds', async () => {
    const harness = new Harness([])
    await abandoned(harness)
    assert.equal(harness.announced, 0)
    harness.setState('10.0.0.2:7946', 'alive')
    for (const id of [1, 2]) harness.end(id, undefined)
    await flush()
    assert.equal(harness.announced, 1)
    harness.setState('10.0.0.2:7946', 'dead')
    harness.answers = () => false
    const from = harness.contacted.length
    await harness.run(600_000)
    assert.ok(harness.contacted.length - from > 10, `contacted ${harness.contacted.length - from} times`)
  })

  it('fails if the push/pull fails, or if the instance closes', async () => {
    for (const how of ['fails', 'closed'] as const) {
      const harness = new Harness([])
      await abandoned(harness)
      if (how === 'closed') {
        harness.setState('10.0.0.2:7946', 'alive')
        harness.isRunning = false
      }
      harness.end(1, how === 'fails' ? 'refused' : undefined)
      await harness.run(600_000)
      assert.deepEqual([harness.announced, harness.contacted.length], [0, 2], how)
    }
  })

  it('does not replace the seeds of another join', async () => {
    const harness = new Harness([])
    await abandoned(harness)
    harness.answers = () => false
    await harness.join(['10.0.0.4'])
    harness.setState('10.0.0.2:7946', 'alive')
    harness.end(1, undefined)
    await flush()
    assert.equal(harness.announced, 1)
    harness.setState('10.0.0.2:7946', 'dead')
    const from = harness.contacted.length
    await harness.run(600_000)
    assert.deepEqual([...new Set(harness.contacted.slice(from).map(({ key }) => key))], ['10.0.0.4:7946'])
  })
})

describe('the addresses of this member', () => {
  it('are all addresses of this machine that a bound wildcard covers', async () => {
    for (const [bound, own, contacted] of [
      ['0.0.0.0:7946', ['10.0.0.2', 'fd00::2'], ['[fd00::2]:7946', '10.0.0.2:7947']],
      ['[::]:7946', ['10.0.0.2', 'fd00::2'], ['10.0.0.2:7947']],
      ['10.0.0.1:7946', ['10.0.0.2', 'fd00::2'], ['10.0.0.2:7946', '[fd00::2]:7946', '10.0.0.2:7947']],
    ] as const) {
      const harness = new Harness([], { bound, own })
      harness.answers = () => false
      await harness.join(['10.0.0.2', 'fd00::2', '10.0.0.2:7947'])
      assert.deepEqual(harness.contacted.map(({ key }) => key).sort(), [...contacted].sort(), bound)
    }
  })
})

describe('a later join', () => {
  it('replaces the seeds of an earlier one', async () => {
    const harness = new Harness([])
    harness.answers = () => false
    await harness.join(['10.0.0.2'])
    await harness.join(['10.0.0.3'])
    const from = harness.contacted.length
    await harness.run(600_000)
    assert.deepEqual([...new Set(harness.contacted.slice(from).map(({ key }) => key))], ['10.0.0.3:7946'])
  })

  for (const [how, join] of [
    ['has no seeds', (harness: Harness) => harness.join([])],
    ['fails with `required`', (harness: Harness) => assert.rejects(harness.join(['10.0.0.3'], REQUIRED), JoinError)],
    ['is aborted', (harness: Harness) => assert.rejects(aborted(harness), RangeError)],
  ] as const) {
    it(`that ${how} does not replace them`, async () => {
      const harness = new Harness([])
      harness.answers = () => false
      await harness.join(['10.0.0.2'])
      await join(harness)
      const from = harness.contacted.length
      await harness.run(600_000)
      const later = harness.contacted.slice(from).map(({ key }) => key)
      assert.ok(later.length >= 10, `${later.length} in ten minutes`)
      assert.deepEqual([...new Set(later)], ['10.0.0.2:7946'])
    })
  }
})

describe('the search for other members', () => {
  it('ends with the first round after 15 s', async () => {
    const harness = new Harness([])
    harness.answers = () => false
    assert.equal(harness.retryJoin.bootstrap.isLooking, false, 'there are no seeds')
    await harness.join(['10.0.0.2'])
    await harness.run(14_999)
    assert.equal(harness.retryJoin.bootstrap.isLooking, true)
    harness.answers = () => undefined
    await harness.run(3001)
    assert.equal(harness.retryJoin.bootstrap.isLooking, true, 'the seed can still answer')
    harness.end(harness.contacted.length, 'refused')
    await flush()
    assert.equal(harness.retryJoin.bootstrap.isLooking, false)
  })

  it('does not end while a name does not resolve', async () => {
    const harness = new Harness([])
    harness.answers = () => false
    void harness.join(['10.0.0.2', 'slow'])
    await harness.run(300_000)
    assert.equal(harness.retryJoin.bootstrap.isLooking, true)
  })

  it('is not extended by another join, and does not end with a join that rejects', async () => {
    const harness = new Harness([])
    harness.answers = () => false
    for (let joins = 0; joins < 4; joins++) {
      await assert.rejects(harness.join(['10.0.0.2'], REQUIRED), JoinError)
      await harness.run(5000)
    }
    assert.equal(harness.retryJoin.bootstrap.isLooking, true)
    await harness.join(['10.0.0.2'])
    assert.equal(harness.retryJoin.bootstrap.isLooking, false)
  })
})

describe('time limits', () => {
  it('a name fails after 10 s, a seeds function after 30 s', async () => {
    const harness = new Harness([])
    for (const [seeds, limitMs, what] of [
      [['slow'], 10_000, 'slow'],
      [() => never, 30_000, '(seeds function)'],
    ] as const) {
      const joined = harness.retryJoin.join(seeds, false)
      let isDone = false
      void joined.then(() => {
        isDone = true
      })
      await harness.run(limitMs - 1)
      assert.equal(isDone, false)
      await harness.run(2)
      assert.deepEqual(
        (await joined).failed.map(({ address, error }) => [address, error instanceof TimeoutError]),
        [[what, true]],
      )
    }
  })
})

describe('close', () => {
  it('rejects a join in progress, and ignores later results of push/pulls', async () => {
    const harness = new Harness([])
    harness.answers = () => undefined
    const joined = harness.retryJoin.join(['10.0.0.2'], false)
    await flush()
    harness.isRunning = false
    harness.retryJoin.close()
    await assert.rejects(joined, ClosedError)
    harness.end(1, undefined)
    harness.end(77, 'of another push/pull')
  })
})

const REQUIRED = { required: true }

function aborted(harness: Harness): Promise<JoinResult> {
  const controller = new AbortController()
  const joined = harness.join(() => never, { signal: controller.signal })
  controller.abort(new RangeError('enough'))
  return joined
}

async function flush(): Promise<void> {
  for (let turn = 0; turn < 60; turn++) await undefined
}

/** A `RetryJoin` with a simulated member list, clock and seeds. */
class Harness {
  now = 1000
  isRunning = true
  readonly states = new Map<string, MemberState>()
  readonly tasks = new TimerQueue<() => void>()
  readonly contacted: { readonly key: string; readonly name: string | undefined; readonly at: number }[] = []
  readonly warnings: string[] = []
  readonly thrown: unknown[] = []
  announced = 0
  /** Whether the push/pull with an address succeeds. `undefined`: it never ends. */
  answers: (key: string) => boolean | undefined = () => true
  /** Whether an address acks a ping over UDP. */
  acksUdp: (key: string | undefined) => boolean = () => false
  readonly retryJoin: RetryJoin
  /** The functions that end the push/pulls. */
  readonly #ends: PushPullDone[] = []
  #timers = 0

  /** @param present addresses of the other members
   *  @param more the bound address, the addresses of this machine, and the members in the snapshot */
  constructor(
    present: readonly string[],
    more: {
      readonly bound?: string
      readonly own?: readonly string[]
      readonly knownPeers?: ReadonlyMap<string, string>
    } = {},
  ) {
    for (const key of present) this.states.set(key, 'alive')
    const memberAt = (key: string, state: MemberState): Member =>
      ({ name: key, address: key, state, isSelf: false }) as Member
    const serf = {
      address: address(OWN),
      hasMetCluster: true,
      hasPeers: () => [...this.states.values()].some((state) => state === 'alive' || state === 'suspect'),
      member: (name: string) => {
        const state = this.states.get(name)
        return state && memberAt(name, state)
      },
      nameAt: ({ key }: Address) => (this.states.has(key) ? key : undefined),
      contact: (to: Address, name: string | undefined, done: PushPullDone) => {
        this.contacted.push({ key: to.key, name, at: this.now })
        this.#ends.push(done)
        const isAnswered = this.answers(to.key)
        if (isAnswered !== undefined) done(isAnswered ? undefined : FAILURE)
      },
      ping: (_name: string, done: (rttMs?: number) => void, to?: Address) =>
        done(this.acksUdp(to?.key) ? 1 : undefined),
      announceJoin: () => void this.announced++,
    }
    const driver = {
      now: () => this.now,
      command: (call: (given: typeof serf) => unknown) => call(serf),
      ask: (call: (given: typeof serf, done: (value: unknown) => void) => void) =>
        new Promise((resolve) => call(serf, resolve)),
      schedule: (key: string, delayMs: number, task: () => void) => this.tasks.set(key, this.now + delayMs, task),
      after: (delayMs: number, task: () => void) => {
        const key = `${++this.#timers}`
        this.tasks.set(key, this.now + delayMs, task)
        return () => void this.tasks.delete(key)
      },
      warn: (code: string) => void this.warnings.push(code),
    }
    const host = {
      resolve: (name: string) => {
        const ip = parseIp(name)
        return ip === undefined ? never : Promise.resolve([ip])
      },
      ownAddresses: () => (more.own ?? []).map((text) => parseIp(text) as Uint8Array),
      defer: (task: () => void) => void this.thrown.push(task),
    }
    this.retryJoin = new RetryJoin({
      host,
      driver: driver as unknown as RetryJoinSetup['driver'],
      serf,
      random: new Random(1),
      bound: address(more.bound ?? OWN),
      knownPeers: more.knownPeers ?? new Map(),
      onJoined: () => {},
      onAlone: () => {},
      defaultPorts: [7946],
      isRunning: () => this.isRunning,
    })
  }

  /** Ends a push/pull.
   *  @param id 1 for the first one */
  end(id: number, message?: string): void {
    this.#ends[id - 1]?.(message === undefined ? undefined : { ...FAILURE, message })
  }

  /** Also waits for the other seeds, if they answer. */
  async join(seeds: Seeds, options: JoinOptions = {}): Promise<JoinResult> {
    const { signal, required = false } = options
    const result = await this.retryJoin.join(seeds, required, signal)
    await flush()
    return result
  }

  setState(key: string, state: MemberState): void {
    this.states.set(key, state)
  }

  async run(ms: number): Promise<void> {
    const end = this.now + ms
    await flush()
    for (let next = this.tasks.next(); next !== undefined && next <= end; next = this.tasks.next()) {
      this.now = Math.max(this.now, next)
      this.tasks.popDue(this.now)?.due()
      await flush()
    }
    this.now = end
  }
}

function address(key: string): Address {
  const at = key.lastIndexOf(':')
  const host = key.slice(0, at).replace(/[[\]]/g, '')
  return new Address(parseIp(host) as Uint8Array, Number(key.slice(at + 1)))
}
