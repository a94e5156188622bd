// `watch` and `Member.isReady` (docs/guide/membership.md).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type MemberFilter, Membership, type PeersChange } from '../../../src/index.ts'
import { SerfMembers } from '../../../src/serf/members.ts'
import { Cluster } from '../../../src/sim/cluster.ts'

const API = { tags: { role: 'api' } }

/** `web` watches `api-1` and `api-2`. `take` returns the changes since its last call, like `+api-1 -api-2 ~api-3`. */
async function start(filter: MemberFilter = API, seed = 1) {
  const cluster = new Cluster({ seed, options: (name) => ({ tags: { role: name.slice(0, 3) } }) })
  await cluster.start(['web', 'api-1', 'api-2'])
  await cluster.run(5000 + 130 * seed)
  const web = cluster.member('web')
  const changes: PeersChange[] = []
  const stop = web.watch(filter, (change) => changes.push(change))
  let taken = 0
  const take = (): string[] => {
    const fresh = changes.slice(taken)
    taken = changes.length
    return fresh.map(({ added, removed, updated }) =>
      [
        ...removed.map(({ name }) => `-${name}`).sort(),
        ...added.map(({ name }) => `+${name}`).sort(),
        ...updated.map(({ member }) => `~${member.name}`),
      ].join(' '),
    )
  }
  assert.deepEqual(take(), ['+api-1 +api-2'])
  const suspected = (name: string) => cluster.until(() => web.member(name)?.state === 'suspect')
  return { cluster, web, changes, stop, take, suspected }
}

describe('watch', () => {
  it('reports a peer only while it is ready, and removes it as it was last reported', async () => {
    const { cluster, changes, take } = await start()
    cluster.member('api-1').setReady(false)
    await cluster.run(5) // a message takes at most 1 ms
    assert.deepEqual([take(), changes.at(-1)?.removed[0]?.isReady], [['-api-1'], true])
    cluster.member('api-1').setReady(true)
    await cluster.run(5)
    assert.deepEqual(take(), ['+api-1'])
    await cluster.leave('api-2')
    assert.deepEqual([take(), changes.at(-1)?.removed[0]?.state], [['-api-2'], 'alive'])
    await cluster.close()
  })

  it('can begin before join, and never reports the local member', async () => {
    const cluster = new Cluster({
      seed: 1,
      service: ({ membership }) => {
        const lists: string[][] = []
        membership.watch({}, ({ peers }) => lists.push(peers.map(({ name }) => name)))
        return lists
      },
    })
    await cluster.start(2)
    await cluster.run(5000)
    assert.deepEqual(cluster.service('m-1'), [[], ['m-2']])
    await cluster.close()
  })

  it('leaves out a suspect, unless only suspects match', async () => {
    const { cluster, take, suspected } = await start()
    cluster.pause('api-1')
    await suspected('api-1')
    assert.deepEqual(take(), ['-api-1'])
    cluster.member('api-2').setReady(false)
    await cluster.run(5)
    assert.deepEqual(take(), ['-api-2 +api-1'])
    cluster.resume('api-1')
    await cluster.settle()
    assert.deepEqual(take(), ['~api-1'])
    await cluster.close()
  })

  it('state and ready override the defaults', async () => {
    const { cluster, take, suspected } = await start({ ...API, state: ['alive', 'suspect'], ready: 'all' })
    cluster.pause('api-1')
    await suspected('api-1')
    cluster.member('api-2').setReady(false)
    await cluster.run(5)
    assert.deepEqual(take(), ['~api-1', '~api-2'])
    await cluster.close()
  })

  it('reports new tags as an update, or as a removal if they no longer match', async () => {
    const { cluster, changes, take } = await start()
    await cluster.finish(cluster.member('api-1').setTags({ version: '2' }))
    await cluster.finish(cluster.member('web').setTags({ version: '2' }))
    const { member: peer, previous } = changes.at(-1)?.updated[0] ?? assert.fail()
    assert.deepEqual([take(), previous.tags, peer.tags], [['~api-1'], API.tags, { role: 'api', version: '2' }])
    await cluster.finish(cluster.member('api-1').setTags({ role: 'db' }))
    assert.deepEqual(take(), ['-api-1'])
    await cluster.close()
  })

  it('removes and adds a peer that was dead in between, even if dead ones match', async () => {
    const { cluster, web, take } = await start({ ...API, state: 'all', ready: 'all' })
    cluster.crash('api-1')
    await cluster.until(() => web.member('api-1')?.state === 'dead')
    take()
    await cluster.restart('api-1')
    await cluster.settle()
    assert.deepEqual(take(), ['-api-1 +api-1'])
    await cluster.close()
  })

  it('ends with the function that it returns, and not with removeAllListeners', async () => {
    const { cluster, web, stop, take } = await start()
    web.removeAllListeners()
    await cluster.leave('api-1')
    stop()
    await cluster.leave('api-2')
    assert.deepEqual(take(), ['-api-1'])
    await cluster.close()
  })

  it('throws for a filter that could never match, and for a missing listener', () => {
    const watch = (filter: unknown) => () =>
      new Membership({ bind: '127.0.0.1:0' }).watch(filter as MemberFilter, () => {})
    assert.throws(watch({ tags: { ready: 'no' } }), { option: 'tags.ready', message: /isReady/ })
    assert.throws(watch({ ready: 'yes' }), { option: 'ready' })
    assert.throws(watch({ state: 'dead' }), { option: 'state', message: /ready: 'all'/ })
    assert.throws(() => new Membership({ bind: '127.0.0.1:0' }).watch({}, undefined as never), { option: 'listener' })
  })
})

