// The content of a keyring file: a JSON array of base64 keys, the first of which is primary (serf-behaviour §33).
// Serf's agent reads and writes the same format. Error messages never contain a key.
import { utf8 } from '../../base/bytes.ts'
import { DecodeError, OptionsError } from '../../base/errors.ts'
import { formatKey, Keyring, parseKey } from '../../wire/layers/keyring.ts'

/** A larger keyring file is rejected. The limit is enough for two thousand keys of the maximum length. */
export const MAX_KEYRING_FILE_BYTES = 102_400

/** @throws DecodeError if the file is anything but a list of at least one valid key */
export function parseKeyringFile(bytes: Uint8Array): Keyring {
  const keys = parseList(bytes)
  if (keys.length === 0) throw new DecodeError('it contains no keys')

  try {
    return new Keyring(keys.map((key, index) => parseKey(key, `entry ${index}`)))
  } catch (error) {
    if (error instanceof OptionsError) throw new DecodeError(error.message)
    throw error
  }
}

export function formatKeyringFile(keys: readonly Uint8Array[]): Uint8Array {
  return utf8(JSON.stringify(keys.map(formatKey), null, 2))
}

function parseList(bytes: Uint8Array): readonly string[] {
  let list: unknown
  try {
    list = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch {
    // We drop the JSON parser's error, because it quotes the file, which can contain secret keys.
    const form = 'It must hold only a list like ["key", "key"], without comments or a trailing comma'
    throw new DecodeError(`it isn't valid JSON. ${form}. Save it as UTF-8, not UTF-16`)
  }

  if (!Array.isArray(list) || list.some((key) => typeof key !== 'string')) {
    throw new DecodeError("it isn't an array of base64 keys")
  }
  return list
}
