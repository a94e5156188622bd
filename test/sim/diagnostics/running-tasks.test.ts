// The stats and gauges for `whileOwner` tasks (docs/deployment/observability.md).
import assert from 'node:assert/strict'
import { itForEachSeed } from '../../support/sim/seeds.ts'

itForEachSeed(
  'a task counts from its start until it has exited',
  { file: import.meta.url, seeds: 1 },
  async (cluster) => {
    await cluster.start(3)
    await cluster.settle()
    const members = cluster.names.map((name) => cluster.member(name))
    const counts = () => members.map((member) => member.stats().runningTasks)

    for (const member of members) {
      member.whileOwner('bot', async (signal) => {
        await new Promise((resolve) => signal.addEventListener('abort', resolve))
        await cluster.sleep(300)
      })
    }
    assert.deepEqual(counts(), [0, 0, 0])

    await cluster.run(3000)
    const owner = members.find((member) => member.isOwner('bot'))!
    const onlyOwner = members.map((member) => Number(member === owner))
    assert.deepEqual(counts(), onlyOwner)
    assert.match(owner.metrics(), /^# TYPE rollcall_running_tasks gauge\nrollcall_running_tasks 1$/m)
    for (const member of members) {
      assert.deepEqual(member.stats().runningKeys, member === owner ? ['bot'] : [])
      assert.match(member.metrics(), /^# TYPE rollcall_tasks gauge\nrollcall_tasks 1$/m)
    }

    owner.setReady(false)
    await cluster.run(200)
    assert.deepEqual(counts(), onlyOwner)

    await cluster.run(3000)
    assert.deepEqual([owner.stats().runningTasks, counts().toSorted()], [0, [0, 0, 1]])
  },
)

itForEachSeed(
  'a key counts once among the given tasks, until its task is stopped',
  { file: import.meta.url, seeds: 1 },
  async (cluster) => {
    await cluster.start(1)
    const member = cluster.member('m-1')
    const add = (key: string) => member.whileOwner(key, () => new Promise(() => {}))
    const [, , stop] = ['a', 'a', 'b'].map(add)
    assert.equal(member.stats().tasks, 2)

    await cluster.run(2000)
    void stop!()
    assert.partialDeepStrictEqual(member.stats(), { tasks: 1, runningTasks: 2, runningKeys: ['a', 'b'] })

    await cluster.finish(member.destroy())
    add('late')
    assert.equal(member.stats().tasks, 0)
  },
)
