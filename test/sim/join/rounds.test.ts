// A cluster keeps checking its seeds, and contacts the addresses at which no member is present.
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { ips, type Pod, QUIET, scenario, World } from '../../support/sim/world.ts'

const count = (pods: readonly Pod[], ip: string): number =>
  pods.flatMap(({ dialled }) => dialled).filter((key) => key.startsWith(ip)).length

describe('D-10: the cost of checking the seeds', () => {
  for (const [size, seedIntervalMs, expected] of [
    [1, undefined, 150],
    [12, undefined, 150],
    [3, 20_000, 15],
  ] as const)
    it(`is ${expected} calls in five minutes with ${size} members, and no connection`, async () => {
      const world = new World()
      let calls = 0
      const pods = ips(0, size).map((ip) => world.add(ip, { ...QUIET, seedIntervalMs }))
      const seeds = (): string[] => {
        calls++
        return ips(0, size)
      }
      for (const pod of pods) await world.finish(pod.join(seeds))
      await world.run(30_000)
      const before = { calls, dials: count(pods, '') }
      await world.run(300_000)
      assert.ok(Math.abs(calls - before.calls - expected) <= expected / 5, `${calls - before.calls} calls`)
      assert.equal(count(pods, ''), before.dials)
    })

  it('is one connection a round, and no warning, however many addresses stay missing', async () => {
    const world = new World()
    const pods = await world.deploy('web', ips(0, 3), QUIET)
    for (const ip of ips(8, 30)) world.machineAt(ip)
    world.dns('web', [...ips(0, 3), ...ips(8, 30)])
    await world.run(10_000)
    const before = count(pods, '10.8.')
    assert.ok(before >= 3 * 8 && before < 3 * 8 + 6, `${before} at first`)
    await world.run(200_000)
    assert.ok(Math.abs(count(pods, '10.8.') - before - 100) < 15, `${count(pods, '10.8.') - before} later`)
    assert.deepEqual(
      pods.flatMap(({ warnings }) => warnings),
      [],
    )
  })

  it('is four connections a round for a lone process with a range of ports', async () => {
    const world = new World()
    const pod = world.add('10.0.0.1', { bind: '10.0.0.1:7946-7995' })
    await world.finish(pod.join(['10.0.0.1']))
    await world.run(10_000)
    pod.dialled.length = 0
    await world.run(200_000)
    assert.ok(Math.abs(pod.dialled.length - 400) < 60, `${pod.dialled.length} connections`)
  })

  scenario("includes no pings to a seed that's down", async (world) => {
    const pods = await world.deploy('web', ips(0, 2), QUIET)
    world.machineAt('10.8.0.1')
    world.dns('web', [...ips(0, 2), '10.8.0.1'])
    await world.run(30_000)
    assert.ok(count(pods, '10.8.0.1') > 0)
    assert.ok(pods.every(({ sentTo }) => !sentTo.has('10.8.0.1:7946')))
  })

  for (const [when, list] of [
    ['after the search', []],
    ['while a round waits for a silent seed', ['10.8.0.1']],
  ] as const)
    scenario(`doesn't rise if a peer joins ${when}`, async (world) => {
      const pod = world.add('10.0.0.1')
      const seeds = mock.fn(() => list)
      void pod.join(seeds)
      await world.run(100)

      void world.add('10.0.0.2').join(['10.0.0.1'])
      await world.run(500) // The next regular round is at least a second after the first.
      assert.deepEqual([pod.size, seeds.mock.callCount()], [2, 1])
    })

  scenario('is nothing once the member is leaving, even in the middle of a round', async (world) => {
    const pod = world.add('10.0.0.1')
    const seeds = mock.fn(() => ips(8, 30))
    void pod.join(seeds)
    await world.run(100) // The round has begun with four of the seeds.

    await world.beginSlowLeave(pod)
    await world.run(15_000)
    assert.deepEqual([pod.status, pod.dialled.length, seeds.mock.callCount()], ['leaving', 4, 1])
  })

  it('is one connection at a time to an address that is silent', async () => {
    const world = new World()
    const pod = world.add('10.0.0.1')
    void pod.join(['10.8.0.1'])
    await world.run(100_000)
    assert.ok(pod.dialled.length >= 8 && pod.dialled.length <= 10, `${pod.dialled.length} connections`)
    assert.match(pod.warnings[0] ?? '', /could not join: 10\.8\.0\.1:7946/)
  })
})

scenario('the only missing seed is retried in every round, even if the member is a seed itself', async (world) => {
  await world.deploy('web', ['10.0.0.1'], QUIET)
  world.machineAt('10.8.0.1')
  const pod = world.add('10.0.0.2', QUIET)
  const seeds = mock.fn(() => [...ips(0, 2), '10.8.0.1'])
  await world.finish(pod.join(seeds))
  await world.run(60_000)
  assert.equal(count([pod], '10.8.0.1'), seeds.mock.callCount())
})

