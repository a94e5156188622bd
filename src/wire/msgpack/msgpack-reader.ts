// Reads MessagePack values. The caller says which type it expects. The reader accepts all encodings of this type that
// Go members send, and most of the other encodings that Go members accept (wire-protocol §1.4). Any other value causes
// a `DecodeError`. Nil is read as the zero value of the expected type. Before memory is allocated for a value, its
// length is compared with the number of remaining bytes.
import { NO_BYTES, textOf } from '../../base/bytes.ts'
import { DecodeError } from '../../base/errors.ts'
import { MAX_ILL_FORMED_VALUES, MAX_SKIPPED_VALUES, MAX_TEXT_BYTES } from '../limits.ts'
import type { Uint64 } from '../types.ts'

const TWO_32 = 0x1_0000_0000
/** For each type byte from 0xc0 to 0xd8, the number of bytes that follow it. -1 if the number is not fixed, or if the
 *  type is unknown. */
const FIXED_BYTES = [0, -1, 0, 0, -1, -1, -1, -1, -1, -1, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17]
/** `shortAscii` decodes ASCII strings up to this length, because it is faster than `TextDecoder` for them. */
const SHORT_TEXT_BYTES = 48

/** The available bytes end before the end of the message. On a TCP connection, the rest may still arrive. */
export class CutShort extends DecodeError {
  /** At least this many bytes are missing. */
  readonly missing: number

  constructor(missing: number) {
    super('truncated message')
    this.missing = missing
  }
}

/** A string is not valid UTF-8, or longer than `MAX_TEXT_BYTES`. If the string is in a list, only the list item with
 *  the string is left out. All other decode errors invalidate the whole message. */
export class IllFormedText extends DecodeError {}

/** Reads values from a byte string, from the offset `at` on. Codecs can read and set `at` directly. */
export class Reader {
  readonly bytes: Uint8Array
  readonly end: number
  at: number
  /** How many more values with ill-formed text can be left out before the message is rejected. */
  illFormedAllowed: number = MAX_ILL_FORMED_VALUES
  /** How many more values can be skipped. */
  #skippable: number = MAX_SKIPPED_VALUES

  constructor(bytes: Uint8Array, at = 0, end: number = bytes.length) {
    this.bytes = bytes
    this.at = at
    this.end = end
  }

  /** Returns the next byte without consuming it. */
  peek(): number {
    if (this.at >= this.end) throw new CutShort(1)
    return this.bytes[this.at] as number
  }

  /** If the next value is nil, consumes it and returns true. */
  takeNil(): boolean {
    if (this.peek() !== 0xc0) return false
    this.at++
    return true
  }

  /** Skips one value of any type. The number of skipped values is limited, because a message can contain millions. */
  skip(): void {
    for (let left = 1; left > 0; left--) {
      if (--this.#skippable < 0) throw new DecodeError('too many values')
      left += this.#skipHead()
    }
  }

  /** Skips a value, or the header of an array or map. Returns the number of values in the array or map, otherwise 0. */
  #skipHead(): number {
    const head = this.peek()
    if ((head & 0xf0) === 0x80 || head === 0xde || head === 0xdf) return 2 * this.mapLength()
    if ((head & 0xf0) === 0x90 || head === 0xdc || head === 0xdd) return this.arrayLength()
    if ((head & 0xe0) === 0xa0 || (head >= 0xc4 && head <= 0xc6) || (head >= 0xd9 && head <= 0xdb)) {
      const length = this.rawLength()
      this.at += length
      return 0
    }
    const bytes = head < 0x80 || head >= 0xe0 ? 0 : FIXED_BYTES[head - 0xc0]
    if (bytes === undefined || bytes < 0) throw unexpected(head, 'a value')
    this.at++
    this.#need(bytes)
    return 0
  }

  /** Reads an integer from 0 to `max`, which must be below 2^53. Floats are rejected, even if they are whole
   *  numbers. */
  uint(max: number): number {
    const head = this.peek()
    if (head < 0x80 && head <= max) {
      this.at++
      return head
    }
    const value = this.int()
    if (typeof value === 'bigint' || value < 0 || value > max) throw new DecodeError(`${value} is not in 0..${max}`)
    return value
  }

