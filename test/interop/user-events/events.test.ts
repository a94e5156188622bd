// User events between rollcall, the current Serf and Debian's older agent. Each member delivers an event once, with the
// payload and Lamport time of the sender.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { NO_BYTES } from '../../../src/base/bytes.ts'
import { interopTest } from '../support/cluster.ts'
import type { DrivenMember, Member, UserEvent } from '../support/members.ts'
import { TestPeer } from '../support/test-peer.ts'

const PAYLOADS = {
  none: Buffer.alloc(0),
  text: Buffer.from('deploy v7\n'),
  binary: Buffer.from(Array.from({ length: 256 }, (_, at) => at)),
  'not-utf-8': Buffer.from([0xc3, 0x28, 0xff, 0xfe, 0xed, 0xa0, 0x80]),
}

function find(member: DrivenMember, name: string): UserEvent {
  return member.userEvents.find((event) => event.name === name) ?? assert.fail(`${member.name} has no ${name}`)
}

function assertNoDuplicates(members: readonly Member[]): void {
  for (const { name, eventNames } of members) assert.equal(new Set(eventNames).size, eventNames.length, name)
}

for (const how of ['plain', 'encrypted'] as const) {
  const secretKey = how === 'encrypted' ? randomBytes(32).toString('base64') : undefined

  interopTest(`user events reach rollcall members from Go and Go members from rollcall, ${how}`, async (cluster) => {
    const first = await cluster.start('node', { name: 'node-1', secretKey })
    const join = [first.address]
    const second = await cluster.start('node', { name: 'node-2', secretKey, join })
    const serf = await cluster.start('serf', { name: 'serf', secretKey, join })
    const agent = await cluster.start('agent', { name: 'agent', secretKey, join })
    await cluster.agree()
    for (const sender of [serf, first]) {
      for (const [what, payload] of Object.entries(PAYLOADS)) {
        const name = `${what}-of-${sender.name}`
        await sender.event(name, payload, what === 'text')
        await cluster.received(cluster.members, [name])
        for (const member of [first, second, serf]) {
          const event = find(member, name)
          assert.deepEqual(event.payload, payload, `${name} at ${member.name}`)
          assert.equal(event.lamportTime, find(sender, name).lamportTime, `${name} at ${member.name}`)
          // The flag is missing if a push/pull has brought the event before gossip.
          if (event.coalesce) assert.equal(what, 'text')
        }
      }
    }
    await agent.event('from-agent', 'v7 ünï')
    await cluster.received(cluster.members, ['from-agent'])
    for (const member of [first, second, serf]) assert.equal(String(find(member, 'from-agent').payload), 'v7 ünï')

    // Both kinds accept at most 512 encoded bytes, which include the name and the headers.
    for (const sender of [serf, first]) {
      await assert.rejects(sender.event('large', randomBytes(513)), /512/)
      await sender.event(`large-of-${sender.name}`, randomBytes(450))
    }
    await cluster.received(cluster.members, ['large-of-serf', 'large-of-node-1'])
    assertNoDuplicates(cluster.members)
  })

  interopTest(`a joining member delivers recent events, unless it ignores old events, ${how}`, async (cluster) => {
    const node = await cluster.start('node', { name: 'node', secretKey })
    const serf = await cluster.start('serf', { name: 'serf', secretKey, join: [node.address] })
    const names = Array.from({ length: 40 }, (_, at) => `event-${at}`)
    for (const [at, name] of names.entries()) await (at % 2 === 0 ? node : serf).event(name, Buffer.from([at, 255]))
    await cluster.received([node, serf], names)
    // Until the events are no longer gossiped, because gossip would also bring them to a new member.
    await sleep(3_000)
    for (const [program, seed] of [
      ['node', serf],
      ['serf', node],
    ] as const) {
      const joined = await cluster.start(program, { name: `${program}-joined`, secretKey, join: [seed.address] })
      await cluster.received([joined], names)
      const times = joined.userEvents.map(({ lamportTime }) => lamportTime)
      assert.deepEqual(
        times,
        times.toSorted((one, other) => one - other),
      )
      for (const name of names) assert.deepEqual(find(joined, name).payload, find(node, name).payload)
      const ignoring = await cluster.start(program, {
        name: `${program}-ignoring`,
        secretKey,
        membershipOptions: { replayOnJoin: false },
      })
      await ignoring.join([seed.address], { ignoreOld: true })
    }
    await node.event('new')
    await cluster.received(cluster.members, ['new'])
    assertNoDuplicates(cluster.members)
    for (const { name, eventNames } of cluster.members) {
      if (name.endsWith('ignoring')) assert.deepEqual(eventNames, ['new'], name)
    }
  })

  interopTest(
    `gossip brings events that fit into a packet, and push/pulls bring larger ones, ${how}`,
    async (cluster) => {
      const node = await cluster.start('node', { name: 'node-1', secretKey })
      const flags = ['-user-event-size-limit=9216']
      const serf = await cluster.start('serf', { name: 'serf', secretKey, flags, join: [node.address] })
      await cluster.step('gossip brings the largest event that rollcall accepts to Go members', async () => {
        const error = await node.event('full', randomBytes(5000)).then(String, String)
        const [, used, allowed] = /is (\d+) bytes, but the limit is (\d+)/.exec(error) ?? []
        assert.equal(allowed, '512', error)
        const payload = randomBytes(5000 - (Number(used) - Number(allowed)))
        await node.event('full', payload)
        // The time limit is shorter than the push/pull interval.
        await cluster.received([node, serf], ['full'], 10_000)
        assert.deepEqual(find(serf, 'full').payload, payload)
      })
      await cluster.step('a push/pull brings an event that fits no packet', async () => {
        const payload = randomBytes(3000)
        await serf.event('too-large', payload)
        const joined = await cluster.start('node', { name: 'node-2', secretKey, join: [serf.address] })
        await cluster.received([joined], ['full', 'too-large'])
        assert.deepEqual(find(joined, 'too-large').payload, payload)
      })
    },
  )
}

