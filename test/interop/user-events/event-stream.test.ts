// A stream of user events while members join, leave and are killed.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { interopTest } from '../support/cluster.ts'

/** Fewer than the 512 recent events that a push/pull contains, so that none can be lost for good. */
const EVENTS = 400
const INTERVAL_MS = 50

interopTest(
  'at twenty events per second in a changing cluster, no event is lost or delivered twice',
  async (cluster) => {
    const first = await cluster.start('serf', { name: 'serf-0' })
    const stable = [first]
    for (const [index, program] of (['node', 'serf', 'node', 'serf', 'node'] as const).entries()) {
      stable.push(await cluster.start(program, { name: `${program}-${index + 1}`, join: [first.address] }))
    }
    await cluster.agree()
    let isStreamOver = false
    const changes = (async () => {
      for (let count = 0; !isStreamOver; count++) {
        const program = count % 2 === 0 ? 'node' : 'serf'
        const name = `${program}-temporary-${count}`
        const member = await cluster.start(program, { name, join: [first.address] })
        // Gossip can miss a member, and Serf ignores the leave or death of an unknown member.
        await cluster.until(`the other members list ${name}`, async () => {
          const views = await Promise.all(stable.map((other) => other.view()))
          return stable.find((_, index) => !views[index]?.has(name))?.name
        })
        await sleep(1_000)
        await (count % 4 < 2 ? member.kill() : member.leave())
      }
    })()
    const names = Array.from({ length: EVENTS }, (_, at) => `event-${at}`)
    for (const [at, name] of names.entries()) {
      await stable[at % 4]?.event(name, 'x'.repeat(40))
      await sleep(INTERVAL_MS)
    }
    isStreamOver = true
    await changes
    // Periodic push/pulls bring the events that gossip has missed.
    await cluster.received(stable, names)
    for (const { name, eventNames } of stable) assert.equal(new Set(eventNames).size, eventNames.length, name)
    await cluster.agree()
  },
)

interopTest(
  'D-86: Serf agents receive all user events that rollcall members send as fast as they can',
  async (cluster) => {
    const first = await cluster.start('node', { name: 'node-0' })
    const second = await cluster.start('node', { name: 'node-1', join: [first.address] })
    const agents = []
    for (let index = 0; index < 4; index++) {
      agents.push(await cluster.start('agent', { name: `agent-${index}`, join: [first.address] }))
    }
    await cluster.agree()
    const names = Array.from({ length: 800 }, (_, at) => `event-${at}`)
    const sending = [first, second].map(async (sender, index) => {
      for (let at = index; at < names.length; at += 2) await sender.event(names[at] as string, 'x'.repeat(40))
    })
    await Promise.all(sending)
    await cluster.received(agents, names)
    for (const { name, eventNames } of agents) assert.equal(new Set(eventNames).size, eventNames.length, name)
  },
)
