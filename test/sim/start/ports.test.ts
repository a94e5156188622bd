// Several processes on one machine, all with the same options: `bind` has a range of ports.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Membership } from '../../../src/membership/membership.ts'
import { Simulation } from '../../../src/sim/simulation.ts'
import { type Pod, World } from '../../support/sim/world.ts'

const BIND = '[::]:7946-7949'

/** Two machines, `a` and `b`, on which `start` starts processes. */
function setUp(seed = 1) {
  const simulation = new Simulation({ seed })
  const machines = { a: simulation.machine('a', '10.0.0.1'), b: simulation.machine('b', '10.0.0.2') }
  const members: Membership[] = []
  const start = async (on: 'a' | 'b', seeds: readonly string[] = ['a', 'b'], name?: string) => {
    const host = simulation.host(machines[on])
    const member = new Membership({ bind: BIND, snapshotPath: '/state', host, name })
    members.push(member)
    const result = await simulation.finish(member.join(seeds))
    return { member, result }
  }
  const close = () => simulation.finish(Promise.all(members.map((member) => member.destroy())))
  return { simulation, machines, members, start, close }
}

describe('a range of ports', () => {
  it('processes with the same options find each other, on one machine and on two', async () => {
    const { simulation, members, start, close } = setUp()
    for (const on of ['a', 'a', 'b', 'a', 'b'] as const) await start(on)
    await simulation.until(() => members.every(({ size }) => size === 5))
    const names = members.map(({ local }) => `${local.name} ${local.address}`)
    assert.deepEqual(names, [
      'a-7946 10.0.0.1:7946',
      'a-7947 10.0.0.1:7947',
      'b-7946 10.0.0.2:7946',
      'a-7948 10.0.0.1:7948',
      'b-7947 10.0.0.2:7947',
    ])
    await close()
  })

  it('a new process finds the cluster if the first ports are free again', async () => {
    const { simulation, members, start, close } = setUp()
    for (let count = 0; count < 3; count++) await start('a')
    await simulation.finish(Promise.all(members.splice(0, 2).map((member) => member.leave())))
    const { member, result } = await start('b')
    assert.deepEqual(result.joined, ['10.0.0.1:7948'])
    assert.equal(member.members({ state: 'alive' }).length, 2)
    await close()
  })

  it('a machine that does not answer is one failure, after one attempt', async () => {
    const { simulation, machines, start, close } = setUp()
    machines.b.isUp = false
    const from = simulation.now
    const { result } = await start('a')
    assert.deepEqual(
      result.failed.map(({ address }) => address),
      ['10.0.0.2:7946'],
    )
    assert.ok(simulation.now - from <= 12_000, `${simulation.now - from} ms`)
    await close()
  })

  it('machines that started while they could not reach each other become one cluster a minute later', async () => {
    const { simulation, members, start, close } = setUp()
    const { links } = simulation.network
    links.cut('a', 'b')
    links.cut('b', 'a')
    for (const on of ['a', 'a', 'b', 'b'] as const) await start(on)
    await simulation.run(60_000)
    assert.ok(members.every(({ size }) => size === 2))
    links.heal()
    await simulation.until(() => members.every(({ size }) => size === 4), { withinMs: 90_000 })
    await close()
  })

  it('all processes of a machine restart together, and every process lists the others within a second', async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { simulation, members, start, close } = setUp(seed)
      const startAll = (on: 'a' | 'b') => Promise.all(Array.from({ length: 4 }, () => start(on)))
      await simulation.finish(startAll('a'))
      await simulation.finish(startAll('b'))
      await simulation.run(12_000)
      await simulation.finish(Promise.all(members.splice(0, 4).map((member) => member.leave())))
      await simulation.run(1500)
      await simulation.finish(startAll('a'))
      await simulation.run(1000)
      assert.deepEqual(
        members.map((member) => member.members({ state: 'alive' }).length),
        members.map(() => 8),
        `seed ${seed}`,
      )
      await close()
    }
  })

  it('each process has a name and a snapshot of its own, and finds the others after a restart', async () => {
    const { simulation, machines, members, start, close } = setUp()
    await start('a', ['a'])
    await start('a', ['a'])
    await simulation.run(2000)
    await close()
    members.length = 0
    const { disk } = machines.a
    const isThere = ['/state', '/state.7946', '/state.7947'].map((path) => disk.content(path) !== undefined)
    assert.deepEqual(isThere, [false, true, true])
    assert.equal((await start('a', [])).member.local.name, 'a-7946')
    assert.equal((await start('a', [])).member.local.name, 'a-7947')
    await simulation.until(() => members.every(({ size }) => size === 2))
    await close()
  })

  it('never changes an explicit name, and tells a second process with that name to leave it out', async () => {
    const { simulation, start, close } = setUp()
    const { member: first } = await start('a', ['a'], 'node1')
    const { member: second } = await start('a', ['a'], 'node2')
    second.onMessage('name', () => second.local.name)
    assert.equal(await simulation.finish(first.send('node2', 'name')), 'node2')
    const message = /"node2" is already used .* With a port range, leave out the name option/
    await assert.rejects(start('a', ['a'], 'node2'), { name: 'NameConflictError', message })
    await close()
  })

  it('if all ports are in use, the start fails', async () => {
    const { members, start, close } = setUp()
    for (let count = 0; count < 4; count++) await start('a')
    await assert.rejects(start('a'), /7949: the port is in use/)
    members.pop()
    await close()
  })
})

describe('a second cluster on the machine, with its own label', () => {
  it('starts in its own range', async () => {
    for (const { size, isReady, warnings } of await startSecondCluster('[::]:7950-7953')) {
      assert.deepEqual({ size, isReady, warnings }, { size: 2, isReady: true, warnings: [] })
    }
  })

  it("doesn't start in the first one's range, and says what to do", async () => {
    for (const { isReady, warnings } of await startSecondCluster(BIND)) {
      assert.equal(isReady, false)
      assert.match(warnings.join(), /give each cluster its own port range/)
    }
  })
})

/** Starts a cluster in the range `BIND`, and then two members of another. Returns those two after 20 seconds. */
async function startSecondCluster(bind: string): Promise<Pod[]> {
  const world = new World()
  const ip = '10.0.0.1'
  await world.finish(world.add(ip, { bind: BIND, label: 'first' }).join([ip]))

  const members = [1, 2].map(() => world.add(ip, { bind, label: 'second' }))
  for (const member of members) await world.finish(member.join([ip]))
  await world.run(20_000)
  return members
}
