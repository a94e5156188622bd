// `sendEvent` and `onEvent`, as the application calls them.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { ClosedError, OptionsError, SizeError } from '../../../../src/base/errors.ts'
import type { MembershipEvent } from '../../../../src/membership/events/events.ts'
import { withMessage } from '../../../support/sim/errors.ts'
import { log, settledPair, setUp } from '../support.ts'

describe('sendEvent', () => {
  it('is emitted here at once and by others soon, each time with its own payload', async () => {
    const { simulation, first, second } = await settledPair()
    const [own, theirs] = [log(first, 'user-event'), log(second, 'user-event')]
    const payload = utf8('v7')
    first.sendEvent('deploy', payload)
    assert.equal(own.length, 1)
    first.sendEvent('config', { keys: ['a', 1] }, { coalesce: true })
    await simulation.run(2000)
    for (const events of [own, theirs]) {
      const [deploy, config] = [...events].sort((left, right) => lamportTimeOf(left) - lamportTimeOf(right))
      assert.ok(deploy?.type === 'user-event' && config?.type === 'user-event' && events.length === 2)
      assert.deepEqual(
        [deploy.name, deploy.payload, deploy.lamportTime, deploy.coalesce],
        ['deploy', Buffer.from('v7'), 1, false],
      )
      assert.deepEqual(
        [config.name, config.payload, config.lamportTime, config.coalesce],
        ['config', { keys: ['a', 1] }, 2, true],
      )
      deploy.payload.fill(0)
    }
    assert.deepEqual(payload, utf8('v7'))
  })

  it('rejects before the start, and for invalid or too large payloads', async () => {
    const { simulation, first, second } = await settledPair()
    const theirs = log(second, 'user-event')
    await assert.rejects(setUp().make().sendEvent('deploy'), ClosedError)
    await assert.rejects(
      first.sendEvent('deploy', new Uint8Array(512)),
      (error) => error instanceof SizeError && error.allowedBytes === 512 && error.usedBytes > 512,
    )
    await assert.rejects(first.sendEvent('deploy', Symbol('x') as unknown as string), OptionsError)
    await simulation.run(2000)
    assert.deepEqual(theirs, [])
  })

  it('resolves to true if the event is accepted, and to false if this member is closed', async () => {
    const { simulation, first } = await settledPair()
    assert.equal(await first.sendEvent('deploy'), true)
    await simulation.finish(first.leave())
    assert.equal(await first.sendEvent('deploy'), false)
  })

  it('can be called in a listener', async () => {
    const { simulation, first, second } = await settledPair()
    const theirs = log(second, 'user-event')
    first.once('user-event', () => first.sendEvent('second'))
    first.sendEvent('first')
    await simulation.run(2000)
    assert.deepEqual(theirs.map((event) => event.type === 'user-event' && event.name).sort(), ['first', 'second'])
  })

  it('a new member receives events that were sent before it started only with `replayOnJoin`', async () => {
    for (const [options, expected] of [
      [{}, []],
      [{ replayOnJoin: true }, ['early']],
    ] as const) {
      const { simulation, make, makeAt } = setUp()
      const [first, second] = [make(), makeAt(2, options)]
      await simulation.finish(first.start())
      first.sendEvent('early')
      await simulation.run(1000)
      const events = log(second, 'user-event')
      await simulation.finish(second.join(['10.0.0.1']))
      assert.deepEqual(
        events.map((event) => event.type === 'user-event' && event.name),
        expected,
      )
      first.sendEvent('late')
      await simulation.run(2000)
      assert.deepEqual(
        events.map((event) => event.type === 'user-event' && event.name),
        [...expected, 'late'],
      )
      await simulation.finish(Promise.all([first.destroy(), second.destroy()]))
    }
  })
})

describe('onEvent', () => {
  it('passes the payload as it was sent, until the listener is removed', async () => {
    const { first } = await settledPair()
    const received: unknown[] = []
    const remove = first.onEvent('note', (payload, { lamportTime }) => received.push([payload, lamportTime]))
    await first.sendEvent('note', 'hello')
    await first.sendEvent('note', { id: 42 })
    remove()
    await first.sendEvent('note', 'bye')
    assert.deepEqual(received, [
      ['hello', 1],
      [{ id: 42 }, 2],
    ])
  })

  it('an error of the listener is a warning, because any member can send any payload', async () => {
    const { simulation, first } = await settledPair(withMessage(/Cannot destructure/))
    first.onEvent('changed', ({ id }) => id)
    first.onEvent('changed', async ({ id }) => id)
    await first.sendEvent('changed', null)
    await simulation.run(1)
    assert.equal(first.stats().warnings['event-invalid'], 2)
  })

  it('rejects invalid arguments', () => {
    const { make } = setUp()
    const membership = make()
    const listener = (): void => {}
    assert.throws(() => membership.onEvent(7 as unknown as string, listener), { option: 'name' })
    assert.throws(() => membership.onEvent('deploy', {} as typeof listener), { option: 'listener' })
  })
})

function lamportTimeOf(event: MembershipEvent): number {
  return event.type === 'user-event' ? event.lamportTime : 0
}
