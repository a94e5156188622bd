// Several processes on each machine, as under PM2 (docs/deployment/process-managers.md).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { JoinError, type MembershipOptions, type Seeds } from '../../../src/index.ts'
import { parseIp } from '../../../src/wire/address.ts'
import { seeds } from '../../support/sim/seeds.ts'
import { ips, type Pod, QUIET, World } from '../../support/sim/world.ts'

const [A, B, C] = ips(0, 3) as [string, string, string]
const INSIDE_NAT = '172.17.0.2'
const PORTS = '7946-7949'
const MINUTE = 60_000

interface Setup extends MembershipOptions {
  /** The number of processes. Default: 2. */
  readonly count?: number
  /** The addresses of the machine's interfaces, if they aren't just the one at which it's reached. */
  readonly interfaces?: readonly string[]
  readonly required?: boolean
}

/** Declares a test in a world where A, B and C are up, and `own-name` resolves as a machine's name does on Debian. */
function scenario(title: string, run: (world: World) => Promise<void>): void {
  it(title, async () => {
    for (const seed of seeds(1)) {
      const world = new World(seed)
      for (const ip of [A, B, C]) world.machineAt(ip)
      world.dns('own-name', ['127.0.1.1'])
      await run(world)
    }
  })
}

/** Starts a machine's processes together, and waits for their joins. */
async function boot(world: World, ip: string, list: Seeds, setup: Setup = {}): Promise<Pod[]> {
  const { count = 2, interfaces = [ip], required, ...options } = setup
  const pods = Array.from({ length: count }, () => world.add(ip, { bind: `0.0.0.0:${PORTS}`, ...options }))
  for (const { host } of pods) host.ownAddresses = () => interfaces.map((one) => parseIp(one)!)
  await world.finish(Promise.all(pods.map((pod) => pod.join(list, { required }))))
  return pods
}

function untilOneCluster(world: World, pods: readonly Pod[]): Promise<unknown> {
  return world.until(() => pods.every(({ size, isReady }) => isReady && size === pods.length), { withinMs: 30_000 })
}

/** Runs for `ms`, and returns what the members have warned about or dialled in that time. */
async function record(world: World, pods: readonly Pod[], what: 'warnings' | 'dialled', ms: number) {
  for (const pod of pods) pod[what].length = 0
  await world.run(ms)
  return pods.flatMap((pod) => pod[what])
}

const warningsOf = (pods: readonly Pod[]): string[] => pods.flatMap(({ warnings }) => warnings)
const ownerCount = (pods: readonly Pod[]): number => pods.filter((pod) => pod.isOwner('job')).length

describe("with the machine's own name as the seed", () => {
  const setups: Record<string, Setup> = {
    'an IP in bind': { bind: `${A}:${PORTS}` },
    allowedCidrs: { allowedCidrs: ['10.0.0.0/8'] },
    'only the outside of a NAT in allowedCidrs': {
      allowedCidrs: ['10.0.0.0/8'],
      advertise: A,
      interfaces: [INSIDE_NAT],
    },
  }
  for (const [title, setup] of Object.entries(setups)) {
    scenario(`the processes form one cluster, with ${title}`, async (world) => {
      const pods = await boot(world, A, ['own-name'], { count: 4, ...setup })
      await untilOneCluster(world, pods)
      await world.run(30_000)
      assert.equal(ownerCount(pods), 1)
      assert.deepEqual(warningsOf(pods), [])
    })
  }

  scenario('a process still finds a cluster that runs where the name points', async (world) => {
    const running = await boot(world, B, [B])
    world.dns('own-name', [B])
    const pods = await boot(world, A, ['own-name'], { bind: `${A}:${PORTS}`, interfaces: [A, B] })
    await untilOneCluster(world, [...running, ...pods])
  })

  scenario("a process without a port range doesn't warn if allowedCidrs excludes its address", async (world) => {
    const pods = await boot(world, A, ['own-name'], { count: 1, bind: A, allowedCidrs: [`${B}/32`] })
    assert.doesNotMatch(warningsOf(pods).join(), /port range/)
  })

  scenario('a process stops warning that allowedCidrs excludes its address once it has a peer', async (world) => {
    await boot(world, B, [B], { count: 1 })
    const pods = await boot(world, A, ['own-name', B], { count: 1, allowedCidrs: [`${B}/32`] })
    assert.doesNotMatch((await record(world, pods, 'warnings', 30_000)).join(), /port range/)
  })

  for (const ip of [A, '0.0.0.0']) {
    scenario(`each process warns if allowedCidrs excludes its address, with ${ip} in bind`, async (world) => {
      const pods = await boot(world, A, ['own-name'], { bind: `${ip}:${PORTS}`, allowedCidrs: ['192.168.0.0/16'] })
      for (const { warnings } of pods) assert.match(warnings.join(), /own address 10\.0\.0\.1 is outside allowedCidrs/)
    })
  }
})

