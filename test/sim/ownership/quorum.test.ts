// The check with which a member finds out that it has lost its quorum (src/membership/ownership/quorum/).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { serfOf } from '../../../src/membership/membership.ts'
import { Cluster, type SimMemberOptions } from '../../../src/sim/cluster.ts'
import { partitionOf } from '../../explore/quorum/plans.ts'
import { runPartition } from '../../explore/quorum/run.ts'
import { record } from '../../support/sim/recording.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'
import { decodePacket, type Ping } from '../../support/wire.ts'

describe('a minority with expectedMembers', () => {
  // Without the check, each of these trials fails.
  for (const seed of [10, 14, 24]) {
    it(`stops, and stays stopped while the majority goes on: npm run explore -- --quorum --seed ${seed}`, async () => {
      const { problems } = await runPartition(partitionOf(seed))
      assert.deepEqual(problems, [])
    })
  }

  itWithQuorum('two of 30 stop within 8 seconds, send little, and resume soon after the heal', 30, async (cluster) => {
    const minority = ['m-1', 'm-2']
    cutOff(cluster, minority)
    await cluster.run(8000)
    assert.deepEqual(withKeys(cluster, minority), [])

    const { packets, dials } = await sentWithin(cluster, 'm-1', 10_000)
    assert.ok(packets < 500 && dials < 120, `${packets} packets and ${dials} connections in 10 s`)

    cluster.heal()
    await cluster.until(() => withKeys(cluster, minority).length === 2, { withinMs: 1600 })
  })

  itForEachSeed(
    'stops before its peers are declared dead, also if the cluster has grown beyond expectedMembers',
    { file: import.meta.url, seeds: 1, checked: 0, options: { expectedMembers: 3, maxOutageMs: 20_000 } },
    async (cluster) => {
      await cluster.start(7)
      await cluster.run(10_000)

      const minority = ['m-1', 'm-2', 'm-3']
      cutOff(cluster, minority)
      await cluster.run(8000)
      assert.deepEqual(withKeys(cluster, minority), [])
    },
  )

  itWithQuorum('pings three silent peers in each round, even while more probes fail', 12, async (cluster) => {
    for (const name of cluster.names.slice(3)) cluster.pause(name)
    // A repeated ping has the sequence number of the first one, which tells it from a new probe.
    const earlierPings = await pingsWithin(cluster, 'm-1', 10_000)
    const seqNos = new Set(earlierPings.map(({ seqNo }) => seqNo))

    for (let round = 0; round < 20; round++) {
      const pings = await pingsWithin(cluster, 'm-1', 500)
      assert.equal(pings.filter(({ seqNo }) => seqNos.has(seqNo)).length, 3, `round ${round}`)
    }
  })

  itWithQuorum('stops pinging its peers once they are dead', 3, async (cluster) => {
    cutOff(cluster, ['m-1'])
    await cluster.run(120_000)

    const { packets } = await sentWithin(cluster, 'm-1', 10_000)
    assert.ok(packets < 25, `${packets} packets in 10 s`)
  })

  itWithQuorum('does not dial a blocked peer again while its TCP ping is connected', 3, async (cluster) => {
    for (const name of ['m-2', 'm-3']) cluster.pause(name)

    // Dialing both peers in each round would take four connections a second.
    const { dials } = await sentWithin(cluster, 'm-1', 15_000)
    assert.ok(dials < 35, `${dials} connections in 15 s`)
  })

  itWithQuorum('pings only the peers with its own role', 15, async (cluster) => {
    for (const name of ['m-1', 'm-2']) await cluster.finish(cluster.member(name).setTags({ role: 'worker' }))
    await cluster.run(5000)
    cutOff(cluster, ['m-1', 'm-2'])

    // Failure detection opens about 30 connections. A check of the 13 unreachable peers would bring that to over 100.
    const { dials } = await sentWithin(cluster, 'm-1', 10_000)
    assert.ok(dials < 60, `${dials} connections in 10 s`)
  })

  itWithQuorum('warns that its peers do not respond, although members() lists them', 5, async (cluster) => {
    await cluster.run(20_000)
    const member = cluster.member('m-1')
    const messages: string[] = []
    member.on('warning', ({ code, message }) => code === 'owners-unknown' && messages.push(message))

    for (const peer of cluster.names.slice(1)) cluster.cut('m-1', peer, { isOneWay: true })
    await cluster.until(() => member.owners('key').length === 0 && messages.length > 0)

    assert.match(messages[0]!, /only 1 of 5 members with its role respond, .* peers that don't respond to its pings$/)
    assert.equal(member.members().length, 5)
  })

  itWithQuorum('does not take its keys back when it hears from one peer during the check', 10, async (cluster) => {
    cutOff(cluster, ['m-1'])
    await cluster.until(() => withKeys(cluster, ['m-1']).length === 0)

    cluster.heal()
    cutOff(cluster, ['m-1', 'm-2'])
    await cluster.finish(cluster.member('m-2').serf.ping('m-1'))

    assert.equal(await shareWithKeys(cluster, ['m-1'], 5000), 0)
  })

  itWithQuorum(
    'does not take its keys back as the check begins, before it has pinged all peers',
    12,
    async (cluster) => {
      // The pause makes the member give up its keys before its first probe fails.
      cutOff(cluster, ['m-1'])
      cluster.pause('m-1')
      await cluster.run(3000)
      cluster.resume('m-1')
      await cluster.until(() => suspectsPeer(cluster, 'm-1'))
      assert.deepEqual(withKeys(cluster, ['m-1']), [])

      cluster.heal()
      cutOff(cluster, ['m-1', 'm-2'])
      await cluster.finish(cluster.member('m-2').serf.ping('m-1'))

      assert.equal(await shareWithKeys(cluster, ['m-1'], 5000), 0)
    },
  )

  itWithQuorum('does not count peers that it hears from, but cannot reach', 3, async (cluster) => {
    const peers = ['m-2', 'm-3']
    for (const peer of peers) cluster.cut('m-1', peer, { isOneWay: true })
    await cluster.run(4500)

    // New tags come with a higher incarnation, which ends a suspicion.
    for (const peer of peers) void cluster.member(peer).setTags({ load: 'high' })

    assert.equal(await shareWithKeys(cluster, ['m-1'], 10_000), 0)
  })
})

describe('a majority with expectedMembers', () => {
  itWithQuorum('pings nobody while probes succeed, and only a few peers after one fails', 30, async (cluster) => {
    // On average, a member sends one probe and one ack a second.
    const totalPackets = (): number => cluster.names.reduce((sum, name) => sum + sentBy(cluster, name).packets, 0)
    const before = totalPackets()
    await cluster.run(10_000)
    const rate = (totalPackets() - before) / cluster.names.length / 10
    assert.ok(rate < 2.1, `${rate} packets a second`)

    cluster.pause('m-30')
    for (let elapsedMs = 0; elapsedMs < 4000; elapsedMs += 100) {
      const packets = await packetsOfBusiest(cluster, 100)
      assert.ok(packets < 25, `${packets} packets in 100 ms`)
    }
  })

  itForEachSeed(
    'keeps its keys when a probe fails, even if it had no quorum when it was last asked',
    { file: import.meta.url, seeds: 1, checked: 0, options: { expectedMembers: 3 } },
    async (cluster) => {
      await cluster.start(1)
      assert.deepEqual(withKeys(cluster, ['m-1']), [])
      await cluster.start(2)
      await cluster.run(10_000)

      await failOneProbe(cluster, 'm-1')
      assert.deepEqual(withKeys(cluster, ['m-1']), ['m-1'])
    },
  )

  itWithQuorum('pings four more peers for each lost ping, and then stops', 26, async (cluster) => {
    await failOneProbe(cluster, 'm-1')

    // The check's first four pings were lost, so it pings 16 more peers, or 12 if one of the four is the suspect, which
    // refutes and acks in time. Failure detection pings up to three.
    const count = await peersPingedWithin(cluster, 'm-1', 1200)
    assert.ok(count >= 12 && count <= 19, `${count} peers`)
  })

  itWithQuorum('keeps its keys if just under half fail', 5, async (cluster) => {
    for (const name of ['m-4', 'm-5']) cluster.crash(name, { how: 'unplugged' })
    assert.equal(await shareWithKeys(cluster, cluster.names, 20_000), 1)
  })

  itWithQuorum('keeps its keys as a bare majority with round trips of under a probe interval', 5, async (cluster) => {
    for (const name of ['m-4', 'm-5']) cluster.crash(name, { how: 'unplugged' })
    await cluster.run(20_000)

    cluster.lag('m-2', 300)
    cluster.lag('m-3', 600)
    assert.equal(await shareWithKeys(cluster, cluster.names, 60_000), 1)
  })

  itWithQuorum('counts late acks, and so mostly keeps its keys with round trips of 3 s', 5, async (cluster) => {
    cluster.links({ latencyMs: 1500 })
    const share = await shareWithKeys(cluster, cluster.names, 60_000)
    assert.ok(share > 0.8, `members had keys for ${share} of the time`)
  })

  itWithQuorum('counts peers that it reaches only over TCP or through helpers', 5, async (cluster) => {
    for (const peer of ['m-2', 'm-3']) cluster.cut('m-1', peer, { kind: 'packets' })
    cluster.pause('m-5')
    assert.equal(await shareWithKeys(cluster, ['m-1'], 15_000), 1)
  })

  itWithQuorum('mostly keeps its keys if UDP is blocked and all members are busy', 7, async (cluster) => {
    for (const [index, name] of cluster.names.entries()) {
      for (const peer of cluster.names.slice(index + 1)) cluster.cut(name, peer, { kind: 'packets' })
    }
    await cluster.run(10_000)

    for (const [index, name] of cluster.names.entries()) cluster.busy(name, 300 + index)
    const share = await shareWithKeys(cluster, cluster.names, 30_000)
    assert.ok(share > 0.9, `members had keys for ${share} of the time`)
  })

  itWithQuorum('counts a silent peer as soon as it has restarted', 3, async (cluster) => {
    for (const name of ['m-2', 'm-3']) cluster.crash(name, { how: 'unplugged' })
    await cluster.run(5000)

    await cluster.restart('m-2')
    await cluster.until(() => withKeys(cluster, ['m-1']).length === 1, { withinMs: 20 })
  })

  itWithQuorum('leaves a blocked peer alone, because it does not need its ack', 3, async (cluster) => {
    cluster.pause('m-3')
    // The probes alone open up to one connection a second.
    const { dials } = await sentWithin(cluster, 'm-1', 20_000)
    assert.ok(dials <= 25, `${dials} connections in 20 s`)
  })

  itWithQuorum('resumes if only some of its silent peers come back', 21, async (cluster) => {
    cutOff(cluster, ['m-1'])
    await cluster.run(6000)

    for (const name of cluster.names.slice(-9)) cluster.pause(name)
    cluster.heal()
    await cluster.until(() => withKeys(cluster, ['m-1']).length === 1, { withinMs: 3100 })
  })

  itWithQuorum('resumes after a pause, although a blocked peer never acked an earlier check', 30, async (cluster) => {
    const running = cluster.names.slice(2)
    for (const name of ['m-1', 'm-2']) cluster.pause(name)
    await cluster.run(10_000)

    for (const name of running) cluster.pause(name)
    await cluster.run(4000)
    assert.deepEqual(withKeys(cluster, running), [])

    for (const name of running) cluster.resume(name)
    await cluster.until(() => withKeys(cluster, running).length === running.length, { withinMs: 3000 })
  })
})

itForEachSeed(
  'without expectedMembers, a failed probe starts no check',
  { file: import.meta.url, seeds: 1, checked: 0 },
  async (cluster) => {
    await cluster.start(10)
    await cluster.run(10_000)
    await failOneProbe(cluster, 'm-1')

    // Failure detection pings up to three peers.
    const count = await peersPingedWithin(cluster, 'm-1', 1200)
    assert.ok(count <= 3, `${count} peers`)
  },
)

/** Declares a test with `size` members that have settled. `maxPauseMs` keeps a blocked peer listed for 20 s. */
function itWithQuorum(title: string, size: number, run: (cluster: Cluster) => Promise<void>): void {
  const options: SimMemberOptions = { expectedMembers: size, maxPauseMs: 20_000 }
  itForEachSeed(title, { file: import.meta.url, seeds: 1, checked: 0, options }, async (cluster) => {
    await cluster.start(size)
    await cluster.settle()
    await cluster.run(10_000)
    await run(cluster)
  })
}

function cutOff(cluster: Cluster, minority: readonly string[]): void {
  cluster.partition([minority, cluster.names.filter((name) => !minority.includes(name))])
}

/** Drops what a member sends until one of its probes fails. The first pings of its check are lost too. */
async function failOneProbe(cluster: Cluster, name: string): Promise<void> {
  const peers = cluster.names.filter((peer) => peer !== name)
  for (const peer of peers) cluster.cut(name, peer, { isOneWay: true })
  await cluster.until(() => suspectsPeer(cluster, name))
  cluster.heal()
}

function suspectsPeer(cluster: Cluster, name: string): boolean {
  const members = cluster.member(name).members()
  return members.some(({ state }) => state === 'suspect')
}

function withKeys(cluster: Cluster, names: readonly string[]): string[] {
  return names.filter((name) => cluster.member(name).stats().ownsKeys)
}

/** Runs the cluster, and returns the share of that time in which these members owned keys, from 0 to 1. */
async function shareWithKeys(cluster: Cluster, names: readonly string[], ms: number): Promise<number> {
  const steps = ms / 100
  let count = 0
  for (let step = 0; step < steps; step++) {
    count += withKeys(cluster, names).length
    await cluster.run(100)
  }
  return count / (steps * names.length)
}

function sentBy(cluster: Cluster, name: string) {
  const { sent, streams } = cluster.host(name).machine.traffic
  return { packets: sent.packets, dials: streams.dialled }
}

/** Runs the cluster, and returns what a member has sent meanwhile. */
async function sentWithin(cluster: Cluster, name: string, ms: number) {
  const before = sentBy(cluster, name)
  await cluster.run(ms)
  const after = sentBy(cluster, name)
  return { packets: after.packets - before.packets, dials: after.dials - before.dials }
}

/** Runs the cluster, and returns the pings that a member has sent over UDP meanwhile. */
async function pingsWithin(cluster: Cluster, name: string, ms: number): Promise<Ping[]> {
  const { packets } = record(cluster)
  await cluster.run(ms)
  const messages = packets.flatMap((packet) => decodePacket(packet).messages)
  return messages.flatMap(({ message }) => (message.type === 'ping' && message.sourceNode === name ? [message] : []))
}

/** Runs the cluster, and returns how many peers a member has pinged meanwhile. */
async function peersPingedWithin(cluster: Cluster, name: string, ms: number): Promise<number> {
  const pings = await pingsWithin(cluster, name, ms)
  return new Set(pings.map(({ node }) => node)).size
}

/** Runs the cluster, and returns the most packets that any member has sent meanwhile. */
async function packetsOfBusiest(cluster: Cluster, ms: number): Promise<number> {
  const before = cluster.names.map((name) => sentBy(cluster, name).packets)
  await cluster.run(ms)
  return Math.max(...cluster.names.map((name, index) => sentBy(cluster, name).packets - before[index]!))
}

describe('a new member with expectedMembers', () => {
  const setup = { file: import.meta.url, seeds: 2, checked: 0, options: { expectedMembers: 5 } }

  for (const startsAlone of [false, true]) {
    const title = `never owns keys in a minority${startsAlone ? ', also if it first started a cluster alone' : ''}`
    itForEachSeed(title, setup, async (cluster) => {
      await cluster.start(5)
      await cluster.run(10_000)
      cluster.partition([cluster.names.slice(0, 2), cluster.names.slice(2)])
      cluster.crash('m-1')
      await cluster.restart('m-1', { joins: false })

      const member = cluster.member('m-1')
      let hasOwned = false
      const look = () => {
        hasOwned ||= member.stats().ownsKeys
      }
      member.on('member-join', look)
      if (startsAlone) await cluster.finish(member.join([]))
      void member.join([cluster.address('m-2')])
      await cluster.until(() => member.size === 5, { everyMs: 1 })
      for (let step = 0; step < 200; step++) await cluster.run(100).then(look)
      assert.equal(hasOwned, false)

      cluster.heal()
      await cluster.until(() => member.stats().ownsKeys, { withinMs: 60_000 })
    })
  }

  itForEachSeed(
    'owns keys when its join resolves, among more peers than one batch of pings',
    setup,
    async (cluster) => {
      await cluster.start(12)
      await cluster.run(5000)
      await cluster.start(['new'])
      assert.equal(cluster.member('new').stats().ownsKeys, true)
    },
  )

  itForEachSeed('pings each peer once, without its name, so that none starts a push/pull', setup, async (cluster) => {
    await cluster.start(12)
    await cluster.run(5000)
    const { packets } = record(cluster)
    await cluster.start(['new'])

    const messages = packets.flatMap((packet) => decodePacket(packet).messages.map(({ message }) => message))
    const pings = messages.filter((message) => message.type === 'ping' && message.sourceNode === '')
    assert.equal(pings.length, 12)
    assert.ok(!messages.some(({ type }) => type === 'indirect-ping'))
  })

  const alone = { ...setup, options: { expectedMembers: 1 } }
  itForEachSeed('keeps its keys when its first peer joins, if it had a quorum alone', alone, async (cluster) => {
    await cluster.start(1)
    const member = cluster.member('m-1')
    const owned: boolean[] = []
    member.on('member-join', () => owned.push(member.stats().ownsKeys))
    await cluster.start(['new'])
    assert.deepEqual(owned, [true])
  })
})

it("with expectedMembers, isOwner doesn't look at members that have left, or died over a minute ago", async (t) => {
  const cluster = new Cluster({ seed: 1, options: (name) => (name === 'm-1' ? { expectedMembers: 1 } : {}) })
  await cluster.start(3)
  await cluster.leave('m-2')
  cluster.crash('m-3')
  await cluster.run(70_000)
  const member = cluster.member('m-1')
  assert.equal(member.isOwner('key'), true)

  // Counting the reads shows the cost without a stopwatch.
  const reads = ['m-2', 'm-3'].flatMap((name) => {
    const record = serfOf(member)!.view.members.get(name)!
    return (['status', 'deadOrLeftAt'] as const).map((field) => {
      const value = record[field]
      const get = t.mock.fn(() => value)
      Object.defineProperty(record, field, { get })
      return get.mock
    })
  })
  assert.equal(member.isOwner('key'), true)
  assert.deepEqual(
    reads.map((read) => read.callCount()),
    [0, 0, 0, 0],
  )
  await cluster.close()
})
