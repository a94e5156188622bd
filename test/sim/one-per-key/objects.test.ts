// The life of an object on one member (src/one-per-key/objects.ts).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Membership } from '../../../src/index.ts'
import { onePerKey } from '../../../src/one-per-key/index.ts'
import { keys, Lab } from './lab.ts'

const never = (): Promise<never> => new Promise(() => {})

function fail(message: string, status?: number): never {
  throw Object.assign(new Error(message), { status })
}

describe('an idle object', () => {
  it('gets its signal, `save` and `close` a minute after its last message, unless `isIdle` returns false', async () => {
    const lab = await Lab.start(['a'])
    lab.isIdle = ({ key }) => (key === 'broken' ? fail('a bug') : key !== 'busy')
    await lab.add('a', ['idle', 'busy', 'broken', 'used'])
    await lab.cluster.run(58_000)
    await lab.add('a', ['used'])
    assert.equal(lab.from('a').size, 4)
    await lab.cluster.run(4000)
    assert.deepEqual(lab.stepsOf('idle'), ['open a', 'abort a', 'save a', 'close a'])
    assert.deepEqual([...lab.rows.keys()], ['idle', 'broken'])
    assert.match(`${lab.warnings}`, /object-failed: onePerKey "list": isIdle\(\) threw for "broken".*a bug/)
    await lab.cluster.close()
  })

  it('stays open while a handler runs, however long that takes', async () => {
    const lab = await Lab.start(['a'])
    void lab.from('a').send('k', 'work', 90_000) // It times out, which must not be an unhandled rejection.
    await lab.cluster.run(140_000)
    assert.equal(lab.from('a').size, 1)
    await lab.cluster.run(15_000)
    assert.equal(lab.from('a').size, 0)
    await lab.cluster.close()
  })
})

describe('`open`', () => {
  it('fails all waiting messages with its status, aborts its signal, and runs again for the next one', async () => {
    const lab = await Lab.start(['a', 'gate'])
    lab.open = () => lab.cluster.sleep(100).then(() => fail('no such list', 404))
    const failure = { code: 'ERR_REMOTE', status: 404, maybeHandled: false, message: /no such list/ }
    await lab.finish(
      Promise.all(
        ['a', 'gate', 'gate', 'gate'].map((from) => assert.rejects(lab.from(from).send('k', 'read'), failure)),
      ),
    )
    assert.deepEqual(lab.warnings, [])
    lab.open = () => {}
    await lab.add('gate', ['k'])
    assert.deepEqual(lab.stepsOf('k'), ['open a', 'abort a', 'open a'])
    await lab.cluster.close()
  })

  it('is logged if its error has no status', async () => {
    const lab = await Lab.start(['a'])
    lab.open = () => fail('no database')
    await lab.finish(assert.rejects(lab.from('a').send('k', 'read')))
    assert.match(`${lab.warnings}`, /open\(\) failed for "k": no database/)
    await lab.cluster.close()
  })

  it('has failed after 30 seconds, and an object that it returns later is closed without `save`', async () => {
    const lab = await Lab.start(['a'])
    lab.open = () => lab.cluster.sleep(40_000)
    await lab.finish(assert.rejects(lab.from('a').send('k', 'read'), { code: 'ERR_TIMEOUT', maybeHandled: false }))
    await lab.cluster.run(19_000)
    assert.deepEqual(lab.stepsOf('k'), ['open a'])
    await lab.cluster.run(3000)
    assert.deepEqual([lab.stepsOf('k'), lab.from('a').size], [['open a', 'abort a'], 0])
    assert.match(`${lab.warnings}`, /open\(\) took more than 30 s for "k"/)
    await lab.cluster.run(9000)
    assert.deepEqual(lab.stepsOf('k'), ['open a', 'abort a', 'close a'])
    await lab.cluster.close()
  })
})

