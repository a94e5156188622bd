import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ROLLCALL_VERSION } from '../../../../src/swim/members/member.ts'
import { encodeTags } from '../../../../src/wire/messages/tags.ts'
import { alive, suspect, withPeer } from '../support.ts'

describe('the notices about a member', () => {
  it('a refutation that also changes its readiness causes member-recover, and then member-update', () => {
    const { mesh, us } = withPeer()
    // Only rollcall members announce their readiness.
    const vsn = Uint8Array.of(1, 5, ROLLCALL_VERSION, 2, 5, 5)
    mesh.feed(us, alive(3, 1, { vsn }), suspect(3))
    us.takeNotices()

    mesh.feed(us, alive(3, 2, { vsn, meta: encodeTags({ ready: 'no' }) }))
    const [recover, update] = us.takeNotices()
    assert.ok(recover?.type === 'member-recover' && update?.type === 'member-update')
    assert.deepEqual([recover.member.isReady, update.member.isReady], [true, false])
  })
})
