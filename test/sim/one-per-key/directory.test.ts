// Which member opens a key while no running member is declared dead (rules 1 to 3 of src/one-per-key/directory.ts).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { keys, Lab } from './lab.ts'

/** Every 20 ms, all running members add an item to the same new key. Returns a function that stops them, and checks that
 *  no key was open twice and that no item was refused or lost. */
function race(lab: Lab): () => Promise<void> {
  const sent: Promise<string>[] = []
  let isOver = false
  const run = async (): Promise<void> => {
    for (let count = 0; !isOver; count++) {
      for (const name of lab.cluster.names) {
        if (lab.cluster.member(name).status !== 'running') continue
        sent.push(
          lab
            .from(name)
            .send(`fresh${count}`, 'add', name, { timeoutMs: 30_000 })
            .then(() => `fresh${count}`),
        )
      }
      await lab.cluster.sleep(20)
    }
  }
  const running = run()
  return async () => {
    isOver = true
    const confirmed = await lab.finish(running.then(() => Promise.all(sent)))
    assert.deepEqual([...lab.twice], [])
    const itemsOf = (key: string): unknown[] => lab.openCopies(key)[0]?.items ?? lab.rows.get(key) ?? []
    assert.equal([...new Set(confirmed)].flatMap(itemsOf).length, confirmed.length)
    await lab.cluster.close()
  }
}

/** Counts the pieces that are written to TCP streams from now on. */
function countTraffic(lab: Lab): () => number {
  let pieces = 0
  lab.cluster.simulation.network.links.addRule(({ carries }) => {
    if (carries === 'stream') pieces++
    return 'pass'
  })
  return () => pieces
}

describe('no key is open twice, and no confirmed item is lost', () => {
  it('while two members join at the same moment through different seeds', async () => {
    for (const seed of [1, 2, 3]) {
      const lab = await Lab.start(['a', 'b'], {}, seed)
      const check = race(lab)
      lab.seeds.set('c', 'a').set('d', 'b')
      await lab.finish(Promise.all([lab.cluster.start(['c']), lab.cluster.start(['d'])]))
      await lab.cluster.run(600)
      await check()
    }
  })

  it('while the first two members with objects join through members without any', async () => {
    for (const seed of [1, 2]) {
      const lab = await Lab.start(['gate1', 'gate2'], {}, seed)
      lab.seeds.set('a', 'gate1').set('b', 'gate2')
      const join = (name: string) =>
        lab.cluster.start([name]).then(() => Promise.all(keys(10).map((key) => lab.from(name).send(key, 'add', name))))
      await lab.finish(Promise.all([join('a'), join('b')]))
      assert.deepEqual([...lab.twice], [])
      await lab.cluster.close()
    }
  })

  it('while members leave a cluster that has been quiet for a minute, and restart', async () => {
    const lab = await Lab.start(['a', 'b', 'c'])
    lab.save = () => lab.cluster.sleep(100)
    await lab.cluster.run(60_000)
    const check = race(lab)
    await lab.cluster.run(200)
    await lab.cluster.leave('a')
    await lab.cluster.restart('a')
    await lab.cluster.run(200)
    await check()
  })

  it('while readiness goes off and on faster than gossip', async () => {
    const lab = await Lab.start(['a', 'b', 'c'])
    lab.cluster.links({ latencyMs: { minMs: 1, maxMs: 30 } })
    const check = race(lab)
    for (let round = 0; round < 45; round++) {
      const member = lab.cluster.member(['a', 'b', 'c'][round % 3]!)
      member.setReady(false)
      lab.cluster.at(lab.cluster.now + 30 + (round % 7) * 25, () => member.setReady(true))
      await lab.cluster.run(70)
    }
    await check()
  })
})

