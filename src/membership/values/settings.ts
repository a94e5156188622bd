// Reads values in the forms that environment variables, `.env` files and templates give them. Each kind of value has
// one rule, which the options, the methods and the command share (docs/reference/options.md):
//
//   any setting   whitespace around it is dropped, and a blank one is unset
//   a path        the same, but whitespace around it is refused, because it may be part of the file's name
//   a list        an array, or a string with commas or line breaks. A list of only blanks is blank
//
// tags.ts has the rule for tags, `wholeNumber` in base/check.ts the one for numbers, and `parseKey` in
// wire/layers/keyring.ts the one for a single key.
import { utf8 } from '../../base/bytes.ts'
import type { Rule } from '../../base/check.ts'
import { OptionsError } from '../../base/errors.ts'
import { containsSecretKey, isInQuotes } from '../../base/text.ts'
import { Keyring, MAX_KEYS, parseKey } from '../../wire/layers/keyring.ts'
import { MAX_LABEL_BYTES } from '../../wire/limits.ts'

/** Like `optional`, but `rule` gets a string without the whitespace around it, and a blank string counts as omitted. */
export function setting<Value, Fallback extends Value | undefined = undefined>(
  rule: Rule<Value>,
  fallback?: Fallback,
): Rule<Value | Fallback> {
  return (given, option) => {
    const value = trimmed(given)
    return value === undefined ? (fallback as Fallback) : rule(value, option)
  }
}

/** Drops the whitespace around a string, and returns `undefined` for a blank one. Other values are unchanged. */
export function trimmed(value: unknown): unknown {
  return typeof value === 'string' ? value.trim() || undefined : value
}

/**
 * Some readers of `.env` files drop the quotes around a value, but `docker run --env-file` keeps them. Members would
 * then disagree about a name, a label or a role. With two roles, they'd run every job twice, without a warning.
 */
export function checkNotInQuotes(value: unknown, option: string): void {
  if (typeof value === 'string' && isInQuotes(value)) throw new OptionsError(option, value, 'must not be in quotes')
}

/** The rule for an optional path. It rejects a secret key, because errors and warnings quote the path. */
export function filePath(path: unknown, option: string): string | undefined {
  if (trimmed(path) === undefined) return undefined

  if (typeof path !== 'string' || path.includes('\0') || containsSecretKey(path)) {
    throw new OptionsError(option, path, 'must be a file path')
  }
  if (path !== path.trim()) throw new OptionsError(option, path, 'must not start or end with whitespace or a newline')
  return path
}

/**
 * Returns the trimmed items of a list without the blank ones, or `undefined` if the list is unset or has only blanks.
 * An empty array stays empty, because that's written on purpose, while `''.split(',')` gives `['']`.
 */
export function listOf(list: unknown): readonly unknown[] | undefined {
  if (list === undefined) return undefined

  const given: readonly unknown[] = Array.isArray(list) ? list : [list]
  const items = given.flatMap((item) => (typeof item === 'string' ? splitList(item) : [item]))
  return items.length === 0 && given.length > 0 ? undefined : items
}

function splitList(text: string): string[] {
  const items = text.split(/[,\r\n]/).map((item) => item.trim())
  return items.filter((item) => item !== '')
}

/** Returns the keyring for a list of secret keys, or `undefined` if the list is unset or blank. */
export function readKeys(list: unknown, option: string): Keyring | undefined {
  const keys = listOf(list)
  if (keys === undefined) return undefined
  if (keys.length > MAX_KEYS) throw new OptionsError(option, keys, `must have at most ${MAX_KEYS} keys`)

  const isList = Array.isArray(list) || keys.length > 1
  return new Keyring(keys.map((key, index) => parseKey(key, isList ? `${option}[${index}]` : option)))
}

export function readLabel(label: unknown, option: string): Uint8Array {
  checkNotInQuotes(label, option)

  const bytes = typeof label === 'string' ? utf8(label) : undefined
  if (bytes === undefined || bytes.length > MAX_LABEL_BYTES) {
    throw new OptionsError(option, label, `must be a string of at most ${MAX_LABEL_BYTES} bytes`)
  }
  return bytes
}
