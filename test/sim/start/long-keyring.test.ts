// A member's list of secret keys doesn't fit into one response if it has more than about twenty.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'

const keys = Array.from({ length: 50 }, (_, at) => new Uint8Array(32).fill(at))
const newKey = new Uint8Array(32).fill(99)

it('D-68: use() takes any of 50 keys, but not one that a member lacks', async () => {
  await using cluster = new Cluster({
    seed: 1,
    options: (name) => ({ secretKey: name === 'm-3' ? keys : [...keys, newKey] }),
  })
  await cluster.start(3)
  await cluster.settle()
  const { keyring } = cluster.member('m-1')

  await assert.rejects(cluster.finish(keyring.use(newKey)), /1\/3 members don't have the secret key: m-3\./)
  await cluster.finish(keyring.install(newKey))
  for (const key of [newKey, ...keys.slice(1, 2), ...keys.slice(-1)]) {
    await cluster.finish(keyring.use(key))
    const { primaryKeys } = await cluster.finish(keyring.list())
    assert.deepEqual([...primaryKeys], [[Buffer.from(key).toString('base64'), 3]])
  }
})
