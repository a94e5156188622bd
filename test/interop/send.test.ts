// `send` in a cluster with Go members, which do not accept messages.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Membership, TransportError } from '../../src/index.ts'
import { interopTest } from './support/cluster.ts'
import { freshHost } from './support/members.ts'

for (const how of ['plain', 'encrypted'] as const) {
  interopTest(`a message to a Go member is rejected, and the member logs no error, ${how}`, async (cluster) => {
    const key = how === 'encrypted' ? { secretKey: randomBytes(32).toString('base64') } : {}
    const agent = await cluster.start('agent', { ...key, name: 'agent' })
    const serf = await cluster.start('serf', { ...key, name: 'serf', join: [agent.address] })
    const nodes = ['one', 'two'].map((name) => new Membership({ ...key, name, bind: `${freshHost()}:7946` }))
    const [one, two] = nodes as [Membership, Membership]
    try {
      two.onMessage('echo', (payload) => payload)
      for (const node of nodes) await node.join([agent.address, serf.address])
      await cluster.until('all members are listed', () =>
        one.members().length === 4 ? undefined : 'a member is missing',
      )
      for (const { name, log, errors } of [agent, serf]) {
        for (let times = 0; times < 3; times++) await assert.rejects(one.send(name, 'echo'), TransportError)
        const hasWarned = (): boolean => log.some((line) => line.startsWith('serf: Received message of unknown type'))
        await cluster.until('the member warns', () => (hasWarned() ? undefined : 'the warning'))
        assert.deepEqual(errors, [])
      }
      assert.equal(await one.send('two', 'echo', 'hello'), 'hello')
    } finally {
      await Promise.all(nodes.map((node) => node.destroy()))
    }
  })
}
