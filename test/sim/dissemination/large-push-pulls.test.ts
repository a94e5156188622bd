// Large push/pulls. The sender closes the stream right after its last byte, as rollcall and memberlist do after a
// response.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { NO_BYTES } from '../../../src/base/bytes.ts'
import type { Host, TransportHandlers } from '../../../src/driver/host.ts'
import { Membership } from '../../../src/membership/membership.ts'
import { Simulation } from '../../../src/sim/simulation.ts'
import { Address } from '../../../src/wire/address.ts'
import { Keyring } from '../../../src/wire/layers/keyring.ts'
import type { WireSecurity } from '../../../src/wire/packet.ts'
import { StreamReader } from '../../../src/wire/stream.ts'
import type { StreamMessage } from '../../../src/wire/types.ts'
import { largeState, streamBytes } from '../../support/unit/driver.ts'

const KEY = new Uint8Array(32).fill(7)
const COUNT = 4196
const PEER = new Address(Uint8Array.of(10, 0, 0, 2), 7946)
const LOCAL = new Address(Uint8Array.of(10, 0, 0, 1), 7946)
const IGNORE_ALL: TransportHandlers = {
  packet: () => {},
  stream: () => undefined,
  sendFailed: () => {},
  failed: () => {},
}

for (const [form, isCompressed, secretKey] of [
  ['plain', false, undefined],
  ['compressed', true, undefined],
  ['encrypted', false, KEY],
  ['compressed and encrypted', true, KEY],
] as const) {
  describe(`${COUNT} members, ${form}`, () => {
    it('are accepted if the peer closes the stream right after its response', async () => {
      const { simulation, local, peerHost, security } = await make()
      const response = streamBytes(security, 'listener', withOneAlive(), isCompressed)
      await peerHost.bind(PEER, {
        ...IGNORE_ALL,
        stream: (stream) => {
          let hasResponded = false
          const data = (): void => {
            if (hasResponded) return
            hasResponded = true
            stream.write(response)
            stream.end()
          }
          return { data, closed: () => {} }
        },
      })
      const { joined, failed } = await simulation.finish(local.join([PEER.key]))
      assert.deepEqual([joined, failed], [[PEER.key], []])
      await simulation.run(1000)
      assert.equal(local.member('ghost-0')?.state, 'alive')
      assert.deepEqual(local.stats().warnings, { 'join-failed': 1 }) // No member lists this one.
      await simulation.finish(local.destroy())
    })

    it('get a response if the peer half-closes the stream right after its request', async () => {
      const { simulation, local, peerHost, security } = await make()
      const transport = await peerHost.bind(PEER, IGNORE_ALL)
      const reader = new StreamReader({ security, role: 'dialler' })
      let response: StreamMessage | undefined
      let isClosed = false
      const request = streamBytes(security, 'dialler', largeState(COUNT), isCompressed)
      const stream = transport.dial(LOCAL, {
        opened: () => {
          stream.write(request)
          stream.end()
        },
        data: (bytes) => {
          response ??= reader.push(bytes)?.message
        },
        closed: () => {
          isClosed = true
        },
      })
      await simulation.run(1000)
      assert.ok(isClosed)
      assert.ok(response?.type === 'push-pull')
      assert.equal(response.members[0]?.name, 'local')
      assert.deepEqual(local.stats().warnings, {})
      await simulation.finish(local.destroy())
    })
  })

  async function make() {
    const simulation = new Simulation({ seed: 1, transcript: 'off' })
    const hostAt = (name: string, { host }: Address): Host => simulation.host(simulation.machine(name, host))
    const host = hostAt('local', LOCAL)
    const peerHost = hostAt('peer', PEER)
    const quiet = { probeIntervalMs: 3_600_000, internal: { gossipIntervalMs: 0, pushPullIntervalMs: 0 } }
    const local = new Membership({
      ...quiet,
      host,
      name: 'local',
      bind: LOCAL.key,
      ...(secretKey && { secretKey }),
    })
    await simulation.finish(local.start())
    const security: WireSecurity = {
      label: NO_BYTES,
      keyring: secretKey && new Keyring([secretKey]),
      cipher: host.cipher,
    }
    return { simulation, local, peerHost, security }
  }
}

/** All members but one have left. A join needs a response with at least one alive member. */
function withOneAlive() {
  const state = largeState(COUNT)
  return { ...state, members: state.members.map((member, at) => (at === 0 ? { ...member, state: 0 } : member)) }
}
