// Key rotation in a running cluster (serf-behaviour §33), and how encryption is turned on in a running cluster (§12).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { KeyringError } from '../../../../src/membership/keyring/keyring.ts'
import type { Membership } from '../../../../src/membership/membership.ts'
import { parseKeyringFile } from '../../../../src/serf/files/keyring-file.ts'
import { Cluster, type SimMemberOptions } from '../../../../src/sim/cluster.ts'
import { formatKey } from '../../../../src/wire/layers/keyring.ts'
import { forEachSeed, itForEachSeed } from '../../../support/sim/seeds.ts'

const OLD = new Uint8Array(32).fill(1)
const NEW = new Uint8Array(16).fill(2)
const PATH = '/etc/rollcall/keys.json'

/** Returns the events since a time as text, without those that `traffic()` causes. */
function unexpectedEvents(cluster: Cluster, sinceMs: number): string[] {
  const expected = new Set(['member-update', 'member-join', 'user-event'])
  return cluster.events
    .filter(({ atMs, type }) => atMs >= sinceMs && !expected.has(type))
    .map(({ observer, type, about }) => `${observer} ${type} ${about}`)
}

/**
 * Changes tags and sends events until `stop()`, which returns the number of sent events, and of emitted events by
 * member.
 */
function traffic(cluster: Cluster): { stop(): Promise<Readonly<Record<string, number>> & { sent: number }> } {
  const emitted: Record<string, number> = {}
  let sent = 0
  let isOver = false
  for (const name of cluster.names) {
    emitted[name] = 0
    cluster.member(name).on('user-event', () => {
      emitted[name] = (emitted[name] ?? 0) + 1
    })
  }
  const loop = async (name: string): Promise<void> => {
    for (let turn = 0; !isOver; turn++) {
      cluster.member(name).sendEvent('beat', utf8(`${name} ${turn}`))
      sent++
      if (turn % 10 === 0) await cluster.member(name).setTags({ turn: String(turn) })
      await cluster.sleep(300)
    }
  }
  const loops = Promise.all(cluster.names.map(loop))
  return {
    stop: async () => {
      isOver = true
      await loops
      // With any keys, gossip misses one event in some hundreds. The next push/pulls deliver it.
      await cluster.sleep(90_000)
      return { ...emitted, sent }
    },
  }
}

const fileOf = (cluster: Cluster, name: string): string[] =>
  parseKeyringFile(cluster.host(name).machine.disk.content(PATH) ?? assert.fail(`${name} has no keys`)).keys.map(
    formatKey,
  )

