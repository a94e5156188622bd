// Runs another program for a test.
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
