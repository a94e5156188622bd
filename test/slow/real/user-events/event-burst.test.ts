// A burst of user events over real sockets.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Membership } from '../../../../src/index.ts'

test('1,000 events that are sent at once reach four other members', { timeout: 180_000 }, async () => {
  const counts = [0, 0, 0, 0, 0]
  const members: Membership[] = []
  for (const index of counts.keys()) {
    const member = new Membership({ name: `m-${index}`, bind: '127.0.0.1:0', profile: 'local' })
    member.on('user-event', () => counts[index]!++)
    await member.join(members.slice(0, 1).map(({ local }) => local.address))
    members.push(member)
  }
  for (let sent = 0; sent < 1000; sent++) void members[0]!.sendEvent('invalidate', String(sent))
  for (const endsAt = performance.now() + 120_000; performance.now() < endsAt; await sleep(100)) {
    if (counts.every((count) => count === 1000)) break
  }
  assert.deepEqual(counts, [1000, 1000, 1000, 1000, 1000])
  await Promise.all(members.map((member) => member.destroy()))
})
