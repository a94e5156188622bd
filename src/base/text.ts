// Makes strings safe to print in a log or terminal. A peer's name, for example, could contain line breaks, or escape
// sequences that move the cursor. And a user can pass a secret key in the wrong option, or a value that still has
// the quotes of its `.env` file.

/** Control characters, line and paragraph separators, marks that change the writing direction, and lone surrogates. */
const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}\p{Cs}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu

/** Matches 16 or 32 bytes in base64. Both end with padding, which sets them apart from paths and hostnames. */
const PADDED_KEY = /(?<![a-z\d+/])(?:[a-z\d+/]{22}==|[a-z\d+/]{43}=)(?![\w+/])/i

/** Like `PADDED_KEY`, unless the base64 is part of a longer name. */
const SEPARATE_KEY = new RegExp(`(?<![_.-])${PADDED_KEY.source}(?![.-])`, 'i')

/** Matches 24 bytes in base64. They have no padding, so a path or a name of 32 characters can match too. */
const UNPADDED_KEY = /(?<![\w+/.-])[a-z\d+/]{32}(?![\w+/.-])/i

/** Matches a word as long as a key of 16, 24 or 32 bytes, in base64 or base64url, with or without padding. */
const KEY_SIZED_WORD = /(?<![\w+/.-])(?:[\w+/-]{22}(?:==)?|[\w+/-]{32}|[\w+/-]{43}=?)(?![\w+/.=-])/g

/** Matches a text in a pair of quotes: those of a `.env` file, or the curly ones that a word processor makes. */
const IN_QUOTES = /^(?:(["'`]).*\1|\u2018.*\u2019|\u201c.*\u201d)$/s

/** Matches a quote at either end. One is enough, because splitting `"a,b"` leaves each item with only one. */
const OUTER_QUOTE = /^["'`\u2018\u201c]|["'`\u2019\u201d]$/

/** Replaces each unprintable character with its code, as `\u{...}`. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (character) => `\\u{${(character.codePointAt(0) as number).toString(16)}}`)
}

/** Cuts a text to at most `maxLength` UTF-16 code units, and marks the cut with `…`. Never splits a surrogate pair. */
export function truncated(text: string, maxLength: number): string {
  if (text.length <= maxLength) return text
  return `${text.slice(0, maxLength - 1).replace(/[\ud800-\udbff]$/, '')}…`
}

/** Like `JSON.stringify`, but escapes every unprintable character. The result parses to the same value. */
export function printableJson(value: object): string {
  // Each unprintable character is a single UTF-16 code unit, so it fits JSON's four digits.
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  return JSON.stringify(value).replace(UNPRINTABLE, escaped)
}

/** Formats a duration for a message, such as `300 ms`, `1.5 s` or `42 s`. Only 0 comes out as 0. */
export function duration(ms: number): string {
  if (ms <= 999) return `${Math.ceil(ms)} ms`
  return ms < 10_000 ? `${Math.round(ms / 100) / 10} s` : `${Math.round(ms / 1000)} s`
}

export function isInQuotes(text: string): boolean {
  return IN_QUOTES.test(text)
}

/** Returns a sentence to append to an error about `value` if it has quotes around it, or else an empty string. */
export function quoteAdvice(value: unknown): string {
  return typeof value === 'string' && OUTER_QUOTE.test(value.trim()) ? '. Remove the quotes around it' : ''
}

/**
 * Returns true if the text almost certainly contains a secret key. Use this to reject a value that could be valid.
 * Base64 that's part of a longer name, as in `node-<hash>.snap`, doesn't count.
 */
export function containsSecretKey(text: string): boolean {
  // Without padding, a word could be a name or a path. So it must be a key of 32 bytes, and no absolute path.
  const isKey = (word: string): boolean => word.endsWith('=') || (word.length === 43 && !word.startsWith('/'))
  return SEPARATE_KEY.test(text) || keyLikeWords(text).some(isKey)
}

/** Returns true if the text contains anything in the form of a secret key. Use this to decide what not to print. */
export function mayContainSecretKey(text: string): boolean {
  return PADDED_KEY.test(text) || UNPADDED_KEY.test(text) || keyLikeWords(text).length > 0
}

/**
 * Finds keys in base64url or without padding. Paths and hostnames can have the same length and characters, so we also
 * count the capital letters: about two in five of a key's characters are capitals, and we ask for one in six.
 */
function keyLikeWords(text: string): string[] {
  const words = text.match(KEY_SIZED_WORD) ?? []
  return words.filter((word) => /[a-z]/.test(word) && word.replace(/[^A-Z]/g, '').length >= word.length / 6)
}
