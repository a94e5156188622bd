// The README's first program, alone and with the snippets that extend it, run in several processes as the page says.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ROOT } from '../support/built.ts'
import { examplesPlace } from './support.ts'

// Other examples use the ports from 7946 at the same time, so this one moves to 6946.
const page = readFileSync(join(ROOT, 'README.md'), 'utf8').replace(/\b79(\d\d)\b/g, '69$1')
const [, program = '', shown = ''] = /```ts check\n(.*?)```.*?```text\n(.*?)```/s.exec(page) ?? []

/** Saves `source` as peers.mjs. Returns a function that starts it, and resolves once it has run to its last line. */
async function saved(t: TestContext, source: string) {
  const cwd = await examplesPlace()
  writeFileSync(join(cwd, 'peers.mjs'), `${source}\nconsole.error('joined')`)
  return async () => {
    const child = spawn(process.execPath, ['peers.mjs'], { cwd })
    const closed = once(child, 'close')
    t.after(async () => {
      child.kill('SIGKILL')
      child.stdout.resume()
      child.stderr.resume()
      await closed
    })
    // A slow machine can cause warnings first.
    for await (const line of createInterface(child.stderr)) {
      if (line === 'joined') return child
      t.diagnostic(line)
    }
    assert.fail('the program exited before it joined')
  }
}

test('the first program prints what the README shows', { timeout: 300_000 }, async (t) => {
  const start = await saved(t, program)
  const [first, second, third] = [await start(), await start(), await start()]
  second.kill('SIGINT')
  assert.deepEqual(await once(second, 'exit'), [0, null])
  third.kill('SIGKILL')
  let printed = ''
  for await (const line of createInterface(first.stdout)) {
    printed += `${line}\n`
    if (line.endsWith('died')) break
  }
  assert.equal(printed, shown.replaceAll('laptop', hostname()))
})

test('the snippets print the peers, the report and the uptimes, once they are added', {
  timeout: 300_000,
}, async (t) => {
  const start = await saved(t, withSnippets())
  let printed = ''
  for (const child of [await start(), await start()]) child.stdout.on('data', (text) => (printed += text))

  const expected = [/-6947 at 127\.0\.0\.1'/, /^writing the report$/m, /-6946 \d+\.\d+$/m]
  const endsAt = performance.now() + 30_000
  while (!expected.every((line) => line.test(printed)) && performance.now() < endsAt) await sleep(100)
  for (const line of expected) assert.match(printed, line)
})

test('three processes that start together print no error', { timeout: 300_000 }, async (t) => {
  for (const round of [1, 2, 3]) {
    await t.test(`round ${round}`, async (t) => {
      const start = await saved(t, `${withSnippets()}\nconsole.log('done')`)
      const children = await Promise.all([start(), start(), start()])
      for (const child of children) {
        for await (const line of createInterface(child.stdout)) {
          if (line === 'done') break
          assert.doesNotMatch(line, /Error/)
        }
      }
    })
  }
})

/** Returns the first program, with each snippet where the paragraph before it says: above `join`, or at the end. */
function withSnippets(): string {
  let source = program
  for (const [, paragraph = '', snippet] of page.matchAll(/^([^\n]*)\n\n```ts check continues\n(.*?)```/gms)) {
    if (paragraph.includes('above the `join` line')) source = source.replace(/^(?=await cluster\.join)/m, `${snippet}`)
    else source += snippet
  }
  return source
}