scenario('behind NAT, the inside address is tried only during the search', async (world) => {
  world.loopbackIps.add(INSIDE_NAT)
  const pods = await boot(world, A, [A], { advertise: A, interfaces: [INSIDE_NAT] })
  await untilOneCluster(world, pods)
  const isInside = (address: string): boolean => address.startsWith(INSIDE_NAT)
  assert.ok(pods.some(({ dialled }) => dialled.some(isInside)))

  await world.run(1000)
  assert.deepEqual((await record(world, pods, 'dialled', MINUTE)).filter(isInside), [])
})

scenario('a process keeps trying its range at the IP in bind, if it advertises another interface', async (world) => {
  const pods = await boot(world, A, [C], { count: 1, bind: `${A}:${PORTS}`, advertise: C, interfaces: [A, C] })
  assert.ok((await record(world, pods, 'dialled', 10_000)).includes(`${A}:7947`))
})

describe('processes that know only their own machine', () => {
  const mistakes: Record<string, { make(world: World): unknown; cause: RegExp }> = {
    'a firewall rejects the port': { make: (world) => (world.rejects = () => true), cause: /open its port/ },
    "the other machine's name doesn't resolve": { make: (world) => world.dns('other', []), cause: /can't resolve/ },
    'that name is outside allowedCidrs': { make: (world) => world.dns('other', ['192.0.2.1']), cause: /allowedCidrs/ },
  }
  for (const [title, { make, cause }] of Object.entries(mistakes)) {
    scenario(`warn while ${title}, and stop once that's fixed`, async (world) => {
      const running = await boot(world, B, [B])
      world.dns('other', [B])
      make(world)
      const pods = await boot(world, A, ['own-name', 'other'], { bind: `${A}:${PORTS}` })
      await world.run(MINUTE)

      const warnings = await record(world, pods, 'warnings', 2 * MINUTE)
      assert.match(warnings.join(), /knows no peer on another machine\. It could not join: other/)
      assert.match(warnings.join(), cause)

      world.rejects = () => false
      world.dns('other', [B])
      await untilOneCluster(world, [...running, ...pods])
      assert.deepEqual(await record(world, pods, 'warnings', 3 * MINUTE), [])
    })
  }

  scenario('warn even if a reload has left only one of them', async (world) => {
    const [old, remaining] = (await boot(world, A, [A, B])) as [Pod, Pod]
    await world.finish(old.leave())
    assert.match((await record(world, [remaining], 'warnings', MINUTE)).join(), /could not join: 10\.0\.0\.2/)
  })

  scenario("warn after five minutes if the seeds function adds a name that doesn't resolve", async (world) => {
    const list = [A]
    const pods = await boot(world, A, () => list, QUIET)
    list.push('other')
    assert.deepEqual(await record(world, pods, 'warnings', 4.5 * MINUTE), [])
    assert.match((await record(world, pods, 'warnings', MINUTE)).join(), /can't resolve other/)
  })

  scenario('warn behind NAT too', async (world) => {
    world.loopbackIps.add(INSIDE_NAT)
    const pods = await boot(world, A, [A, B], { advertise: A, interfaces: [INSIDE_NAT] })
    assert.match((await record(world, pods, 'warnings', MINUTE)).join(), /could not join: 10\.0\.0\.2/)
  })

  scenario('warn even if they advertise different addresses of that machine', async (world) => {
    const setup = { count: 1, interfaces: [A, C] }
    const pods = [
      ...(await boot(world, A, [A, B], setup)),
      ...(await boot(world, C, [A, B], { ...setup, bind: `${C}:${PORTS}` })),
    ]
    await untilOneCluster(world, pods)
    assert.match((await record(world, pods, 'warnings', MINUTE)).join(), /could not join: 10\.0\.0\.2/)
  })

  scenario('back off, although the failed seed varies and their turns are rare', async (world) => {
    const stopped = ips(1, 5)
    for (const ip of stopped) world.machineAt(ip)
    // With this interval, a process waits as long for its turn as one of 40 normally does.
    const pods = await boot(world, A, [A, ...stopped], { ...QUIET, seedIntervalMs: 40_000 })
    await world.run(60 * MINUTE)
    for (const { warnings } of pods) assert.ok(warnings.length >= 8 && warnings.length <= 11, `${warnings.length}`)
  })

  scenario("don't warn if another machine starts 10 s later, even if a third never does", async (world) => {
    const first = await boot(world, A, [A, B, C])
    await world.run(10_000)
    const second = await boot(world, B, [A, B, C])
    await world.run(MINUTE)
    assert.deepEqual(warningsOf([...first, ...second]), [])
  })

  scenario("don't warn after the other machine has left", async (world) => {
    const pods = await boot(world, A, [A, B, C])
    const others = await boot(world, B, [A, B, C])
    await untilOneCluster(world, [...pods, ...others])
    await world.finish(Promise.all(others.map((pod) => pod.leave())))
    assert.deepEqual(await record(world, pods, 'warnings', MINUTE), [])
  })

  scenario("don't warn about a DNS outage, or about unused ports of their own machine", async (world) => {
    const pods = await boot(world, A, ['own-name', `${A}:8000`])
    await world.run(MINUTE)
    world.dns('own-name', [])
    await world.run(10_000)
    assert.deepEqual(warningsOf(pods), [])
  })
})

describe('a machine that reboots with snapshots', () => {
  const setup = { snapshotPath: 'snapshot', rejoinAfterLeave: true }

  for (const stop of ['leave', 'destroy'] as const) {
    scenario(`rejoins after ${stop}(), although its network is late and the seed is gone`, async (world) => {
      const [seed] = (await boot(world, A, [A], { count: 1 })) as [Pod]
      const [retired] = (await boot(world, '10.0.0.4', [A], { count: 1 })) as [Pod]
      const running = await boot(world, B, [A], { reapAfterMs: 30_000 })
      const before = await boot(world, C, [A], setup)
      await world.run(5000)
      await world.finish(Promise.all([seed.leave(), retired.leave(), ...before.map((pod) => pod[stop]())]))
      await world.run(MINUTE)

      const heal = world.simulation.network.links.addRule(({ from, to }) => (from === to ? 'pass' : 'drop'))
      const after = await boot(world, C, [A], setup)
      await untilOneCluster(world, after)
      assert.match((await record(world, after, 'warnings', 30_000)).join(), /The snapshot lists 10\.0\.0\.[124]/)
      heal()
      await untilOneCluster(world, [...running, ...after])

      const dialled = await record(world, after, 'dialled', MINUTE)
      assert.ok(!dialled.includes(retired.local.address), 'the snapshot is no longer used')
    })
  }

  scenario("doesn't go back to them after the other machine has left and been reaped", async (world) => {
    const before = await boot(world, A, [A], setup)
    const others = await boot(world, B, [A])
    await world.run(5000)
    await world.finish(Promise.all(before.map((pod) => pod.leave())))
    const after = await boot(world, A, [A], { ...setup, reapAfterMs: 30_000 })
    await untilOneCluster(world, [...others, ...after])

    await world.finish(Promise.all(others.map((pod) => pod.leave())))
    await world.run(MINUTE)
    const [retired] = (await boot(world, B, [], { count: 1 })) as [Pod]
    await world.run(MINUTE)
    assert.equal(retired.size, 1)
    assert.deepEqual(warningsOf(after), [])
  })

  scenario('finds its other process through them, without any seed', async (world) => {
    const before = await boot(world, A, [A], setup)
    await world.finish(Promise.all(before.map((pod) => pod.leave())))
    await untilOneCluster(world, await boot(world, A, [], setup))
  })

  scenario('stops using them once it has a peer, if they list no other machine', async (world) => {
    const before = await boot(world, A, [A], { ...setup, count: 3 })
    await world.run(5000)
    await world.finish(Promise.all(before.map((pod) => pod.destroy())))

    const after = await boot(world, A, [A], setup)
    await world.run(5000)
    assert.ok(!(await record(world, after, 'dialled', MINUTE)).includes(`${A}:7948`))
  })
})

describe('two processes whose other seed is stopped', () => {
  scenario('start a cluster right away, even with required', async (world) => {
    const pods = await boot(world, A, [A, B], { required: true })
    assert.equal(ownerCount(pods), 1)
    assert.ok(world.now < 5000)
  })

  scenario('reject a required join if the seeds leave out their machine', async (world) => {
    const pods = [0, 1].map(() => world.add(A, { bind: `0.0.0.0:${PORTS}` }))
    await world.finish(Promise.all(pods.map((pod) => assert.rejects(pod.join([B], { required: true }), JoinError))))
    await world.run(MINUTE)
    assert.equal(ownerCount(pods), 0)

    await untilOneCluster(world, [...pods, ...(await boot(world, B, [A, B]))])
  })

  scenario('own no keys until it starts, if expectedMembers counts both machines', async (world) => {
    const first = await boot(world, A, [A, B], { expectedMembers: 4 })
    await world.run(MINUTE)
    assert.equal(ownerCount(first), 0)

    const second = await boot(world, B, [A, B], { expectedMembers: 4 })
    await world.run(5000)
    assert.equal(ownerCount([...first, ...second]), 1)
  })
})
