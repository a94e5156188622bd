// Support for the tests of `src/wire`: reads the golden vectors, whose format test/vectors/README.md describes, and
// converts their values to our message types. Also a cipher, so that the tests do not depend on `src/node`.
import assert from 'node:assert/strict'
import { createCipheriv, createDecipheriv } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { NO_BYTES, utf8 } from '../../../src/base/bytes.ts'
import type { Cipher } from '../../../src/wire/layers/encrypt.ts'
import { Keyring } from '../../../src/wire/layers/keyring.ts'
import type { QueryFilter } from '../../../src/wire/messages/query-filter.ts'
import { type Codec, NO_ENTRIES, NO_ITEMS, struct } from '../../../src/wire/msgpack/msgpack.ts'
import type { WireSecurity } from '../../../src/wire/packet.ts'
import type {
  PacketMessage,
  PushPullMember,
  SerfEventSlot,
  SerfMessage,
  Uint64,
  WireError,
} from '../../../src/wire/types.ts'

/** A value of a vector, after conversion of its `$` forms. Integers above 2^53 are bigints. */
export type Stated = null | boolean | number | bigint | string | Uint8Array | Stated[] | { [key: string]: Stated }
export type Fields = { [key: string]: Stated }

export interface Vector {
  readonly name: string
  readonly description: string
  readonly layer: string
  readonly encode: 'exact' | 'semantic' | 'none'
  readonly hex: string
  readonly bytes: Uint8Array
  readonly decoded: Stated
  readonly params: Fields
  readonly expect: Fields
  readonly verdict?: 'accept' | 'reject' | 'partial' | 'ignore' | 'either'
  /** Fields that only some files have. */
  readonly goType?: string
  readonly hexPrefix?: string
}

/** Returns all vectors of a file. */
export function vectorsOf(file: string): Vector[] {
  const url = new URL(`../../vectors/${file}.json`, import.meta.url)
  const { vectors } = JSON.parse(readFileSync(url, 'utf8')) as { vectors: Record<string, unknown>[] }
  return vectors.map((vector) => ({
    ...(vector as unknown as Vector),
    bytes: fromHex((vector.hex as string | undefined) ?? ''),
    decoded: stated(vector.decoded ?? null),
    params: (stated(vector.params ?? {}) ?? {}) as Fields,
    expect: (stated(vector.expect ?? {}) ?? {}) as Fields,
  }))
}

export function fromHex(hex: string): Uint8Array {
  return Uint8Array.from(Buffer.from(hex, 'hex'))
}

export function toHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

function stated(value: unknown): Stated {
  if (Array.isArray(value)) return value.map(stated)
  if (typeof value !== 'object' || value === null) return value as Stated
  const object = value as Record<string, unknown>
  if ('$hex' in object) return fromHex(object.$hex as string)
  if ('$u64' in object || '$i64' in object) return BigInt((object.$u64 ?? object.$i64) as string)
  if ('$f64' in object) return Buffer.from(object.$f64 as string, 'hex').readDoubleBE()
  return Object.fromEntries(Object.entries(object).map(([key, inner]) => [key, stated(inner)]))
}

/** Counts the cases of a test. The test compares all counts, so that no case is skipped silently. */
export class Tally {
  readonly counts: Record<string, number> = {}

  add(kind: string): void {
    this.counts[kind] = (this.counts[kind] ?? 0) + 1
  }
}

/** AES-GCM of `node:crypto`. */
export const testCipher: Cipher = {
  seal(key, nonce, plain, additional) {
    const cipher = createCipheriv(algorithm(key), key, nonce).setAAD(additional)
    return [cipher.update(Buffer.concat(plain)), cipher.final(), cipher.getAuthTag()]
  },
  open(key, nonce, sealed, additional) {
    const decipher = createDecipheriv(algorithm(key), key, nonce).setAAD(additional)
    decipher.setAuthTag(sealed.subarray(sealed.length - 16))
    try {
      return new Uint8Array(Buffer.concat([decipher.update(sealed.subarray(0, -16)), decipher.final()]))
    } catch {
      return undefined
    }
  },
}

