// Encodes and decodes packets and streams for tests. Keys and labels are text, as in the options of `Membership`.
import { concat, utf8 } from '../../src/base/bytes.ts'
import { nodeCipher } from '../../src/node/cipher.ts'
import { fillWithEntropy } from '../../src/node/entropy.ts'
import { wrapCompressed } from '../../src/wire/layers/compress.ts'
import { Keyring, parseKey } from '../../src/wire/layers/keyring.ts'
import { encodePushPull, encodeStreamUser, encodeSwimMessage } from '../../src/wire/messages/swim-messages.ts'
import {
  type DecodedPacket,
  decodePacket as decode,
  encodePacket as encode,
  type WireSecurity,
} from '../../src/wire/packet.ts'
import { encodeStream as encodeWhole, StreamReader, type StreamRole } from '../../src/wire/stream.ts'
import type { PacketMessage, StreamMessage } from '../../src/wire/types.ts'

export * from '../../src/wire/address.ts'
export * from '../../src/wire/messages/coordinate.ts'
export * from '../../src/wire/messages/serf-messages.ts'
export { encodeSwimMessage } from '../../src/wire/messages/swim-messages.ts'
export * from '../../src/wire/messages/tags.ts'
export * from '../../src/wire/types.ts'

/** The settings that all members of a cluster share. */
export interface WireOptions {
  /** The first key encrypts, all of them decrypt. Default: no encryption. */
  readonly keyring?: readonly (string | Uint8Array)[]
  readonly label?: string
  /** Default false. */
  readonly compress?: boolean
}

/** `dialler` has opened the connection, `listener` has accepted it. */
export interface StreamSide {
  readonly role: StreamRole
}

/** @throws DecodeError, DecryptError */
export function decodePacket(bytes: Uint8Array, options: WireOptions = {}): DecodedPacket {
  return decode(bytes, securityOf(options))
}

/** @param messages objects, or encoded bytes beginning with the type byte */
export function encodePacket(messages: readonly (PacketMessage | Uint8Array)[], options: WireOptions = {}): Uint8Array {
  const parts = messages.map((message) => (message instanceof Uint8Array ? message : encodeSwimMessage(message)))
  return encode(parts, { ...encodingOf(options), compress: options.compress ?? false, crc: false })
}

export function streamReader(options: WireOptions & StreamSide): StreamReader {
  return new StreamReader({ security: securityOf(options), role: options.role })
}

export function encodeStream(message: StreamMessage, options: WireOptions & StreamSide): Uint8Array {
  const body = streamBytes(message)
  return encodeWhole(options.compress ? wrapCompressed(body) : body, { ...encodingOf(options), role: options.role })
}

function streamBytes(message: StreamMessage): Uint8Array {
  if (message.type === 'push-pull') return encodePushPull(message)
  return message.type === 'user' ? concat(encodeStreamUser(message)) : encodeSwimMessage(message)
}

function securityOf({ keyring, label = '' }: WireOptions): WireSecurity {
  const keys = keyring && new Keyring(keyring.map((key, at) => parseKey(key, `keyring[${at}]`)))
  return { label: utf8(label), keyring: keys, cipher: nodeCipher }
}

function encodingOf(options: WireOptions): { security: WireSecurity; nonce: Uint8Array } {
  const nonce = new Uint8Array(12)
  fillWithEntropy(nonce)
  return { security: securityOf(options), nonce }
}
