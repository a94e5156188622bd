// An attacker without the secret key sends plain text to members that accept it.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NO_BYTES } from '../../../../src/base/bytes.ts'
import { KEY_QUERIES } from '../../../../src/serf/query/keyring-queries.ts'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { formatKey } from '../../../../src/wire/layers/keyring.ts'
import { REFUSAL } from '../../../../src/wire/stream.ts'
import { ATTACKER, PORT } from '../../../support/sim/attack-packets.ts'
import { Attacker, addressOf } from '../../../support/sim/attacker.ts'
import {
  Address,
  decodeSerfMessage,
  encodePacket,
  encodeSerfMessage,
  encodeStream,
  type SerfQuery,
} from '../../../support/wire.ts'

const FIRST_KEY = new Uint8Array(32).fill(1)
const SECOND_KEY = new Uint8Array(32).fill(2)
const FOREIGN_KEY = new Uint8Array(32).fill(3)

it('without a secret key, a member responds to a private address, and only refuses a public one', async () => {
  const cluster = new Cluster({ seed: 1 })
  await cluster.start(1)
  const { simulation } = cluster
  const to = addressOf(cluster, 'm-1')
  const ping = { type: 'ping', seqNo: 1, node: 'm-1', sourceAddr: null, sourcePort: 0, sourceNode: '' } as const
  const responses = new Set<string>()
  for (const [name, ip] of Object.entries({ private: '10.66.0.1', public: '203.0.113.9' })) {
    const machine = simulation.machine(name, ip)
    const transport = await simulation.host(machine).bind(new Address(machine.ip, PORT), {
      packet: () => responses.add(`${name} UDP`),
      stream: () => undefined,
      sendFailed: () => {},
      failed: () => {},
    })
    transport.send(encodePacket([ping]), to)
    const data = (bytes: Uint8Array) => responses.add(`${name} ${Buffer.compare(bytes, REFUSAL) ? 'TCP' : 'refusal'}`)
    const stream = transport.dial(to, { data, closed: () => {} })
    stream.write(encodeStream(ping, { role: 'dialler' }))
  }
  await cluster.run(1000)
  assert.deepEqual([...responses].sort(), ['private TCP', 'private UDP', 'public refusal'])
  await cluster.close()
})

it("D-67: while encryption is rolled out, a forged query can't list the secret keys", async () => {
  const options = { secretKey: FIRST_KEY, verifyIncoming: false, verifyOutgoing: false }
  const cluster = new Cluster({ seed: 1, options })
  await cluster.start(2)
  await cluster.settle()
  const listed: (readonly string[])[] = []
  const attacker = await Attacker.start(cluster, {
    onMessage(message) {
      const response = message.type === 'user' ? decodeSerfMessage(message.payload) : undefined
      const content = response?.type === 'query-response' ? decodeSerfMessage(response.payload) : undefined
      if (content?.type === 'key-response') listed.push(content.keys)
    },
  })
  for (const name of ['m-1', 'm-2']) attacker.sendSerf([forgedQuery(KEY_QUERIES.list)], addressOf(cluster, name))
  await cluster.run(1000)
  assert.deepEqual(listed, [[], []])
  await cluster.close()
})

for (const [operation, key] of [
  ['install', FOREIGN_KEY],
  ['use', SECOND_KEY],
  ['remove', SECOND_KEY],
] as const) {
  it(`D-67: a forged query to ${operation} a key doesn't reach the peers that require encryption`, async () => {
    const { cluster, upgraded, attacker } = await startLastRollout()
    const payload = encodeSerfMessage({ type: 'key-request', key })
    attacker.sendSerf([forgedQuery(KEY_QUERIES[operation], payload)], addressOf(cluster, 'lenient'))
    await cluster.run(5000)

    await cluster.leave('lenient')
    const { keys, primaryKeys } = await cluster.simulation.finish(upgraded.keyring.list())
    assert.deepEqual([...keys.keys()], [FIRST_KEY, SECOND_KEY].map(formatKey))
    assert.deepEqual([...primaryKeys.keys()], [formatKey(FIRST_KEY)])
    await cluster.close()
  })
}

it('a member that still reads plain text forwards other queries', async () => {
  const { cluster, upgraded, attacker } = await startLastRollout()
  let received = 0
  upgraded.serf.onQuery('load', () => void received++)
  attacker.sendSerf([forgedQuery('load')], addressOf(cluster, 'lenient'))
  await cluster.run(5000)
  assert.equal(received, 1)
  await cluster.close()
})

/** Starts a cluster in rollout 3 of "Encrypt a running cluster" (security.md): only `lenient` reads plain text. */
async function startLastRollout() {
  const options = (name: string) => ({ secretKey: [FIRST_KEY, SECOND_KEY], verifyIncoming: name === 'upgraded' })
  const cluster = new Cluster({ seed: 1, options })
  await cluster.start(['upgraded', 'lenient'])
  await cluster.settle()
  return { cluster, upgraded: cluster.member('upgraded'), attacker: await Attacker.start(cluster) }
}

function forgedQuery(name: string, payload = NO_BYTES): SerfQuery {
  const sender = { addr: ATTACKER.ip, port: PORT, sourceNode: 'attacker' }
  const settings = { filters: [], flags: 0, relayFactor: 0, timeoutNs: 1e9 }
  return { type: 'query', name, payload, lamportTime: 10, id: 1, ...sender, ...settings }
}
