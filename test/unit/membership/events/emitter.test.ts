import assert from 'node:assert/strict'
import { type EventEmitter, once } from 'node:events'
import { describe, it } from 'node:test'
import { GuardedEmitter } from '../../../../src/membership/events/emitter.ts'
import type { ClosedEvent } from '../../../../src/membership/events/events.ts'

const EVENT: ClosedEvent = Object.freeze({ type: 'closed', reason: 'left' })

describe('a listener that throws', () => {
  it('does not prevent the others from being called, and its error is reported', () => {
    const { emitter, errors, calls } = setUp()
    emitter.on('closed', () => void calls.push('first'))
    emitter.on('closed', () => {
      calls.push('second')
      throw new RangeError('a fault of the second')
    })
    emitter.once('closed', () => {
      calls.push('third')
      throw new RangeError('a fault of the third')
    })
    emitter.on('closed', () => void calls.push('fourth'))
    assert.equal(emitter.emit('closed', EVENT), true)
    assert.deepEqual(calls, ['first', 'second', 'third', 'fourth'])
    assert.deepEqual(
      errors.map((error) => (error as Error).message),
      ['a fault of the second', 'a fault of the third'],
    )
    emitter.emit('closed', EVENT)
    assert.deepEqual(calls.slice(4), ['first', 'second', 'fourth'])
  })

  it('reports any thrown value, even undefined', () => {
    const { emitter, errors } = setUp()
    emitter.on('closed', () => {
      throw undefined
    })
    emitter.emit('closed', EVENT)
    assert.deepEqual(errors, [undefined])
  })
})

describe('adding and removing listeners', () => {
  it('`addListener` is the same as `on`, `removeListener` the same as `off`, and all return the emitter', () => {
    for (const [on, off] of [
      ['on', 'off'],
      ['addListener', 'removeListener'],
      ['on', 'removeListener'],
      ['addListener', 'off'],
    ] as const) {
      const { emitter, calls } = setUp()
      const listener = (): void => void calls.push(on)
      assert.equal(emitter[on]('closed', listener), emitter)
      emitter.emit('closed', EVENT)
      assert.equal(emitter[off]('closed', listener), emitter)
      emitter.emit('closed', EVENT)
      assert.deepEqual(calls, [on])
      assert.equal(emitter.listenerCount('closed'), 0)
    }
  })

  it('a function that was added twice is called twice, and `off` removes both', () => {
    const { emitter, calls } = setUp()
    const listener = (): void => void calls.push('called')
    emitter.on('closed', listener).on('closed', listener)
    emitter.emit('closed', EVENT)
    assert.equal(calls.length, 2)
    assert.deepEqual(emitter.listeners('closed'), [listener, listener])
    emitter.off('closed', listener)
    assert.equal(emitter.emit('closed', EVENT), false)
  })

  it('a function for two events can be removed from one of them', () => {
    const { emitter, calls } = setUp()
    const listener = ({ type }: { type: string }): void => void calls.push(type)
    emitter.on('closed', listener).on('warning', listener)
    emitter.off('warning', listener)
    emitter.emit('closed', EVENT)
    emitter.emit('warning', { type: 'warning', code: 'join-failed', message: '', suppressed: 0 })
    assert.deepEqual(calls, ['closed'])
  })

  it('a `once` listener is called once, and `off` removes it before that', () => {
    const { emitter, calls } = setUp()
    const listener = (): void => void calls.push('once')
    emitter.once('closed', listener)
    assert.deepEqual(emitter.listeners('closed'), [listener])
    emitter.emit('closed', EVENT)
    emitter.emit('closed', EVENT)
    emitter.once('closed', listener)
    emitter.off('closed', listener)
    emitter.emit('closed', EVENT)
    assert.deepEqual([calls, emitter.eventNames()], [['once'], []])
  })

  it('if a function was added with `on` and with `once`, only the `once` listener ends', () => {
    const { emitter, calls } = setUp()
    const listener = (): void => void calls.push('called')
    emitter.on('closed', listener).once('closed', listener)
    emitter.emit('closed', EVENT)
    emitter.emit('closed', EVENT)
    assert.equal(calls.length, 3)
    emitter.once('closed', listener)
    emitter.removeListener('closed', listener, undefined, true)
    assert.equal(emitter.listenerCount('closed'), 1)
  })

  it('a listener that is removed during an event is still called for that event', () => {
    const { emitter, calls } = setUp()
    const later = (): void => void calls.push('later')
    const self = (): void => {
      calls.push('self')
      emitter.off('closed', self).off('closed', later)
      emitter.on('closed', () => void calls.push('new'))
    }
    emitter.on('closed', self).on('closed', later)
    emitter.emit('closed', EVENT)
    assert.deepEqual(calls, ['self', 'later'])
    emitter.emit('closed', EVENT)
    assert.deepEqual(calls, ['self', 'later', 'new'])
  })

  it('`removeAllListeners`, and `off` without a function, remove all listeners', () => {
    const { emitter } = setUp()
    const add = (): void => void emitter.on('closed', () => {}).on('closed', () => {})
    add()
    emitter.on('warning', () => {})
    emitter.off('closed')
    assert.deepEqual([emitter.listenerCount('closed'), emitter.listenerCount('warning')], [0, 1])
    add()
    emitter.removeAllListeners('closed')
    assert.deepEqual([emitter.listenerCount('closed'), emitter.listenerCount('warning')], [0, 1])
    add()
    emitter.removeAllListeners()
    assert.deepEqual(emitter.eventNames(), [])
  })

  it('a listener that is not a function throws', () => {
    const { emitter } = setUp()
    for (const listener of [undefined, null, 'text', {}]) {
      assert.throws(() => emitter.on('closed', listener as never), TypeError)
      assert.throws(() => emitter.once('closed', listener as never), TypeError)
    }
  })
})