describe('a `save` that fails', () => {
  it('is retried with backoff for as long as it takes, and nobody opens the key meanwhile', async () => {
    const lab = await Lab.start(['a'])
    const calledAt: number[] = []
    lab.save = () => calledAt.push(lab.cluster.now) < 9 && fail('the database is down')
    await lab.add('a', ['k'])
    await lab.finish(lab.from('a').evict('k'))
    await lab.finish(assert.rejects(lab.from('a').send('k', 'read'), { code: 'ERR_TIMEOUT', maybeHandled: false }))
    await lab.cluster.run(130_000)
    assert.deepEqual(lab.stepsOf('k'), ['open a', 'abort a', 'save a', 'close a'])
    const pauses = calledAt.slice(1).map((at, index) => (at - calledAt[index]!) / 1000)
    for (const [index, least] of [1, 2, 4, 8, 16, 30, 30, 30].entries())
      assert.ok(pauses[index]! >= least && pauses[index]! < least + 1.5, `${pauses}`)
    assert.match(`${lab.warnings}`, /save-failed: .*save\(\) failed for "k", retrying: the database is down/)
    await lab.cluster.close()
  })

  it('is given up by `evict` with `save: false`', async () => {
    const lab = await Lab.start(['a', 'gate'])
    lab.save = () => fail('a constraint')
    await lab.add('a', ['k'])
    await lab.finish(lab.from('gate').evict('k'))
    await lab.cluster.run(10_000)
    const waiting = lab.from('gate').send('k', 'read', undefined, { timeoutMs: 60_000 })
    await lab.finish(lab.from('gate').evict('k', { save: false }))
    assert.deepEqual(await lab.finish(waiting), [])
    await lab.cluster.close()
  })

  it('is retried every second in a leave, even after a long outage', async () => {
    const lab = await Lab.start(['a'])
    lab.save = () => fail('the database is down')
    await lab.add('a', ['k'])
    await lab.finish(lab.from('a').evict('k'))
    await lab.cluster.run(40_000)
    const left = lab.leave('a')
    await lab.cluster.run(2000)
    lab.save = () => {}
    await lab.finish(left)
    assert.deepEqual(lab.rows.get('k'), ['item'])
    await lab.cluster.close()
  })

  it('loses nothing while the database is gone and no member is ready, and open objects still answer', async () => {
    const lab = await Lab.start(['a', 'b', 'gate'])
    const holders = await lab.add('a', keys(10))
    lab.save = () => fail('the database is down')
    for (const name of ['a', 'b']) lab.cluster.member(name).setReady(false)
    await lab.cluster.run(1000)
    for (const from of ['a', 'b', 'gate']) assert.deepEqual(await lab.add(from, keys(10)), holders)
    await lab.finish(assert.rejects(lab.from('a').send('new', 'read'), { code: 'ERR_TIMEOUT' }))
    await lab.cluster.run(110_000)
    assert.deepEqual(
      lab.steps.filter((step) => /^close|new/.test(step)),
      [],
    )
    lab.save = () => {}
    await lab.cluster.run(32_000)
    assert.deepEqual(
      Array.from(lab.rows.values(), ({ length }) => length),
      Array(10).fill(4),
    )
    await lab.cluster.close()
  })
})

