// All traffic is encrypted. An attacker without the key records it, and sends the packets again.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster, type SimMemberOptions } from '../../../../src/sim/cluster.ts'
import { Attacker, addressOf } from '../../../support/sim/attacker.ts'

const NAMES = ['m-1', 'm-2', 'm-3']
/** The events that m-1 causes at all members before its packets are replayed. */
const ALL = NAMES.flatMap((name) => [`${name} query`, `${name} user-event`])
const SETUP = { secretKey: new Uint8Array(32).fill(1), label: 'blue' }
const WITH_SNAPSHOTS = { ...SETUP, snapshotPath: 'snapshot' }

/** Returns all packets that are sent during `action`. */
async function record(cluster: Cluster, action: () => Promise<void>): Promise<Uint8Array[]> {
  const { network } = cluster.simulation
  const packets: Uint8Array[] = []
  const send = network.send.bind(network)
  network.send = (socket, packet, to) => {
    packets.push(packet.slice())
    send(socket, packet, to)
  }
  await action()
  network.send = send
  return packets
}

/** Starts the members. m-1 sends a user event and a query. Returns all packets that were sent. */
function startAndRecord(cluster: Cluster): Promise<Uint8Array[]> {
  return record(cluster, async () => {
    await cluster.start(NAMES)
    cluster.member('m-1').sendEvent('deploy')
    cluster.member('m-1').serf.query('clean-up')
    await cluster.run(2000)
  })
}

/** Sends the packets to m-1. Returns the events of these types that follow, each with its observer. */
async function replay(cluster: Cluster, packets: readonly Uint8Array[], types: readonly string[]): Promise<string[]> {
  const attacker = await Attacker.start(cluster)
  const before = cluster.events.length
  const queries: string[] = []
  if (types.includes('query'))
    for (const name of cluster.names) cluster.member(name).serf.onQuery('*', () => queries.push(`${name} query`))
  for (const packet of packets) attacker.sendBytes(packet, addressOf(cluster, 'm-1'))
  await cluster.run(10_000)
  const events = cluster.events.slice(before).filter(({ type }) => types.includes(type))
  return [...events.map(({ observer, type }) => `${observer} ${type}`), ...queries].sort()
}

describe('recorded packets of an encrypted cluster', () => {
  for (const [test, first, next, events] of [
    ['cause no user event or query in the running cluster', SETUP, undefined, []],
    ['cause old user events and queries after a restart of all members with the same key and label', SETUP, SETUP, ALL],
    ['cause no user event or query after a restart with snapshots', WITH_SNAPSHOTS, WITH_SNAPSHOTS, []],
    [
      'cause no user event or query after a restart with a new key',
      SETUP,
      { ...SETUP, secretKey: new Uint8Array(32) },
      [],
    ],
    ['cause no user event or query after a restart with another label', SETUP, { ...SETUP, label: 'green' }, []],
  ] as const) {
    it(test, async () => {
      let options: SimMemberOptions = first
      const cluster = new Cluster({ seed: 1, options: () => options })
      const packets = await startAndRecord(cluster)
      if (next !== undefined) {
        options = next
        for (const name of NAMES) cluster.crash(name)
        for (const name of NAMES) await cluster.restart(name)
      }
      await cluster.settle()
      assert.deepEqual(await replay(cluster, packets, ['user-event', 'query']), events)
      await cluster.close()
    })
  }

  for (const seconds of [5, 60]) {
    it(`D-75: cause no user event or query ${seconds} seconds after the members have restarted one by one`, async () => {
      const cluster = new Cluster({ seed: 1, options: SETUP })
      const packets = await startAndRecord(cluster)
      for (const name of NAMES) {
        cluster.crash(name)
        await cluster.restart(name)
        await cluster.settle()
      }
      await cluster.run(seconds * 1000)
      assert.deepEqual(await replay(cluster, packets, ['user-event', 'query']), [])
      await cluster.close()
    })
  }

  for (const replayOnJoin of [false, true]) {
    it(`cause no query while a member restarts${replayOnJoin ? ' with replayOnJoin' : ''}`, async () => {
      const queries: string[] = []
      const cluster = new Cluster({
        seed: 1,
        options: { ...SETUP, replayOnJoin },
        service: ({ name, membership }) => void membership.serf.onQuery('*', () => queries.push(name)),
      })
      const packets = await startAndRecord(cluster)
      const attacker = await Attacker.start(cluster)
      cluster.crash('m-1')
      assert.deepEqual(queries.splice(0).sort(), NAMES)
      const endsAt = cluster.now + 1000
      const send = (): void => {
        for (const packet of packets) attacker.sendBytes(packet, addressOf(cluster, 'm-1'))
        if (cluster.now < endsAt) cluster.at(cluster.now + 20, send)
      }
      send()
      await cluster.restart('m-1')
      await cluster.run(10_000)
      assert.deepEqual(queries, [])
      await cluster.close()
    })
  }

  for (const [test, options, isRepeated] of [
    ['repeat a leave until the member refutes it, after a restart of all members', SETUP, true],
    ["don't repeat the leave of a member that has rejoined, after a restart with snapshots", WITH_SNAPSHOTS, false],
  ] as const) {
    it(test, async () => {
      const cluster = new Cluster({ seed: 1, options })
      await cluster.start(NAMES)
      // Each join advances the Lamport clock, so the leave has a higher time than the joins of a new cluster.
      for (let joins = 0; joins < 10; joins++)
        await cluster.finish(cluster.member('m-3').join([cluster.address('m-1')]))
      await cluster.run(2000)
      const packets = await record(cluster, () => cluster.leave('m-3'))
      await cluster.run(2000)
      for (const name of ['m-1', 'm-2']) cluster.crash(name)
      for (const name of NAMES) await cluster.restart(name)
      // The snapshot only protects m-3 once its peers have received its new join intent.
      await cluster.run(5000)
      const events = await replay(cluster, packets, ['member-leaving', 'member-left'])
      assert.equal(events.length > 0, isRepeated, events.join())
      assert.ok(cluster.allSee('m-3', 'alive'))
      await cluster.close()
    })
  }

  it('do not list a crashed member again', async () => {
    const cluster = new Cluster({ seed: 1, options: SETUP })
    const packets = await startAndRecord(cluster)
    cluster.crash('m-3')
    await cluster.run(60_000)
    assert.deepEqual(await replay(cluster, packets, ['member-join']), [])
    assert.deepEqual(
      [cluster.member('m-1'), cluster.member('m-2')].map((m) => m.member('m-3')?.state),
      ['dead', 'dead'],
    )
    await cluster.close()
  })
})
