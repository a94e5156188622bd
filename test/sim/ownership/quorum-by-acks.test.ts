// A member without a quorum gains it only by acks from a majority (src/membership/ownership/quorum/quorum.ts).
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'
import { Address } from '../../../src/wire/address.ts'
import { encodeTags } from '../../../src/wire/messages/tags.ts'
import { VERSIONS } from '../../support/sim/attack-packets.ts'
import { addressOf } from '../../support/sim/attacker.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'
import { decodePacket, encodePacket, type PacketMessage } from '../../support/wire.ts'

const withQuorumOf = (expectedMembers: number) => ({
  file: import.meta.url,
  seeds: 2,
  checked: 0,
  options: { expectedMembers },
})

describe('a member with expectedMembers has stopped, but still counts a peer that is cut off', () => {
  const setup = { file: import.meta.url, seeds: 1, checked: 0, spreadMs: 0, options: { expectedMembers: 4 } }

  itForEachSeed('a join on its side starts no task', setup, async (cluster) => {
    await cluster.start(4)
    await cluster.run(10_000)

    // In a partition alone, m-1 gets into this state only if it hears of suspicions before its own pings find every
    // unreachable peer (`npm run explore -- --quorum --seed 156400`). Two crashes get it there with any seed.
    for (const name of ['m-3', 'm-4']) cluster.crash(name)
    await cluster.run(10_000)
    const member = cluster.member('m-1')
    assert.equal(member.stats().ownsKeys, false)

    let taskStarts = 0
    for (let index = 0; index < 20; index++) {
      member.whileOwner(`job-${index}`, async (signal) => {
        taskStarts++
        await once(signal, 'abort')
      })
    }

    // Only two of the five members are on this side, although m-1 lists three.
    const joining = cluster.start(['new'])
    cluster.partition([['m-1', 'new'], ['m-2']])
    await joining

    // It stays stopped, also after the minute for which dead members count.
    const endsAt = cluster.now + 70_000
    await cluster.until(() => member.stats().ownsKeys || cluster.now >= endsAt, { withinMs: 80_000, everyMs: 100 })
    assert.equal(member.stats().ownsKeys, false)
    assert.equal(taskStarts, 0)
  })
})

describe('a member with expectedMembers has stopped on hearing of a suspicion, and is then cut off one way', () => {
  const setup = { file: import.meta.url, seeds: 1, checked: 0, options: { expectedMembers: 14 } }

  // A partition alone gets there with `npm run explore -- --quorum --seed 762724`.
  itForEachSeed('a restart of the suspect does not give it its keys back', setup, async (cluster) => {
    await cluster.start(8)
    await cluster.run(10_000)
    const member = cluster.member('m-1')
    cluster.pause('m-8')
    await cluster.until(() => !member.stats().ownsKeys, { everyMs: 50 })

    const restartedAt = cluster.now
    for (const name of cluster.names.slice(1)) cluster.cut('m-1', name, { isOneWay: true })
    cluster.crash('m-8')
    await cluster.restart('m-8', { joins: false })
    void cluster.member('m-8').join([cluster.address('m-2')])
    await cluster.until(() => member.stats().ownsKeys || cluster.now >= restartedAt + 10_000, { everyMs: 50 })
    assert.equal(member.stats().ownsKeys, false)
  })
})

itForEachSeed('a member loses its quorum although nobody asks it meanwhile', withQuorumOf(8), async (cluster) => {
  await cluster.start(5)
  await cluster.run(6000)
  const member = cluster.member('m-1')
  cluster.pause('m-5')
  await cluster.until(() => member.member('m-5')?.state === 'suspect')
  await cluster.run(1010) // A suspect counts for one probe interval.

  for (const name of cluster.names.slice(1)) cluster.cut('m-1', name, { isOneWay: true })
  cluster.resume('m-5')
  await cluster.until(() => member.member('m-5')?.state === 'alive')
  assert.equal(member.stats().ownsKeys, false)
})

it('asking isOwner changes no packet of a run with partitions', async () => {
  async function transcriptOf({ asks }: { asks: boolean }): Promise<string> {
    await using cluster = new Cluster({ seed: 1, transcript: 'packets', options: { expectedMembers: 5 } })
    await cluster.start(5)
    for (let step = 0; step < 300; step++) {
      if (step % 150 === 10) cluster.partition([cluster.names.slice(0, 2), cluster.names.slice(2)])
      if (step % 150 === 80) cluster.heal()
      if (step === 100) cluster.busy('m-3', 300)
      if (asks && step % 3 === 0) for (const name of cluster.names) cluster.member(name).isOwner('job')
      await cluster.run(100)
    }
    return cluster.transcript.replaceAll(/^.*owners-unknown.*\n/gm, '')
  }
  assert.equal(await transcriptOf({ asks: true }), await transcriptOf({ asks: false }))
})