  /** Reads an integer from 0 to 2^64 - 1. */
  uint64(): Uint64 {
    const value = this.int()
    if (value < 0) throw new DecodeError(`${value} is negative`)
    return value
  }

  /** Reads an integer from -2^63 to 2^63 - 1. */
  int64(): Uint64 {
    const value = this.int()
    if (typeof value === 'bigint' && value >= 0x8000_0000_0000_0000n)
      throw new DecodeError(`${value} is above 2^63 - 1`)
    return value
  }

  /** Reads an integer of any encoding. Returns a `number` if it is safe, otherwise a `bigint`. */
  int(): Uint64 {
    const head = this.peek()
    const at = ++this.at
    if (head < 0x80) return head
    if (head >= 0xe0) return head - 0x100
    switch (head) {
      case 0xc0:
        return 0
      case 0xcc:
        return this.#need(1)[at] as number
      case 0xcd:
        return this.#uint16(at)
      case 0xce:
        return this.#uint32(at)
      case 0xcf:
        return this.#wide(at, false)
      case 0xd0:
        return ((this.#need(1)[at] as number) << 24) >> 24
      case 0xd1:
        return (this.#uint16(at) << 16) >> 16
      case 0xd2:
        return this.#uint32(at) | 0
      case 0xd3:
        return this.#wide(at, true)
      default:
        throw unexpected(head, 'an integer')
    }
  }

  bool(): boolean {
    const head = this.peek()
    this.at++
    if (head === 0xc3 || head === 1) return true
    if (head === 0xc2 || head === 0 || head === 0xc0) return false
    throw unexpected(head, 'a boolean')
  }

  /** Reads a float of 32 or 64 bits, or an integer. */
  float(): number {
    const head = this.peek()
    if (head !== 0xca && head !== 0xcb) return Number(this.int64())
    const width = head === 0xcb ? 8 : 4
    const at = ++this.at
    const bytes = this.#need(width)
    const view = new DataView(bytes.buffer, bytes.byteOffset + at, width)
    return width === 8 ? view.getFloat64(0) : view.getFloat32(0)
  }

  /** Reads a string.
   *  @throws IllFormedText if it is too long or not valid UTF-8. Invalid bytes are not replaced, because two different
   *  names could then become equal. */
  text(): string {
    if (this.takeNil()) return ''
    const length = this.rawLength()
    const start = this.at
    this.at = start + length
    return readText(this.bytes, start, this.at)
  }

  /** Reads a byte string, a string, or an array of small integers as bytes, and returns a copy. Returns `null` for
   *  nil. */
  bytesOrNull(): Uint8Array | null {
    if (this.takeNil()) return null
    const head = this.peek()
    if ((head & 0xf0) === 0x90 || head === 0xdc || head === 0xdd) return this.#bytesFromArray()
    const length = this.rawLength()
    const start = this.at
    this.at = start + length
    return copyRange(this.bytes, start, this.at)
  }

  /** As `bytesOrNull`, but returns `NO_BYTES` for nil. */
  byteString(): Uint8Array {
    return this.bytesOrNull() ?? NO_BYTES
  }

  /** Returns a copy of the next `length` bytes, which have no header. */
  take(length: number): Uint8Array {
    const start = this.at
    return copyRange(this.#need(length), start, this.at)
  }

  /** Reads the header of a string or byte string, and returns its length.
   *  @throws DecodeError if fewer bytes than this length follow */
  rawLength(): number {
    const head = this.peek()
    this.at++
    let length: number
    if ((head & 0xe0) === 0xa0) length = head & 0x1f
    else if (head === 0xd9 || head === 0xc4) length = this.#number(1)
    else if (head === 0xda || head === 0xc5) length = this.#number(2)
    else if (head === 0xdb || head === 0xc6) length = this.#number(4)
    else throw unexpected(head, 'a string')
    this.#expect(length)
    return length
  }

  /** Reads the header of an array, and returns the number of items. */
  arrayLength(): number {
    const head = this.peek()
    this.at++
    let length: number
    if ((head & 0xf0) === 0x90) length = head & 0x0f
    else if (head === 0xdc) length = this.#number(2)
    else if (head === 0xdd) length = this.#number(4)
    else throw unexpected(head, 'an array')
    this.#expect(length)
    return length
  }

  /** Reads the header of a map, and returns the number of entries. */
  mapLength(): number {
    const head = this.peek()
    this.at++
    let length: number
    if ((head & 0xf0) === 0x80) length = head & 0x0f
    else if (head === 0xde) length = this.#number(2)
    else if (head === 0xdf) length = this.#number(4)
    else throw unexpected(head, 'a map')
    this.#expect(2 * length)
    return length
  }

  #bytesFromArray(): Uint8Array {
    const length = this.arrayLength()
    if (length > MAX_TEXT_BYTES)
      throw new DecodeError(`byte array of ${length} numbers, the limit is ${MAX_TEXT_BYTES}`)
    const bytes = new Uint8Array(length)
    for (let index = 0; index < bytes.length; index++) bytes[index] = this.uint(0xff)
    return bytes
  }

  /** Reads an unsigned integer of 1, 2 or 4 bytes. */
  #number(width: 1 | 2 | 4): number {
    const at = this.at
    if (width === 1) return this.#need(1)[at] as number
    return width === 2 ? this.#uint16(at) : this.#uint32(at)
  }

  #uint16(at: number): number {
    const bytes = this.#need(2)
    return ((bytes[at] as number) << 8) | (bytes[at + 1] as number)
  }

  #uint32(at: number): number {
    return bigEndian32(this.#need(4), at)
  }

  #wide(at: number, signed: boolean): Uint64 {
    const bytes = this.#need(8)
    const high = bigEndian32(bytes, at)
    const low = bigEndian32(bytes, at + 4)
    if (high < 0x20_0000) return high * TWO_32 + low
    const wide = (BigInt(high) << 32n) | BigInt(low)
    if (!signed) return wide
    const value = BigInt.asIntN(64, wide)
    return value >= -9007199254740991n && value <= 9007199254740991n ? Number(value) : value
  }

