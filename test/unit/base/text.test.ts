import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { containsSecretKey, duration, mayContainSecretKey, printable, truncated } from '../../../src/base/text.ts'

describe('printable()', () => {
  it('does not change printable text in any script', () => {
    for (const text of ['', 'web-1.example', 'ключ', '名前', 'naïve 🦊', 'a\\b']) assert.equal(printable(text), text)
  })

  it('escapes line breaks, control characters, direction marks and lone surrogates', () => {
    assert.equal(printable('a\nb\r\tc'), 'a\\u{a}b\\u{d}\\u{9}c')
    assert.equal(printable('\u001b[2K\u009b1A\u007f'), '\\u{1b}[2K\\u{9b}1A\\u{7f}')
    assert.equal(printable('\u2028\u202egnp\u2066\u200f'), '\\u{2028}\\u{202e}gnp\\u{2066}\\u{200f}')
    assert.equal(printable('x\ud800'), 'x\\u{d800}')
  })
})

describe('truncated()', () => {
  it('keeps a text that fits, and otherwise ends it with a mark, within the limit', () => {
    assert.equal(truncated('web-1', 5), 'web-1')
    assert.equal(truncated('web-12', 5), 'web-…')
  })

  it("doesn't split a surrogate pair", () => {
    assert.equal(truncated('🦊🦊🦊', 4), '🦊…')
    assert.equal(truncated('🦊🦊🦊', 5), '🦊🦊…')
  })
})

it("paths and hostnames aren't taken for secret keys", () => {
  for (const text of [
    `/${'a'.repeat(31)}.json`,
    `/${'a'.repeat(37)}/zone=eu/snapshot`,
    `${'0f'.repeat(16)}.example.org:7946`,
  ]) {
    assert.ok(!mayContainSecretKey(text), text)
  }
  assert.ok(!containsSecretKey(`/${'a'.repeat(31)}`))
})

it('duration() never rounds a short time to 0, and keeps a decimal below 10 seconds', () => {
  const texts = [0.2, 299.9, 999.5, 1000, 1500, 9990, 42_400].map(duration)
  assert.deepEqual(texts, ['1 ms', '300 ms', '1 s', '1 s', '1.5 s', '10 s', '42 s'])
})
