// The code blocks of the docs, for tests that run them.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './built.ts'

/**
 * Returns the first code block in a language, after making some replacements in it.
 * @param place a page under docs/, such as `recipes/cron.md`. Add `#` and a heading's text to look only in that section
 * @throws if there's no such block, or it lacks one of the texts to replace
 */
export function codeIn(place: string, language = 'ts', replacements: Record<string, string> = {}): string {
  const [page = '', heading] = place.split('#')
  const text = readFileSync(join(ROOT, 'docs', page), 'utf8')
  const rest = heading === undefined ? text : (text.split(`# ${heading}\n`)[1]?.split('\n## ')[0] ?? '')
  let [, code] = new RegExp(`^\`\`\`${language}\\b.*\n([^]*?)^\`\`\`$`, 'm').exec(rest) ?? []
  assert.ok(code !== undefined, `docs/${place} has no ${language} block`)
  for (const [old, replacement] of Object.entries(replacements)) {
    assert.ok(code.includes(old), `the code in docs/${place} no longer contains ${old}`)
    code = code.replace(old, () => replacement)
  }
  return code
}
