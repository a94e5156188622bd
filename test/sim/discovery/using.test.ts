// The functions that unsubscribe, or stop a task, work with `using` and `await using`.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe } from 'node:test'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 2 }

describe('using', () => {
  itForEachSeed('removes listeners and handlers at the end of the block', setup, async (cluster) => {
    await cluster.start(2)
    await cluster.settle()
    const [member, peer] = [cluster.member('m-1'), cluster.member('m-2')]
    const calls: string[] = []

    /** Gives each kind of listener a reason to be called, and returns those that were. */
    async function provoke(round: number): Promise<string[]> {
      calls.length = 0
      void peer.setTags({ round })
      void peer.sendEvent('go')
      peer.serf.query('go')
      peer.send('m-1', 'go').catch((error) => calls.push(error.code))
      await cluster.run(3000)
      return calls.toSorted()
    }

    {
      using _watch = member.watch(() => void calls.push('watch'))
      using _filtered = member.watch({ ready: true }, () => void calls.push('watch with a filter'))
      using _handler = member.onMessage('go', () => void calls.push('onMessage'))
      using _events = member.onEvent('go', () => calls.push('onEvent'))
      using _queries = member.serf.onQuery('go', () => calls.push('onQuery'))
      assert.deepEqual(await provoke(1), ['onEvent', 'onMessage', 'onQuery', 'watch', 'watch with a filter'])
    }
    assert.deepEqual(await provoke(2), ['ERR_NO_HANDLER'])
  })

  itForEachSeed('stops a task for good, and waits until it has exited', setup, async (cluster) => {
    await cluster.start(1)
    const steps: string[] = []
    const cleanup = Promise.withResolvers<void>()

    async function runBlock(): Promise<void> {
      const started = Promise.withResolvers<void>()
      await using _task = cluster.member('m-1').whileOwner('job', async (signal) => {
        steps.push('started')
        started.resolve()
        await once(signal, 'abort')
        steps.push('aborted')
        await cleanup.promise
      })
      await started.promise
    }

    void runBlock().then(() => steps.push('block ended'))
    await cluster.run(3000)
    assert.deepEqual(steps, ['started', 'aborted'])

    cleanup.resolve()
    await cluster.run(10_000)
    assert.deepEqual(steps, ['started', 'aborted', 'block ended'])
  })
})