describe('a cluster finds', () => {
  for (const how of ['closed', 'silent'])
    it(`new servers within seconds, while DNS still has the old addresses, which are ${how}`, async () => {
      for (const seed of [1, 2, 3]) {
        const world = new World(seed)
        const old = await world.deploy('servers', ips(0, 3))
        const callers = ips(2, 2).map((ip) => world.add(ip))
        await world.finish(Promise.all(callers.map((caller) => caller.join(['servers']))))
        await world.finish(Promise.all(old.map((server) => server.leave())))
        for (const ip of ips(0, 3)) world.machineAt(ip).isUp = how === 'closed'
        await world.run(3000)
        await world.deploy('new', ips(1, 3))
        world.dns('servers', [...ips(0, 3), ...ips(1, 3)])
        await world.until(() => callers.every(({ size }) => size === 5), { withinMs: 6500 })
      }
    })

  it('another one within the turn of the only member that has it as a seed', async () => {
    const world = new World()
    const pods = await world.deploy('web', ips(0, 5), QUIET)
    world.machineAt('10.1.0.1')
    await world.finish((pods[0] as Pod).join(['10.1.0.1']))
    await world.run(300_000)
    await world.deploy('far', ['10.1.0.1'], QUIET)
    await world.until(() => pods.every(({ size }) => size === 6), { withinMs: 5 * 3000 })
  })

  it('a name that comes up late, although a retired address is among the seeds too', async () => {
    const world = new World()
    const pods = await world.deploy('web', ips(0, 2))
    for (const ip of ['10.1.0.1', '10.8.0.1']) world.machineAt(ip)
    world.dns('far', ['10.1.0.1'])
    for (const pod of pods) await world.finish(pod.join(['web', '10.8.0.1', 'far']))
    await world.run(30_000)
    await world.deploy('far', ['10.1.0.1'])
    await world.until(() => pods.every(({ size }) => size === 3), { withinMs: 20_000 })
  })

  it('its seed soon after the start, whatever seedIntervalMs is', async () => {
    const world = new World()
    const pod = world.add('10.0.0.2', { seedIntervalMs: 600_000 })
    await world.finish(pod.join(['web']))
    await world.deploy('web', ['10.0.0.1'])
    await world.until(() => pod.isReady, { withinMs: 3100 })
  })
})

it('D-83: the address of a member that has just left is spared, because another service may have it', async () => {
  const world = new World()
  const [gone, ...web] = await world.deploy('web', ips(0, 4))
  await world.deploy('other', ips(1, 2))
  await world.finish((gone as Pod).leave())
  await world.finish(world.add('10.0.0.1', { name: 'heir' }).join(['other']))
  await world.run(25_000)
  assert.deepEqual(
    web.map(({ size }) => size),
    [3, 3, 3],
  )
})

for (const [when, before, after] of [
  ["the running seed's name resolves after that address", ['web'], ['10.0.0.2', 'web']],
  ['the previous round had no seeds', [], ips(0, 2)],
] as const)
  scenario(`D-83: the address of a member that has left is spared even if ${when}`, async (world) => {
    const [, gone] = await world.deploy('web', ips(0, 2), QUIET)
    const pod = world.add('10.0.0.3', QUIET)
    let seeds: readonly string[] = ['web']
    await world.finish(pod.join(() => seeds))
    await world.finish((gone as Pod).leave())
    seeds = before
    await world.run(10_000)

    seeds = after
    pod.dialled.length = 0
    await world.run(10_000)
    assert.equal(count([pod], '10.0.0.2'), 0)
  })

scenario('a searching member with a peer takes the whole list of a seed that a later round finds', async (world) => {
  const pod = world.add('10.1.0.1')
  await world.finish(world.add('10.1.0.2').start())
  await world.finish(pod.join(['10.1.0.2', 'web']))
  await world.deploy('running', ips(0, 2))

  // If the member pinged the seed's peer before listing it, it would be ready without that peer.
  world.simulation.network.links.addRule(({ from }) => (from === '10.0.0.2' ? { delayMs: 200 } : 'pass'))
  world.dns('web', ['10.0.0.1'])
  await world.until(() => pod.isReady, { everyMs: 0 })
  assert.equal(pod.size, 4)
})

it('the members in the snapshot are contacted until another member is present, and then no more', async () => {
  const world = new World()
  const options = { ...QUIET, snapshotPath: 'snapshot' }
  const pods = await world.deploy('web', ips(0, 3), options)
  await world.finish(Promise.all(pods.map((pod) => pod.destroy())))
  const restarted = world.add('10.0.0.1', options)
  await world.finish(restarted.start())
  await world.run(60_000)
  assert.ok(restarted.warnings.some((message) => message.includes('could not join')))
  await world.finish(world.add('10.0.0.2', QUIET).start())
  await world.until(() => restarted.size === 2, { withinMs: 3100 })
  const before = count([restarted], '10.0.0.3')
  await world.run(60_000)
  assert.equal(count([restarted], '10.0.0.3'), before)
})
