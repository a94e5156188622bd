// The compound message, which carries several messages, its parts, in one packet.
//    07 | count | length of each message, two bytes | messages
// Source: wire-protocol §3.6.
import { assert } from '../../base/assert.ts'
import { DecodeError } from '../../base/errors.ts'
import { MAX_COMPOUND_COUNT, MAX_COMPOUND_PART_BYTES } from '../limits.ts'
import { SwimType } from '../types.ts'

/** The bytes that a compound adds once: its type byte and the number of parts. */
export const COMPOUND_OVERHEAD_BYTES = 2
/** The bytes that a compound adds for each part: the part's length. */
export const PART_OVERHEAD_BYTES = 2

/** @param parts at most 255 encoded messages of at most 65,535 bytes each */
export function encodeCompound(parts: readonly Uint8Array[]): Uint8Array {
  assert(parts.length <= MAX_COMPOUND_COUNT, 'a compound counts its messages in one byte')

  const headerLength = COMPOUND_OVERHEAD_BYTES + PART_OVERHEAD_BYTES * parts.length
  let length = headerLength
  for (const part of parts) length += part.length
  const all = new Uint8Array(length)
  all[0] = SwimType.compound
  all[1] = parts.length

  // Each part's length goes into the header, big-endian, and the part itself goes to the offset `at`.
  let at = headerLength
  for (let index = 0; index < parts.length; index++) {
    const part = parts[index] as Uint8Array
    assert(part.length <= MAX_COMPOUND_PART_BYTES, 'a compound gives the length of a message in two bytes')
    all[2 + 2 * index] = part.length >> 8
    all[3 + 2 * index] = part.length & 0xff
    all.set(part, at)
    at += part.length
  }
  return all
}

interface DecodedCompound {
  /** The parts that arrived in full. They share memory with the compound, and can be empty. */
  readonly parts: readonly Uint8Array[]
  /** The number of parts according to the header. That's more than `parts.length` if the compound was cut short. */
  readonly count: number
}

/**
 * Splits a compound message, which begins with its type byte. Bytes after the last part are ignored.
 * @throws DecodeError if the list of lengths is cut short
 */
export function decodeCompound(bytes: Uint8Array): DecodedCompound {
  const count = bytes[1]
  if (count === undefined) throw new DecodeError('compound without a message count')
  let at = COMPOUND_OVERHEAD_BYTES + PART_OVERHEAD_BYTES * count
  if (at > bytes.length) throw new DecodeError(`compound of ${count} messages is truncated after ${bytes.length} bytes`)

  const parts: Uint8Array[] = []
  for (let index = 0; index < count; index++) {
    const length = ((bytes[2 + 2 * index] as number) << 8) | (bytes[3 + 2 * index] as number)
    if (at + length > bytes.length) break
    parts.push(bytes.subarray(at, at + length))
    at += length
  }
  return { parts, count }
}
