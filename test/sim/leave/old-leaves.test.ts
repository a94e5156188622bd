// A leave must only ever apply to the process that announced it, and must never look like a death.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { Attacker, addressOf } from '../../support/sim/attacker.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const options = { secretKey: new Uint8Array(32).fill(1) }

function scenario(test: string, seeds: number, members: number, run: (cluster: Cluster) => Promise<void>): void {
  itForEachSeed(test, { file: import.meta.url, seeds, options }, async (cluster) => {
    await cluster.start(members)
    await cluster.settle()
    await cluster.run(15_000)
    cluster.events.length = 0
    await run(cluster)
  })
}

/** Returns the events with which m-1 and m-2 have dropped m-3. */
function drops({ events }: Cluster): readonly string[] {
  return events
    .filter(({ observer, about }) => about === 'm-3' && (observer === 'm-1' || observer === 'm-2'))
    .filter(({ type }) => ['member-leaving', 'member-left', 'member-dead'].includes(type))
    .map(({ observer, type }) => `${observer} ${type}`)
}

/** Lets m-3 leave, and starts it again 45 s later, with the first incarnation. Returns the packets of the leave. */
async function leaveAndReturn(cluster: Cluster, meanwhile?: () => Promise<unknown>): Promise<readonly Uint8Array[]> {
  const { network } = cluster.simulation
  const packets: Uint8Array[] = []
  const send = network.send.bind(network)
  network.send = (socket, packet, to) => {
    packets.push(packet.slice())
    send(socket, packet, to)
  }
  await cluster.leave('m-3')
  network.send = send
  if (meanwhile !== undefined) await cluster.finish(meanwhile())
  await cluster.run(45_000)
  await cluster.restart('m-3')
  await cluster.run(5000)
  cluster.events.length = 0
  return packets
}

async function replay(cluster: Cluster, packets: readonly Uint8Array[]): Promise<void> {
  const attacker = await Attacker.start(cluster)
  for (const name of ['m-1', 'm-2']) for (const one of packets) attacker.sendBytes(one, addressOf(cluster, name))
}

describe('the leave of an earlier process', () => {
  for (const blockedMs of [0, 2000]) {
    scenario(`D-20: has no effect if it's replayed, with m-3 blocked for ${blockedMs} ms`, 3, 3, async (cluster) => {
      const packets = await leaveAndReturn(cluster, () => cluster.member('m-1').forceLeave('m-3', { prune: true }))
      cluster.pause('m-3')
      await replay(cluster, packets)
      await cluster.run(blockedMs)
      cluster.resume('m-3')
      await cluster.run(10_000)
      assert.deepEqual(drops(cluster), [])
    })
  }

  scenario("doesn't lower the incarnation of the process that's leaving now", 3, 3, async (cluster) => {
    const packets = await leaveAndReturn(cluster)
    const member = cluster.member('m-3')
    const { incarnation } = member.local
    const attacker = await Attacker.start(cluster)
    const address = addressOf(cluster, 'm-3')
    void member.leave()
    while (member.status !== 'closed') {
      for (const one of packets) attacker.sendBytes(one, address)
      await cluster.run(50)
    }
    assert.ok(member.local.incarnation >= incarnation)
  })

  scenario('causes no event at all if a peer remembers that process', 3, 3, async (cluster) => {
    await replay(cluster, await leaveAndReturn(cluster))
    await cluster.run(10_000)
    assert.deepEqual(
      cluster.events.filter(({ type }) => type.startsWith('member-')),
      [],
    )
  })

  scenario('has no effect if a peer wakes up with it while the new process is blocked', 30, 4, async (cluster) => {
    cluster.pause('m-4')
    await cluster.leave('m-3')
    await cluster.restart('m-3')
    await cluster.until(() => cluster.member('m-1').member('m-4')?.state === 'dead')
    await cluster.run(5000)
    cluster.events.length = 0
    cluster.pause('m-3')
    await cluster.run(2200)
    cluster.resume('m-4')
    await cluster.run(1300)
    cluster.resume('m-3')
    await cluster.run(10_000)
    assert.deepEqual(drops(cluster), [])
  })
})

describe('members that restart together', () => {
  scenario("D-108: don't list each other's new processes as leaving", 5, 3, async (cluster) => {
    const random = cluster.simulation.random('restart')
    const seed = cluster.address('m-1')
    const leaving: string[] = []
    const restart = async (name: string): Promise<void> => {
      await cluster.sleep(random.below(300))
      await cluster.leave(name)
      await cluster.sleep(200 + random.below(300))
      await cluster.restart(name, { joins: false })
      await cluster.member(name).setTags({ run: 'new' })
      for (const type of ['member-join', 'member-leaving'] as const) {
        cluster.member(name).on(type, ({ member }) => {
          if (member.tags.run === 'new' && member.state === 'leaving') leaving.push(`${member.name} at ${name}`)
        })
      }
      await cluster.member(name).join(seed)
    }
    await cluster.finish(Promise.all(cluster.names.map(restart)))
    await cluster.settle()
    assert.deepEqual(leaving, [])
  })
})

describe('a leave without its intent', () => {
  scenario('D-20: counts even if the member is too busy to ack in time', 3, 4, async (cluster) => {
    const { network } = cluster.simulation
    const send = network.send.bind(network)
    // m-1 hears nothing until the leave message is out, and m-3 is blocked just then.
    const deafAt = cluster.address('m-1')
    network.send = (socket, packet, to) => (to.key === deafAt ? undefined : send(socket, packet, to))
    void cluster.member('m-3').leave()
    await cluster.until(() => cluster.member('m-2').member('m-3')?.state === 'left', { everyMs: 1 })
    network.send = send
    cluster.pause('m-3')
    await cluster.run(900)
    cluster.resume('m-3')
    await cluster.run(1000)
    assert.equal(cluster.member('m-1').member('m-3')?.state, 'left')
  })
})

describe('members that shut down together', () => {
  for (const how of ['killed', 'unplugged'] as const) {
    scenario(`don't report each other as dead, if each is ${how} afterwards`, 10, 3, async (cluster) => {
      const random = cluster.simulation.random('stop')
      const stop = async (name: string): Promise<void> => {
        await cluster.sleep(random.below(2500))
        const membership = cluster.member(name)
        void membership.leave()
        while (membership.status !== 'closed') await cluster.sleep(10)
        cluster.crash(name, { how })
      }
      await cluster.finish(Promise.all(cluster.names.map(stop)))
      const reports = cluster.events.filter(({ type }) => type === 'member-dead' || type === 'member-suspect')
      assert.deepEqual(reports, [])
    })
  }
})