function algorithm(key: Uint8Array): 'aes-128-gcm' {
  return `aes-${key.length * 8}-gcm` as 'aes-128-gcm'
}

/** Returns the configuration in `params`: the label, and `keyring` or a single `key`. */
export function securityOf(params: Fields): WireSecurity {
  const keys = (params.keyring ?? (params.key === undefined ? [] : [params.key])) as Uint8Array[]
  return {
    label: typeof params.label === 'string' ? utf8(params.label) : NO_BYTES,
    keyring: keys.length === 0 ? undefined : new Keyring(keys),
    cipher: testCipher,
  }
}

/** A packet or connection without label and encryption. */
export const PLAIN: WireSecurity = { label: NO_BYTES, keyring: undefined, cipher: testCipher }

const newKey = { ...PLAIN, keyring: new Keyring([new Uint8Array(32).fill(9)]) }
/**
 * The stages in which a running cluster enables encryption. After each stage, all members are restarted one by one, so
 * members of consecutive stages must understand each other.
 */
export const STAGES: Readonly<Record<'without' | 'key' | 'security' | 'strict', WireSecurity>> = {
  without: PLAIN,
  key: { ...newKey, verifyIncoming: false, verifyOutgoing: false },
  security: { ...newKey, verifyIncoming: false },
  strict: newKey,
}

/** Checks which stages understand each other: only the last one rejects unencrypted messages. */
export function checkStages(understands: (to: WireSecurity, from: WireSecurity) => boolean): void {
  const understood = Object.entries(STAGES).map(([name, to]) => {
    const from = Object.entries(STAGES).filter(([, security]) => understands(to, security))
    return [name, from.map(([other]) => other).join(' ')]
  })
  assert.deepEqual(Object.fromEntries(understood), {
    without: 'without key',
    key: 'without key security strict',
    security: 'without key security strict',
    strict: 'security strict',
  })
}

/** A struct whose fields have the same names here as in Go. */
export function goStruct(fields: Record<string, unknown>): Codec<Fields> {
  return struct(
    Object.fromEntries(Object.entries(fields).map(([name, codec]) => [name, [name, codec as Codec<Stated>]])),
  )
}

/** Returns the query filter of a vector. */
export function filterOf(from: Fields): QueryFilter {
  return from.type === 'node'
    ? { type: 'nodes', nodes: from.nodes as string[] }
    : { type: 'tag', tag: from.Tag as string, pattern: from.Expr as string }
}

const bytes = (value: Stated | undefined): Uint8Array => (value as Uint8Array | null) ?? NO_BYTES
const list = <Item>(value: Stated | undefined): readonly Item[] => (value as Item[] | null) ?? NO_ITEMS
const map = <Value>(value: Stated | undefined): ReadonlyMap<string, Value> =>
  value === null || value === undefined ? NO_ENTRIES : new Map(Object.entries(value) as unknown as [string, Value][])

/** Returns the memberlist message of a vector. */
export function swimMessageOf(from: Fields): PacketMessage | WireError {
  const source = {
    sourceAddr: (from.SourceAddr ?? null) as Uint8Array | null,
    sourcePort: (from.SourcePort ?? 0) as number,
    sourceNode: (from.SourceNode ?? '') as string,
  }
  const seqNo = from.SeqNo as number
  const node = from.Node as string
  switch (from.type) {
    case 'ping':
      return { type: 'ping', seqNo, node, ...source }
    case 'indirectPing': {
      const target = from.Target as Uint8Array
      return {
        type: 'indirect-ping',
        seqNo,
        target,
        port: from.Port as number,
        node,
        nack: from.Nack === true,
        ...source,
      }
    }
    case 'ackResp':
      return { type: 'ack', seqNo, payload: from.Payload as Uint8Array | null }
    case 'nackResp':
      return { type: 'nack', seqNo }
    case 'errResp':
      return { type: 'error', error: from.Error as string }
    case 'suspect':
    case 'dead':
      return { type: from.type, incarnation: from.Incarnation as number, node, from: from.From as string }
    case 'alive':
      return {
        type: 'alive',
        incarnation: from.Incarnation as number,
        node,
        addr: bytes(from.Addr),
        port: from.Port as number,
        meta: bytes(from.Meta),
        vsn: bytes(from.Vsn),
      }
    case 'user':
      return { type: 'user', payload: bytes(from.data) }
    default:
      return assert.fail(`no message of ours: ${String(from.type)}`)
  }
}

