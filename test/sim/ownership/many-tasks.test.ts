// A member with many tasks hashes a key only if that key may have moved.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Fleet, numbered } from '../../support/sim/fleet.ts'

const KEYS = numbered('orders', 60)

/** Returns how often one of the keys is hashed during `action`. Hashing reads a key's characters, and nothing else does. */
async function hashesDuring(keys: readonly string[], action: () => Promise<unknown>): Promise<number> {
  const counted = new Set(keys)
  const { charCodeAt } = String.prototype
  let count = 0
  String.prototype.charCodeAt = function (this: string, at: number) {
    if (at === 0 && counted.has(this)) count++
    return charCodeAt.call(this, at)
  }
  try {
    await action()
  } finally {
    String.prototype.charCodeAt = charCodeAt
  }
  return count
}

for (const filter of [{}, { tags: { role: 'worker' } }]) {
  it(`only a change of the possible owners hashes the keys again, with the filter ${JSON.stringify(filter)}`, async () => {
    const options = (name: string) => ({ tags: { role: name === 'client' ? 'client' : 'worker' } })
    await using fleet = new Fleet(
      { seed: 1, options },
      (add, { name }) => name === 'client' || KEYS.map((key) => add(key, filter)),
    )
    const { cluster } = fleet
    await cluster.start(3)
    await cluster.run(4000)
    const hashesAfter = (change: () => Promise<unknown>) =>
      hashesDuring(KEYS, () => cluster.finish(change()).then(() => cluster.run(4000)))

    assert.equal(await hashesAfter(() => cluster.member('m-1').setTags({ role: 'worker', load: 7 })), 0)
    assert.equal(await hashesAfter(() => cluster.start(['client'])), 0)

    assert.ok((await hashesAfter(() => cluster.member('m-1').setTags({ role: 'spare' }))) >= KEYS.length)
  })
}
