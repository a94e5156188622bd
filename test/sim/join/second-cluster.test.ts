// Two clusters in one machine's port range merge (membership/join/rounds/seed-group.ts), and looking for the second
// one doesn't harm whatever else has a port there.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { MembershipOptions } from '../../../src/index.ts'
import { Address, parseIp } from '../../../src/wire/address.ts'
import { ips, type Pod, scenario, type World } from '../../support/sim/world.ts'

const [A, B, C] = ips(0, 3) as [string, string, string]
const BIND = '0.0.0.0:7946-7961'

/** Starts processes on machine A, one after the other. */
async function start(world: World, count: number): Promise<Pod[]> {
  const pods = Array.from({ length: count }, () => world.add(A, { bind: BIND }))
  for (const pod of pods) await world.finish(pod.join([A]))
  return pods
}

/**
 * Starts two clusters of two, which have never heard of each other. Their seeds function returns only their own first
 * member at first, and `list` once this resolves.
 */
async function startSplit(world: World, list: string[], options: MembershipOptions = {}): Promise<Pod[]> {
  const pods = Array.from({ length: 4 }, () => world.add(A, { bind: BIND, ...options }))
  await world.finish(Promise.all(pods.map((pod) => pod.start())))

  let isSplit = false
  for (const [at, pod] of pods.entries()) {
    const { address } = pods[at % 2]!.local
    await world.finish(pod.join(() => (isSplit ? list : [address])))
  }
  await world.run(5000)
  assert.equal(ownerCount(pods), 2)
  isSplit = true
  return pods
}

/** Binds a port of machine A for another service, and counts what arrives there. */
async function listen(world: World, port: number) {
  const received = { packets: 0, connections: 0 }
  const transport = await world.add(A).host.bind(new Address(parseIp(A)!, port), {
    packet: () => void received.packets++,
    stream: () => void received.connections++,
    sendFailed() {},
    failed() {},
  })
  return { received, close: () => transport.close() }
}

function untilMerged(world: World, pods: readonly Pod[]): Promise<void> {
  const isMerged = (): boolean => pods.every(({ size }) => size === pods.length) && ownerCount(pods) === 1
  return world.until(isMerged, { withinMs: 30_000, everyMs: 100 })
}

const ownerCount = (pods: readonly Pod[]): number => pods.filter((pod) => pod.isOwner('job')).length
const warningsOf = (pods: readonly Pod[]): string[] => pods.flatMap(({ warnings }) => warnings)

describe('two clusters in one port range merge', () => {
  scenario('if the second started while the first was blocked, and has been reloaded since', async (world) => {
    const blocked = await start(world, 2)
    await world.run(5000)
    for (const { loop } of blocked) loop.pause()
    const old = await start(world, 2)
    const reloaded = await start(world, 2)
    await world.finish(Promise.all(old.map((pod) => pod.leave())))
    await world.run(15_000)
    assert.equal(ownerCount(reloaded), 1)

    for (const { loop } of blocked) loop.resume()
    await untilMerged(world, [...blocked, ...reloaded])
  })

  const setups: Record<string, [string[], MembershipOptions?]> = {
    'although no attempt to connect has ever timed out': [[A]],
    // No member is listed at 127.0.1.1, so here the retries of a missing machine merge them, and not the pings.
    "with the machine's own name as the seed": [['own-name']],
    'with that name, and an IP in bind': [['own-name'], { bind: `${A}:7946-7961` }],
    'while the other seeds are down': [[A, B, C]],
  }
  for (const [title, [list, options]] of Object.entries(setups)) {
    scenario(title, async (world) => {
      world.dns('own-name', ['127.0.1.1'])
      await untilMerged(world, await startSplit(world, list, options))
    })
  }

  scenario('if the first ports are unused, as after a reload', async (world) => {
    const placeholders = await Promise.all([7946, 7947, 7948, 7949].map((port) => listen(world, port)))
    const pods = await startSplit(world, [A])
    for (const { close } of placeholders) await close()
    await untilMerged(world, pods)
  })

  scenario('without adding a process that has just hung', async (world) => {
    const [first, second, third, hung] = (await startSplit(world, [A], { seedIntervalMs: 100 })) as [Pod, Pod, Pod, Pod]
    hung.loop.pause()
    // Without seeds, the second cluster doesn't look, so its member list arrives as the response to a push/pull.
    void second.join([])
    await world.run(2000)
    assert.equal(first.member(second.local.name)?.state, 'alive')
    for (const pod of [first, third]) assert.equal(pod.member(hung.local.name), undefined)
  })
})