/** Returns the push/pull member of a vector. */
export function memberOf(from: Fields): PushPullMember {
  return {
    name: from.Name as string,
    addr: bytes(from.Addr),
    port: from.Port as number,
    meta: bytes(from.Meta),
    incarnation: from.Incarnation as number,
    state: from.State as number,
    vsn: bytes(from.Vsn),
  }
}

/** Returns the Serf message of a vector. */
export function serfMessageOf(from: Fields): SerfMessage {
  const lamportTime = from.LTime as Uint64
  const node = from.Node as string
  const name = from.Name as string
  const payload = bytes(from.Payload)
  switch (from.type) {
    case 'leave':
      return { type: 'leave', lamportTime, node, prune: from.Prune === true }
    case 'join':
      return { type: 'join', lamportTime, node }
    case 'userEvent':
      return { type: 'user-event', lamportTime, name, payload, coalesce: from.CC === true, source: 0, isPreview: false }
    case 'pushPull': {
      const events = from.Events as (Fields | null)[] | null
      return {
        type: 'push-pull',
        lamportTime,
        statusLamportTimes: map(from.StatusLTimes),
        leftMembers: list(from.LeftMembers),
        eventLamportTime: from.EventLTime as Uint64,
        events: events === null ? NO_ITEMS : events.map(slotOf),
        queryLamportTime: from.QueryLTime as Uint64,
        isSearching: false,
        hasAges: false,
        senders: NO_BYTES,
      }
    }
    case 'query':
      return {
        type: 'query',
        lamportTime,
        id: from.ID as number,
        addr: bytes(from.Addr),
        port: from.Port as number,
        sourceNode: from.SourceNode as string,
        filters: list(from.Filters),
        flags: from.Flags as number,
        relayFactor: from.RelayFactor as number,
        timeoutNs: from.Timeout as Uint64,
        name,
        payload,
      }
    case 'queryResponse':
      return {
        type: 'query-response',
        lamportTime,
        id: from.ID as number,
        from: from.From as string,
        flags: from.Flags as number,
        payload,
      }
    case 'conflictResponse':
      return { type: 'conflict-response', member: 'value' in from ? null : serfMemberOf(from) }
    case 'keyRequest':
      return { type: 'key-request', key: bytes(from.Key) }
    case 'nodeKeyResponse':
      return {
        type: 'key-response',
        result: from.Result === true,
        message: from.Message as string,
        keys: list(from.Keys),
        primaryKey: from.PrimaryKey as string,
      }
    case 'relay': {
      const to = from.DestAddr as Fields
      return {
        type: 'relay',
        destAddr: bytes(to.IP),
        destPort: to.Port as number,
        destZone: to.Zone as string,
        destName: from.DestName as string,
        message: bytes(from.inner),
      }
    }
    default:
      return assert.fail(`no Serf message of ours: ${String(from.type)}`)
  }
}

function slotOf(slot: Fields | null): SerfEventSlot {
  if (slot === null) return { lamportTime: 0, events: NO_ITEMS }
  const events = list<Fields>(slot.Events)
  return {
    lamportTime: slot.LTime as Uint64,
    events: events.map((event) => ({ name: event.Name as string, payload: bytes(event.Payload), ageMs: 0 })),
  }
}

function serfMemberOf(from: Fields): NonNullable<(SerfMessage & { type: 'conflict-response' })['member']> {
  return {
    name: from.Name as string,
    addr: bytes(from.Addr),
    port: from.Port as number,
    tags: map(from.Tags),
    status: from.Status as number,
    min: from.ProtocolMin as number,
    max: from.ProtocolMax as number,
    current: from.ProtocolCur as number,
    delegateMin: from.DelegateMin as number,
    delegateMax: from.DelegateMax as number,
    delegateCurrent: from.DelegateCur as number,
  }
}