  #expect(count: number): void {
    if (count > this.end - this.at) throw new CutShort(count - (this.end - this.at))
  }

  /** Consumes `count` bytes. Returns the whole array `bytes`, from which the caller then reads at the old offset. */
  #need(count: number): Uint8Array {
    this.#expect(count)
    this.at += count
    return this.bytes
  }
}

function bigEndian32(bytes: Uint8Array, at: number): number {
  const low = ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)
  return (bytes[at] as number) * 0x100_0000 + low
}

function unexpected(head: number, expected: string): DecodeError {
  return new DecodeError(`expected ${expected}, found 0x${head.toString(16)}`)
}

/** Copies a range of bytes. For the usual short ranges, a loop is faster than `set`. */
function copyRange(bytes: Uint8Array, start: number, end: number): Uint8Array {
  const length = end - start
  const copy = new Uint8Array(length)
  if (length > 64) copy.set(bytes.subarray(start, end))
  else for (let index = 0; index < length; index++) copy[index] = bytes[start + index] as number
  return copy
}

function readText(bytes: Uint8Array, start: number, end: number): string {
  let anyBits = 0
  if (end - start <= SHORT_TEXT_BYTES) {
    for (let at = start; at < end; at++) anyBits |= bytes[at] as number
    if (anyBits < 0x80) return shortAscii(bytes, start, end)
  }
  if (end - start > MAX_TEXT_BYTES)
    throw new IllFormedText(`a string of ${end - start} bytes, the limit is ${MAX_TEXT_BYTES}`)
  const text = textOf(bytes.subarray(start, end))
  if (text === undefined) throw new IllFormedText("a string isn't valid UTF-8")
  return text
}

/** For each text length up to `SHORT_TEXT_BYTES`, an array that `shortAscii` reuses. */
const codes = Array.from({ length: SHORT_TEXT_BYTES + 1 }, (_, length) => new Array<number>(length).fill(0))

/** Creates a string from ASCII bytes with one call. If the string were concatenated, V8 would keep its parts in
 *  memory. */
function shortAscii(bytes: Uint8Array, start: number, end: number): string {
  const all = codes[end - start] as number[]
  for (let at = start; at < end; at++) all[at - start] = bytes[at] as number
  return String.fromCharCode.apply(null, all)
}
