// Runs another program for a test.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'

export type Finished = { readonly code: number | null; readonly output: string }

/**
 * Runs a program and returns its exit code and its output, stdout and stderr together. If it takes longer than ten
 * minutes, it is killed, and `code` is `null`.
 */
export function run(program: string, args: readonly string[], cwd: string): Promise<Finished> {
  const { NODE_TEST_CONTEXT: _, NODE_OPTIONS: __, ...env } = process.env
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      cwd,
      env,
      shell: program === 'npm' && process.platform === 'win32', // there, npm is a .cmd script
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: 600_000,
      killSignal: 'SIGKILL',
    })
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
    child.once('error', reject)
    child.once('close', (code) => resolve({ code, output }))
  })
}

/** Like `run`, but returns only the output, and fails unless the exit code is 0. */
export async function runOrFail(program: string, args: readonly string[], cwd: string): Promise<string> {
  const { code, output } = await run(program, args, cwd)
  assert.equal(code, 0, output)
  return output
}
