// rollcall in a sandbox that forbids what `node:os` tells about the machine, as Deno does without `--allow-sys`.
// The calls have to fail before the import, so this file imports rollcall dynamically.
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { it, mock } from 'node:test'

/** Not taken from support/loopback.ts, because that imports rollcall. */
const LIMIT = { timeout: 60_000 }

for (const name of ['uptime', 'hostname', 'networkInterfaces'] as const) {
  mock.method(os, name, () => {
    throw new Error(`${name} returned EPERM`)
  })
}
syncBuiltinESMExports()

const { Membership, OptionsError } = await import('../../src/index.ts')
const { Cluster } = await import('../../src/sim/index.ts')
const { timers } = await import('../../src/node/timers.ts')

it('the simulator runs in a sandbox', async () => {
  const cluster = new Cluster({ seed: 1 })
  await cluster.start(['a', 'b'])
  await cluster.settle()
  assert.equal(cluster.member('a').member('b')?.state, 'alive')
  await cluster.close()
})

it('members with a name join and leave in a sandbox, also after the time of day has jumped', LIMIT, async (t) => {
  const seed = new Membership({ name: 'seed', bind: '127.0.0.1:0' })
  const newcomer = new Membership({ name: 'newcomer', bind: '127.0.0.1:0' })
  t.after(() => Promise.all([seed.destroy(), newcomer.destroy()]), LIMIT)
  await seed.join([])

  t.mock.method(timers, 'timeOfDay', () => Date.now() + 60_000)
  await newcomer.join([seed.local.address], { required: true })
  const hasLeft = new Promise((resolve) => seed.once('member-left', ({ member }) => resolve(member.name)))
  await newcomer.leave()

  assert.equal(await hasLeft, 'newcomer')
})

it('a member asks for a name if a sandbox hides the hostname', () => {
  assert.throws(
    () => new Membership({ bind: '127.0.0.1:0' }),
    (error) =>
      error instanceof OptionsError && error.option === 'name' && /hostname returned EPERM/.test(error.message),
  )
})
