// Go members that are running, but that a rollcall member can't join.
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Membership } from '../../src/index.ts'
import { interopTest } from './support/cluster.ts'
import { freshHost } from './support/members.ts'

interopTest('D-78: join knows that the merge filter of a Serf member rejects this member', async (cluster) => {
  const serf = await cluster.start('serf', { name: 'serf', flags: ['-reject', 'rejected'] })
  const rejected = await cluster.startOutsider('node', { name: 'rejected' })
  await assert.rejects(rejected.join([serf.address]), /responded, but the cluster hasn't accepted this member/)
  await rejected.kill()
  await cluster.start('node', { name: 'accepted', join: [serf.address] })
  await cluster.agree()
})

interopTest('join says that a seed uses memberlist without Serf', async (cluster) => {
  const memberlist = await cluster.startOutsider('memberlist', { name: 'memberlist', flags: ['-plain'] })
  const node = await cluster.startOutsider('node', { name: 'node' })
  await assert.rejects(node.join([memberlist.address]), /uses memberlist without Serf/)
})

interopTest("D-10: an agent's ack counts as a running cluster", async (cluster) => {
  const agent = await cluster.start('agent', { name: 'agent' })
  await cluster.start('agent', { name: 'peer', join: [agent.address] })
  await sleep(5000) // Until then, its acks carry gossip, which would lead to the cluster.
  const [agentHost = '', agentPort] = agent.address.split(':')
  // A seed that has no TCP port, and forwards packets to the agent.
  const host = freshHost()
  const forwarder = createSocket('udp4').on('message', (packet) => forwarder.send(packet, Number(agentPort), agentHost))
  await once(forwarder.bind(7946, host), 'listening')
  const seeds = [host, freshHost(), freshHost()]
  const nodes = seeds.slice(1).map((ip) => new Membership({ name: ip, bind: `${ip}:7946` }))
  const warnings: string[] = []
  for (const node of nodes) node.on('warning', ({ message }) => warnings.push(message))
  try {
    await Promise.all(nodes.map((node) => node.join(seeds)))
    await cluster.until('both warn', () => (warnings.length < 2 ? warnings.join() : undefined))
    for (const warning of warnings) assert.match(warning, /won't start a new cluster, because a seed is running/)
    for (const { size, isReady } of nodes) assert.deepEqual([size, isReady], [2, false])
    assert.deepEqual(agent.errors, [])
  } finally {
    forwarder.close()
    await Promise.all(nodes.map((node) => node.destroy()))
  }
})
