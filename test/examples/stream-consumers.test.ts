// examples/stream-consumers.ts in real processes, with a real Redis.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Redis } from 'ioredis'
import { temporaryFolder } from '../support/folders.ts'
import { Instances, textAt } from '../support/instances.ts'
import { until } from '../support/until.ts'
import { examplesPlace } from './support.ts'

const FIRST = 3811
const SECOND = 3812

test('stream consumers commit each message once, and in order', { timeout: 600_000 }, async (t) => {
  const cwd = await examplesPlace('ioredis')
  const { redis, folder } = await startRedis(t)
  const firstLink = await startLink(t, folder, FIRST)
  await startLink(t, folder, SECOND)
  const workers = new Instances(t, cwd, `REDIS_URL=${folder}/$PORT.sock node examples/stream-consumers.ts $PORT`)

  const partitions: string[] = []
  await addPartitions(4)
  await Promise.all([workers.start(FIRST), workers.start(SECOND)])

  await t.test('the workers share the partitions, and say who consumes what', async () => {
    await untilSharesAre(2, 2)
    await produceAndCheck()
  })

  await t.test('the list can grow', async () => {
    await addPartitions(2)
    await untilSharesAre(3, 3)
    await produceAndCheck()
  })

  await t.test("a task that's fenced out commits nothing, and recovers", async () => {
    // Acts as a second owner, which claims the partition and commits a message before the worker can read it.
    const id = `${Date.now() + 60_000}-0`
    await redis
      .multi()
      .xadd('orders-0', id, 'item', 'book')
      .xadd('orders-0:results', '*', 'message', id, 'result', 'item book')
      .hset('orders-0:consumer', { token: 'another', checkpoint: id })
      .exec()
    await produceAndCheck()
  })

  await t.test('a task retries without exiting while Redis rejects writes', async () => {
    const from = workers.log.length
    const failures = () => workers.log.slice(from).filter((line) => /orders-1\b.*NOREPLICAS/.test(line))

    // In one transaction, or the worker could commit the message first.
    await redis.multi().xadd('orders-1', '*', 'item', 'book').config('SET', 'min-replicas-to-write', 1).exec()
    await until('the task has failed twice', () => failures().length >= 2)
    await redis.config('SET', 'min-replicas-to-write', 0)

    await produceAndCheck()
    assert.doesNotMatch(workers.log.slice(from).join('\n'), /task-failed/)
  })

  await t.test("a worker that's cut off from Redis gives up its partitions, and gets them back", async () => {
    firstLink.dropsData = true
    await untilSharesAre(0, 6)
    await produceAndCheck()

    firstLink.dropsData = false
    await untilSharesAre(3, 3)
  })

  await t.test('a worker that shuts down hands its partitions over', async () => {
    await Promise.all([produceAndCheck(), workers.restart(SECOND)])
    await untilSharesAre(3, 3)
    await produceAndCheck()
  })

  async function addPartitions(count: number): Promise<void> {
    const added = Array.from({ length: count }, (_, index) => `orders-${partitions.length + index}`)
    partitions.push(...added)
    await redis.sadd('partitions', added)
  }

  /** Waits until each partition has one consumer, and the workers have that many each, smallest share first. */
  async function untilSharesAre(...sizes: number[]): Promise<void> {
    let answer = ''
    const check = async (): Promise<boolean> => {
      answer = (await textAt(`http://127.0.0.1:${FIRST}`)) ?? '{}'
      const shares = Object.values<string[]>(JSON.parse(answer))
      const runsEachOnce = isDeepStrictEqual(shares.flat().sort(), partitions)
      return runsEachOnce && isDeepStrictEqual(shares.map(({ length }) => length).sort(), sizes)
    }
    await until(`the shares are ${sizes}`, check, { lastSeen: () => answer })
  }

  /** Adds messages to each partition, waits for their results, and compares all results so far with the messages. */
  async function produceAndCheck(): Promise<void> {
    for (const partition of partitions) {
      for (const item of ['pen', 'ink']) await redis.xadd(partition, '*', 'item', item)
    }

    for (const partition of partitions) {
      const ids = (await redis.xrange(partition, '-', '+')).map(([id]) => id)
      const isDone = async () => (await redis.hget(`${partition}:consumer`, 'checkpoint')) === ids.at(-1)
      await until(`${partition} is consumed`, isDone)

      const results = await redis.xrange(`${partition}:results`, '-', '+')
      const committed = results.map(([, [, id]]) => id)
      assert.deepEqual(committed, ids, `the results of ${partition}`)
    }
  }
})

/** Starts a Redis server that listens only on `redis.sock`, in a temporary folder. */
async function startRedis(t: TestContext): Promise<{ redis: Redis; folder: string }> {
  assert.ifError(spawnSync('redis-server', ['--version']).error)
  const place = temporaryFolder('redis')
  const socket = join(place.path, 'redis.sock')
  const options = ['--port', '0', '--unixsocket', socket, '--save', '']
  const server = spawn('redis-server', options, { cwd: place.path, stdio: 'ignore' })
  const redis = new Redis(socket, { lazyConnect: true })
  t.after(async () => {
    redis.disconnect()
    if (server.kill('SIGKILL')) await once(server, 'exit')
    place.remove()
  })

  await until('Redis listens', () => existsSync(socket))
  return { redis, folder: place.path }
}

/** Starts a proxy between one worker and Redis. While `dropsData` is true, its connections stay open but are silent. */
async function startLink(t: TestContext, folder: string, port: number): Promise<{ dropsData: boolean }> {
  const link = { dropsData: false }
  const proxy = createServer((worker) => {
    const redis = connect(join(folder, 'redis.sock'))
    worker.on('data', (data) => link.dropsData || redis.write(data))
    redis.pipe(worker)
    worker.on('error', () => {}).on('close', () => redis.destroy())
    redis.on('error', () => {}).on('close', () => worker.destroy())
  })
  t.after(() => void proxy.close())

  await once(proxy.listen(join(folder, `${port}.sock`)), 'listening')
  return link
}
