// What `join` and `isReady` promise while members start (docs/guide/membership.md#what-join-waits-for).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { JoinError, OptionsError } from '../../../src/index.ts'
import { startUpOf } from '../../explore/start-ups/plans.ts'
import { runStartUp } from '../../explore/start-ups/run.ts'
import { seeds } from '../../support/sim/seeds.ts'
import { ips, type Pod, World } from '../../support/sim/world.ts'

const SEED = '10.0.0.1'
const OWN = '10.1.0.1'
const keyOf = (fill: number) => ({ secretKey: new Uint8Array(16).fill(fill) })
const stateOf = (pod: Pod) => ({ isReady: pod.isReady, isOwner: pod.isOwner('job'), size: pod.size })
const SEARCHING = { isReady: false, isOwner: false, size: 1 }
const ALONE = { isReady: true, isOwner: true, size: 1 }

/** Starts a member at each address, all at the same moment, and waits for their joins. */
async function joinAll(world: World, addresses: readonly string[], list: readonly string[]): Promise<Pod[]> {
  const pods = addresses.map((ip) => world.add(ip))
  await world.finish(Promise.all(pods.map((pod) => pod.join(list))))
  return pods
}

it('100 random start-ups keep the promises', async () => {
  for (const seed of seeds(100)) {
    const { problems } = await runStartUp(startUpOf(seed))
    assert.deepEqual(problems, [], `npm run explore -- --start-ups --seed ${seed} --transcript events`)
  }
})

it('a member that a seed rejects while it pings the failed seeds starts no cluster', async () => {
  // In this start-up, a newcomer has the wrong key, and TCP comes back just as its search ends.
  const { problems } = await runStartUp(startUpOf(579_638_792))
  assert.deepEqual(problems, [])
})

