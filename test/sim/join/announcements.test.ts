// When a member broadcasts a join intent, which is Serf's message for "I have joined".
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { seeds } from '../../support/sim/seeds.ts'
import { ips, type Pod, World } from '../../support/sim/world.ts'

const OWN = '10.0.9.1'

/** Declares a test of how many different join intents about `pod` are sent. Two members run under the name `web`. */
function announces(count: number, title: string, run: (world: World, pod: Pod) => Promise<unknown>): void {
  it(title, async () => {
    for (const seed of seeds(1)) {
      const world = new World(seed, 'packets')
      await world.deploy('web', ips(0, 2))
      await run(world, world.add(OWN, { name: 'new' }))
      await world.run(5000)

      const intents = new Set(world.transcript.match(/join-intent new@\d+/g))
      assert.equal(intents.size, count, [...intents].join())
    }
  })
}

describe('a member announces that it has joined', () => {
  announces(1, 'once, although a seed that is still searching answers before the cluster', async (world, pod) => {
    await world.finish(world.add('10.0.9.2').start())
    await world.finish(pod.join(['10.0.9.2', 'late']))
    await world.run(500)
    world.dns('late', ips(0, 2))
  })

  announces(2, 'once for each join, however many seeds answer', async (world, pod) => {
    await world.finish(pod.join(['web']))
    await world.run(1000)

    // With one slow seed, the first intent is sent before a second could replace it in the queue.
    world.simulation.network.links.addRule(({ from, carries }) =>
      from === '10.0.0.2' && carries === 'stream' ? { delayMs: 300 } : 'pass',
    )
    await world.finish(pod.join(['web']))
  })

  announces(1, 'if it was alone, and a later round finds a cluster', async (world, pod) => {
    world.dns('late', [OWN])
    await world.finish(pod.join(['late']))
    world.dns('late', ips(0, 2))
  })
})

describe("a member doesn't announce that it has joined", () => {
  announces(0, 'if it has no seeds, and a cluster finds it', async (world, pod) => {
    await world.finish(pod.start())
    await world.finish(world.add('10.0.9.2').join([OWN]))
    await world.until(() => pod.isReady)
  })

  announces(0, 'if it has begun to leave by the time the seed answers', async (world, pod) => {
    world.simulation.network.links.addRule(({ to }) => (to === OWN ? { delayMs: 100 } : 'pass'))
    void pod.join(['web'])
    await world.run(50)
    await world.beginSlowLeave(pod)
    await world.until(() => pod.size === 3)
  })
})
