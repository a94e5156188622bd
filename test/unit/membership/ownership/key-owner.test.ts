import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { highestScores, ownsKey } from '../../../../src/membership/ownership/key-owner.ts'
import type { Member } from '../../../../src/serf/members.ts'

const membersNamed = (...names: string[]) => names.map((name) => ({ name }))
const namesOf = (members: readonly { readonly name: string }[]): string[] => members.map(({ name }) => name)

describe('highestScores', () => {
  const five = membersNamed('web-1', 'web-2', 'web-3', 'web-4', 'web-5')
  const keys = Array.from({ length: 10_000 }, (_, index) => `user:${index}`)

  it('returns the same owners in all versions', () => {
    const owners = ['', 'nightly-report', 'user:42', 'größe', '🙂'].map((key) => namesOf(highestScores(key, five, 2)))
    assert.equal(owners.join(' '), 'web-5,web-2 web-5,web-4 web-2,web-1 web-4,web-3 web-1,web-4')
  })

  it('returns at most all members, in the same order whatever the order of the list', () => {
    for (const key of keys.slice(0, 100)) {
      const all = highestScores(key, five, 10)
      assert.equal(new Set(all).size, 5)
      assert.deepEqual(highestScores(key, five.toReversed(), 10), all)
      assert.deepEqual(highestScores(key, five, 2), all.slice(0, 2))
    }
    assert.deepEqual(highestScores('key', [], 1), [])
  })

  it('orders members with the same score by name, whatever the order of the list', () => {
    // These two words have the same FNV-1a hash, and the empty key adds nothing to it.
    const tied = membersNamed('costarring', 'liquid')
    for (const members of [tied, tied.toReversed()]) {
      assert.deepEqual(namesOf(highestScores('', members, 2)), ['liquid', 'costarring'])
    }
  })

  it('gives each member an equal share of the keys, and each second owner too', () => {
    const counts = new Map<string, number>()
    for (const key of keys) {
      const pair = namesOf(highestScores(key, five, 2)).join()
      counts.set(pair, (counts.get(pair) ?? 0) + 1)
    }
    assert.equal(counts.size, 20)
    for (const [pair, count] of counts) assert.ok(count > 400 && count < 600, `${pair}: ${count} of 500`)
  })

  it('moves only the keys of a member that is removed', () => {
    const without = five.filter(({ name }) => name !== 'web-3')
    for (const key of keys.slice(0, 1000)) {
      const [first, second] = highestScores(key, five, 2)
      assert.equal(highestScores(key, without, 1)[0], first?.name === 'web-3' ? second : first)
    }
  })
})

it('ownsKey returns true on the member with the highest score only', () => {
  for (const key of ['nightly-report', 'user:42', 'queue']) {
    const names = ['web-1', 'web-2', 'web-3']
    const listOf = (self: string) => names.map((name) => ({ name, isSelf: name === self }) as Member)
    const [owner] = highestScores(key, listOf(''), 1)
    assert.deepEqual(
      names.filter((name) => ownsKey(key, listOf(name))),
      [owner?.name],
    )
    assert.equal(ownsKey(key, listOf('db-1')), false)
  }
})
