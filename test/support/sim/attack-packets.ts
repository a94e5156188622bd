// The packets with which an attacker can cause the most work, for a test and for bench/packets.ts. Each is full:
// it has as many messages as a member reads. Compressed, most of them take a few kilobytes.
import { NO_BYTES, utf8 } from '../../../src/base/bytes.ts'
import { encodeCompound, PART_OVERHEAD_BYTES } from '../../../src/wire/layers/compound.ts'
import { wrapIfSmaller } from '../../../src/wire/layers/compress.ts'
import { MAX_DECOMPRESSED_PACKET_BYTES, MAX_PACKET_PARTS } from '../../../src/wire/limits.ts'
import { encodeQueryFilter } from '../../../src/wire/messages/query-filter.ts'
import {
  Address,
  type Alive,
  encodeSerfMessage,
  encodeSwimMessage,
  encodeTags,
  type PacketMessage,
  type SerfMessage,
  type SerfQuery,
  SerfType,
  SwimType,
} from '../wire.ts'

export const PORT = 7946
export const VERSIONS: Uint8Array = Uint8Array.of(1, 5, 2, 2, 5, 5)
/** Messages of each compound in the compound that is the packet. Compounds count towards `MAX_PACKET_PARTS` too. */
const INNER_PARTS = 254

/** The address from which the packets come. */
export const ATTACKER: Address = new Address(Uint8Array.of(10, 66, 0, 1), PORT)
/** The address of the attacked member. Its name is `local`. */
export const TARGET: Address = new Address(Uint8Array.of(10, 1, 1, 1), PORT)

/** Returns the alive message of the other member with this number. */
export function aliveOf(index: number, fields: Partial<Alive> = {}): Alive {
  const addr = addressOf(index).ip
  const meta = encodeTags({ role: 'log', index: `${index}` })
  return { type: 'alive', node: nameOf(index), addr, port: PORT, meta, vsn: VERSIONS, incarnation: 1, ...fields }
}

export const nameOf = (index: number): string => `node-${index}`
export const addressOf = (index: number): Address => new Address(Uint8Array.of(10, 200, index >> 8, index & 0xff), PORT)

/**
 * Returns functions that create a packet, by a description of its messages.
 * @param members the number of other members in the list of the attacked member
 */
