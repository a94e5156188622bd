// What a joining member lists if the seed m7 says that m6 is dead, and then the seed m8 says that it's running.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { encodeTags } from '../../../../src/wire/messages/tags.ts'
import { type PushPullMember, WireState } from '../../../../src/wire/types.ts'
import { at, bench, processWith, pushPull, row } from '../../../support/unit/swim.ts'

const { alive, suspect, dead, left } = WireState

const agent = { meta: encodeTags({}) }
const [crashed, successor, leaver] = [processWith(1), processWith(2), processWith(3)]

const runningSeed = row('m7', alive, 1)
const leftSeed = row('m8', left, 1, leaver)
const otherLeave = row('m9', left, 1, processWith(4))
const death = row('m6', dead, 3, crashed)
const outdated = row('m6', alive, 3, crashed)
const informed = [runningSeed, leftSeed, death]

/** Joins through each seed in turn, which responds with the given records. Returns the status of m6. */
function statusAfter(responses: Record<string, PushPullMember[]>): string | undefined {
  const made = bench()
  for (const [seed, members] of Object.entries(responses)) {
    const id = made.swim.pushPull(at(Number(seed.slice(1))), true)
    while (made.swim.state.requests.has(id)) made.swim.receiveReply(id, pushPull(members))
  }
  return made.status('m6')
}

describe('D-52: a process that a seed lists as dead', () => {
  it("isn't added from the list of a seed that has left", () => {
    assert.equal(statusAfter({ m7: informed, m8: [leftSeed, outdated] }), undefined)
    assert.equal(statusAfter({ m7: informed, m8: [leftSeed, row('m6', suspect, 2, crashed)] }), undefined)
  })

  it("isn't added either if a seed that knows of no death, or of no leave, responds in between", () => {
    for (const known of [[], [leftSeed], [death]]) {
      const m2 = [row('m2', alive, 1), ...known]
      assert.equal(statusAfter({ m7: informed, m2, m8: [leftSeed, outdated] }), undefined)
    }
  })

  it('stays out for other seeds too if the seed that has left lists it as left', () => {
    const m8 = [leftSeed, row('m6', left, 3, crashed)]
    assert.equal(statusAfter({ m7: informed, m8, m2: [row('m2', alive, 1), outdated] }), undefined)
  })

  it("is added if the first seed is cut off, and so doesn't know of the other's leave", () => {
    const cutOff = [runningSeed, otherLeave, row('m8', dead, 1, leaver), death]
    assert.equal(statusAfter({ m7: cutOff, m8: [leftSeed, outdated] }), 'alive')
  })

  it('is added from the list of a running seed, even if that list starts with a member that has left', () => {
    assert.equal(statusAfter({ m7: informed, m8: [row('m8', alive, 2, leaver), outdated] }), 'alive')
    assert.equal(statusAfter({ m7: informed, m2: [leftSeed, row('m2', alive, 1), outdated] }), 'alive')
  })

  it('is added if both seeds have left', () => {
    assert.equal(statusAfter({ m9: [otherLeave, leftSeed, death], m8: [leftSeed, outdated] }), 'alive')
  })

  it('is added with a higher incarnation', () => {
    assert.equal(statusAfter({ m7: informed, m8: [leftSeed, row('m6', alive, 4, crashed)] }), 'alive')
  })

  it("doesn't keep its successor out, even if both are Serf agents", () => {
    assert.equal(statusAfter({ m7: informed, m8: [leftSeed, row('m6', alive, 1, successor)] }), 'alive')

    const m7 = [runningSeed, leftSeed, row('m6', dead, 3, agent)]
    assert.equal(statusAfter({ m7, m8: [leftSeed, row('m6', alive, 1, agent)] }), 'alive')
  })
})
