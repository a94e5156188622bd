// The limit on the objects of one instance.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { onePerKey } from '../../src/one-per-key/index.ts'
import { Cluster } from '../../src/sim/cluster.ts'

it('an instance opens at most 100,000 objects, and closes unused ones early above 50,000', async () => {
  let isIdle = false
  const cluster = new Cluster({
    seed: 1,
    service: ({ membership }) =>
      onePerKey(membership, 'room', { open: () => 1, isIdle: () => isIdle, messages: { use() {} } }),
  })
  await cluster.start(1)
  const rooms = cluster.service('m-1')
  for (let batch = 0; batch < 100; batch++)
    await cluster.finish(
      Promise.all(Array.from({ length: 1000 }, (_, index) => rooms.send(`${batch} ${index}`, 'use'))),
    )
  await cluster.finish(
    assert.rejects(rooms.send('one more', 'use', undefined, { timeoutMs: 2000 }), { code: 'ERR_TIMEOUT' }),
  )
  assert.equal(rooms.size, 100_000)
  assert.ok(cluster.member('m-1').stats().warnings['limit-exceeded'])
  isIdle = true
  await cluster.run(10_000)
  assert.ok(rooms.size <= 50_000 && rooms.size > 49_000, `${rooms.size}`)
  await cluster.close()
})
