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
import { codeIn } from '../support/documented.ts'
import { temporaryFolder } from '../support/folders.ts'
import { Instances, textAt } from '../support/instances.ts'
import { runOrFail } from '../support/run.ts'
import { until } from '../support/until.ts'
import { examplesPlace } from './support.ts'

const FIRST = 3811
const SECOND = 3812
/** Replication needs TCP. */
const REDIS_PORTS = ['3813', '3814'] as const

test('stream consumers commit each message once, and in order', { timeout: 600_000 }, async (t) => {
  const cwd = await examplesPlace('ioredis')
  const { redis, folder, socket } = await startRedis(t)
  const firstLink = await startLink(t, join(folder, `${FIRST}.sock`), socket)
  await startLink(t, join(folder, `${SECOND}.sock`), socket)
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
    await until('the worker reports it', () => workers.log.some((line) => /orders-0\b.*FENCED/.test(line)))
  })

  await t.test('a task retries without exiting while Redis is out of memory', async () => {
    const from = workers.log.length
    const failures = () => workers.log.slice(from).filter((line) => /orders-1\b.*OOM/.test(line))

    // In one transaction, or the worker could commit the message first.
    await redis.multi().xadd('orders-1', '*', 'item', 'book').config('SET', 'maxmemory', 1).exec()
    await until('the task has failed twice', () => failures().length >= 2)
    await redis.config('SET', 'maxmemory', 0)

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

  await t.test('the list can shrink, and a partition that comes back resumes at its checkpoint', async () => {
    const removed = partitions.splice(-2)
    for (const partition of removed) await produce(redis, partition)
    await redis.srem('partitions', removed)
    await untilSharesAre(2, 2)

    const unread = await produce(redis, removed[0]!)
    await produceAndCheck()
    assert.notEqual(await redis.hget(`${removed[0]}:consumer`, 'checkpoint'), unread)

    await addPartitions(2)
    await untilSharesAre(3, 3)
    await produceAndCheck()
  })

  await t.test("the recipe's command trims a partition, and keeps its unread messages", async () => {
    await redis.srem('partitions', partitions.shift()!)
    await untilSharesAre(2, 3)
    const checkpoint = await redis.hget('orders-0:consumer', 'checkpoint')
    const unread = [await produce(redis, 'orders-0'), await produce(redis, 'orders-0')]

    const command = codeIn('recipes/stream-consumers.md#Trim the streams', 'sh')
    await runOrFail('sh', ['-ec', command.replaceAll('redis-cli', `redis-cli -s ${socket}`)], folder)
    const kept = (await redis.xrange('orders-0', '-', '+')).map(([id]) => id)
    assert.deepEqual(kept, [checkpoint, ...unread])

    await redis.del('orders-0:results')
    await redis.sadd('partitions', 'orders-0')
    await until('the unread messages are consumed', async () => (await redis.xlen('orders-0:results')) >= unread.length)
    const committed = (await redis.xrange('orders-0:results', '-', '+')).map(([, [, id]]) => id)
    assert.deepEqual(committed, unread)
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

    for (const partition of partitions) await untilCommittedOnce(redis, partition)
  }
})

test('a stream consumer repeats the commits that Redis has lost', { timeout: 600_000 }, async (t) => {
  const { redis, socket } = await startRedis(t, '--enable-debug-command', 'yes')
  await redis.sadd('partitions', 'orders-0')
  const workers = await startWorker(t, `REDIS_URL=${socket} HANDLER_MS=1000`)

  // The snapshots have to contain the worker's token, or the fence would make it start over.
  await produce(redis, 'orders-0')
  await untilCommittedOnce(redis, 'orders-0')

  await t.test('during a handler', async () => {
    await produce(redis, 'orders-0')
    const last = await produce(redis, 'orders-0')
    await redis.save()
    await until('the last message is being handled', () => workers.log.some((line) => line.endsWith(last)))

    await redis.call('DEBUG', 'RELOAD', 'NOSAVE')
    await untilCommittedOnce(redis, 'orders-0')
  })

  await t.test('while it waits for a message', async () => {
    await produce(redis, 'orders-0')
    await redis.save()
    await untilCommittedOnce(redis, 'orders-0')

    await redis.call('DEBUG', 'RELOAD', 'NOSAVE')
    await untilCommittedOnce(redis, 'orders-0')
  })
})

test('a stream consumer follows the primary of Redis', { timeout: 600_000 }, async (t) => {
  const [firstPort, secondPort] = REDIS_PORTS
  const first = await startRedis(t, '--port', firstPort, '--repl-diskless-sync-delay', '0')
  const second = await startRedis(t, '--port', secondPort, '--replicaof', '127.0.0.1', firstPort)
  await untilReplicating(second.redis)
  await first.redis.sadd('partitions', 'orders-0')

  const address = join(first.folder, 'primary.sock')
  const link = await startLink(t, address, first.socket)
  const workers = await startWorker(t, `REDIS_URL=${address}`)
  await produce(first.redis, 'orders-0')
  await untilCommittedOnce(first.redis, 'orders-0')

  await t.test('after a failover that keeps its connection open', async () => {
    link.target = second.socket
    await first.redis.call('FAILOVER')
    await untilPrimary(second.redis)

    await produce(second.redis, 'orders-0')
    await untilCommittedOnce(second.redis, 'orders-0')
  })

  // No message reaches the worker through this replica, so there's no commit that could fail.
  await t.test("and is unready while its address leads to a replica that's cut off", async () => {
    const from = workers.log.length
    await first.redis.replicaof('NO', 'ONE')
    await second.redis.config('SET', 'masterauth', 'wrong')
    await second.redis.replicaof('127.0.0.1', firstPort)
    await produce(first.redis, 'orders-0')
    await until('the worker is unready', () => workers.log.slice(from).some((line) => line.includes('is not ready')))

    link.target = first.socket
    await untilCommittedOnce(first.redis, 'orders-0')
  })

  await t.test('when the old primary refuses reads too', async () => {
    link.target = second.socket
    await second.redis.replicaof('NO', 'ONE')
    await first.redis.config('SET', 'masterauth', 'wrong', 'replica-serve-stale-data', 'no')
    await first.redis.replicaof('127.0.0.1', secondPort)

    await produce(second.redis, 'orders-0')
    await untilCommittedOnce(second.redis, 'orders-0')
  })
})

test('a stream consumer works in cluster mode, with one shard', { timeout: 600_000 }, async (t) => {
  const [firstPort, secondPort] = REDIS_PORTS
  const settings = ['--cluster-enabled', 'yes', '--repl-diskless-sync-delay', '0']
  const { redis, folder, socket } = await startRedis(t, '--port', firstPort, ...settings)
  await redis.call('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383)
  await untilClusterIsUp(redis)

  const address = join(folder, 'primary.sock')
  const link = await startLink(t, address, socket)
  const workers = await startWorker(t, `REDIS_URL=${address}`)

  const resultsKeys = {
    'orders-0': '{orders-0:consumer}:results',
    'orders-{1': '{orders-{1:consumer}:results',
    '{orders}-2': '{orders}-2:results',
    'orders-{3}': 'orders-{3}:results',
  }
  for (const [partition, resultsKey] of Object.entries(resultsKeys)) {
    await t.test(`the results of ${partition} go to ${resultsKey}`, async () => {
      await produce(redis, partition)
      await redis.sadd('partitions', partition)
      await untilCommittedOnce(redis, partition, resultsKey)
    })
  }

  await t.test("it handles no message of a partition whose keys can't share a slot", async () => {
    await produce(redis, 'orders-{}')
    await redis.sadd('partitions', 'orders-{}')
    await until('the task says why', () => workers.log.some((line) => /orders-\{\} failed.*rename/.test(line)))
    assert.doesNotMatch(workers.log.join('\n'), /handling orders-\{\}/)
  })

  await t.test('it follows a failover', async () => {
    const replica = await startRedis(t, '--port', secondPort, ...settings)
    const primaryId = await redis.cluster('MYID')
    await replica.redis.call('CLUSTER', 'MEET', '127.0.0.1', firstPort)
    await untilClusterIsUp(replica.redis)
    await replica.redis.cluster('REPLICATE', primaryId)
    await untilReplicating(replica.redis)

    link.target = replica.socket
    await replica.redis.cluster('FAILOVER', 'TAKEOVER')
    await until('the old primary has stepped down', async () =>
      (await redis.info('replication')).includes('role:slave'),
    )
    await untilClusterIsUp(replica.redis)

    await produce(replica.redis, 'orders-0')
    await untilCommittedOnce(replica.redis, 'orders-0', resultsKeys['orders-0'])
  })
})

/** Starts a worker, and waits until it's ready. */
async function startWorker(t: TestContext, variables: string): Promise<Instances> {
  const workers = new Instances(
    t,
    await examplesPlace('ioredis'),
    `${variables} node examples/stream-consumers.ts $PORT`,
  )
  await workers.start(FIRST)
  return workers
}

/** Adds a message, and returns its ID. */
async function produce(redis: Redis, partition: string): Promise<string> {
  return (await redis.xadd(partition, '*', 'item', 'book'))!
}

/** Waits until the checkpoint is at the last message, and checks that each message has one result, in order. */
async function untilCommittedOnce(redis: Redis, partition: string, resultsKey = `${partition}:results`): Promise<void> {
  const ids = (await redis.xrange(partition, '-', '+')).map(([id]) => id)
  const isDone = async () => (await redis.hget(`${partition}:consumer`, 'checkpoint')) === ids.at(-1)
  await until(`${partition} is consumed`, isDone)

  const results = await redis.xrange(resultsKey, '-', '+')
  const committed = results.map(([, [, id]]) => id)
  assert.deepEqual(committed, ids, `the results of ${partition}`)
}

async function untilReplicating(redis: Redis): Promise<void> {
  await until('the replica is in sync', async () => (await redis.info('replication')).includes('master_link_status:up'))
}

async function untilPrimary(redis: Redis): Promise<void> {
  await until('the replica has taken over', async () => (await redis.info('replication')).includes('role:master'))
}

async function untilClusterIsUp(redis: Redis): Promise<void> {
  await until('the cluster is up', async () => (await redis.cluster('INFO')).includes('cluster_state:ok'))
}

interface RedisServer {
  readonly redis: Redis
  readonly folder: string
  readonly socket: string
}

/** Starts a Redis server on a Unix socket in a temporary folder. It has no TCP port, unless `settings` gives it one. */
async function startRedis(t: TestContext, ...settings: string[]): Promise<RedisServer> {
  assert.ifError(spawnSync('redis-server', ['--version']).error)
  const place = temporaryFolder('redis')
  const socket = join(place.path, 'redis.sock')
  const options = ['--bind', '127.0.0.1', '--port', '0', '--unixsocket', socket, '--save', '', ...settings]
  const server = spawn('redis-server', options, { cwd: place.path, stdio: 'ignore' })
  const redis = new Redis(socket, { lazyConnect: true })
  t.after(async () => {
    redis.disconnect()
    if (server.kill('SIGKILL')) await once(server, 'exit')
    place.remove()
  })

  await until('Redis listens', () => existsSync(socket))
  return { redis, folder: place.path, socket }
}

interface Link {
  /** While this is true, connections stay open but are silent. */
  dropsData: boolean
  /** The socket of the Redis server that new connections lead to. */
  target: string
}

/** Starts a proxy between one worker and Redis, which listens on the Unix socket `address`. */
async function startLink(t: TestContext, address: string, target: string): Promise<Link> {
  const link = { dropsData: false, target }
  const proxy = createServer((worker) => {
    const redis = connect(link.target)
    worker.on('data', (data) => link.dropsData || redis.write(data))
    redis.pipe(worker)
    worker.on('error', () => {}).on('close', () => redis.destroy())
    redis.on('error', () => {}).on('close', () => worker.destroy())
  })
  t.after(() => void proxy.close())

  await once(proxy.listen(address), 'listening')
  return link
}
