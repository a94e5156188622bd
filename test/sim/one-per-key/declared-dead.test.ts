// What happens to the objects of a member that may have been declared dead (rule 4 of src/one-per-key/directory.ts).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { onePerKey } from '../../../src/one-per-key/index.ts'
import { keys, Lab, LONG } from './lab.ts'

const QUORUM = { expectedMembers: 3 }

async function untilDead(lab: Lab, name: string): Promise<void> {
  await lab.cluster.until(() => lab.cluster.allSee(name, 'dead'), LONG)
}

async function heal(lab: Lab): Promise<void> {
  lab.cluster.heal()
  await lab.cluster.settle(LONG)
  await lab.cluster.run(3000)
}

/** The steps of the objects on a member since they were opened. */
function endsOn(lab: Lab, name: string): Set<string | undefined> {
  const steps = lab.steps.filter((step) => step.endsWith(` ${name}`) && !step.startsWith('open'))
  return new Set(steps.map((step) => step.split(' ')[0]))
}

describe('a member that was frozen until it was declared dead', () => {
  const afterwards: Record<string, (lab: Lab, key: string) => Promise<unknown>> = {
    'is still open': async () => {},
    'was evicted': (lab, key) => lab.finish(lab.from('b').evict(key)),
    'was saved by a member that has left': (lab) => lab.cluster.leave('b'),
  }
  for (const [what, act] of Object.entries(afterwards))
    it(`neither serves nor saves its copy, if the newer one ${what}`, async () => {
      const lab = await Lab.start(['a', 'b'])
      const [key] = await lab.keysOn('a', 'old')
      const running = assert.rejects(lab.from('a').send(key, 'work', 1000, { timeoutMs: 60_000 }), /closed before/)
      await lab.cluster.run(10)
      lab.cluster.pause('a')
      await untilDead(lab, 'a')
      await lab.add('b', [key], 'new')
      await act(lab, key)
      lab.cluster.resume('a')
      assert.deepEqual(await lab.read('a', [key]), [['new']])
      await lab.finish(running)
      assert.deepEqual(endsOn(lab, 'a'), new Set(['abort', 'close']))
      assert.match(`${lab.warnings}`, /a objects-dropped/)
      assert.doesNotMatch(`${lab.warnings}`, /b objects-dropped/)
      await lab.cluster.close()
    })

  it('saves nothing if it leaves as soon as it wakes up', async () => {
    const lab = await Lab.start(['a', 'b', 'c'])
    await lab.keysOn('a')
    lab.cluster.pause('a')
    await untilDead(lab, 'a')
    lab.cluster.resume('a')
    await lab.finish(lab.leave('a'))
    assert.deepEqual(endsOn(lab, 'a'), new Set(['abort', 'close']))
    await lab.cluster.close()
  })
})

describe('a member that was paused but never declared dead keeps its objects', () => {
  const meanwhile: Record<string, [members: string[], pauseMs: number, act: (lab: Lab) => void]> = {
    'a peer crashes': [['a', 'b', 'c', 'd'], 4500, (lab) => lab.cluster.crash('d')],
    'its only peer crashes': [['a', 'b'], 3000, (lab) => lab.cluster.crash('b')],
    'no other member has objects': [['a', 'gate'], 4700, () => {}],
    'it has lost the link to one peer': [['a', 'b', 'c'], 3000, (lab) => lab.cluster.cut('a', 'c')],
  }
  it('if the only peer that has answered since then crashes before the others answer', async () => {
    const lab = await Lab.start(['a', 'b', 'c', 'd'])
    const own = await lab.keysOn('a')
    lab.cluster.pause('a')
    await lab.cluster.run(4500)
    for (const name of ['c', 'd']) lab.cluster.pause(name)
    lab.cluster.resume('a')
    await lab.cluster.run(500)
    for (const name of ['b', 'c', 'd']) lab.cluster.crash(name)
    await lab.cluster.run(30_000)
    assert.equal((await lab.read('a', own)).flat().length, own.length)
    await lab.cluster.close()
  })

  for (const [what, [members, pauseMs, act]] of Object.entries(meanwhile))
    it(`if ${what}`, async () => {
      const lab = await Lab.start(members)
      const own = await lab.keysOn('a')
      lab.cluster.pause('a')
      act(lab)
      await lab.cluster.run(pauseMs)
      lab.cluster.resume('a')
      assert.equal((await lab.read('a', own)).flat().length, own.length)
      await lab.cluster.close()
    })
})

