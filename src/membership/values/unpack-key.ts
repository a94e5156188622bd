// Reads an object's key from MessagePack. Rows and messages repeat their keys, so we remember short ones. That saves
// creating a string, and V8 adds a property much faster if it has seen that very string before.
import { DecodeError } from '../../base/errors.ts'
import type { Reader } from '../../wire/msgpack/msgpack.ts'

interface Key {
  readonly text: string
  /**
   * False for an inherited key such as `__proto__`, because assigning it would call its setter, or throw if
   * `Object.prototype` is frozen. Also false for a possible array index, which can make V8 reserve a lot of memory.
   */
  readonly isAssignable: boolean
}

const MAX_REMEMBERED_BYTES = 32
const SLOTS = 1024

/** ASCII keys by the hash of their bytes. A key replaces any other that has the same slot. */
const rememberedKeys = new Array<Key | undefined>(SLOTS).fill(undefined)

/** @throws DecodeError unless the next value is a string or an integer */
export function readKey(reader: Reader): Key {
  const kind = reader.kind()
  if (kind === 'integer') return keyOf(String(reader.int()))
  if (kind !== 'string') throw new DecodeError('a map key is neither a string nor an integer')

  const length = reader.rawLength()
  if (length > MAX_REMEMBERED_BYTES) return keyOf(reader.takeText(length))

  const slot = slotOf(reader, length)
  const remembered = rememberedKeys[slot]
  if (remembered?.text.length === length && reader.takeAscii(remembered.text)) return remembered

  const key = keyOf(reader.takeText(length))
  const isAscii = key.text.length === length
  if (isAscii) rememberedKeys[slot] = key
  return key
}

function keyOf(text: string): Key {
  return { text, isAssignable: !(text in Object.prototype) && !/^\d/.test(text) }
}

function slotOf({ bytes, at }: Reader, length: number): number {
  let hash = length
  for (let index = at; index < at + length; index++) hash = (hash * 31 + (bytes[index] as number)) & (SLOTS - 1)
  return hash
}
