// An attacker without the secret key records all traffic, including both directions of each TCP connection.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { NONCE_BYTES } from '../../../../src/wire/layers/encrypt.ts'
import { Attacker, addressOf } from '../../../support/sim/attacker.ts'
import { type Recording, record } from '../../../support/sim/recording.ts'
import { decodePacket, streamReader } from '../../../support/wire.ts'

const secretKey = new Uint8Array(32).fill(1)
const keyring = [secretKey]
/** The nonce follows the version byte. On TCP, a type byte and the length come before that. */
const NONCE_AT = { packet: 1, stream: 6 }

/** Records a join, a `send` with its response, and the TCP pings that follow when UDP is blocked. */
async function recordAllKinds(): Promise<Recording> {
  const cluster = new Cluster({ seed: 1, options: { secretKey } })
  const recording = record(cluster)
  await cluster.start(2)
  await cluster.settle()
  cluster.member('m-2').onMessage('pay', () => 'paid')
  await cluster.finish(cluster.member('m-1').send('m-2', 'pay'))
  await cluster.run(3000)
  cluster.cut('m-1', 'm-2', { kind: 'packets' })
  await cluster.run(3000)
  await cluster.close()
  return recording
}

describe('the traffic of a cluster with a secret key', () => {
  it('is all encrypted: packets, and both directions of push/pulls, TCP pings and message connections', async () => {
    const { packets, sides } = await recordAllKinds()
    // With a keyring, these decoders throw on plain text.
    for (const packet of packets) decodePacket(packet, { keyring })
    assert.ok(packets.length > 0)
    const kinds = sides.flatMap(({ role, writes }) =>
      writes.map((bytes) => {
        const reader = streamReader({ keyring, role: role === 'dialler' ? 'listener' : 'dialler' })
        return `${role} ${reader.push(bytes)?.message.type}`
      }),
    )
    assert.deepEqual([...new Set(kinds)].sort(), [
      ...['dialler ping', 'dialler push-pull', 'dialler user'],
      ...['listener ack', 'listener push-pull', 'listener user'],
    ])
  })

  it('never has the same nonce in two different messages', async () => {
    const { packets, sides } = await recordAllKinds()
    const nonceOf = (bytes: Uint8Array, at: number): string => String(bytes.subarray(at, at + NONCE_BYTES))
    // Gossip sends the same packet to several peers, which reveals nothing new.
    const distinct = new Map(packets.map((packet) => [String(packet), packet]))
    const nonces = [
      ...[...distinct.values()].map((packet) => nonceOf(packet, NONCE_AT.packet)),
      ...sides.flatMap(({ writes }) => writes.map((bytes) => nonceOf(bytes, NONCE_AT.stream))),
    ]
    assert.equal(new Set(nonces).size, nonces.length)
  })

  it("can't repeat a send if its connections are replayed", async () => {
    const cluster = new Cluster({ seed: 1, options: { secretKey } })
    const { sides } = record(cluster)
    await cluster.start(2)
    await cluster.settle()
    let calls = 0
    cluster.member('m-2').onMessage('pay', () => ++calls)
    await cluster.finish(cluster.member('m-1').send('m-2', 'pay'))
    const attacker = await Attacker.start(cluster)
    for (const { writes } of sides.filter(({ role }) => role === 'dialler')) {
      const stream = attacker.dial(addressOf(cluster, 'm-2'))
      for (const bytes of [...writes]) {
        stream.write(bytes)
        await cluster.run(100)
      }
    }
    assert.equal(calls, 1)
    // The warning shows that the replay got as far as the check.
    assert.ok(cluster.events.some(({ observer, type }) => observer === 'm-2' && type === 'warning'))
    await cluster.close()
  })
})
