// Histories in which `npm run explore` or the model in docs/internals/decisions/0006-directory.pml has found a bug in
// onePerKey.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { keys, Lab } from './lab.ts'

it("a request for an object that can't be saved doesn't block the event loop of a leaving member", async () => {
  const lab = await Lab.start(['a', 'b', 'c'], { expectedMembers: 3 })
  const [key] = await lab.keysOn('c')
  lab.work = (copy) => copy.sleep(15_000)
  const working = lab.from('c').send(key, 'work', undefined, { timeoutMs: 60_000 })
  working.catch(() => {})
  await lab.cluster.run(10)
  lab.cluster.partition([['a', 'b'], ['c']])
  await lab.cluster.run(12_000)
  const left = lab.leave('c', 20_000)
  await lab.cluster.run(17_000)
  // Virtual time stands still in a busy loop, so without this limit the test would hang.
  const { clock } = lab.cluster.host('c')
  const now = clock.now.bind(clock)
  let calls = 0
  clock.now = () => now() + (++calls > 20_000 ? 1000 : 0)
  await assert.rejects(lab.finish(lab.from('c').send(key, 'add', 'item', { timeoutMs: 100 })))
  assert.ok(calls < 20_000, 'the member was in a busy loop')
  await lab.finish(left)
})

it('a message that a frozen member refuses when it wakes up is not handled after later ones', async () => {
  const lab = await Lab.start(['a', 'b', 'c'])
  const [key] = await lab.keysOn('c', 'first')
  await lab.add('a', [key], 'second')
  lab.cluster.pause('c')
  const early = lab.from('a').send(key, 'add', 'early', { timeoutMs: 60_000 })
  early.catch(() => {})
  await lab.cluster.until(() => lab.cluster.allSee('c', 'dead'))
  await lab.add('a', [key], 'late')
  lab.cluster.resume('c')
  await assert.rejects(lab.finish(early), {
    message: /later messages were sent while c wasn't responding/,
    maybeHandled: false,
  })
  assert.deepEqual(await lab.read('a', [key]), [['late']])
})

describe('a restarted member ignores a request that was meant for its previous process', () => {
  /** Returns a cluster in which b is dead, and c has served without it while a request to b waits for a connection. */
  async function withWaitingRequest(): Promise<Lab> {
    const lab = await Lab.start(['a', 'b'], {}, 4)
    lab.cluster.crash('b', { how: 'unplugged' })
    await lab.cluster.start(['c'])
    await lab.cluster.until(() => lab.cluster.allSee('b', 'dead'))
    await lab.add('c', keys(30))
    return lab
  }

  it('which says that its sender has no objects', async () => {
    const lab = await withWaitingRequest()
    for (const name of ['a', 'b']) lab.cluster.cut(name, 'c', { kind: 'packets', isOneWay: true })
    await lab.cluster.restart('b')
    lab.cluster.at(lab.cluster.now + 4000, () => lab.cluster.heal())
    await lab.add('b', keys(30))
    assert.deepEqual([...lab.twice], [])
  })

  it('whose old token would make it drop its new objects', async () => {
    const lab = await withWaitingRequest()
    await lab.cluster.restart('b')
    await lab.add('b', keys(30, 'new'))
    await lab.cluster.run(10_000)
    assert.deepEqual(
      lab.copies.filter(({ isClosed }) => isClosed),
      [],
    )
  })
})
