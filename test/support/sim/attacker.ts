// An attacker on the network of a simulated cluster. It is no member, and sends any message to any member.
import { NO_BYTES } from '../../../src/base/bytes.ts'
import type { Stream, StreamHandlers, Transport } from '../../../src/driver/host.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { Address } from '../../../src/wire/address.ts'
import {
  type Alive,
  decodePacket,
  encodePacket,
  encodeSerfMessage,
  encodeStream,
  type PacketMessage,
  type PushPullMember,
  type SerfMessage,
  type StreamMessage,
  WireState,
} from '../wire.ts'
import { ATTACKER, PORT, VERSIONS } from './attack-packets.ts'

export interface AttackerOptions {
  /** Called with each message of a packet that the attacker receives. */
  readonly onMessage?: (message: PacketMessage, from: Address, attacker: Attacker) => void
  /**
   * Returns what the attacker sends on each stream that a member opens to it, as a message or already encoded. Default:
   * it resets the stream.
   */
  readonly respond?: (attacker: Attacker) => StreamMessage | Uint8Array
}

export class Attacker {
  readonly address = ATTACKER
  readonly #transport: Transport

  private constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Starts an attacker on a machine of its own. */
  static async start({ simulation }: Cluster, { onMessage, respond }: AttackerOptions = {}): Promise<Attacker> {
    const host = simulation.host(simulation.machine('attacker', ATTACKER.host))
    const answer = (stream: Stream): StreamHandlers | undefined => {
      if (respond === undefined) return undefined
      return {
        data: () => {
          const response = respond(attacker)
          stream.write(response instanceof Uint8Array ? response : encodeStream(response, { role: 'listener' }))
          stream.end()
        },
        closed: () => {},
      }
    }
    const transport = await host.bind(ATTACKER, {
      packet: (bytes, from) => {
        if (onMessage === undefined) return
        for (const { message } of decodePacket(bytes).messages) onMessage(message, from, attacker)
      },
      stream: answer,
      sendFailed: () => {},
      failed: () => {},
    })
    const attacker = new Attacker(transport)
    return attacker
  }

  /** Sends one packet to a member. */
  send(messages: readonly PacketMessage[], to: Address): void {
    this.sendBytes(encodePacket(messages), to)
  }

  /** Sends a packet that is already encoded. */
  sendBytes(packet: Uint8Array, to: Address): void {
    this.#transport.send(packet, to)
  }

  /** Sends messages of the Serf layer to a member, in one packet. */
  sendSerf(messages: readonly SerfMessage[], to: Address): void {
    this.send(
      messages.map((message) => ({ type: 'user', payload: encodeSerfMessage(message) })),
      to,
    )
  }

  /** Sends a push/pull with these members. */
  pushPull(members: readonly PushPullMember[], to: Address): void {
    const message = { type: 'push-pull', join: false, members, userState: NO_BYTES } as const
    this.dial(to).write(encodeStream(message, { role: 'dialler', compress: true }))
  }

  /** Opens a connection to a member, and ignores what comes back. */
  dial(to: Address): Stream {
    return this.#transport.dial(to, { data: () => {}, closed: () => {} })
  }

  /** Returns an alive message about a member with the address of the attacker. */
  alive(node: string, fields: Partial<Alive> = {}): Alive {
    const { ip: addr, port } = this.address
    return { type: 'alive', node, incarnation: 1, addr, port, meta: NO_BYTES, vsn: VERSIONS, ...fields }
  }

  /** Returns a push/pull record of an alive member with the address of the attacker. */
  record(name: string, fields: Partial<PushPullMember> = {}): PushPullMember {
    const { ip: addr, port } = this.address
    const state = WireState.alive
    return { name, addr, port, meta: NO_BYTES, incarnation: 1, state, vsn: VERSIONS, ...fields }
  }
}

/** Acks each ping, so that members see an invented member as alive. */
export const ackPings: NonNullable<AttackerOptions['onMessage']> = (message, from, attacker) => {
  if (message.type === 'ping') attacker.send([{ type: 'ack', seqNo: message.seqNo, payload: null }], from)
}

/** Returns the address of a member in a cluster. */
export function addressOf(cluster: Cluster, name: string): Address {
  return new Address(cluster.host(name).machine.ip, PORT)
}
