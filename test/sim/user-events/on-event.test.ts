// The subscriptions of `onEvent` act like `user-event` listeners, although they're looked up by name.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 1 }

/** `send` resolves to the labels of the listeners that an event has reached. */
async function startOne(cluster: Cluster) {
  await cluster.start(1)
  const member = cluster.member('m-1')
  const calls: string[] = []
  const listener = (label: string) => () => void calls.push(label)

  async function send(name: string): Promise<string[]> {
    await cluster.finish(member.sendEvent(name))
    await cluster.run(100)
    return calls.splice(0)
  }
  return { member, listener, send }
}

describe('onEvent', () => {
  itForEachSeed('shares one listener among thousands of names, until the last is gone', setup, async (cluster) => {
    const { member, listener, send } = await startOne(cluster)
    const before = member.listenerCount('user-event')
    const stops = Array.from({ length: 5000 }, (_, room) => member.onEvent(`room-${room}`, listener(`${room}`)))
    assert.equal(member.listenerCount('user-event'), before + 1)
    assert.deepEqual(await send('room-7'), ['7'])

    for (const stop of stops) stop()
    assert.equal(member.listenerCount('user-event'), before)
    assert.deepEqual(await send('room-7'), [])
  })

  itForEachSeed('keeps its place in the order of user-event listeners', setup, async (cluster) => {
    const { member, listener, send } = await startOne(cluster)
    const twice = listener('twice')
    member.onEvent('go', twice)
    member.onEvent('other', listener('other'))
    member.on('user-event', listener('all'))
    member.onEvent('go', listener('later'))
    const stop = member.onEvent('go', twice)
    assert.deepEqual(await send('go'), ['twice', 'all', 'later', 'twice'])

    stop()
    assert.deepEqual(await send('go'), ['twice', 'all', 'later'])
  })

  itForEachSeed('is removed by removeAllListeners, and works again afterwards', setup, async (cluster) => {
    const { member, listener, send } = await startOne(cluster)
    const stopOld = member.onEvent('go', listener('old'))
    member.removeAllListeners('user-event')
    assert.deepEqual(await send('go'), [])

    member.onEvent('go', listener('new'))
    stopOld()
    assert.deepEqual(await send('go'), ['new'])
  })

  itForEachSeed("doesn't get the event during which it was added", setup, async (cluster) => {
    const { member, listener, send } = await startOne(cluster)
    member.once('user-event', ({ name }) => member.onEvent(name, listener('added')))
    member.onEvent('other', listener('other'))
    assert.deepEqual(await send('go'), [])
    assert.deepEqual(await send('go'), ['added'])
  })

  itForEachSeed('still gets the event during which it was replaced', setup, async (cluster) => {
    const { member, listener, send } = await startOne(cluster)
    member.on('user-event', () => {
      stop()
      stop = member.onEvent('go', listener('new'))
    })
    let stop = member.onEvent('go', listener('old'))
    assert.deepEqual([await send('go'), await send('go'), await send('go')], [['old'], ['new'], ['new']])
  })

  itForEachSeed('gives each listener its own copy of the event', setup, async (cluster) => {
    const { member, send } = await startOne(cluster)
    const names: string[] = []
    for (let count = 0; count < 2; count++) {
      member.onEvent('go', (_payload, event) => {
        names.push(event.name)
        Object.assign(event, { name: 'edited' })
      })
    }
    await send('go')
    assert.deepEqual(names, ['go', 'go'])
  })
})