describe('`evict`', () => {
  it('closes an object on another member, and opens none', async () => {
    const lab = await Lab.start(['a', 'b'])
    const [saved, unsaved = ''] = await lab.keysOn('a')
    const evicted = [lab.from('b').evict(saved), lab.from('b').evict(unsaved, { save: false })]
    await lab.finish(Promise.all([...evicted, ...keys(6, 'unknown').map((key) => lab.from('b').evict(key))]))
    assert.deepEqual(await lab.read('b', [saved, unsaved]), [['item'], []])
    assert.doesNotMatch(`${lab.steps}`, /unknown/)
    await lab.cluster.close()
  })

  it('with `only` leaves any other copy alone', async () => {
    const lab = await Lab.start(['a', 'gate'])
    await lab.add('a', ['k'])
    const [first] = lab.copies
    await lab.finish(lab.from('a').evict('k', { only: first }))
    await lab.add('a', ['k'])
    for (const from of ['a', 'gate']) await lab.finish(lab.from(from).evict('k', { only: first, save: false }))
    assert.deepEqual(await lab.read('a', ['k']), [['item', 'item']])
    assert.deepEqual(lab.stepsOf('k'), ['open a', 'abort a', 'save a', 'close a', 'open a'])
    await lab.cluster.close()
  })

  it('lets a handler evict its own object, and saves what the handler changes afterwards', async () => {
    const lab = await Lab.start(['a'])
    lab.work = async ({ items, key }) => {
      await lab.from('a').evict(key)
      await lab.cluster.sleep(3000)
      items.push('late')
    }
    await lab.finish(lab.from('a').send('k', 'work', null))
    assert.deepEqual(await lab.read('a', ['k']), [['late']])
    assert.equal(lab.copies.length, 2)
    await lab.cluster.close()
  })

  it('waits 30 seconds for a handler, which then fails', async () => {
    const lab = await Lab.start(['a'])
    const slow = assert.rejects(
      lab.from('a').send('k', 'work', 35_000, { timeoutMs: 60_000 }),
      /closed before its handler/,
    )
    await lab.cluster.run(100)
    await lab.finish(lab.from('a').evict('k'))
    await lab.cluster.run(29_000)
    assert.deepEqual(lab.stepsOf('k'), ['open a'])
    await lab.finish(slow)
    assert.deepEqual(lab.stepsOf('k'), ['open a', 'abort a', 'save a', 'close a'])
    assert.match(`${lab.warnings}`, /aborted 1 request\(s\) for "k"/)
    await lab.cluster.close()
  })

  for (const fails of [false, true])
    it(`waits for an \`open\` that ${fails ? 'fails' : 'succeeds'}`, async () => {
      const lab = await Lab.start(['a'])
      lab.open = () => lab.cluster.sleep(500).then(() => fails && fail('no database'))
      lab.from('a').send('k', 'read', undefined, { timeoutMs: 200 }).catch(String)
      await lab.cluster.run(100)
      await lab.finish(lab.from('a').evict('k'))
      await lab.cluster.run(1000)
      assert.deepEqual(lab.stepsOf('k'), ['open a', 'abort a', ...(fails ? [] : ['save a', 'close a'])])
      await lab.cluster.close()
    })

  it('frees the key if `close` throws, and warns while `close` hangs', async () => {
    const lab = await Lab.start(['a'])
    lab.close = ({ key }) => (key === 'throws' ? fail('a bug') : never())
    await lab.add('a', ['throws', 'hangs'])
    await lab.finish(Promise.all(['throws', 'hangs'].map((key) => lab.from('a').evict(key))))
    await lab.cluster.run(62_000)
    assert.equal(lab.from('a').size, 1)
    assert.match(`${lab.warnings}`, /close\(\) failed for "throws": a bug.*no instance can open "hangs"/)
    await lab.cluster.close()
  })
})