export function hostilePackets(members: number): Readonly<Record<string, () => Uint8Array>> {
  // Numbers that were not used before, and the Lamport time of the messages in one packet.
  let last = 1_000_000
  let lamportTime = 100
  const next = (): number => ++last
  const anyName = (): string => nameOf(next() % members)
  const serf = (message: SerfMessage): PacketMessage => ({ type: 'user', payload: encodeSerfMessage(message) })
  const member = { addr: addressOf(1).ip, sourceNode: nameOf(1) }
  const source = { sourceAddr: member.addr, sourcePort: PORT, sourceNode: member.sourceNode }

  const query = (fields: Partial<SerfQuery> = {}): PacketMessage =>
    serf({
      type: 'query',
      lamportTime,
      id: next(),
      addr: ATTACKER.ip,
      port: PORT,
      sourceNode: 'x',
      filters: [],
      flags: 1,
      relayFactor: 0,
      timeoutNs: 1e9,
      name: 'x',
      payload: NO_BYTES,
      ...fields,
    })
  const conflictQuery = (fields: Partial<SerfQuery>): PacketMessage =>
    query({ flags: 0, name: '_serf_conflict', payload: utf8(anyName()), ...fields })
  const tagFilter = (pattern: string): Uint8Array => encodeQueryFilter({ type: 'tag', tag: 'role', pattern })
  const response = (from: string): SerfMessage => ({
    type: 'query-response',
    lamportTime,
    id: 1,
    from,
    flags: 0,
    payload: NO_BYTES,
  })
  const relay = ({ ip, port }: Address, message = encodeSerfMessage(response('x'))): PacketMessage =>
    serf({ type: 'relay', destAddr: ip, destPort: port, destZone: '', destName: '', message })
  const userEvent = (name: string): PacketMessage =>
    serf({ type: 'user-event', lamportTime, name, payload: NO_BYTES, coalesce: true, source: 0, isPreview: false })
  const leaveIntent = (node: string, prune = false): PacketMessage => serf({ type: 'leave', lamportTime, node, prune })
  const leaveMessage = (node: string): PacketMessage => ({ type: 'dead', node, from: node, incarnation: last })

  const messages: Record<string, () => PacketMessage | Uint8Array> = {
    queries: () => query(),
    'queries without a name': () => query({ sourceNode: '' }),
    'queries from a member': () => query(member),
    'queries from a false address of a member': () => query({ sourceNode: nameOf(1) }),
    'queries with relays': () => query({ ...member, relayFactor: 16 }),
    'queries with relays to an unknown address': () => query({ relayFactor: 16 }),
    'queries with 64 filters': () => query({ filters: new Array(64).fill(tagFilter('l')) }),
    'queries with invalid filters': () => query({ filters: [Uint8Array.of(9)] }),
    'queries with new patterns': () => query({ filters: [tagFilter(`${next()}|l`)] }),
    'queries with large patterns': () => query({ filters: [tagFilter(`${next()}|(.{1,99}){5}y`)] }),
    'queries with long patterns': () => query({ filters: [tagFilter('(?P<'.repeat(255))] }),
    'conflict queries': () => conflictQuery({}),
    'conflict queries from a member': () => conflictQuery(member),
    'key queries': () => query({ ...member, flags: 0, name: '_serf_list-keys' }),
    'unknown internal queries': () => query({ name: '_serf_x' }),
    'query responses': () => serf(response(`x${next()}`)),
    'relays to members': () => relay(addressOf(next() % members)),
    'relays to an unknown address': () => relay(ATTACKER),
    'relays to the target': () => relay(TARGET),
    'malformed relays to the target': () => relay(TARGET, Uint8Array.of(SerfType['query-response'], 1)),
    'alive, new members': () => ({ ...aliveOf(0), addr: ATTACKER.ip, node: `x${next()}` }),
    'alive, stale': () => aliveOf(next() % members),
    'alive, new tags': () => aliveOf(next() % members, { meta: encodeTags({ a: `${last}` }), incarnation: last }),
    'alive, new address': () => aliveOf(next() % members, { addr: ATTACKER.ip, incarnation: last }),
    'alive, the target': () => aliveOf(0, { node: 'local', incarnation: next() }),
    suspect: () => ({ type: 'suspect', node: anyName(), from: nameOf(0), incarnation: last }),
    'suspect, one member': () => ({ type: 'suspect', node: nameOf(1), from: anyName(), incarnation: last }),
    'suspect, the target': () => ({ type: 'suspect', node: 'local', from: nameOf(1), incarnation: next() }),
    dead: () => ({ type: 'dead', node: anyName(), from: nameOf(0), incarnation: last }),
    'leave messages': () => leaveMessage(anyName()),
    'leave intents': () => leaveIntent(anyName()),
    'leave intents of unknown members': () => leaveIntent(`x${next()}`),
    'leave intents with prune': () => leaveIntent(anyName(), true),
    'leave messages and intents with prune': () =>
      next() % 2 === 0 ? leaveMessage(nameOf(last % members)) : leaveIntent(nameOf((last - 1) % members), true),
    'join intents': () => serf({ type: 'join', lamportTime, node: anyName() }),
    'join intents of unknown members': () => serf({ type: 'join', lamportTime, node: `x${next()}` }),
    'user events': () => userEvent(`${next()}`),
    'equal user events': () => userEvent('x'),
    pings: () => ({ type: 'ping', seqNo: next(), node: '', ...source }),
    'indirect pings': () => ({
      type: 'indirect-ping',
      seqNo: next(),
      target: member.addr,
      port: PORT,
      node: 'x',
      nack: true,
      ...source,
    }),
    acks: () => ({ type: 'ack', seqNo: next(), payload: null }),
    'acks with the number 0': () => ({ type: 'ack', seqNo: 0, payload: null }),
    nacks: () => ({ type: 'nack', seqNo: next() }),
    'empty compounds': () => Uint8Array.of(SwimType.compound, 0),
    'malformed messages': () => Uint8Array.of(SwimType.alive, 0xc1),
    'malformed Serf messages': () => ({ type: 'user', payload: Uint8Array.of(SerfType.query, 0xc1) }),
  }
  const all = Object.values(messages)
  messages['all of these'] = () => (all[next() % all.length] as (typeof all)[number])()
  const packets = Object.entries(messages).map(([kind, message]) => {
    const create = (): Uint8Array => {
      lamportTime++
      return packetOf(message)
    }
    return [kind, create]
  })
  return Object.fromEntries(packets)
}

/** Returns a packet with as many messages as a member reads. */
function packetOf(next: () => PacketMessage | Uint8Array): Uint8Array {
  const inner: Uint8Array[][] = []
  let [bytes, parts] = [0, 0]
  for (;;) {
    const message = next()
    const part = message instanceof Uint8Array ? message : encodeSwimMessage(message)
    if (parts % INNER_PARTS === 0) {
      inner.push([])
      bytes += 2 * PART_OVERHEAD_BYTES
    }
    bytes += part.length + PART_OVERHEAD_BYTES
    parts++
    if (bytes >= MAX_DECOMPRESSED_PACKET_BYTES - 2 || parts + inner.length > MAX_PACKET_PARTS) break
    inner.at(-1)?.push(part)
  }
  return wrapIfSmaller(encodeCompound(inner.filter(({ length }) => length > 0).map(encodeCompound)))
}