describe('looking for a second cluster', () => {
  scenario(
    'sends only pings to another service in the range, and none once another machine is known',
    async (world) => {
      const pods = await start(world, 2)
      const { received } = await listen(world, 7948)
      await world.run(20_000)
      assert.ok(received.packets > 0)

      await world.finish(world.add(B, { bind: BIND }).join([A]))
      await world.run(3000)
      received.packets = 0
      await world.run(20_000)
      assert.deepEqual(received, { packets: 0, connections: 0 })
      assert.deepEqual(warningsOf(pods), [])
    },
  )

  scenario('costs four packets a round, and no connection to an unused port', async (world) => {
    const pods = await start(world, 2)
    for (const { dialled } of pods) dialled.length = 0
    await world.run(60_000)

    const { packets } = world.simulation.network.traffic.dropped['no-listener']
    assert.ok(Math.abs(packets - 4 * 30) < 30, `${packets} packets`)
    const dialled = pods.flatMap((pod) => pod.dialled)
    assert.ok(dialled.length < 15 && dialled.every((address) => /:794[67]$/.test(address)), dialled.join())
  })

  scenario("doesn't extend to the port range of a peer at another address of the machine", async (world) => {
    await world.finish(world.add(B).join([]))
    const pod = world.add(A, { bind: `${A}:7946-7961` })
    pod.host.ownAddresses = () => [A, B].map((ip) => parseIp(ip)!)
    await world.finish(pod.join([B]))
    await world.run(10_000)
    assert.deepEqual([...pod.sentTo], [`${B}:7946`])
  })

  scenario("doesn't make a member ready before its join", async (world) => {
    await start(world, 2)
    const waiting = world.add(A, { bind: BIND })
    await world.finish(waiting.start())
    await world.run(20_000)
    assert.deepEqual([waiting.isReady, waiting.size], [false, 1])
  })

  scenario('leaves no outdated member lists for a hung process to read', async (world) => {
    const [hung, ...running] = (await start(world, 4)) as [Pod, ...Pod[]]
    hung.loop.pause()
    await world.run(60_000)

    // Two reloads, in which the ports, and so the names, are used again.
    for (let count = 0; count < 6; count++) {
      running.push(...(await start(world, 1)))
      await world.finish(running.shift()!.leave())
      await world.run(5000)
    }
    await world.run(20_000)

    hung.loop.resume()
    await world.run(500)
    for (const { size } of [hung, ...running]) assert.equal(size, 4)
  })

  scenario('stops if the member closes during the push/pull', async (world) => {
    const pods = await startSplit(world, [A])
    const [first, second] = pods as [Pod, Pod]
    const hasDialled = (pod: Pod, at: number): boolean => pod.dialled.includes((at % 2 ? first : second).local.address)
    await world.until(() => pods.some(hasDialled), { everyMs: 0 })
    await world.finish(Promise.all(pods.map((pod) => pod.destroy())))
    await world.run(5000)
    for (const { host } of pods) assert.equal(host.leftovers, '')
  })

  scenario("D-83: doesn't happen without a port range, where a former member's address is avoided", async (world) => {
    const pods = await world.deploy('web', [A, B, C])
    for (const { host } of pods) host.ownAddresses = () => [A, B, C].map((ip) => parseIp(ip)!)
    await world.run(5000)
    await world.finish(pods[2]!.leave())
    await world.run(5000)

    const other = world.add(C, { name: 'other' })
    await world.finish(other.join([]))
    await world.run(15_000)
    assert.equal(other.size, 1)
  })
})
