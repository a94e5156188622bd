// `send` to an object (src/one-per-key/outbox.ts and inbox.ts), and the arguments of `onePerKey`.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Membership } from '../../../src/index.ts'
import { onePerKey } from '../../../src/one-per-key/index.ts'
import { keys, Lab } from './lab.ts'

describe('`send`', () => {
  it('keeps the order of the messages to a key while its object moves', async () => {
    const lab = await Lab.start(['a', 'b', 'gate'])
    lab.open = lab.save = () => lab.cluster.sleep(30)
    lab.cluster.links({ latencyMs: { minMs: 1, maxMs: 10 } })
    const sent: Promise<unknown>[] = []
    for (let number = 0; number < 150; number++) {
      for (const key of keys(4)) sent.push(lab.from('gate').send(key, 'add', number))
      if (number === 20) for (const key of keys(4)) sent.push(lab.from('b').evict(key))
      if (number === 70) sent.push(lab.leave('a'))
      await lab.cluster.run(3)
    }
    await lab.finish(Promise.all(sent))
    assert.match(`${lab.stepsOf('k0')}${lab.stepsOf('k1')}${lab.stepsOf('k2')}`, /close a,open b/)
    for (const items of await lab.read('gate', keys(4))) assert.deepEqual(items, [...Array(150).keys()])
    await lab.cluster.close()
  })

  it('refuses a message that was in flight behind a refused one, even if its object has opened meanwhile', async () => {
    const lab = await Lab.start(['a', 'gate'])
    lab.cluster.links({ latencyMs: 200 })
    lab.open = (copy) => copy.sleep(1400)
    // The first is refused after about a second, but the second is sent before the sender has heard that.
    const first = lab.from('gate').send('k', 'add', 1)
    await lab.cluster.run(1450)
    await lab.finish(Promise.all([first, lab.from('gate').send('k', 'add', 2)]))
    assert.deepEqual(await lab.read('gate', ['k']), [[1, 2]])
    await lab.cluster.close()
  })

  it('does not wait for the handlers of earlier messages', async () => {
    const lab = await Lab.start(['a', 'gate'])
    const slow = Array.from({ length: 100 }, () => lab.from('gate').send('k', 'work', 5000))
    await lab.cluster.run(100)
    await lab.cluster.finish(lab.from('gate').send('k', 'read'), { withinMs: 100 })
    await lab.finish(Promise.all(slow))
    await lab.cluster.close()
  })

  it('does not wait for them either after a message was refused', async () => {
    const lab = await Lab.start(['a', 'b', 'c', 'gate'])
    const [key] = await lab.keysOn('a')
    const slow = lab.from('gate').send(key, 'work', 30_000, { timeoutMs: 60_000 })
    await lab.cluster.run(10)
    // After its pause, `a` refuses messages while it waits for `c`.
    lab.cluster.pause('a')
    lab.cluster.cut('a', 'c')
    await lab.cluster.run(2500)
    lab.cluster.resume('a')
    await lab.cluster.run(100)
    assert.deepEqual(await lab.read('gate', [key]), [['item']])
    await lab.finish(slow)
    await lab.cluster.close()
  })

  it('does not let 1,100 waiting messages for one key delay other keys', async () => {
    const lab = await Lab.start(['a', 'gate'])
    const slow = Array.from({ length: 1100 }, () => lab.from('gate').send('hot', 'work', 500))
    await lab.cluster.run(100)
    await lab.cluster.finish(lab.from('gate').send('quiet', 'read'), { withinMs: 50 })
    await lab.finish(Promise.all(slow))
    await lab.cluster.close()
  })

  it('sends the next queued message as soon as one is answered', async () => {
    const lab = await Lab.start(['a', 'gate'])
    await lab.read('gate', ['k'])
    await lab.cluster.finish(Promise.all(keys(400).map(() => lab.from('gate').send('k', 'read'))), { withinMs: 40 })
    await lab.cluster.close()
  })

  it('never handles a message that has timed out in the queue', async () => {
    const lab = await Lab.start(['a', 'gate'])
    lab.work = () => lab.cluster.sleep(1000)
    const first = lab.from('gate').send('k', 'work', new Uint8Array(300_000))
    const waiting = lab.from('gate').send('k', 'add', 'item', { timeoutMs: 500 })
    await lab.finish(assert.rejects(waiting, { code: 'ERR_TIMEOUT', maybeHandled: false }))
    await lab.finish(first)
    assert.deepEqual(await lab.read('gate', ['k']), [[]])
    await lab.cluster.close()
  })

  it('reaches a new copy as soon as a frozen member is dead, although earlier messages are still in flight', async () => {
    const lab = await Lab.start(['a', 'b', 'c'])
    const [key] = await lab.keysOn('a')
    lab.cluster.pause('a')
    const lost = assert.rejects(lab.from('b').send(key, 'read', undefined, { timeoutMs: 40_000 }), {
      maybeHandled: true,
    })
    await lab.cluster.until(() => lab.cluster.allSee('a', 'dead'))
    await lab.cluster.finish(lab.from('b').send(key, 'read'), { withinMs: 1000 })
    await lab.finish(lost)
    await lab.cluster.close()
  })

  it('sends the payload as it was at the call', async () => {
    const lab = await Lab.start(['a'])
    const payload = { count: 1 }
    const sent = lab.from('a').send('k', 'add', payload)
    payload.count++
    await lab.finish(sent)
    assert.deepEqual(await lab.read('a', ['k']), [[{ count: 1 }]])
    await lab.cluster.close()
  })

  it('says whether a handler has run when it fails, and logs only errors without a status', async () => {
    const lab = await Lab.start(['a', 'gate'])
    const gate = lab.from('gate')
    const noHandler = { code: 'ERR_REMOTE', maybeHandled: false, message: /"list" has no handler for "toString"/ }
    await lab.finish(assert.rejects(gate.send('k', 'toString' as 'read'), noHandler))
    assert.deepEqual(lab.steps, [])
    assert.match(`${lab.warnings.splice(0)}`, /message-failed: .*no handler for "toString"/)
    await lab.cluster.run(11_000) // until the next warning isn't suppressed
    lab.work = (_copy, status) => Promise.reject(Object.assign(new Error('refused'), { status }))
    for (const status of [400, 599])
      await lab.finish(
        assert.rejects(gate.send('k', 'work', status), { status, maybeHandled: true, message: 'a: refused' }),
      )
    assert.deepEqual(lab.warnings, [])
    for (const status of [399, 600]) {
      const error = await lab.finish(gate.send('k', 'work', status).catch((failure) => failure))
      assert.deepEqual([Object(error).status, Object(error).maybeHandled], [undefined, true])
    }
    assert.match(`${lab.warnings}`, /a message-failed: .*handler "work" failed for "k": refused/)
    await lab.cluster.close()
  })

  it('waits for the first member with objects, and rejects when its own member closes', async () => {
    const lab = await Lab.start(['gate1', 'gate2'])
    const [sent, closed] = [lab.from('gate1').send('k', 'add', 1), lab.from('gate2').send('k', 'add', 2)]
    await lab.cluster.run(1000)
    await lab.finish(Promise.all([assert.rejects(closed, { code: 'ERR_CLOSED' }), lab.cluster.member('gate2').close()]))
    await assert.rejects(lab.from('gate2').send('k', 'read'), { code: 'ERR_CLOSED' })
    await lab.cluster.start(['a'])
    assert.equal(await lab.finish(sent), 'a')
    await lab.cluster.close()
  })

  it('rejects immediately on the last member that is leaving, unless the object is still in use', async () => {
    const lab = await Lab.start(['a'])
    lab.isIdle = () => false
    await lab.add('a', ['busy'])
    const left = lab.leave('a')
    await lab.cluster.run(10)
    await lab.cluster.finish(assert.rejects(lab.from('a').send('k', 'read'), /no other is ready/), { withinMs: 100 })
    assert.deepEqual(await lab.add('a', ['busy']), ['a'])
    await lab.finish(left)
    await lab.cluster.close()
  })
})