itForEachSeed(
  'a member that changes its role needs acks from its new peers',
  { ...withQuorumOf(3), options: (name) => ({ expectedMembers: 3, tags: { role: name < 'm-4' ? 'web' : 'api' } }) },
  async (cluster) => {
    await cluster.start(6)
    await cluster.run(5000)
    const member = cluster.member('m-1')

    for (const name of cluster.names.slice(1)) cluster.cut('m-1', name, { isOneWay: true })
    member.setTags({ role: 'api' }).catch(() => {})
    await cluster.run(100)
    assert.equal(member.stats().ownsKeys, false)

    cluster.heal()
    await cluster.until(() => member.stats().ownsKeys, { withinMs: 600 })
  },
)

describe('Serf agents with the same role', () => {
  /** Makes the members list three agents, which only ack pings. Returns a function that makes the agents hang. */
  async function addAgents(cluster: Cluster): Promise<() => void> {
    let isHung = false
    for (const number of [1, 2, 3]) {
      const address = new Address(Uint8Array.of(10, 9, 0, number), 7946)
      const host = cluster.simulation.host(cluster.simulation.machine(`agent-${number}`, address.host))
      const packet = (bytes: Uint8Array, from: Address) => {
        for (const { message } of isHung ? [] : decodePacket(bytes).messages) {
          if (message.type === 'ping') send({ type: 'ack', seqNo: message.seqNo, payload: null }, from)
        }
      }
      const transport = await host.bind(address, { packet, stream: () => undefined, sendFailed() {}, failed() {} })
      const send = (message: PacketMessage, to: Address) => transport.send(encodePacket([message]), to)

      const fields = {
        node: host.machine.name,
        addr: address.ip,
        port: address.port,
        meta: encodeTags({}),
        vsn: VERSIONS,
      }
      send({ type: 'alive', incarnation: 1, ...fields }, addressOf(cluster, 'm-1'))
    }

    await cluster.run(3000)
    assert.equal(cluster.member('m-1').members({ state: 'alive' }).length, cluster.names.length + 3)
    return () => {
      isHung = true
    }
  }

  itForEachSeed("don't give a lone instance a quorum", withQuorumOf(3), async (cluster) => {
    await cluster.start(1)
    await addAgents(cluster)
    assert.equal(cluster.member('m-1').stats().ownsKeys, false)
  })

  itForEachSeed("don't take the quorum when they die", withQuorumOf(3), async (cluster) => {
    await cluster.start(3)
    const hang = await addAgents(cluster)
    hang()
    await cluster.until(() => cluster.member('m-1').size === 3)
    assert.equal(cluster.member('m-1').stats().ownsKeys, true)
  })
})

describe('after a partition in which no side had a quorum', () => {
  async function splitInHalves(cluster: Cluster, size: number): Promise<void> {
    await cluster.start(size)
    await cluster.run(6000)
    cluster.partition([cluster.names.slice(0, size / 2), cluster.names.slice(size / 2)])
    await cluster.run(30_000)
  }

  itForEachSeed("a large role doesn't dial all its peers", { ...withQuorumOf(20), seeds: 1 }, async (cluster) => {
    await splitInHalves(cluster, 20)
    const { streams } = cluster.simulation.network.traffic
    const before = streams.dialled

    cluster.heal()
    await cluster.run(10_000)
    assert.ok(cluster.names.every((name) => cluster.member(name).stats().ownsKeys))
    assert.ok(streams.dialled - before < 20 * 10, `${streams.dialled - before} connections`)
  })

  itForEachSeed('a large role resumes despite packet loss', { ...withQuorumOf(20), seeds: 1 }, async (cluster) => {
    await splitInHalves(cluster, 20)
    cluster.heal()
    cluster.links({ lossRatio: 0.2 })
    await cluster.until(() => cluster.names.every((name) => cluster.member(name).stats().ownsKeys), { withinMs: 5000 })
  })
})

itForEachSeed('a small role regains its quorum over TCP at once if UDP fails', withQuorumOf(3), async (cluster) => {
  await cluster.start(2)
  await cluster.run(5000)
  const member = cluster.member('m-1')
  cluster.crash('m-2')
  await cluster.until(() => !member.stats().ownsKeys)

  const restarted = cluster.restart('m-2')
  await cluster.until(() => member.member('m-2')?.state === 'alive', { everyMs: 0 })
  cluster.cut('m-1', 'm-2', { kind: 'packets' })
  await cluster.until(() => member.stats().ownsKeys, { withinMs: 100 })
  cluster.heal()
  await restarted
})
