// An attacker without the secret key sends plain text to members that accept it.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NO_BYTES } from '../../../../src/base/bytes.ts'
import { KEY_QUERIES } from '../../../../src/serf/query/keyring-queries.ts'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { REFUSAL } from '../../../../src/wire/stream.ts'
import { PORT } from '../../../sim/support/attack-packets.ts'
import { Attacker, addressOf } from '../../../sim/support/attacker.ts'
import { Address, decodeSerfMessage, encodePacket, encodeStream } from '../../../wire.ts'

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
  const options = { secretKey: new Uint8Array(32).fill(1), verifyIncoming: false, verifyOutgoing: false }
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
  const sender = { addr: attacker.address.ip, port: PORT, sourceNode: 'attacker' }
  const query = { lamportTime: 10, id: 1, filters: [], flags: 0, relayFactor: 0, timeoutNs: 1e9, payload: NO_BYTES }
  attacker.sendSerf([{ type: 'query', name: KEY_QUERIES.list, ...sender, ...query }], addressOf(cluster, 'm-1'))
  await cluster.run(1000)
  assert.deepEqual(listed, [[], []])
  await cluster.close()
})
