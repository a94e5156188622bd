// Two clusters without a `label` can reach each other, but do not know each other. A member of the first one dies, and a
// member of the second one starts at its address. Kubernetes reuses addresses in this way.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Membership, type MembershipOptions } from '../../../src/index.ts'
import type { SimHost } from '../../../src/sim/host.ts'
import type { Machine } from '../../../src/sim/machine/machine.ts'
import { Simulation } from '../../../src/sim/simulation.ts'

interface Running {
  readonly membership: Membership
  readonly host: SimHost
}

/** Two clusters: green-1 to green-3, and blue-1 to blue-2. Green-3 has crashed or left, and the others know it. */
async function setUp(options: MembershipOptions = {}, hasLeft: boolean = false) {
  const simulation = new Simulation({ seed: 1, transcript: 'off' })
  const machines = [1, 2, 3, 4, 5].map((number) => simulation.machine(`machine-${number}`, `10.0.0.${number}`))
  const start = async (name: string, number: number, seeds: readonly number[] = []): Promise<Running> => {
    const host = simulation.host(machines[number - 1] as Machine)
    const membership = new Membership({ ...options, name, bind: `10.0.0.${number}:7946`, host })
    await simulation.finish(membership.join(seeds.map((seed) => `10.0.0.${seed}`)))
    return { membership, host }
  }
  const green = [await start('green-1', 1), await start('green-2', 2, [1])]
  const ended = await start('green-3', 3, [1])
  const blue = [await start('blue-1', 4), await start('blue-2', 5, [4])]
  await simulation.run(5_000)
  if (hasLeft) await simulation.finish(ended.membership.leave())
  else ended.host.kill()
  const state = hasLeft ? 'left' : 'dead'
  await simulation.until(() => green.every(({ membership }) => membership.member('green-3')?.state === state))
  const assertSeparate = (): void => {
    for (const [members, others] of [
      [green, 'blue'],
      [blue, 'green'],
    ] as const) {
      for (const { membership } of members) {
        const names = membership.members({ state: 'all' }).map(({ name }) => name)
        assert.ok(names.length > 1 && names.every((name) => !name.startsWith(others)), names.join())
      }
    }
  }
  return { simulation, machines, start, green, blue, assertSeparate }
}

describe('two clusters that have become one through a wrong seed', () => {
  it('explain() says through which address a member became known', async () => {
    const { simulation, start, green, blue } = await setUp()
    await simulation.run(60_000) // a member that has just started joins an unknown member that pings it
    green.push(await start('green-4', 3, [1, 4]))
    const isKnown = (): boolean => green.every(({ membership }) => membership.member('blue-2') !== undefined)
    await simulation.until(isKnown)
    const howKnown = (by: Running | undefined, name: string): string => {
      const [entry] = by?.membership.explain(name).entries ?? []
      return entry?.kind === 'added' ? `${entry.how} ${String(entry.receivedFrom).replace(/:.*/, '')}` : ''
    }
    assert.equal(howKnown(green[2], 'blue-1'), 'contacted 10.0.0.4')
    assert.match(howKnown(blue[0], 'green-4'), /^(gossip|push-pull) 10\.0\.0\.3$/)
    assert.match(howKnown(green[0], 'blue-1'), /^(gossip|push-pull|contacted) 10\.0\.0\.\d$/)
  })
})

describe('a member that starts at the address of a dead member of another cluster', () => {
  it('D-83: does not connect the clusters when the others try to reconnect to the dead member', async () => {
    const { simulation, start, blue, assertSeparate } = await setUp()
    await simulation.run(60_000)
    blue.push(await start('blue-3', 3, [4]))
    await simulation.run(600_000)
    assertSeparate()
  })

  for (const hasLeft of [false, true]) {
    const title = `does not connect the clusters while a member that ${hasLeft ? 'has left' : 'is dead'} is still pinged`
    it(`D-84: ${title}`, async () => {
      const options = { internal: { reconnectIntervalMs: 0 } }
      const { simulation, start, green, blue, assertSeparate } = await setUp(options, hasLeft)
      blue.push(await start('blue-3', 3, [4]))
      for (let round = 0; round < 30; round++) {
        const [{ membership }] = green as [Running]
        await simulation.finish(membership.setTags({ round: String(round) }))
        await simulation.run(1_000)
      }
      assertSeparate()
    })
  }

  it('D-84: does not connect the clusters if it has left the other one, and keeps its name', async () => {
    const { simulation, start, green, blue } = await setUp({}, true)
    const moved = await start('green-3', 3, [4])
    await simulation.run(60_000)
    const namesOf = ({ membership }: Running): string[] =>
      membership
        .members({ state: 'alive' })
        .map(({ name }) => name)
        .toSorted()
    assert.deepEqual(green.map(namesOf), [
      ['green-1', 'green-2'],
      ['green-1', 'green-2'],
    ])
    for (const running of [...blue, moved]) assert.deepEqual(namesOf(running), ['blue-1', 'blue-2', 'green-3'])
  })

  it('D-83: does not connect the clusters when a member restarts and finds that address in its snapshot', async () => {
    const options = { internal: { reconnectIntervalMs: 0 }, snapshotPath: 'snapshot' }
    const { simulation, machines, start, green, blue, assertSeparate } = await setUp(options)
    machines[2]?.disk.erase()
    blue.push(await start('blue-3', 3, [4]))
    // The others are down, so the restarted member contacts every address in its snapshot.
    for (const { host } of green) host.kill()
    green.splice(0, 2, await start('green-1', 1))
    await simulation.run(60_000)
    green.push(await start('green-2', 2))
    await simulation.run(60_000)
    assertSeparate()
  })
})