interopTest("D-75: new members that meet each other first deliver none of an agent's old events", async (cluster) => {
  const serf = await cluster.start('serf', { name: 'serf' })
  await serf.event('old')
  // Until the event is no longer gossiped, because gossip would also bring it to a new member.
  await cluster.start('serf', { name: 'other', join: [serf.address] })
  await sleep(3_000)

  const membershipOptions = { replayOnJoin: false }
  const first = await cluster.start('node', { name: 'first', membershipOptions })
  const second = await cluster.start('node', { name: 'second', membershipOptions, join: [first.address] })
  // This member gets the event long after the others have started, and must not list it as if it was sent then.
  const replaying = await cluster.start('node', { name: 'replaying', join: [serf.address] })
  await cluster.received([replaying], ['old'])
  await first.join([replaying.address])
  await second.join([serf.address])

  await serf.event('new')
  await cluster.received([first, second], ['new'])
  assert.deepEqual([first.eventNames, second.eventNames], [['new'], ['new']])
})

interopTest('rollcall and Go members deliver events in the order of arrival, not of Lamport times', async (cluster) => {
  const serf = await cluster.start('serf', { name: 'serf' })
  // rollcall ignores user events until it has found another member.
  const other = await cluster.start('node', { name: 'other' })
  const node = await cluster.start('node', { name: 'node', join: [other.address] })
  const testPeer = await TestPeer.open()
  try {
    for (const member of [serf, node]) {
      const lamportTimes = Array.from({ length: 60 }, (_, at) => 10 + ((at * 37) % 60))
      for (const lamportTime of lamportTimes) {
        await testPeer.sendSerf(member, {
          type: 'user-event',
          lamportTime,
          name: `at-${lamportTime}`,
          payload: NO_BYTES,
          coalesce: false,
          source: 0,
          isPreview: false,
        })
        // Waits for each event, because memberlist processes the newest of several waiting messages first.
        await cluster.received([member], [`at-${lamportTime}`])
      }
      assert.deepEqual(
        member.userEvents.map((event) => event.lamportTime),
        lamportTimes,
      )
    }
  } finally {
    testPeer.close()
  }
})