describe('with `expectedMembers`', () => {
  it('a member that is cut off stops serving, and later drops its objects while the others keep theirs', async () => {
    const lab = await Lab.start(['a', 'b', 'c'], QUORUM)
    const own = await lab.keysOn('a', 'old')
    lab.cluster.partition([['a'], ['b', 'c']])
    await untilDead(lab, 'a')
    await lab.finish(assert.rejects(lab.from('a').send(own[0], 'read'), { code: 'ERR_TIMEOUT' }))
    await lab.add('b', own, 'new')
    await lab.cluster.run(20_000)
    await heal(lab)
    assert.deepEqual(
      await lab.read('a', keys(30)),
      keys(30).map((key) => [own.includes(key) ? 'new' : 'old']),
    )
    assert.deepEqual([endsOn(lab, 'a'), endsOn(lab, 'b')], [new Set(['abort', 'close']), new Set()])
    await lab.cluster.close()
  })

  it('a member that is cut off saves nothing, neither when idle nor in a leave', async () => {
    const lab = await Lab.start(['a', 'b', 'c'], QUORUM)
    await lab.keysOn('a')
    lab.cluster.partition([['a'], ['b', 'c']])
    await lab.cluster.run(70_000)
    await lab.finish(lab.leave('a'))
    assert.deepEqual(endsOn(lab, 'a'), new Set(['abort', 'close']))
    assert.match(`${lab.warnings}`, /unsaved: this instance is partitioned or has lost quorum/)
    await lab.cluster.close()
  })

  it('it also drops them if all the members that it knew have been replaced', async () => {
    const lab = await Lab.start(['a', 'b', 'c'], QUORUM)
    await lab.keysOn('a')
    lab.cluster.partition([['a'], ['b', 'c']])
    await untilDead(lab, 'a')
    for (const name of ['d', 'e']) {
      lab.seeds.set(name, 'b')
      const started = lab.cluster.start([name])
      lab.cluster.cut('a', name)
      await started
    }
    await lab.cluster.run(3000)
    for (const name of ['b', 'c']) await lab.cluster.leave(name)
    await lab.cluster.run(20_000)
    lab.cluster.heal()
    await lab.add('d', keys(10, 'new'))
    await lab.finish(lab.cluster.member('a').join([lab.cluster.address('d')]))
    await lab.cluster.run(5000)
    assert.deepEqual([endsOn(lab, 'a'), endsOn(lab, 'd')], [new Set(['abort', 'close']), new Set()])
    await lab.cluster.close()
  })

  it('it also hears it from a member that has opened nothing, and has lost its quorum since', async () => {
    const lab = await Lab.start(['a', 'b', 'c'], QUORUM)
    const key = keys(20).find((each) => lab.cluster.member('a').isOwner(`list:${each}`))!
    await lab.add('a', [key], 'old')
    lab.cluster.partition([['a'], ['b', 'c']])
    await untilDead(lab, 'a')
    const [taker = ''] = await lab.add('b', [key], 'new')
    await lab.cluster.leave(taker)
    await lab.cluster.run(5000)
    await heal(lab)
    assert.deepEqual(await lab.read('a', [key]), [['new']])
    await lab.cluster.close()
  })

  it('an object without `save` can be evicted without a quorum', async () => {
    const lab = await Lab.start(['a', 'b', 'c'], QUORUM)
    const plain = onePerKey(lab.cluster.member('a'), 'plain', { open: () => 1, messages: { use() {} } })
    await lab.finish(plain.send('k', 'use'))
    for (const name of ['b', 'c']) lab.cluster.crash(name)
    await lab.cluster.run(10_000)
    await lab.finish(plain.evict('k'))
    await lab.cluster.run(100)
    assert.equal(plain.size, 0)
    await lab.cluster.close()
  })

  it('the survivor of two crashes keeps its objects, and serves them once it has a quorum again', async () => {
    const lab = await Lab.start(['a', 'b', 'c'], QUORUM)
    const own = await lab.keysOn('a')
    for (const name of ['b', 'c']) lab.cluster.crash(name)
    await lab.cluster.run(20_000)
    for (const name of ['b', 'c']) await lab.cluster.restart(name)
    assert.equal((await lab.read('b', own)).flat().length, own.length)
    await lab.cluster.close()
  })

  it('the last members to leave still save', async () => {
    const lab = await Lab.start(['a', 'b', 'c'], QUORUM)
    await lab.add('a', keys(20))
    for (const name of ['a', 'b']) await lab.cluster.leave(name)
    await lab.cluster.run(10_000)
    await lab.cluster.leave('c')
    assert.equal(lab.rows.size, 20)
    await lab.cluster.close()
  })
})

it('after a split brain, the older copy of each key is dropped, and all other objects stay', async () => {
  const lab = await Lab.start(['a', 'b', 'c'])
  await lab.add('a', keys(10, 'untouched'))
  lab.cluster.partition([['a'], ['b', 'c']])
  await lab.cluster.run(40_000)
  await lab.add('a', keys(20), 'older')
  await lab.cluster.run(1000)
  await lab.add('b', keys(20), 'newer')
  assert.equal(lab.twice.size, 20)
  await heal(lab)
  assert.deepEqual(
    keys(20).flatMap((key) => lab.openCopies(key).flatMap(({ items }) => items)),
    Array(20).fill('newer'),
  )
  assert.deepEqual(await lab.read('a', keys(10, 'untouched')), Array(10).fill(['item']))
  assert.equal(lab.rows.size, 0)
  await lab.cluster.close()
})

describe('healthy members keep their objects', () => {
  for (const [cutMs, seed, options] of [
    [5000, 5, QUORUM],
    [8000, 1, {}],
  ] as const)
    it(`if a peer that was cut off for ${cutMs} ms has declared them dead`, async () => {
      const lab = await Lab.start(['a', 'b', 'c'], options, seed)
      await lab.keysOn('a')
      for (const other of ['a', 'c']) lab.cluster.cut('b', other)
      await lab.cluster.run(cutMs)
      await heal(lab)
      await lab.cluster.run(10_000)
      assert.ok(lab.cluster.events.some(({ type, about }) => type === 'member-dead' && about !== 'b'))
      assert.deepEqual([endsOn(lab, 'a'), endsOn(lab, 'c')], [new Set(), new Set()])
      await lab.cluster.close()
    })

  it('if a peer has restarted unnoticed, and has served alone for a moment', async () => {
    const lab = await Lab.start(['a', 'b', 'c'])
    await lab.keysOn('a')
    lab.cluster.partition([['a', 'b'], ['c']])
    lab.cluster.crash('c')
    await lab.cluster.restart('c', { joins: false })
    assert.deepEqual(await lab.add('c', ['alone']), ['c'])
    await heal(lab)
    assert.deepEqual(await lab.read('a', ['alone']), [['item']])
    assert.deepEqual([endsOn(lab, 'a'), endsOn(lab, 'b')], [new Set(), new Set()])
    await lab.cluster.close()
  })
})