describe('keys of a running cluster', () => {
  itForEachSeed(
    'a key rotation in a busy cluster of five loses no member and no event',
    { file: import.meta.url, seeds: 3, options: { secretKey: OLD, keyringPath: PATH } },
    async (cluster) => {
      await cluster.start(5)
      await cluster.settle()
      const startedAt = cluster.now
      const background = traffic(cluster)
      const rotate = async (): Promise<void> => {
        const { keyring } = cluster.member('m-2')
        await keyring.install(NEW)
        const { keys: installed } = await keyring.list()
        assert.deepEqual(Object.fromEntries(installed), { [formatKey(OLD)]: 5, [formatKey(NEW)]: 5 })
        await keyring.use(NEW)
        assert.deepEqual([...(await keyring.list()).primaryKeys], [[formatKey(NEW), 5]])
        await keyring.remove(OLD)
        assert.deepEqual([...(await keyring.list()).keys], [[formatKey(NEW), 5]])
      }
      await cluster.finish(rotate())
      await cluster.run(20_000)
      const { sent, ...emitted } = await cluster.finish(background.stop(), { withinMs: 200_000 })
      assert.ok(sent > 250, `${sent}`)
      for (const name of cluster.names) assert.equal(emitted[name], sent, name)
      assert.deepEqual(unexpectedEvents(cluster, startedAt), [])
      for (const name of cluster.names) assert.deepEqual(fileOf(cluster, name), [formatKey(NEW)])
      // After a restart, the keyring file has precedence over the options.
      cluster.crash('m-4')
      await cluster.restart('m-4')
      await cluster.settle()
    },
  )

  itForEachSeed(
    'keyring.use() with a key that members lack fails and changes nothing, also with force',
    { file: import.meta.url, seeds: 5, options: { secretKey: OLD } },
    async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      const { keyring } = cluster.member('m-1')
      for (const force of [false, true]) {
        await cluster.finish(
          assert.rejects(keyring.use(NEW, { force }), (error) => {
            assert.ok(error instanceof KeyringError)
            assert.match(error.message, force ? /^3\/3 members refused: / : /^3\/3 members don't have the secret key/)
            return true
          }),
        )
      }
      assert.deepEqual([...(await cluster.finish(keyring.list())).primaryKeys], [[formatKey(OLD), 3]])
    },
  )

  itForEachSeed(
    'all members reject the removal of the primary key',
    { file: import.meta.url, seeds: 5, options: { secretKey: OLD } },
    async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      const { keyring } = cluster.member('m-1')
      await cluster.finish(
        assert.rejects(keyring.remove(OLD), /^KeyringError: 3\/3 members still encrypt with the secret key/),
      )
      assert.deepEqual([...(await cluster.finish(keyring.list())).keys], [[formatKey(OLD), 3]])
    },
  )

  itForEachSeed(
    'a member with a full disk rejects a new key and keeps running; a later attempt succeeds',
    { file: import.meta.url, seeds: 5, options: { secretKey: OLD, keyringPath: PATH } },
    async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      const { keyring } = cluster.member('m-1')
      cluster.host('m-3').machine.disk.fault = 'full'
      await cluster.finish(
        assert.rejects(keyring.install(NEW), /^KeyringError: 1\/3 members refused: m-3: Failed to write/),
      )
      await cluster.finish(assert.rejects(keyring.use(NEW), /1\/3 members don't have the secret key: m-3/))
      assert.deepEqual(fileOf(cluster, 'm-3'), [formatKey(OLD)])
      cluster.host('m-3').machine.disk.fault = undefined
      await cluster.finish(keyring.install(NEW))
      await cluster.finish(keyring.use(NEW))
      assert.deepEqual(fileOf(cluster, 'm-3'), [formatKey(NEW), formatKey(OLD)])
      await cluster.settle()
    },
  )

  it('once a rotation is finished as in the docs, a new instance joins, and so does one that was down', async () => {
    let secretKey = OLD
    await using cluster = new Cluster({ seed: 1, options: () => ({ secretKey, keyringPath: PATH }) })
    await cluster.start(['first', 'second', 'down'])
    await cluster.leave('down')
    await cluster.settle()

    const { keyring } = cluster.member('first')
    await cluster.finish(keyring.install(NEW))
    await cluster.finish(keyring.use(NEW))
    await cluster.finish(keyring.remove(OLD))

    secretKey = NEW
    await cluster.start(['new'])
    await cluster.restart('down', { disk: 'lost' })
    await cluster.settle()
    const { keys } = await cluster.finish(keyring.list())
    assert.deepEqual([...keys], [[formatKey(NEW), 4]])
  })

  it('a single member responds to itself; after destroy() the calls reject', async () => {
    await forEachSeed(
      { file: import.meta.url, test: 'a single member' },
      1,
      { options: { secretKey: OLD } },
      async (cluster) => {
        await cluster.start(1)
        const { keyring } = cluster.member('m-1')
        assert.deepEqual((await cluster.finish(keyring.install(NEW))).responded, 1)
        assert.deepEqual([...(await cluster.finish(keyring.list())).keys.values()], [1, 1])
        await cluster.start(1)
        await cluster.settle()
        cluster.cut('m-1', 'm-2')
        const listing = keyring.list()
        const closing = cluster.member('m-1').destroy()
        await cluster.finish(Promise.all([assert.rejects(listing, { code: 'ERR_CLOSED' }), closing]))
        await cluster.finish(assert.rejects(keyring.list(), { code: 'ERR_CLOSED' }))
        cluster.crash('m-1')
      },
    )
  })

  it('members without encryption reject new keys', async () => {
    await forEachSeed({ file: import.meta.url, test: 'members without encryption' }, 1, {}, async (cluster) => {
      await cluster.start(2)
      await cluster.settle()
      const rejected = /^KeyringError: 2\/2 members refused: .*No keyring to modify \(encryption not enabled\)/
      await cluster.finish(assert.rejects(cluster.member('m-1').keyring.install(NEW), rejected))
    })
  })
})

