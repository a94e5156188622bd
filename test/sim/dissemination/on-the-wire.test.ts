// The packets and streams that a member sends, and the timers that it sets, recorded by a wrapper around its host.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { NO_BYTES, utf8 } from '../../../src/base/bytes.ts'
import type { Host, Stream, TransportHandlers } from '../../../src/driver/host.ts'
import { Membership } from '../../../src/membership/membership.ts'
import type { MembershipOptions } from '../../../src/membership/options.ts'
import { Simulation } from '../../../src/sim/simulation.ts'
import { ADVANCE_ACK } from '../../../src/swim/push-pull/push-pull.ts'
import { Address } from '../../../src/wire/address.ts'
import { Keyring } from '../../../src/wire/layers/keyring.ts'
import { decodeSerfMessage } from '../../../src/wire/messages/serf-messages.ts'
import { encodeSwimMessage } from '../../../src/wire/messages/swim-messages.ts'
import { encodeTags } from '../../../src/wire/messages/tags.ts'
import { decodePacket, encodePacket, type WireSecurity } from '../../../src/wire/packet.ts'
import { type Alive, type SerfMessage, SwimType } from '../../../src/wire/types.ts'
import { layersOf } from '../../support/layers.ts'

const KEY = new Uint8Array(32).fill(7)
const VSN = Uint8Array.of(1, 5, 2, 2, 5, 5)

describe('join', () => {
  it('gossips a join intent of the member that joins', async () => {
    const { simulation, first, second, tap } = await pair()
    await simulation.finish(first.setTags({}))
    tap.packets.length = 0
    await simulation.finish(second.join(['10.0.0.1:7946']))
    await simulation.run(2000)
    const intents = tap.packets
      .flatMap((packet) => decodePacket(packet, tap.security).messages)
      .flatMap(({ message }): SerfMessage[] => (message.type === 'user' ? [decodeSerfMessage(message.payload)] : []))
      .map((message) => (message.type === 'join' ? `join ${message.node}` : message.type))
    assert.deepEqual([...new Set(intents)], ['join m-2'])
  })
})

describe('compression', () => {
  it('applies to packets, requests and responses', async () => {
    const { simulation, first, second, tap } = await pair({})
    await simulation.finish(second.join(['10.0.0.1:7946']))
    await simulation.finish(first.join(['10.0.0.2:7946']))
    await simulation.finish(second.setTags({ role: 'x'.repeat(300) }))
    // Without the connections for messages between members.
    const types = tap.streams.map((bytes) => bytes[0]).filter((type) => type !== SwimType.user)
    // The push/pull of the join and the one after it, both requests, and then a response.
    assert.deepEqual(types, [SwimType.compress, SwimType.compress, SwimType.compress])
    const layers = tap.packets.flatMap((packet) => layersOf(packet, tap.security))
    assert.ok(layers.includes('compress'))
  })
})

describe('a packet that is full of gossip', () => {
  it('is not longer than maxPacketBytes with label, encryption and checksum, even if it cannot be compressed', async () => {
    const label = 'prod'
    const { simulation, second, tap } = await pair({ secretKey: KEY, label, maxPacketBytes: 1000 })
    await simulation.finish(second.start())
    const messages = Array.from({ length: 120 }, (_, at): Alive => {
      const addr = Uint8Array.of(10, 0, 1, at)
      const meta = encodeTags({})
      return { type: 'alive', node: `g-${'x'.repeat(at % 23)}${at}`, incarnation: 1, addr, port: 7946, meta, vsn: VSN }
    })
    for (const message of messages) {
      const envelope = { security: tap.security, nonce: new Uint8Array(12), compress: false, crc: false }
      const parts = [encodeSwimMessage(message), encodeSwimMessage({ type: 'ack', seqNo: ADVANCE_ACK, payload: null })]
      tap.handlers?.packet(encodePacket(parts, envelope), new Address(message.addr, message.port), simulation.now)
    }
    assert.equal(second.size, messages.length + 1)
    tap.packets.length = 0
    await simulation.run(3000)
    const withCrc = tap.packets.filter((packet) => layersOf(packet, tap.security).includes('crc'))
    const uncompressed = withCrc.map((packet) => {
      const parts = decodePacket(packet, tap.security).messages.map(({ bytes }) => bytes)
      return encodePacket(parts, { security: tap.security, nonce: new Uint8Array(12), compress: false, crc: true })
    })
    const largest = Math.max(...uncompressed.map((packet) => packet.length))
    assert.ok(largest <= 1000, `${largest} bytes`)
    assert.ok(
      largest > 1000 - 5,
      `${largest} bytes: the test needs a packet that would be too long if the checksum were not counted`,
    )
    await simulation.finish(second.destroy())
  })
})