describe('isReady of a member', () => {
  it('changes with a member-update, is no tag, and is false once the member is dead', async () => {
    const { cluster, web } = await start()
    const updates: unknown[] = []
    web.on('member-update', ({ member, previous }) => updates.push([previous?.isReady, member.isReady, member.tags]))
    const api = cluster.member('api-1')
    api.setReady(false)
    assert.deepEqual([api.local.isReady, api.local.tags], [false, API.tags])
    await cluster.run(5)
    assert.deepEqual(updates, [[true, false, API.tags]])
    const names = (filter: MemberFilter) => web.members({ ...API, ...filter }).map(({ name }) => name)
    assert.deepEqual([names({ ready: true }), names({ ready: false }), names({}).length], [['api-2'], ['api-1'], 2])
    cluster.crash('api-2')
    await cluster.until(() => web.member('api-2')?.state === 'dead')
    assert.equal(web.member('api-2')?.isReady, false)
    await cluster.close()
  })

  it('is false for the local member until it has found its cluster', async () => {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(2)
    cluster.crash('m-1')
    cluster.crash('m-2')
    await cluster.restart('m-2', { joins: false })
    const member = cluster.member('m-2')
    await cluster.finish(member.join([cluster.address('m-1')]))
    assert.deepEqual([member.isReady, member.local.isReady], [false, false])
    await cluster.until(() => member.isReady)
    assert.equal(member.local.isReady, true)
    await cluster.close()
  })
})

describe('a change of tags during 0.8 s without network', () => {
  for (const cutOff of ['api-1', 'web'])
    it(`arrives within 2 s afterwards if ${cutOff} was cut off`, async () => {
      for (let seed = 1; seed <= 8; seed++) {
        const { cluster, web } = await start(API, seed)
        cluster.partition([[cutOff], cluster.names.filter((name) => name !== cutOff)])
        void cluster.member('api-1').setTags({ port: '3001' })
        await cluster.run(800)
        cluster.heal()
        await cluster.until(() => web.member('api-1')?.tags.port === '3001', { withinMs: 2000 })
        await cluster.close()
      }
    })
})

it('join takes a single seed, watch needs no filter, and send takes the member that watch reports', async () => {
  await using cluster = new Cluster({ seed: 1 })
  await cluster.start(1)
  cluster.member('m-1').onMessage('hello', (_, { from }) => `hello ${from}`)
  const host = cluster.simulation.host(cluster.simulation.machine('new', '10.0.9.1'))
  const member = new Membership({ name: 'new', bind: '10.0.9.1:7946', host })
  const responses: Promise<unknown>[] = []
  member.watch(({ added }) => responses.push(...added.map((peer) => member.send(peer, 'hello'))))
  await cluster.finish(member.join('10.0.0.1'))
  assert.deepEqual(await cluster.finish(Promise.all(responses)), ['hello new'])
  await assert.rejects(member.send(undefined as never, 'hello'), { name: 'OptionsError', option: 'to' })
  await cluster.finish(member.destroy())
})

it('a new watch lists peers in the order of their first join, and only visits former ones on request', async (t) => {
  await using cluster = new Cluster({ seed: 1 })
  for (const name of ['web', 'returns', 'leaves', 'stays', 'dies']) await cluster.start([name])
  await cluster.settle()
  await cluster.leave('returns')
  await cluster.leave('leaves')
  cluster.crash('dies')
  await cluster.until(() => cluster.allSee('dies', 'dead'))
  await cluster.restart('returns')
  await cluster.settle()

  const lookups = t.mock.method(SerfMembers.prototype, 'get')
  const firstReport = (filter: MemberFilter) => {
    lookups.mock.resetCalls()
    const names: string[] = []
    cluster.member('web').watch(filter, ({ added }) => names.push(...added.map(({ name }) => name)))()
    const visitsFormer = lookups.mock.calls.some(({ arguments: [name] }) => name === 'leaves' || name === 'dies')
    return { names, visitsFormer }
  }

  const ofPresent: MemberFilter[] = [
    {},
    { ready: 'all' },
    { state: 'all' },
    { state: ['alive', 'leaving'], ready: 'all' },
  ]
  for (const filter of ofPresent) {
    assert.deepEqual(firstReport(filter), { names: ['returns', 'stays'], visitsFormer: false }, JSON.stringify(filter))
  }
  assert.deepEqual(firstReport({ state: 'all', ready: 'all' }).names, ['returns', 'leaves', 'stays', 'dies'])
  assert.deepEqual(firstReport({ state: 'left', ready: false }), { names: ['leaves'], visitsFormer: true })
  assert.deepEqual(firstReport({ state: ['alive', 'dead'], ready: 'all' }).names, ['returns', 'stays', 'dies'])
})

it('peers get new tags within a second, and setTags resolves even if none replies', async () => {
  for (const seed of [1, 2, 3]) {
    await using cluster = new Cluster({ seed, transcript: 'off' })
    await cluster.start(10)
    await cluster.run(10_000)
    const member = cluster.member('m-1')
    const peers = member.members().filter(({ isSelf }) => !isSelf)

    void member.setTags({ version: 2 })
    await cluster.run(1000)
    for (const { name } of peers) assert.equal(cluster.member(name).member('m-1')?.tags.version, '2')

    for (const { name } of peers) cluster.pause(name)
    await cluster.finish(member.setTags({ version: 3 }), { withinMs: 2000 })
  }
})
