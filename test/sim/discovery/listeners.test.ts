// When listeners are called (docs/reference/events.md#guarantees).
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { itForEachSeed } from '../support/seeds.ts'

const setup = { file: import.meta.url, seeds: 3 }

describe('events never nest', () => {
  itForEachSeed('destroy() in a listener keeps the order for later listeners and for watch', setup, async (cluster) => {
    await cluster.start(['a', 'b'])
    await cluster.run(3000)
    const member = cluster.member('a')
    const calls: string[] = []
    member.on('member-dead', () => {
      void member.destroy()
      calls.push('destroy() returned')
    })
    for (const type of ['member-dead', 'member-join', 'closed'] as const) member.on(type, () => calls.push(type))
    member.watch({ ready: 'all' }, () => calls.push('watch'))
    calls.length = 0

    // An instant restart queues `member-dead` and `member-join` together.
    cluster.crash('b')
    await cluster.restart('b')
    await cluster.run(1000)
    assert.deepEqual(calls, ['destroy() returned', 'member-dead', 'member-join', 'watch', 'closed'])
  })

  itForEachSeed('an event that the first call of a watch causes comes after that call', setup, async (cluster) => {
    await cluster.start(['a', 'b'])
    await cluster.run(3000)
    cluster.crash('b')
    const member = cluster.member('a')
    await cluster.until(() => member.size === 1)
    const calls: string[] = []
    member.on('member-left', () => calls.push('member-left'))

    const fail = () => {
      void member.forceLeave('b')
      calls.push('watch')
      throw new Error('from the listener')
    }
    assert.throws(() => member.watch(fail), /from the listener/)
    assert.deepEqual(calls, ['watch', 'member-left'])
  })
})
