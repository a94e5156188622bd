// A few seeds of `npm run explore -- --layouts`. In each, a machine's members first meet over loopback, and their best
// guess is an address that no other machine reaches. explore/layouts/plans.ts says which layouts are left out.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type Layout, layoutOf } from '../../../explore/layouts/plans.ts'
import { MOVED, runLayout } from '../../../explore/layouts/run.ts'
import { lacksNamespaces } from '../../../support/netns.ts'

const skip = process.env.CI === 'true' ? undefined : await lacksNamespaces()

describe('on machines with several networks', { skip, concurrency: true, timeout: 300_000 }, () => {
  it("members with all names as seeds start at a VPN's address, and keep it in a reload", async () => {
    await passes(22, { network: 'vpn', seeds: 'all names', change: 'reload' })
  })

  it('members with all names as seeds start at the address of a routed network', async () => {
    await passes(27, { network: 'routed', seeds: 'all names', change: 'restart' })
  })

  it('members whose only seed is their own machine move when another machine joins', async () => {
    const limits = await passes(28, { network: 'routed', seeds: 'first name', firstMachineStartsLast: false })
    assert.ok(limits.includes(MOVED), 'no member has moved')
  })

  it('members whose only seed is their own machine end up on a shared network with only IPv6', async () => {
    await passes(24, { network: 'ipv6', seeds: 'first name' })
  })
})

/** Runs a seed, and returns the known limits that the run has met. */
async function passes(seed: number, expected: Partial<Layout>): Promise<readonly string[]> {
  const layout = layoutOf(seed)
  const message = `seed ${seed} now draws another layout, so choose a new seed`
  assert.partialDeepStrictEqual(layout, { hasLoopbackNames: true, ...expected }, message)

  const { problems, limits, transcript } = await runLayout(layout, 'events')
  const replay = `replay: npm run explore -- --layouts --seed ${seed} --transcript events`
  assert.ok(problems.length === 0, [...problems.map(({ text }) => text), transcript, replay].join('\n'))
  return limits
}
