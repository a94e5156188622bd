// The README's first program, run in three processes as the page says.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { ROOT } from '../support/built.ts'
import { examplesPlace } from './support.ts'

test('the first program prints what the README shows', { timeout: 300_000 }, async (t) => {
  // Other examples use the ports from 7946 at the same time, so this one moves to 6946.
  const page = readFileSync(join(ROOT, 'README.md'), 'utf8').replace(/\b79(\d\d)\b/g, '69$1')
  const [, program = '', shown = ''] = /```ts check\n(.*?)```.*?```text\n(.*?)```/s.exec(page) ?? []
  const cwd = await examplesPlace()
  writeFileSync(join(cwd, 'peers.mjs'), `${program}\nconsole.error('joined')`)
  const start = async () => {
    const child = spawn(process.execPath, ['peers.mjs'], { cwd })
    t.after(() => child.kill('SIGKILL'))
    // A slow machine can cause warnings first.
    for await (const line of createInterface(child.stderr)) {
      if (line === 'joined') return child
      t.diagnostic(line)
    }
    assert.fail('the program exited before it joined')
  }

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