describe('arguments', () => {
  const open = (): object => ({})

  it('a wrong one is an OptionsError that names it', async () => {
    const cluster = new Membership()
    const rooms = onePerKey(cluster, 'room', { open, messages: { add() {} } })
    const wrong: Record<string, (() => unknown)[]> = {
      name: [
        () => onePerKey(cluster, 'room'),
        () => onePerKey(cluster, 1 as never),
        () => rooms.send('k', 1 as unknown as 'add'),
      ],
      options: [
        () => onePerKey(cluster, 'a', 1 as never),
        () => rooms.evict('k', 1 as never),
        () => rooms.send('k', 'add', undefined, 1 as never),
      ],
      open: [() => onePerKey(cluster, 'a', {} as never)],
      save: [() => onePerKey(cluster, 'a', { open, save: 1 as never }), () => rooms.evict('k', { save: 1 as never })],
      messages: [() => onePerKey(cluster, 'a', { open, messages: 1 as never })],
      add: [() => onePerKey(cluster, 'a', { open, messages: { add: 1 as never } })],
      safe: [
        () => onePerKey(cluster, 'a', { open, safe: open } as never),
        () => rooms.evict('k', { safe: 1 } as never),
      ],
      key: [() => rooms.send(1 as never, 'add'), () => rooms.evict('k'.repeat(65_537))],
      timeoutMs: [() => rooms.send('k', 'add', undefined, { timeoutMs: 60_001 })],
      timeout: [() => rooms.send('k', 'add', undefined, { timeout: 1 } as never)],
    }
    for (const [option, calls] of Object.entries(wrong))
      for (const call of calls) await assert.rejects(async () => call(), { code: 'ERR_OPTIONS', option })
    await cluster.close()
  })

  it('`fetch` or `upgrade` without `secretKey` is refused before the member has advertised the kind', async () => {
    const cluster = new Membership({ bind: '0.0.0.0:7946' })
    for (const handler of ['fetch', 'upgrade'])
      assert.throws(() => onePerKey(cluster, 'room', { open, [handler]: open }), /secretKey/)
    onePerKey(cluster, 'room')
    await cluster.close()
  })

  it('the application can neither set nor remove the tag of a kind', async () => {
    const cluster = new Membership()
    onePerKey(cluster, 'room', { open })
    const reserved = { code: 'ERR_OPTIONS', message: /reserved for onePerKey/ }
    for (const value of [null, 'no']) await assert.rejects(cluster.setTags({ 'keys:room': value }), reserved)
    assert.throws(() => new Membership({ tags: { 'keys:chat': 'yes' } }), reserved)
    await cluster.close()
  })
})