describe('setTags()', () => {
  it('leaves no timer behind after the new tags have been broadcast', async () => {
    const quiet = { probeIntervalMs: 3_600_000, internal: { pushPullIntervalMs: 0 } }
    const { simulation, second, tap } = await pair(quiet)
    await simulation.finish(second.join(['10.0.0.1:7946']))
    const limitAt = simulation.now + 5000
    await simulation.finish(second.setTags({ role: 'log' }))
    assert.ok(simulation.now < limitAt)
    // Serf's reap timer runs every 15 s.
    await simulation.run(20_000)
    assert.ok(
      tap.wakes.some((at) => at > limitAt),
      'a later timer has fired',
    )
    assert.ok(!tap.wakes.includes(limitAt), 'the timer for the broadcast was removed')
  })
})

interface Tap {
  readonly security: WireSecurity
  /** The datagrams that were sent. */
  readonly packets: Uint8Array[]
  /** What was written to streams, in order. */
  readonly streams: Uint8Array[]
  /** The times of the timers that fired. */
  readonly wakes: number[]
  handlers: TransportHandlers | undefined
}

/**
 * Creates two members. `first` runs at 10.0.0.1. `second`, at 10.0.0.2, is not started, and `tap` records its
 * traffic.
 */
async function pair(options: MembershipOptions = {}) {
  const simulation = new Simulation({ seed: 1, transcript: 'off' })
  const hostAt = (number: number): Host => simulation.host(simulation.machine(`host-${number}`, `10.0.0.${number}`))
  const [firstHost, secondHost] = [hostAt(1), hostAt(2)]
  const tap: Tap = {
    security: securityOf(secondHost, options),
    packets: [],
    streams: [],
    wakes: [],
    handlers: undefined,
  }
  const first = new Membership({ ...options, host: firstHost, name: 'm-1', bind: '10.0.0.1:7946' })
  const second = new Membership({ ...options, host: withTap(secondHost, tap), name: 'm-2', bind: '10.0.0.2:7946' })
  await simulation.finish(first.start())
  return { simulation, first, second, tap }
}

function securityOf({ cipher }: Host, { secretKey, label }: MembershipOptions): WireSecurity {
  const keyring = secretKey instanceof Uint8Array ? new Keyring([secretKey]) : undefined
  return { label: label === undefined ? NO_BYTES : utf8(label), keyring, cipher }
}

function withTap(host: Host, tap: Tap): Host {
  return {
    cipher: host.cipher,
    storage: host.storage,
    hostname: host.hostname,
    timeOfDay: () => host.timeOfDay(),
    entropy: (into) => host.entropy(into),
    resolve: (name, signal) => host.resolve(name, signal),
    ownAddresses: () => host.ownAddresses(),
    reachableAddress: (wildcard) => host.reachableAddress(wildcard),
    defer: (task) => host.defer(task),
    clock: {
      now: () => host.clock.now(),
      wakeAt: (at, wake) => {
        return host.clock.wakeAt(at, () => {
          tap.wakes.push(at)
          wake()
        })
      },
    },
    bind: async (address, handlers) => {
      tap.handlers = handlers
      const recorded: TransportHandlers = {
        ...handlers,
        stream: (stream) => handlers.stream(recordWrites(stream, tap)),
      }
      const transport = await host.bind(address, recorded)
      return {
        local: transport.local,
        send: (packet, to) => {
          tap.packets.push(packet)
          transport.send(packet, to)
        },
        dial: (to, streamHandlers) => recordWrites(transport.dial(to, streamHandlers), tap),
        close: () => transport.close(),
      }
    },
  }
}

function recordWrites(stream: Stream, tap: Tap): Stream {
  return {
    peer: stream.peer,
    write: (bytes) => {
      tap.streams.push(bytes)
      stream.write(bytes)
    },
    setReading: (isReading) => stream.setReading(isReading),
    end: () => stream.end(),
    destroy: () => stream.destroy(),
  }
}
