// Restarts beside Serf agents: the process ID after the tags, and the leaves that a new process believes.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { temporaryFolder } from '../support/folders.ts'
import { lacksNamespaces, Network, type Place } from '../support/netns.ts'
import { type Cluster, interopTest } from './support/cluster.ts'
import type { DrivenMember } from './support/members.ts'

const endsAndJoins = ({ history }: DrivenMember, about: string): string[] =>
  history.flatMap(({ type, name }) => (name === about && /join|dead|left/.test(type) ? [type] : []))

async function restartBehindAgent(cluster: Cluster, network: Network, calls: string): Promise<void> {
  const [middle, near, far] = network.places as [Place, Place, Place]
  const at = ({ host, prefix }: Place) => ({ address: `${host}:7946`, prefix })
  const flags = [`-event-handler=sed "s/^/$SERF_EVENT /" >> ${calls}`]
  const agent = await cluster.start('agent', { name: 'agent', ...at(middle), flags })
  const observer = await cluster.start('node', { name: 'observer', ...at(near), join: [agent.address] })
  const options = { name: 'web', tags: { role: 'api' }, ...at(far), join: [agent.address] }
  const handled = (): string[] =>
    readFileSync(calls, 'utf8')
      .split('\n')
      .filter((line) => line.includes('web'))
  const first = await cluster.start('node', options)
  await cluster.agree() // compares the tags too
  await cluster.until('the handler has run', () => (handled().length > 0 ? undefined : 'no call'))
  await network.drop({ at: [near], from: [far] })
  await network.drop({ at: [far], from: [near] })
  await first.kill()
  await cluster.start('node', options)
  await cluster.until('the handler has run again', () => (handled().length > 1 ? undefined : 'no call'))
  await sleep(5000)
  assert.deepEqual(endsAndJoins(observer, 'web'), ['join', 'dead', 'join'])
  const input = `web\t${far.host}\tapi\trole=api`
  assert.deepEqual(handled(), [`member-join ${input}`, `member-update ${input}`])
  assert.deepEqual((await agent.view()).get('web')?.tags, { role: 'api' })
}

interopTest(
  'D-106: a restart is reported through an agent, whose handler gets one member-update and no new tag',
  async (cluster) => {
    const network = await Network.make(3)
    const { path: folder, remove } = temporaryFolder('restart')
    try {
      writeFileSync(join(folder, 'calls'), '')
      await restartBehindAgent(cluster, network, join(folder, 'calls'))
    } finally {
      await cluster.stop()
      await network.remove()
      remove()
    }
  },
  { missing: lacksNamespaces },
)

interopTest("D-106: an agent's own quick restart is silent", async (cluster) => {
  const node = await cluster.start('node', { name: 'node' })
  const agent = await cluster.start('agent', { name: 'agent', join: [node.address] })
  await cluster.agree()
  await agent.kill()
  await cluster.start('agent', { name: 'agent', address: agent.address, join: [node.address] })
  await sleep(5000)
  await cluster.agree()
  assert.deepEqual(endsAndJoins(node, 'agent'), ['join'])
})

interopTest('D-108: a new member sees an agent and a rollcall member as leaving, and then as left', async (cluster) => {
  const seed = await cluster.start('agent', { name: 'seed' })
  const leavers = [
    await cluster.start('agent', { name: 'agent', join: [seed.address] }),
    await cluster.start('node', { name: 'node', join: [seed.address] }),
  ]
  const newcomer = await cluster.start('node', { name: 'newcomer', join: [seed.address] })
  await cluster.agree()
  await Promise.all(leavers.map((leaver) => leaver.leave()))
  await cluster.agree()
  for (const leaver of leavers) {
    const types = newcomer.history.flatMap(({ type, name }) =>
      name === leaver.name && type !== 'update' ? [type] : [],
    )
    assert.deepEqual(types, ['join', 'leaving', 'left'], leaver.name)
  }
})
