// A burst of user events over real sockets.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Membership } from '../../../../src/index.ts'

test('1,000 events that are sent at once reach four other members', { timeout: 180_000 }, async (t) => {
  const counts = [0, 0, 0, 0, 0]
  const members: Membership[] = []
  for (const index of counts.keys()) {
    const member = new Membership({ name: `m-${index}`, bind: '127.0.0.1:0', profile: 'local' })
    member.on('user-event', () => counts[index]!++)
    await member.join(members.slice(0, 1).map(({ local }) => local.address))
    members.push(member)
  }
  for (let sent = 0; sent < 1000; sent++) void members[0]!.sendEvent('invalidate', String(sent))
  await t.waitFor(() => assert.deepEqual(counts, [1000, 1000, 1000, 1000, 1000]), { timeout: 120_000 })
  await Promise.all(members.map((member) => member.destroy()))
})