describe('a rotation while a member is unreachable', () => {
  const options: SimMemberOptions = { secretKey: OLD }
  const NAMED = { code: 'ERR_KEYRING', message: /but not m-3\. .*forceLeave.*10 minutes/ }
  const steps = ({ keyring }: Membership) => [
    () => keyring.install(NEW),
    () => keyring.use(NEW),
    () => keyring.remove(OLD),
  ]

  for (const done of [0, 1]) {
    itForEachSeed(
      `rejects each try of the steps after step ${done}, and locks nobody out`,
      { file: import.meta.url, seeds: 2, options },
      async (cluster) => {
        await cluster.start(3)
        await cluster.settle()
        const all = steps(cluster.member('m-1'))
        for (const step of all.slice(0, done)) await cluster.finish(step())
        cluster.partition([['m-1', 'm-2'], ['m-3']])
        for (const step of all.slice(done))
          for (const _try of [1, 2]) await cluster.finish(assert.rejects(step(), NAMED))
        assert.equal((await cluster.finish(cluster.member('m-1').keyring.list())).members, 2)
        cluster.heal()
        await cluster.settle({ withinMs: 120_000 })
        for (const step of all) await cluster.finish(step())
      },
    )
  }

  for (const [test, excuse] of [
    ['goes on after forceLeave', (cluster) => cluster.finish(cluster.member('m-2').forceLeave('m-3'))],
    ['goes on after ten minutes', (cluster) => cluster.run(70_000)],
  ] satisfies [string, (cluster: Cluster) => Promise<void>][]) {
    itForEachSeed(test, { file: import.meta.url, seeds: 1, checked: 0, options }, async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      cluster.crash('m-3')
      await cluster.run(540_000)
      await cluster.finish(assert.rejects(cluster.member('m-1').keyring.install(NEW), NAMED))
      await excuse(cluster)
      for (const step of steps(cluster.member('m-1'))) await cluster.finish(step())
    })
  }

  it("is also stopped by a death that only the caller's peers have seen", async () => {
    await using cluster = new Cluster({ seed: 1, options })
    await cluster.start(3)
    await cluster.settle()
    cluster.crash('m-3', { how: 'unplugged' })
    await cluster.run(60_000)
    await cluster.start(['script'])
    const { keyring } = cluster.member('script')
    await cluster.finish(keyring.install(NEW))
    await cluster.finish(assert.rejects(keyring.use(NEW), /m-\d lists as recently dead: m-3\. Nothing was changed/))
    await cluster.finish(cluster.member('script').forceLeave('m-3'))
    await cluster.finish(keyring.use(NEW))
  })

  it("doesn't remove a key that a member still encrypts with", async () => {
    await using cluster = new Cluster({
      seed: 1,
      options: (name) => ({ secretKey: name === 'm-2' ? [OLD, NEW] : [NEW, OLD] }),
    })
    await cluster.start(2)
    await cluster.settle()
    const { keyring } = cluster.member('m-1')
    await cluster.finish(assert.rejects(keyring.remove(OLD), /still encrypt .*: m-2\. .*Nothing was changed/))
    assert.equal((await cluster.finish(keyring.list())).keys.get(formatKey(OLD)), 2)
  })
})