describe('the name of an event', () => {
  it('must exist, and the error suggests the right one', () => {
    const { emitter } = setUp()
    for (const [name, hint] of [
      ['join', ': did you mean "member-join"?'],
      ['close', ': did you mean "closed"?'],
      ['member-died', ': did you mean "member-dead"?'],
      ['leave', ' (known: member-join, member-suspect, '],
    ] as const) {
      const expected = { code: 'ERR_OPTIONS', option: name }
      assert.throws(() => emitter.on(name as never, () => {}), expected)
      assert.throws(() => emitter.addListener(name as never, () => {}), expected)
      assert.throws(
        () => emitter.once(name as never, () => {}),
        (error: Error) => error.message.startsWith(`unknown event "${name}"${hint}`),
      )
    }
  })

  it('can be one that Node.js adds: `events.once` works', async () => {
    const { emitter } = setUp()
    const closed = once(emitter as unknown as EventEmitter, 'closed')
    emitter.emit('closed', EVENT)
    assert.deepEqual(await closed, [EVENT])
    assert.deepEqual(emitter.eventNames(), [])
  })
})

describe('a listener', () => {
  it('gets an Error, or another value that is no event, just as the application emitted it', () => {
    const emitter = setUp().emitter as unknown as EventEmitter
    const errorWithType = Object.assign(new Error('disk full'), { type: 'warning' })
    const seen: unknown[] = []
    emitter.on('error', (value) => seen.push(value))

    for (const value of [new Error('disk full'), errorWithType, new Map(), 'text', null, undefined]) {
      emitter.emit('error', value)
      assert.equal(seen.length, 1)
      assert.equal(seen.pop(), value)
    }
  })

  it('gets its own copy of the event; `this` is the emitter or the context', () => {
    const { emitter } = setUp()
    const seen: unknown[] = []
    const listener = function (this: unknown, event: ClosedEvent): void {
      seen.push(this, event)
    }
    const context = { name: 'context' }
    emitter.on('closed', listener)
    emitter.once('closed', listener, context)
    emitter.emit('closed', EVENT)
    assert.equal(seen[0], emitter)
    assert.deepEqual(seen[1], EVENT)
    assert.equal(seen[2], context)
    assert.deepEqual(seen[3], EVENT)
    assert.equal(new Set([EVENT, seen[1], seen[3]]).size, 3)
    emitter.on('closed', listener, context)
    emitter.off('closed', listener, context)
    assert.deepEqual([emitter.listenerCount('closed'), emitter.listeners('closed')], [1, [listener]])
  })
})

function setUp(): { emitter: GuardedEmitter; errors: unknown[]; calls: string[] } {
  const errors: unknown[] = []
  const run = (call: () => unknown): void => {
    try {
      call()
    } catch (error) {
      errors.push(error)
    }
  }
  return { emitter: new GuardedEmitter(run), errors, calls: [] }
}
