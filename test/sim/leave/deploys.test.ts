// What peers report when a leave or a move to a new address meets a crash, a hang or an outage.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ips, type Pod, World } from '../join/support.ts'
import { seeds } from '../support/seeds.ts'

const NAME = 'web-3'

/** Starts five members. `stories` returns the events that each of the other four has emitted about `NAME` since. */
async function start(seed: number) {
  const world = new World(seed)
  const addresses = ips(1, 5)
  const pods = addresses.map((ip, at) => world.add(ip, { name: `web-${at + 1}` }))
  await world.finish(Promise.all(pods.map((pod) => pod.join(addresses))))
  await world.run(7000 + 137 * seed)
  const [pod] = pods.splice(2, 1) as [Pod]
  const events = pods.map((peer) => {
    const types: string[] = []
    for (const type of ['join', 'left', 'dead'] as const)
      peer.on(`member-${type}`, ({ member }) => member.name === NAME && types.push(type))
    return types
  })
  const startSuccessor = (): Pod => {
    const successor = world.add('10.2.0.1', { name: NAME })
    void successor.join(addresses)
    return successor
  }
  return { world, pod, peers: pods, startSuccessor, stories: () => events.map((types) => types.join(' ')) }
}

function cutOff(world: World, one: Pod, other?: Pod): () => void {
  const isBetween = (first: string, second: string): boolean =>
    first === one.local.host && (other === undefined || second === other.local.host)
  return world.simulation.network.links.addRule(({ from, to }) =>
    isBetween(from, to) || isBetween(to, from) ? 'drop' : 'pass',
  )
}

describe('a member that returns at a new address', () => {
  it('and crashes right away is reported dead within a second', async () => {
    for (const seed of seeds(3)) {
      const { world, pod, startSuccessor, stories } = await start(seed)
      await world.finish(pod.leave())
      pod.host.machine.isUp = false
      await world.run(3000)
      const successor = startSuccessor()
      await world.run(300)
      successor.host.kill()
      await world.run(1000)
      assert.deepEqual(new Set(stories()), new Set(['left join dead']), `seed ${seed}`)
    }
  })

  it('is accepted by all peers together, also when only some still remember its predecessor', async () => {
    for (const seed of seeds(8)) {
      const { world, pod, startSuccessor, stories } = await start(seed)
      pod.host.kill()
      await world.run(31_000 + 400 * seed)
      startSuccessor()
      await world.run(300)
      assert.deepEqual(new Set(stories()), new Set(['dead join']), `seed ${seed}`)
    }
  })
})

describe('a member that leaves', () => {
  it("doesn't rejoin after it has hung until its peers gave up on it", async () => {
    for (const seed of seeds(3)) {
      const { world, pod, stories } = await start(seed)
      void pod.leave()
      await world.run(20)
      pod.host.machine.loop.pause()
      await world.run(15_000)
      pod.host.machine.loop.resume()
      await world.run(15_000)
      assert.deepEqual(new Set(stories()), new Set(['left']), `seed ${seed}`)
    }
  })

  it('still refutes a suspicion while it drains', async () => {
    const { world, pod, peers, stories } = await start(1)
    pod.onMessage('slow', () => world.sleep(19_500))
    void peers[0]?.send(NAME, 'slow', '', { timeoutMs: 60_000 })
    await world.run(20)
    const left = pod.leave()
    await world.run(5000)
    const states = () => peers.map((peer) => peer.member(NAME)?.state)
    pod.host.machine.loop.pause()
    await world.until(() => states().includes('suspect'))
    pod.host.machine.loop.resume()
    await world.run(5000)
    assert.deepEqual([pod.status, new Set(states())], ['leaving', new Set(['alive'])])
    await world.finish(left)
    assert.deepEqual(new Set(stories()), new Set(['left']))
  })

  it('D-6: is reported as left by a peer that was cut off meanwhile, because its helpers tell it', async () => {
    for (const seed of seeds(10)) {
      const { world, pod, peers, stories } = await start(seed)
      const heal = cutOff(world, peers[0] as Pod)
      void pod.leave().then(() => (pod.host.machine.isUp = false))
      await world.run(1600)
      heal()
      await world.run(15_000)
      assert.deepEqual(new Set(stories()), new Set(['left']), `seed ${seed}`)
    }
  })
})
