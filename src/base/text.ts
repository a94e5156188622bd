// Makes strings from other processes safe to print in a log or terminal. A peer's name, for example, could contain line
// breaks, or escape sequences that move the cursor.

/** Control characters, line and paragraph separators, marks that change the writing direction, and lone surrogates. */
const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}\p{Cs}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu

/** Replaces each unprintable character with its code, as `\u{...}`. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (character) => `\\u{${(character.codePointAt(0) as number).toString(16)}}`)
}