describe('an object stays where it was opened', () => {
  it('when a member joins, even if the list of keys takes several pages', async () => {
    const lab = await Lab.start(['a'])
    const long = keys(20).map((key) => key.padEnd(30_000, 'x'))
    await lab.add('a', long)
    await lab.cluster.start(['b', 'gate'])
    for (const from of ['b', 'gate']) assert.deepEqual(new Set(await lab.add(from, long)), new Set(['a']))
    assert.deepEqual(new Set(await lab.add('b', keys(20))), new Set(['a', 'b']))
    assert.equal(lab.steps.length, 40)
    await lab.finish(Promise.all(long.map((key) => lab.from('gate').evict(key))))
    assert.deepEqual(
      new Set(
        await lab.finish(Promise.all(long.map((key) => lab.from('gate').send(key, 'add', 1, { timeoutMs: 500 })))),
      ),
      new Set(['a', 'b']),
    )
    await lab.cluster.close()
  })

  it('while its member is not ready, and after it is ready again', async () => {
    const lab = await Lab.start(['a', 'b', 'c'])
    const holders = await lab.add('a', keys(20))
    lab.cluster.member('a').setReady(false)
    assert.deepEqual(await lab.add('b', keys(20)), holders)
    const meanwhile = await lab.add('b', keys(20, 'new'))
    assert.deepEqual(new Set(meanwhile), new Set(['b', 'c']))
    lab.cluster.member('a').setReady(true)
    assert.deepEqual(await lab.add('a', keys(20, 'new')), meanwhile)
    assert.ok((await lab.add('a', keys(20, 'later'))).includes('a'))
    assert.equal(lab.steps.length, 60)
    await lab.cluster.close()
  })

  it('while its member is a suspect, and messages wait until the suspicion ends', async () => {
    const lab = await Lab.start(['a', 'b', 'c'])
    const [key] = await lab.keysOn('a')
    lab.cluster.pause('a')
    await lab.cluster.until(() => lab.cluster.member('b').member('a')?.state === 'suspect')
    await lab.finish(
      assert.rejects(lab.from('b').send(key, 'read', undefined, { timeoutMs: 200 }), { maybeHandled: false }),
    )
    lab.cluster.resume('a')
    assert.deepEqual(await lab.read('b', [key]), [['item']])
    await lab.cluster.close()
  })
})

describe('what it costs', () => {
  it('a member opens its own keys without a message, even right after a join', async () => {
    const lab = await Lab.start(['a', 'b'])
    await lab.cluster.start(['c'])
    await lab.cluster.run(1000)
    const pieces = countTraffic(lab)
    await lab.add(
      'c',
      keys(60).filter((key) => lab.cluster.member('c').isOwner(`list:${key}`)),
    )
    assert.deepEqual([lab.from('c').size > 10, pieces()], [true, 0])
    await lab.cluster.close()
  })

  it('a sender remembers where it has found a key that is not on its owner', async () => {
    const lab = await Lab.start(['a', 'gate'])
    await lab.add('a', keys(10))
    await lab.cluster.start(['b'])
    await lab.cluster.run(1000)
    await lab.add('gate', keys(10))
    lab.cluster.pause('b')
    await lab.cluster.finish(Promise.all(keys(10).map((key) => lab.from('gate').send(key, 'read'))), { withinMs: 100 })
    lab.cluster.resume('b')
    await lab.cluster.close()
  })

  it('a leave sends no list of its objects, even if they are older than its peers', async () => {
    const lab = await Lab.start(['a'])
    await lab.add(
      'a',
      keys(60).map((key) => key.padEnd(1000, 'x')),
    )
    await lab.cluster.start(['b', 'c'])
    await lab.cluster.run(1000)
    const { streams } = lab.cluster.simulation.network.traffic
    const before = streams.bytes
    await lab.finish(lab.leave('a'))
    assert.ok(lab.rows.size > 10 && streams.bytes - before < 5000, `${streams.bytes - before} bytes`)
    await lab.cluster.close()
  })

  it('a new member that accepts no connections blocks only its own keys', async () => {
    const lab = await Lab.start(['a', 'b'])
    const started = lab.cluster.start(['c'])
    lab.cluster.host('c').machine.rejectsStreams = 'refused'
    await started
    await lab.cluster.run(17_000)
    const others = keys(20).filter((key) => lab.cluster.member('a').owners(`list:${key}`)[0]?.name !== 'c')
    assert.deepEqual(new Set(await lab.add('a', others)), new Set(['a', 'b']))
    await lab.cluster.close()
  })

  it('a member that cannot reach a peer opens nothing, and says why', async () => {
    const lab = await Lab.start(['a', 'b'])
    lab.seeds.set('c', 'b')
    const started = lab.cluster.start(['c'])
    lab.cluster.cut('a', 'c')
    await started
    await lab.cluster.run(3000)
    const key = keys(20).find((each) => lab.cluster.member('c').isOwner(`list:${each}`))!
    await lab.finish(
      assert.rejects(lab.from('c').send(key, 'read', undefined, { timeoutMs: 25_000 }), { code: 'ERR_TIMEOUT' }),
    )
    assert.match(`${lab.warnings}`, /c object-failed: .*can't open objects until a reports which ones it holds/)
    await lab.cluster.close()
  })
})

it('after a crash, the keys of the member open elsewhere within a second, from what was saved', async () => {
  const lab = await Lab.start(['a', 'b', 'c'])
  const own = await lab.keysOn('a')
  lab.cluster.crash('a')
  await lab.cluster.run(10)
  const crashedAt = lab.cluster.now
  assert.deepEqual((await lab.read('b', own)).flat(), [])
  assert.ok(lab.cluster.now - crashedAt < 1000)
  await lab.cluster.close()
})
