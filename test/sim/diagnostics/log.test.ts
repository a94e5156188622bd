// What an operator sees: the lines of the option `logger`, warnings, and `stats()`.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Membership } from '../../../src/index.ts'
import { Cluster } from '../../../src/sim/cluster.ts'

it('a new member logs the others in one line, and each of them logs the new member', async () => {
  const lines: string[] = []
  const logger = { debug() {}, info: (line: string) => void lines.push(line), warn() {}, error() {} }
  const cluster = new Cluster({ seed: 1, options: { logger } })
  await cluster.start(4)
  await cluster.settle()
  lines.length = 0
  await cluster.start(1)
  await cluster.settle()
  const joined = lines.filter((line) => line.includes('member-join')).sort()
  assert.deepEqual(joined.slice(1), Array(4).fill('rollcall: member-join m-5 at 10.0.0.5:7946'))
  for (const name of ['m-1', 'm-2', 'm-3', 'm-4']) assert.ok(joined[0]?.includes(`${name} at `), joined[0])
  await cluster.close()
})

it('the member whose clock is behind reports the others', async () => {
  for (const [aheadMs, expected] of [
    [60_000, ['m-1: clock skew: odd is 60 s ahead of this machine. Check NTP on both']],
    [-60_000, ['odd: clock skew: m-1 is 60 s ahead of this machine. Check NTP on both']],
    [10_000, []],
  ] as const) {
    const cluster = new Cluster({ seed: 1 })
    await cluster.start(1)
    const host = cluster.simulation.host(cluster.simulation.machine('odd', '10.0.9.9'))
    const timeOfDay = host.timeOfDay.bind(host)
    host.timeOfDay = () => timeOfDay() + aheadMs
    const odd = new Membership({ name: 'odd', bind: '10.0.9.9:7946', host })
    const warnings: string[] = []
    for (const member of [odd, cluster.member('m-1')])
      member.on('warning', ({ code, message }) => {
        if (code === 'clock-differs') warnings.push(`${member.local.name}: ${message}`)
      })
    await cluster.finish(odd.join(['10.0.0.1']))
    await cluster.run(10_000)
    assert.deepEqual(warnings, expected)
    await cluster.finish(odd.destroy())
    await cluster.close()
  }
})

it('a newcomer whose clock is behind reports each peer that it dials', async () => {
  await using cluster = new Cluster({ seed: 1 })
  await cluster.start(5)
  await cluster.run(4000)
  const host = cluster.simulation.host(cluster.simulation.machine('odd', '10.0.9.9'))
  const timeOfDay = host.timeOfDay.bind(host)
  host.timeOfDay = () => timeOfDay() - 60_000
  const odd = new Membership({ name: 'odd', bind: '10.0.9.9:7946', host }).on('warning', () => {})

  await cluster.finish(odd.join(['10.0.0.1']))
  await cluster.run(1000)
  assert.ok((odd.stats().warnings['clock-differs'] ?? 0) >= 5, 'a warning for each peer')
  await cluster.finish(odd.destroy())
})

it('`stats` counts events and messages, and says whether the member owns keys', async () => {
  const cluster = new Cluster({ seed: 1 })
  await cluster.start(3)
  await cluster.settle()
  const member = cluster.member('m-1')
  await cluster.finish(member.sendToAll('unknown'))
  const { events, messages, ownsKeys } = member.stats()
  assert.deepEqual([events['member-join'], messages, ownsKeys], [2, { sent: 3, failed: 3 }, true])
  const left = member.leave()
  await cluster.run(1)
  assert.equal(member.stats().ownsKeys, false)
  await cluster.finish(left)
  await cluster.close()
})

it("says whether a peer's readiness or its tags have changed", async () => {
  const lines: string[] = []
  const write = (line: string): void => void lines.push(line)
  const logger = { debug: write, info: write, warn: write, error: write }
  await using cluster = new Cluster({ seed: 1, options: (name) => (name === 'm-1' ? { logger } : {}) })
  await cluster.start(2)
  const peer = cluster.member('m-2')
  for (const change of [() => peer.setReady(false), () => peer.setReady(true), () => peer.setTags({ zone: 'a' })]) {
    void change()
    await cluster.run(2000)
  }
  const updates = lines.flatMap((line) => /member-update m-2 at \S+: (.*)/.exec(line)?.[1] ?? [])
  assert.deepEqual(updates, ['no longer ready', 'ready', 'new tags'])
})

it('`metrics` counts the time that the event loop was blocked in seconds', async () => {
  await using cluster = new Cluster({ seed: 1 })
  await cluster.start(2)
  cluster.pause('m-1')
  await cluster.run(3000)
  cluster.resume('m-1')
  await cluster.run(100)
  const seconds = Number(/^rollcall_blocked_seconds_total (.*)$/m.exec(cluster.member('m-1').metrics())?.[1])
  assert.ok(seconds > 1 && seconds <= 3, `${seconds}`)
})