describe('a keyring file and `secretKey`', () => {
  const THIRD = new Uint8Array(24).fill(3)
  /** Starts m-2 with `first`, and again with `second` and the file of the first run. Returns its warnings after that. */
  async function restartWith(first: Uint8Array[], second: Uint8Array[], waitMs = 0): Promise<readonly string[]> {
    let secretKey = first
    const warnings: string[] = []
    await using cluster = new Cluster({
      seed: 1,
      options: (name) => (name === 'm-1' ? { secretKey: second } : { secretKey, keyringPath: PATH }),
      service: ({ name, membership }) =>
        membership.on('warning', ({ code, message }) => name === 'm-2' && warnings.push(`${code}: ${message}`)),
    })
    await cluster.start(2)
    cluster.crash('m-2')
    secretKey = second
    warnings.length = 0
    await cluster.restart('m-2')
    await cluster.run(waitMs)
    return warnings
  }

  for (const [what, first, second] of [
    ['another key', [OLD], [NEW]],
    ['one more key', [OLD], [OLD, NEW]],
    ['another primary key', [OLD, NEW], [NEW, OLD]],
    ['one key less', [NEW, OLD], [NEW]],
  ] satisfies [string, Uint8Array[], Uint8Array[]][]) {
    it(`cause a warning with the path at the start if secretKey has ${what}`, async () => {
      const [warning = ''] = await restartWith(first, second)
      assert.match(
        warning,
        /^keyring-differs: secretKey is ignored, because the keyring file \/etc\/rollcall\/keys.json /,
      )
    })
  }

  it('cause no warning if they only differ in the order of the other keys', async () => {
    assert.deepEqual(await restartWith([OLD, NEW, THIRD], [OLD, THIRD, NEW]), [])
  })

  it('cause errors that name the file if its key is wrong', async () => {
    const warnings = await restartWith([OLD], [NEW], 30_000)
    assert.ok(
      warnings.some((text) => text.startsWith('join-failed') && text.includes(PATH)),
      warnings.join('\n'),
    )
  })
})

describe('a key that is replaced with rolling restarts', () => {
  const rollouts = 'three rounds with lists of keys never split the cluster, so no job runs twice'
  it(rollouts, async () => {
    const ROUNDS = [[OLD], [OLD, NEW], [NEW, OLD], [NEW]]
    const roundOf = new Map<string, number>()
    const options = (name: string): SimMemberOptions => ({ secretKey: ROUNDS[roundOf.get(name) ?? 0] ?? [] })
    await forEachSeed({ file: import.meta.url, test: rollouts }, 3, { options }, async (cluster) => {
      roundOf.clear()
      await cluster.start(3)
      await cluster.settle()
      const jobs = Array.from({ length: 20 }, (_, number) => `job-${number}`)
      for (const round of [1, 2, 3]) {
        for (const name of ['m-1', 'm-2', 'm-3']) {
          await cluster.leave(name)
          roundOf.set(name, round)
          await cluster.restart(name)
          await cluster.settle()
          for (const job of jobs) {
            const owners = cluster.names.filter((member) => cluster.member(member).isOwner(job))
            assert.equal(owners.length, 1, `${job} in round ${round}, after the restart of ${name}`)
          }
        }
      }
      assert.ok(!cluster.events.some(({ type }) => type === 'warning'))
    })
  })
})

describe('encryption of a running cluster', () => {
  const rollout = 'is turned on with three rounds of restarts, without a suspicion or a warning'
  it(rollout, async () => {
    const STAGES: readonly SimMemberOptions[] = [
      {},
      { secretKey: OLD, verifyIncoming: false, verifyOutgoing: false },
      { secretKey: OLD, verifyIncoming: false },
      { secretKey: OLD },
    ]
    const stageOf = new Map<string, number>()
    const options = (name: string): SimMemberOptions => ({ ...STAGES[stageOf.get(name) ?? 0] })
    await forEachSeed({ file: import.meta.url, test: rollout }, 5, { options }, async (cluster) => {
      stageOf.clear()
      await cluster.start(4)
      await cluster.settle()
      for (let stage = 1; stage < STAGES.length; stage++) {
        for (const name of ['m-1', 'm-2', 'm-3', 'm-4']) {
          await cluster.leave(name)
          stageOf.set(name, stage)
          await cluster.restart(name)
          await cluster.settle()
        }
        const list = cluster.member('m-1').keyring.list()
        if (stage < 3) {
          const option = stage === 1 ? 'verifyOutgoing' : 'verifyIncoming'
          await cluster.finish(assert.rejects(list, { name: 'OptionsError', option }))
        } else {
          assert.equal((await cluster.finish(list)).members, 4)
        }
        await cluster.run(30_000)
        await cluster.settle({ withinMs: 0 })
      }
      const seen = new Set(cluster.events.map(({ type }) => type))
      for (const type of ['member-suspect', 'member-dead', 'warning'] as const) assert.ok(!seen.has(type), type)
      // A member without the key can no longer join.
      stageOf.set('m-5', 0)
      await cluster.start(1)
      await cluster.run(5000)
      assert.equal(cluster.member('m-1').member('m-5'), undefined)
    })
  })
})
