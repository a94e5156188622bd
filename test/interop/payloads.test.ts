// The payloads of the public API with real Serf: strings for an agent's scripts, and raw bytes for a Go member.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Membership } from '../../src/membership/membership.ts'
import { temporaryFolder } from '../support/folders.ts'
import { interopTest } from './support/cluster.ts'

const timeoutMs = 10_000

interopTest('`serf event` and `serf query` work in both directions with strings', async (cluster) => {
  const { path: folder, remove } = temporaryFolder('payloads')
  const file = join(folder, 'input')
  writeFileSync(file, '')
  const flags = [`-event-handler=user:to-agent=cat >${file}`, '-event-handler=query:upper=tr a-z A-Z']
  const agent = await cluster.start('agent', { name: 'agent', flags })
  const node = new Membership({ name: 'node', bind: '127.0.0.1:0' })
  try {
    const events: unknown[] = []
    node.onEvent('deploy', (payload) => events.push(payload))
    node.serf.onQuery('type', (payload, { respond }) => respond(`${typeof payload} ${payload}`))
    await node.join([agent.address], { required: true })

    await agent.serf('event', '-coalesce=false', 'deploy')
    await agent.event('deploy', 'v7 ünï')
    await cluster.until('both events arrive', async () => (events.length === 2 ? undefined : `${events}`))
    assert.deepEqual(events.sort(), ['', 'v7 ünï'])
    const { responses } = await agent.query('type', '42', ['-timeout=3s'])
    assert.deepEqual(responses, [{ from: 'node', payload: Buffer.from('string 42') }])

    // An agent appends a newline to the input of its scripts.
    await node.sendEvent('to-agent', 'v8 ünï')
    await cluster.until('the script runs', async () => (readFileSync(file).at(-1) === 10 ? undefined : 'no input'))
    assert.equal(readFileSync(file, 'utf8'), 'v8 ünï\n')
    const [response] = await node.serf.query('upper', 'load', { timeoutMs }).collect()
    assert.deepEqual([response?.from, response?.payload], ['agent', 'LOAD\n'])
  } finally {
    await node.destroy()
    remove()
  }
})

interopTest('a Go member gets raw bytes unchanged, and other bytes after the marker', async (cluster) => {
  const serf = await cluster.start('serf', { name: 'serf' })
  const node = new Membership({ name: 'node', bind: '127.0.0.1:0' })
  try {
    const sent = Buffer.of(0x08, 0x96, 0x01, 0xc1, 0xff)
    node.serf.onQuery('raw', (_, { respond }) => respond(sent, { raw: true }))
    await node.join([serf.address], { required: true })

    await node.sendEvent('raw', sent, { raw: true })
    await node.sendEvent('marked', sent)
    await cluster.received([serf], ['raw', 'marked'])
    assert.deepEqual(Object.fromEntries(serf.userEvents.map(({ name, payload }) => [name, payload])), {
      raw: sent,
      marked: Buffer.of(0xc1, 0xc4, sent.length, ...sent),
    })
    const [echo] = await node.serf.query('echo', sent, { raw: true, timeoutMs }).collect()
    assert.deepEqual(echo?.bytes, sent)
    const { responses } = await serf.query('raw', '', { timeoutMs: 3000 })
    assert.deepEqual(responses, [{ from: 'node', payload: sent }])
  } finally {
    await node.destroy()
  }
})