describe('a member is a cluster of one', () => {
  it('after join([]), but not after start()', async () => {
    const world = new World()
    const pod = world.add(OWN)
    await world.finish(pod.start())
    await world.run(60_000)
    assert.deepEqual([stateOf(pod), pod.warnings], [SEARCHING, []])
    await world.finish(pod.join([]), { withinMs: 1 })
    assert.deepEqual(stateOf(pod), ALONE)
  })

  it('after join([]), but not after a required join that has rejected', async () => {
    const world = new World()
    const pod = world.add(OWN)
    await assert.rejects(world.finish(pod.join([SEED], { required: true })), JoinError)
    await world.run(60_000)
    assert.deepEqual(stateOf(pod), SEARCHING)
    assert.match(pod.warnings.join(), /won't start a new cluster, because join\(\) was required/)
    await world.finish(pod.join([]), { withinMs: 1 })
    assert.deepEqual(stateOf(pod), ALONE)
  })
})

describe('a member whose snapshot lists a peer', () => {
  async function restart() {
    const world = new World()
    const [peer] = (await world.deploy('web', [SEED])) as [Pod]
    const crashed = world.add(OWN, { snapshotPath: 'snapshot' })
    await world.finish(crashed.join([SEED]))
    await world.run(5000)
    crashed.host.kill()
    await world.run(120_000)
    return { world, peer, pod: world.add(OWN, { snapshotPath: 'snapshot' }) }
  }

  for (const [what, list] of [
    ['no seeds', []],
    ['a seed that is down', ['10.8.0.1']],
    ["a name that doesn't resolve", ['nowhere']],
  ] as const)
    it(`passes a required join with ${what}`, async () => {
      const { world, pod } = await restart()
      await world.finish(pod.join(list, { required: true }), { withinMs: 100 })
      assert.deepEqual([pod.isReady, pod.size], [true, 2])
    })

  it('starts no cluster with another new member while that peer is slow to respond', async () => {
    const { world, peer, pod } = await restart()
    await world.finish(world.add('10.1.0.2').start())
    peer.loop.busy(200)
    void pod.join(['10.1.0.2'])
    await world.until(() => pod.isReady, { everyMs: 0 })
    assert.equal(pod.member(peer.local.name)?.state, 'alive')
  })

  it('starts a cluster if the peer has exited, but only once join is called', async () => {
    const { world, peer, pod } = await restart()
    peer.host.kill()
    await world.finish(pod.start())
    await world.run(60_000)
    assert.deepEqual(stateOf(pod), SEARCHING)
    await world.finish(pod.join([]))
    assert.deepEqual(stateOf(pod), ALONE)
  })
})

it('a round that has waited for a silent seed starts no cluster if a later one was rejected', async () => {
  const world = new World()
  world.machineAt(SEED)
  const pods = ips(1, 2).map((ip) => world.add(ip, keyOf(2)))
  for (const pod of pods) void pod.join([SEED, '10.8.0.1', ...ips(1, 2)])
  await world.run(1000)
  await world.deploy('web', [SEED], keyOf(1))
  await world.run(60_000)
  assert.equal(pods.filter(({ isReady }) => isReady).length, 0)
})

it("a member that the cluster can't reach warns, even if its join was aborted", async () => {
  const world = new World()
  await world.deploy('web', [SEED])
  const pod = world.add(OWN, { advertise: '10.8.0.1' })
  const controller = new AbortController()
  pod.join([SEED], { signal: controller.signal }).catch(() => {})
  controller.abort()
  await world.run(20_000)
  assert.match(pod.warnings.join(), /the cluster hasn't accepted this member/)
})

it('an invalid list leaves the earlier seeds in use, and starts no cluster', async () => {
  for (const invalid of [['8.8.8.8'], ['public'], () => ['7946']]) {
    const world = new World()
    const pod = world.add(OWN)
    world.dns('public', ['8.8.8.8'])
    await world.finish(pod.join(['web']))
    await world.run(20_000)
    await assert.rejects(world.finish(pod.join(invalid)), OptionsError)
    await world.run(20_000)
    assert.deepEqual(stateOf(pod), SEARCHING)
    await world.deploy('web', [SEED])
    await world.until(() => pod.isReady && pod.size === 2, { withinMs: 3100 })
  }
})

it('if a seeds function lists only this member and forbidden addresses, join rejects and no job runs', async () => {
  // Without a secret key, each member may use its own public address, but not those of its peers.
  const world = new World()
  const addresses = ['203.0.113.1', '203.0.113.2', '203.0.113.3']
  const pods = addresses.map((ip) => world.add(ip))
  const error = { name: 'OptionsError', message: /outside allowedCidrs.*secretKey/ }
  const joins = pods.map((pod) => pod.join(() => addresses))
  await world.finish(Promise.all(joins.map((joining) => assert.rejects(joining, error))))

  await world.run(60_000)
  assert.deepEqual(pods.map(stateOf), [SEARCHING, SEARCHING, SEARCHING])
})

it('a required join passes if a seed has opened its port and started a cluster since its turn', async () => {
  const world = new World()
  await world.finish(world.add('10.1.0.2').start())
  world.machineAt(SEED)
  world.simulation.network.links.addRule(({ to }) => (to === '10.1.0.2' ? { delayMs: 40 } : 'pass'))
  const pod = world.add(OWN)
  world.at(world.now + 20, () => world.add(SEED).join([]))
  await world.finish(pod.join([SEED, '10.1.0.2'], { required: true }))
  assert.deepEqual([pod.isReady, pod.size], [true, 3])
})

describe('slow DNS', () => {
  /** Returns a member that looks up one name at a time, as Node.js does for rollcall. */
  async function withLookups(lookupMs: (name: string) => number) {
    const world = new World()
    await world.deploy('web', [SEED])
    const pod = world.add(OWN)
    const resolve = pod.host.resolve.bind(pod.host)
    let latest = Promise.resolve()
    pod.host.resolve = (name, signal) => {
      latest = latest.then(() => world.sleep(lookupMs(name)))
      return latest.then(() => resolve(name, signal))
    }
    return { world, pod }
  }

  it('a member joins if each lookup takes 21 s', async () => {
    const { world, pod } = await withLookups(() => 21_000)
    await world.finish(pod.join(['web', OWN]))
    assert.deepEqual([pod.isReady, pod.size], [true, 2])
  })

  it("names that are slow to fail don't hide a running seed", async () => {
    const { world, pod } = await withLookups((name) => (name === 'web' ? 0 : 10_010))
    void pod.join(['stopped-1', 'stopped-2', 'stopped-3', 'stopped-4', 'web', OWN])
    await world.until(() => pod.isReady)
    assert.equal(pod.size, 2)
  })
})

describe('D-10: a seed that fails over TCP', () => {
  for (const how of ['closed', 'refused'] as const) {
    for (const count of [1, 3])
      it(`keeps ${count} from starting a cluster if it's in one, and connections are ${how}`, async () => {
        const world = new World()
        await world.deploy('web', [SEED])
        world.machineAt(SEED).rejectsStreams = how
        const pods = await joinAll(world, ips(1, count), [SEED, ...ips(1, count)])
        await world.run(40_000)
        assert.equal(pods.filter(({ isReady }) => isReady).length, 0)
        for (const { warnings } of pods) assert.match(warnings.join(), /because a seed is running.*responds over UDP/)
        world.machineAt(SEED).rejectsStreams = undefined
        await world.until(() => pods.every(({ isReady, size }) => isReady && size === count + 1), { withinMs: 5000 })
      })

    it(`doesn't count if it's still searching, and connections are ${how}`, async () => {
      const world = new World()
      world.machineAt(SEED).rejectsStreams = how
      await world.finish(world.add(SEED).start())
      const pods = await joinAll(world, ips(1, 2), [SEED, ...ips(1, 2)])
      await world.until(() => pods.every(({ isReady }) => isReady), { withinMs: 1000 })
    })
  }

  it("doesn't count if it's a proxy that only hangs up", async () => {
    const world = new World()
    await world.proxyAt(SEED)
    const pods = await joinAll(world, ips(1, 3), [SEED, ...ips(1, 3)])
    await world.until(() => pods.every(({ isReady }) => isReady), { withinMs: 1000 })
  })

  it('delays nobody if its port is closed', async () => {
    const world = new World()
    world.machineAt(SEED)
    const pods = await joinAll(world, ips(1, 3), [SEED, ...ips(1, 3)])
    assert.ok(pods.every(({ isReady }) => isReady) && world.now < 100, `after ${world.now} ms`)
  })

  it('still counts if the first pings are lost', async () => {
    const world = new World()
    await world.deploy('web', [SEED])
    world.machineAt(SEED).rejectsStreams = 'refused'
    const lossEndsAt = world.now + 600
    world.simulation.network.links.addRule(({ to, carries }) =>
      to === SEED && carries === 'packet' && world.now < lossEndsAt ? 'drop' : 'pass',
    )
    const pods = await joinAll(world, ips(1, 2), [SEED, ...ips(1, 2)])
    assert.equal(pods.filter(({ isReady }) => isReady).length, 0)
  })

  for (const blocked of [[], ['10.0.0.2']]) {
    it(`isn't blamed on a firewall if its port opens before the ping, beside ${blocked.length} blocked`, async () => {
      const world = new World()
      await world.deploy('web', [SEED, ...blocked])
      const options = { name: 'restarted', snapshotPath: '/snapshot' }
      const first = world.add(OWN, options)
      await world.finish(first.join([SEED]))
      await world.run(2000)
      await world.finish(first.destroy())
      await world.run(10_000)

      const pod = world.add(OWN, options)
      for (const ip of [SEED, ...blocked]) world.machineAt(ip).rejectsStreams = 'refused'
      world.simulation.network.links.addRule(({ from, to, carries }) => {
        if (from === OWN && to === SEED && carries === 'packet') world.machineAt(SEED).rejectsStreams = undefined
        return 'pass'
      })
      await world.finish(pod.join([OWN]))

      // With a peer that's searching too, the member tries to start a cluster, and pings the failed seeds first.
      void world.add('10.1.0.2').join([OWN, 'no-such-name'])
      await world.until(() => pod.isReady && pod.size === 3 + blocked.length)
      const blamed = pod.warnings.join().match(/10\.0\.0\.\d/g) ?? []
      assert.deepEqual(blamed, blocked)
    })
  }

  it('has rejected a member that its allowedCidrs exclude', async () => {
    const world = new World()
    await world.deploy('web', [SEED], { allowedCidrs: ['10.0.0.0/16'] })
    const pod = world.add(OWN)
    const { failed } = await world.finish(pod.join([SEED]))
    await world.run(60_000)
    assert.deepEqual([failed[0]?.reason, stateOf(pod)], ['rejected', SEARCHING])
    assert.match(pod.warnings.join(), /a running seed rejected it.*allowedCidrs/)
  })
})

describe("another new member isn't the cluster", () => {
  async function busyCluster(): Promise<World> {
    const world = new World()
    for (const { loop } of await world.deploy('web', ips(0, 3))) loop.busy(200)
    world.dns('web', [...ips(0, 3), ...ips(1, 3)])
    return world
  }
  const knowsCluster = (pod: Pod): boolean => pod.members().filter(({ host }) => host.startsWith('10.0.')).length === 3

  it('join, isReady and isOwner wait for the running members', async () => {
    const world = await busyCluster()
    const pods = ips(1, 3).map((ip) => world.add(ip))
    const joins = Promise.all(pods.map((pod) => pod.join(['web']).then(() => knowsCluster(pod))))
    for (; !pods.every(knowsCluster); await world.run(5))
      assert.ok(
        pods.every((pod) => knowsCluster(pod) || !(pod.isReady || pod.isOwner('job'))),
        'ready too early',
      )
    assert.deepEqual(await world.finish(joins), [true, true, true])
  })

  it('not even one that has found nobody before', async () => {
    const world = await busyCluster()
    world.dns('web', [...ips(0, 3), OWN])
    world.machineAt(OWN).isUp = false
    void world.add(OWN).join(['web'])
    await world.run(11_000)
    world.machineAt(OWN).isUp = true
    world.dns('web', [...ips(0, 3), ...ips(1, 2)])
    const pod = world.add('10.1.0.2')
    await world.finish(pod.join(['web'], { required: true }))
    assert.equal(knowsCluster(pod), true)
  })

  it('so required rejects for two members with the same wrong key', async () => {
    const world = new World()
    await world.deploy('web', [SEED], keyOf(1))
    const joins = ips(1, 2).map((ip) => world.add(ip, keyOf(2)).join([SEED, ...ips(1, 2)], { required: true }))
    await world.finish(Promise.all(joins.map((join) => assert.rejects(join, JoinError))))
  })
})

describe('while members leave', () => {
  it('a required join waits for the seed that has its name', async () => {
    const world = new World()
    const [old] = (await world.deploy('web', [SEED], { name: 'web' })) as [Pod]
    const pod = world.add(OWN, { name: 'web' })
    world.at(world.now + 1000, () => old.leave())
    await world.finish(pod.join([SEED], { required: true }))
    assert.deepEqual(stateOf(pod), ALONE)
  })

  it('D-52: a new member knows who is leaving, and reports that they have left', async () => {
    const world = new World()
    const [, leaver] = (await world.deploy('web', ips(0, 2))) as [Pod, Pod]
    await world.run(5000)
    const { name } = leaver.local
    // So no gossip about the leave reaches the new member.
    world.simulation.network.links.addRule(({ to, carries }) => (to === OWN && carries === 'packet' ? 'drop' : 'pass'))
    void leaver.leave()
    await world.run(10)
    const pod = world.add(OWN)
    void pod.join([SEED])
    await world.until(() => pod.member(name) !== undefined)
    assert.equal(pod.member(name)?.isReady, false)
    await world.until(() => pod.member(name)?.state === 'left')
  })

  it("the last one doesn't warn about its seeds", async () => {
    const world = new World()
    const [stays, leaver] = (await joinAll(world, ips(0, 2), ips(0, 2))) as [Pod, Pod]
    await world.finish(leaver.leave())
    await world.run(60_000)
    assert.deepEqual(stays.warnings, [])
  })

  it("a seed that was suspended doesn't bring them back", async () => {
    const world = new World()
    const [leaver, away, ...others] = (await world.deploy('web', ips(0, 4))) as [Pod, Pod, ...Pod[]]
    const { name } = leaver.local
    const { machine } = away.host
    machine.isUp = false
    away.loop.pause()
    await world.finish(leaver.leave())
    leaver.host.machine.isUp = false
    world.dns('web', ips(0, 4).slice(1))
    await world.run(120_000)
    const joined: string[] = []
    for (const pod of others) pod.on('member-join', ({ member }) => joined.push(member.name))
    // The others' connections wait for it, so their check of the seeds gets its old list.
    machine.isUp = true
    await world.run(4000)
    away.loop.resume()
    await world.run(25_000)
    assert.deepEqual([joined.includes(name), joined.includes(away.local.name)], [false, true])
  })
})

it('a member whose first seed was still joining gets an event from a member whose clock is behind', async () => {
  const world = new World()
  const [seed, behind] = (await world.deploy('web', ips(0, 2))) as [Pod, Pod]
  void seed.sendEvent('history')
  await world.run(5000)
  const [joining, pod] = [world.add('10.1.0.2'), world.add(OWN)]
  const names: string[] = []
  pod.on('user-event', ({ name }) => names.push(name))
  const undo = world.simulation.network.links.addRule(({ from, to, carries }) => {
    if (to === '10.0.0.2') return carries === 'packet' ? { delayMs: 300 } : 'pass'
    return { delayMs: from === SEED ? 11 : 1 }
  })
  for (const id of [1, 2, 3]) void seed.sendEvent('earlier', id)
  void joining.join([SEED])
  await world.run(28)
  await world.finish(pod.join([SEED, '10.1.0.2']))
  await world.run(60)
  void behind.sendEvent('wanted')
  undo()
  await world.run(60_000)
  assert.deepEqual(names, ['wanted'])
})

describe('a deploy without a fault causes no warning', () => {
  it('if a connection to a silent address succeeds late, after a name has moved there', async () => {
    await using world = new World()
    const all = ips(1, 3).map((ip, at) => world.add(ip, { name: `web-${at}` }))
    const [first, second] = all as [Pod, Pod]
    await world.finish(Promise.all(all.map((pod) => pod.join(ips(1, 3)))))
    world.machineAt('10.2.0.1').isUp = false
    void first.join(['10.2.0.1'])
    await world.finish(second.leave())
    await world.run(1500)
    world.machineAt('10.2.0.1').isUp = true
    const next = world.add('10.2.0.1', { name: 'web-1' })
    await world.finish(next.join(['10.1.0.3']))
    await world.run(15_000)
    assert.deepEqual(next.warnings, [])
    await world.finish(Promise.all([...all, next].map((pod) => pod.destroy())))
  })

  it('if each member returns at another address, and DNS lags', async () => {
    for (const seed of seeds(20)) {
      await using world = new World(seed)
      const random = world.simulation.random('deploy')
      const addresses = ips(1, 2)
      world.dns('web', addresses)
      const all = addresses.map((ip, at) => world.add(ip, { name: `web-${at}` }))
      await world.finish(Promise.all(all.map((pod) => pod.join(['web']))))
      for (const [turn, ip] of ips(2, 4).entries()) {
        await world.finish((all[turn] as Pod).leave())
        addresses[turn % 2] = ip
        world.at(world.now + random.below(1000), () => world.dns('web', addresses))
        const pod = world.add(ip, { name: `web-${turn % 2}` })
        all.push(pod)
        await world.finish(pod.join(['web']))
        await world.run(3000)
      }
      assert.deepEqual(
        all.flatMap(({ warnings }) => warnings),
        [],
      )
      await world.finish(Promise.all(all.map((pod) => pod.destroy())))
    }
  })
})

it('a member ignores a message for the member that had its address before, without a warning', async () => {
  await using world = new World()
  const [sender, former] = (await world.deploy('web', ips(1, 2))) as [Pod, Pod]
  const { name, host } = former.local
  await world.finish(former.destroy())
  const next = world.add(host, { name: 'next' })
  await world.finish(next.join([]))
  await world.run(10) // until the sender knows that its connection is closed
  await world.finish(assert.rejects(sender.send(name, 'hello'), /closed the connection immediately/))
  assert.deepEqual(next.warnings, [])
  await world.finish(Promise.all([sender.destroy(), next.destroy()]))
})

describe('D-52: a member that joins takes no leaver for ready', () => {
  /** Starts three members, and lets the last one leave. The second never hears of that. */
  async function leaveUnheard(world: World): Promise<[Pod, Pod, Pod]> {
    const pods = (await world.deploy('web', ips(1, 3))) as [Pod, Pod, Pod]
    await world.run(3000)
    const { links } = world.simulation.network
    links.addRule(({ from, to, carries }) =>
      to === '10.1.0.2' && from !== '10.2.0.1' && carries === 'packet' ? 'drop' : 'pass',
    )
    void pods[2].leave()
    await world.until(() => pods[0].member(pods[2].local.name)?.state === 'left', { everyMs: 1 })
    return pods
  }

  it('if it joins through a peer that knows of the leave, and then through one that has missed it', async () => {
    await using world = new World()
    const [stays, unaware, leaver] = await leaveUnheard(world)
    const pod = world.add('10.2.0.1')
    for (const { local } of [stays, unaware]) await world.finish(pod.join([local.address]))
    await world.run(20)
    assert.equal(pod.member(leaver.local.name), undefined)
    await world.finish(Promise.all([stays, unaware, leaver, pod].map((one) => one.destroy())))
  })

  it('if its only seed has missed the leave', async () => {
    await using world = new World()
    const [stays, unaware, leaver] = await leaveUnheard(world)
    const pod = world.add('10.2.0.1')
    await world.finish(pod.join([unaware.local.address]))
    await world.run(20)
    assert.equal(pod.member(leaver.local.name)?.isReady, false)
    await world.finish(Promise.all([stays, unaware, leaver, pod].map((one) => one.destroy())))
  })
})

it("a connection that opens late brings the current list, not one with a member that's left since", async () => {
  await using world = new World()
  const [stays, leaver] = (await world.deploy('web', ips(1, 2))) as [Pod, Pod]
  await world.run(3000)
  const machine = Object.assign(world.machineAt('10.2.0.1'), { isUp: false })
  void stays.join(['10.2.0.1']) // TCP tries again after a second
  void leaver.leave()
  await world.run(990)
  machine.isUp = true
  const pod = world.add('10.2.0.1')
  const joined: string[] = []
  pod.on('member-join', ({ member }) => joined.push(`${member.host} ${member.state}`))
  await world.finish(pod.join([]))
  await world.run(5000)
  assert.deepEqual(joined, ['10.1.0.1 alive'])
  await world.finish(Promise.all([stays.destroy(), pod.destroy()]))
})
