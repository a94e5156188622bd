// Restarted seeds know no other member, so their peers have to find them (docs/deployment/finding-seeds.md).
import assert from 'node:assert/strict'
import { describe, mock } from 'node:test'
import type { Seeds } from '../../../src/index.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'
import { ips, type Pod, scenario, type World } from '../../support/sim/world.ts'

describe('after the last seed has stopped', () => {
  const addresses = ips(1, 5)

  async function startFive(world: World, seeds: Seeds): Promise<Pod[]> {
    const pods = addresses.map((ip) => world.add(ip, { name: ip }))
    for (const pod of pods) void pod.join(seeds)
    await world.run(20_000)
    return pods
  }

  /** Returns how often the pods dial the first address in the next `ms`. */
  async function countDials(world: World, pods: readonly Pod[], ms: number): Promise<number> {
    for (const { dialled } of pods) dialled.length = 0
    await world.run(ms)
    return pods.flatMap(({ dialled }) => dialled).filter((to) => to === `${addresses[0]}:7946`).length
  }

  for (const [seedCount, stop] of [
    [1, 'leave'],
    [2, 'leave'],
    [1, 'destroy'],
  ] as const) {
    scenario(`${seedCount} seed(s) that restart after ${stop}() are found within half a second`, async (world) => {
      const seeds = addresses.slice(0, seedCount)
      const pods = await startFive(world, seeds)
      for (let restart = 0; restart < 4; restart++) {
        await world.finish(Promise.all(pods.slice(0, seedCount).map((pod) => pod[stop]())))
        await world.run(5000 + 437 * restart)
        for (const [at, ip] of seeds.entries()) {
          pods[at] = world.add(ip, { name: ip })
          void pods[at].join(seeds)
        }
        await world.until(() => pods.every(({ size }) => size === 5), { withinMs: 500 })
        await world.run(5000)
      }
    })
  }

  scenario('the cluster calls it ten times a second, but only for a minute', async (world) => {
    const [seed, ...peers] = (await startFive(world, addresses.slice(0, 1))) as [Pod, ...Pod[]]
    await world.finish(seed.leave())
    const first = await countDials(world, peers, 60_000)
    const second = await countDials(world, peers, 60_000)
    assert.ok(first > 500 && first < 700 && second < 45, `${first} and ${second} dials`)
  })

  scenario('the lookups slow down again as soon as it is back', async (world) => {
    world.dns('seed', addresses.slice(0, 1))
    const [seed, ...peers] = (await startFive(world, 'seed')) as [Pod, ...Pod[]]
    await world.finish(seed.leave())
    await world.run(2000)
    await world.finish(world.add(seed.local.host).join('seed'))
    await world.run(2000)

    const lookups = peers.map(({ host }) => mock.method(host, 'resolve').mock)
    await world.run(20_000)
    const count = lookups.reduce((sum, one) => sum + one.callCount(), 0)
    assert.ok(count > 0 && count < 15, `${count} lookups`)
  })

  scenario('a seeds function is called no more often', async (world) => {
    let calls = 0
    const [seed] = await startFive(world, () => {
      calls++
      return addresses.slice(0, 1)
    })
    await world.finish(seed!.leave())
    calls = 0
    await world.run(60_000)
    assert.ok(calls < 45, `${calls} calls`)
  })
})

describe("when the only seed's machine comes back", () => {
  const setup = { file: import.meta.url, seeds: 6 }

  /** Restarts m-1 after `downMs`, and lets it join through itself. */
  async function reboot(cluster: Cluster, downMs: number, seeds: Seeds): Promise<void> {
    cluster.crash('m-1', { how: 'unplugged' })
    await cluster.run(downMs)
    await cluster.restart('m-1', { joins: false })
    void cluster.member('m-1').join(seeds)
  }

  itForEachSeed(
    "its peers find it within half a second, without waiting for TCP's next try",
    setup,
    async (cluster) => {
      await cluster.start(3)
      await cluster.run(3000)
      await reboot(cluster, 12_000 + 1370 * cluster.seed, [cluster.address('m-1')])
      await cluster.until(() => cluster.member('m-1').size === 3, { withinMs: 500 })
    },
  )

  itForEachSeed('a lone peer gets its early event, and reports none as missed', setup, async (cluster) => {
    await cluster.start(2)
    await cluster.run(3000)
    const calls: string[] = []
    cluster.member('m-2').onEvent('started', () => calls.push('started'))
    cluster.member('m-2').on('warning', ({ code }) => code === 'events-missed' && calls.push(code))

    const slowLookup = () => cluster.sleep(300).then(() => [cluster.address('m-1')])
    await reboot(cluster, 40_000 + 337 * cluster.seed, slowLookup)
    void cluster.member('m-1').sendEvent('started')
    await cluster.run(130_000)
    assert.deepEqual(calls, ['started'])
  })
})
