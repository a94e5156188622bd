// Runs `forEachPeer` as docs/recipes/task-for-each-peer.md prints it.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe } from 'node:test'
import { transformSync } from 'esbuild'
import type { Member, MemberFilter, Membership } from '../../../src/index.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { codeIn } from '../../support/documented.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

type Task = (peer: Member, signal: AbortSignal) => Promise<unknown>

const { code } = transformSync(codeIn('recipes/task-for-each-peer.md'), { loader: 'ts', format: 'cjs' })
const setup = { file: import.meta.url, seeds: 2 }
const untilAborted: Task = (_peer, signal) => once(signal, 'abort')

describe("the guide's forEachPeer", () => {
  itForEachSeed('runs one task for each peer, for as long as the peer matches', setup, async (cluster) => {
    await cluster.start(3)
    const { steps } = runTasks(cluster, untilAborted, { tags: { role: 'log' } })
    const stepsAfter = async (name: string, tags: Record<string, string>): Promise<string[]> => {
      await cluster.finish(cluster.member(name).setTags(tags))
      await cluster.run(3000)
      return steps.splice(0)
    }

    assert.deepEqual(await stepsAfter('m-2', { role: 'log' }), ['start m-2'])
    assert.deepEqual(await stepsAfter('m-3', { role: 'log' }), ['start m-3'])
    assert.deepEqual(await stepsAfter('m-2', { version: '2' }), [])
    assert.deepEqual(await stepsAfter('m-2', { role: 'web' }), ['abort m-2', 'finish m-2'])
    assert.deepEqual(await stepsAfter('m-2', { role: 'log' }), ['start m-2'])
  })

  itForEachSeed("starts a restarted peer's task only after the old one has cleaned up", setup, async (cluster) => {
    await cluster.start(2)
    const { steps } = runTasks(cluster, async (peer, signal) => {
      await untilAborted(peer, signal)
      await cluster.sleep(15_000) // saves its offset to a slow disk
    })

    for (const how of ['unplugged', 'killed'] as const) {
      await cluster.run(3000)
      cluster.crash('m-2', { how })
      await cluster.restart('m-2')
    }
    await cluster.run(20_000)
    assert.deepEqual(steps, ['start m-2', 'abort m-2', 'finish m-2', 'start m-2'])
  })

  itForEachSeed('logs a failure, closes what the task left open, and retries in a second', setup, async (cluster) => {
    await cluster.start(2)
    await cluster.run(1000)
    const { steps, logged } = runTasks(cluster, () => Promise.reject(new Error('bad record')))

    await cluster.run(1500)
    const attempt = ['start m-2', 'finish m-2', 'abort m-2']
    assert.deepEqual(steps, [...attempt, ...attempt])
    assert.deepEqual(logged, ['m-2: bad record', 'm-2: bad record'])
  })

  itForEachSeed('logs a cleanup that fails after an abort, but not the abort itself', setup, async (cluster) => {
    await cluster.start(3)
    const { logged } = runTasks(cluster, async (peer, signal) => {
      await untilAborted(peer, signal)
      throw peer.name === 'm-2' ? new Error('disk full') : signal.reason
    })

    await cluster.run(1000)
    await cluster.leave('m-2')
    await cluster.leave('m-3')
    assert.deepEqual(logged, ['m-2: disk full'])
  })

  for (const method of ['leave', 'destroy'] as const) {
    itForEachSeed(`aborts every task after ${method}(), and starts none in a later call`, setup, async (cluster) => {
      await cluster.start(3)
      const { steps } = runTasks(cluster, untilAborted)
      await cluster.run(1000)
      assert.deepEqual(steps.splice(0).sort(), ['start m-2', 'start m-3'])

      await cluster.finish(cluster.member('m-1')[method]())
      const later = runTasks(cluster, untilAborted)
      await cluster.run(3000)
      assert.deepEqual(steps.sort(), ['abort m-2', 'abort m-3', 'finish m-2', 'finish m-3'])
      assert.deepEqual(later.steps, [])
    })
  }
})

/** Calls `forEachPeer` on m-1, with the simulator's `setTimeout`. The lists that it returns grow as the tasks run. */
function runTasks(cluster: Cluster, task: Task, filter: MemberFilter = {}): { steps: string[]; logged: string[] } {
  const steps: string[] = []
  const logged: string[] = []

  const module = { exports: {} as { forEachPeer(cluster: Membership, filter: MemberFilter, task: Task): void } }
  const timers = { setTimeout: (ms: number) => cluster.sleep(ms) }
  const console = { error: (name: string, error: Error) => logged.push(`${name}: ${error.message}`) }
  new Function('module', 'require', 'console', code)(module, () => timers, console)

  module.exports.forEachPeer(cluster.member('m-1'), filter, (peer, signal) => {
    steps.push(`start ${peer.name}`)
    signal.addEventListener('abort', () => steps.push(`abort ${peer.name}`))
    return task(peer, signal).finally(() => steps.push(`finish ${peer.name}`))
  })
  return { steps, logged }
}