describe('`leave`', () => {
  it('waits for a slow handler and a slow `save`, and so does the next `open`', async () => {
    const lab = await Lab.start(['a', 'b'])
    const [key] = await lab.keysOn('a')
    lab.save = () => lab.cluster.sleep(20_000)
    const slow = lab.from('b').send(key, 'work', 15_000, { timeoutMs: 60_000 })
    await lab.cluster.run(100)
    const left = lab.leave('a', 60_000)
    await lab.cluster.run(100)
    assert.deepEqual(await lab.add('b', [key]), ['b'])
    assert.deepEqual(lab.stepsOf(key), ['open a', 'abort a', 'save a', 'close a', 'open b'])
    await lab.finish(Promise.all([slow, left]))
    assert.deepEqual(lab.warnings, [])
    await lab.cluster.close()
  })

  it('serves a busy object for four fifths of its time, then fails its handlers and saves it', async () => {
    const lab = await Lab.start(['a', 'b'])
    const [key] = await lab.keysOn('a')
    lab.isIdle = () => false
    const left = lab.leave('a', 12_000)
    await lab.cluster.run(7700)
    assert.deepEqual(await lab.add('b', [key]), ['a'])
    await lab.finish(assert.rejects(lab.from('b').send(key, 'work', 1000), { maybeHandled: true }))
    assert.deepEqual(lab.rows.get(key), ['item', 'item'])
    await lab.finish(left)
    await lab.cluster.close()
  })

  it('saves 128 objects at a time, but immediately one that somebody is waiting for', async () => {
    const lab = await Lab.start(['a'])
    await lab.add('a', keys(400))
    await lab.cluster.start(['b'])
    lab.save = () => lab.cluster.sleep(500)
    const left = lab.leave('a')
    await lab.cluster.run(10)
    assert.deepEqual(await lab.add('b', ['k399']), ['b'])
    assert.equal(lab.rows.size, 129)
    await lab.finish(left)
    assert.equal(lab.rows.size, 400)
    await lab.cluster.close()
  })

  it('waits for an `open` that has begun, and only then asks `isIdle`', async () => {
    const lab = await Lab.start(['a'])
    lab.open = (copy) => copy.sleep(900)
    lab.isIdle = ({ items }) => items.length > 0
    const added = lab.from('a').send('k', 'add', 'item')
    await lab.cluster.run(10)
    await lab.finish(Promise.all([added, lab.leave('a')]))
    assert.deepEqual([lab.rows.get('k'), lab.warnings], [['item'], []])
    await lab.cluster.close()
  })

  it('says so if it runs out of time', async () => {
    const lab = await Lab.start(['a'])
    await lab.add('a', ['k'])
    lab.save = never
    await lab.finish(lab.leave('a'))
    assert.match(`${lab.warnings}`, /dropped "k" unsaved: leave\(\) timed out after 5000 ms/)
    await lab.cluster.close()
  })

  it('saves the other objects while some saves fail or hang, and says how many it has dropped', async () => {
    const lab = await Lab.start(['a'])
    await lab.add('a', [...keys(150, 'fails'), ...keys(150, 'hangs'), ...keys(10)])
    lab.save = ({ key }) => (key.startsWith('fails') ? fail('a constraint') : key.startsWith('hangs') && never())
    await lab.finish(lab.leave('a'))
    assert.deepEqual([...lab.rows.keys()], keys(10))
    assert.deepEqual(
      lab.warnings.filter((line) => line.includes('objects-dropped')),
      [
        'a objects-dropped: onePerKey "list": dropped "fails0" and 299 more unsaved: save() was still failing for 150 of them',
      ],
    )
    await lab.cluster.close()
  })
})

it('`close` drops all objects without `save`, fails their handlers, and warns', async () => {
  const lab = await Lab.start(['a'])
  const slow = assert.rejects(lab.from('a').send('k', 'work', 1000), { code: 'ERR_CLOSED', maybeHandled: true })
  await lab.cluster.run(100)
  await lab.finish(Promise.all([lab.cluster.member('a').close(), slow]))
  await lab.cluster.run(2000)
  assert.deepEqual([lab.stepsOf('k'), lab.from('a').size], [['open a', 'abort a', 'close a'], 0])
  assert.match(`${lab.warnings}`, /objects-dropped: .* dropped "k" unsaved: this Membership was closed/)
  await lab.cluster.close()
})

it('`stats` and `metrics` count the objects of each kind', async () => {
  const lab = await Lab.start(['a', 'gate'])
  const [a, gate] = [lab.cluster.member('a'), lab.cluster.member('gate')]
  onePerKey(gate, 'a "quoted"\\\n')
  lab.save = ({ key }) => key === 'k0' && fail('a constraint')
  await lab.add('gate', keys(5))
  await lab.add('a', keys(5))
  await lab.finish(Promise.all(keys(2).map((key) => lab.from('a').evict(key))))
  await lab.cluster.run(100)
  assert.deepEqual(a.stats().objects, { list: { open: 4, unsaved: 1, opened: 5, forwarded: 0, dropped: 0 } })
  const samples = (member: Membership): string[] => member.metrics().match(/^rollcall_objects.* [1-9]$/gm) ?? []
  assert.deepEqual(samples(gate), ['rollcall_objects_forwarded_total{kind="list"} 5'])
  assert.ok(gate.metrics().includes(String.raw`rollcall_objects_open{kind="a \"quoted\"\\\n"} 0`))
  await lab.finish(a.close())
  await lab.cluster.run(100)
  assert.deepEqual(samples(a), [
    'rollcall_objects_opened_total{kind="list"} 5',
    'rollcall_objects_dropped_total{kind="list"} 4',
  ])
  await lab.cluster.close()
})
