// After a seed has answered, `join` waits until the cluster lists the member (D-78).
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { type Pod, QUIET, scenario, type World } from '../../support/sim/world.ts'

const SEED = '10.0.0.1'
const OLD = '10.0.0.2'
const OWN = '10.0.9.1'
const REQUIRED = { required: true }

function dropPackets(world: World): void {
  world.simulation.network.links.addRule(({ carries }) => (carries === 'packet' ? 'drop' : 'pass'))
}

/** Drops everything between two machines. */
function cut(world: World, ...pair: [string, string]): void {
  world.simulation.network.links.addRule(({ from, to }) => (pair.includes(from) && pair.includes(to) ? 'drop' : 'pass'))
}

describe("a member that the cluster doesn't accept", () => {
  async function setUp(world: World) {
    const [seed] = (await world.deploy('web', [SEED])) as [Pod]
    // The seed rejects this address, because it leads to a different process on each machine.
    return { seed, pod: world.add(OWN, { ...QUIET, advertise: '169.254.0.9' }) }
  }

  scenario('fails a required join even if it was a cluster of one before', async (world) => {
    const { pod } = await setUp(world)
    await world.finish(pod.join([]))
    await assert.rejects(world.finish(pod.join([SEED], REQUIRED)), /hasn't accepted this member/)
  })

  scenario('says so if the seed has stopped responding', async (world) => {
    const { seed, pod } = await setUp(world)
    world.at(world.now + 1000, () => void seed.destroy())
    await assert.rejects(world.finish(pod.join([SEED], REQUIRED)), /the seed stopped responding/)
  })

  scenario('checks again after a minute, and not in each round', async (world) => {
    const { pod } = await setUp(world)
    await world.finish(pod.join([SEED]))
    await world.run(55_000)
    assert.equal(pod.stats().warnings['join-failed'], 1)
    await world.run(15_000)
    assert.equal(pod.stats().warnings['join-failed'], 2)
  })

  scenario('rejects a later join that is aborted during the wait', async (world) => {
    const { pod } = await setUp(world)
    await world.finish(pod.join([SEED]))

    const controller = new AbortController()
    world.at(world.now + 500, () => controller.abort(new RangeError('enough')))
    await assert.rejects(world.finish(pod.join([], { signal: controller.signal })), RangeError)
  })
})

describe('a member whose name the cluster lists at another address', () => {
  async function setUp(world: World) {
    const [seed] = (await world.deploy('web', [SEED])) as [Pod]
    const old = world.add(OLD, { name: 'web' })
    await world.finish(old.join([SEED]))
    await world.run(3000)
    return { seed, old, pod: world.add(OWN, { name: 'web' }) }
  }

  scenario('finishes its join as soon as it has the name, even if the old process still acks', async (world) => {
    const { seed, pod } = await setUp(world)
    cut(world, SEED, OLD)
    const joining = pod.join([SEED], REQUIRED)
    await world.until(() => pod.isReady, { everyMs: 0 })

    seed.loop.pause() // Another push/pull would hang.
    await world.finish(joining, { withinMs: 500 })
  })

  /** Joins through a seed that lists the old process, and through a slower one that doesn't know that process. */
  async function joinBothSeeds(world: World, pod: Pod) {
    const [unaware] = (await world.deploy('other', ['10.0.0.3'])) as [Pod]
    world.simulation.network.links.addRule(({ from }) => (from === OLD ? { delayMs: 300 } : 'pass'))
    void world.block(unaware, 100)
    await world.finish(pod.join([SEED, 'other'], REQUIRED))
  }

  scenario('closes although another seed, which is unaware of the old process, lists it', async (world) => {
    const { pod } = await setUp(world)
    await assert.rejects(joinBothSeeds(world, pod), { code: 'ERR_NAME_CONFLICT' })
  })

  scenario(
    'passes a later join if another seed lists it while it waits for an ack from the old process',
    async (world) => {
      const { pod } = await setUp(world)
      await world.finish(pod.join([]))
      await joinBothSeeds(world, pod)
      assert.equal(pod.isReady, true)
    },
  )

  scenario('backs off if only the seed can reach the old process', async (world) => {
    const { pod } = await setUp(world)
    cut(world, OWN, OLD)
    await world.finish(pod.join([SEED]), { withinMs: 90_000 })

    // Each claim raises the incarnation. The pauses grow from 1.5 to 10 s, so a minute has room for eight claims.
    const { incarnation } = pod.local
    assert.ok(incarnation <= 12, `incarnation ${incarnation}`)
  })

  scenario("doesn't take the name while it has a peer, even if its pings and push/pulls fail", async (world) => {
    const { pod } = await setUp(world)
    cut(world, OWN, OLD)
    const joining = pod.join([SEED], REQUIRED)
    await world.run(1000)

    world.machineAt(SEED).rejectsStreams = 'refused'
    await assert.rejects(world.finish(joining, { withinMs: 90_000 }), /lists this member at 10\.0\.0\.2:7946/)
  })
})

describe('a member whose only seed has its name', () => {
  async function setUp(world: World) {
    const [old] = (await world.deploy('web', [OLD], { name: 'web' })) as [Pod]
    return { old, pod: world.add(OWN, { name: 'web' }) }
  }

  const faults: Record<string, (world: World) => unknown> = {
    UDP: (world) => (world.machineAt(OLD).rejectsStreams = 'refused'),
    TCP: dropPackets,
  }
  for (const [protocol, breakTheOther] of Object.entries(faults))
    scenario(`doesn't take the name before the vote if the seed responds over ${protocol} only`, async (world) => {
      const { pod } = await setUp(world)
      void pod.join([OLD])
      await world.until(() => pod.sentTo.size > 0, { everyMs: 0 })
      breakTheOther(world)

      await world.run(4900) // The vote begins after 5 s.
      assert.equal(pod.isReady, false)
    })

  scenario('keeps waiting if nobody votes on the name, and the vote ends during a lost ping', async (world) => {
    const { pod } = await setUp(world)
    void pod.join([OLD])
    await world.run(2300) // With packet loss from now on, the member is in such a ping when the vote ends, after 8 s.
    dropPackets(world)

    await world.run(10_000)
    assert.equal(pod.stats().warnings['join-failed'], undefined)
  })

  scenario(
    'takes the name soon after the seed exits, even if join had resolved before it found the seed',
    async (world) => {
      const { old, pod } = await setUp(world)
      await world.finish(pod.join(['late']))
      world.dns('late', [OLD])
      await world.until(() => pod.dialled.length > 0)
      await world.run(100)

      await world.finish(old.destroy())
      await world.until(() => pod.isReady, { withinMs: 4000 })
    },
  )
})
