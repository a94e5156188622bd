// Runs the demo as a child process, for the tests of the demo.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { until } from './until.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

export interface DemoRun {
  readonly child: ChildProcess
  /** Returns everything that it has printed so far. */
  output(): string
  /** Waits until the output matches `pattern`. Rejects if the demo ends before. */
  printed(pattern: RegExp): Promise<void>
  /** Resolves with the exit code, or the signal that has ended the demo, after all its output was read. */
  readonly ended: Promise<number | string>
}

/** @param withSerf if false, the demo does not find `serf` */
export function runDemo(withSerf: boolean): DemoRun {
  const { NODE_TEST_CONTEXT: _, NODE_OPTIONS: __, PATH = '', ...env } = process.env
  const child = spawn(process.execPath, ['examples/demo/main.ts'], {
    cwd: ROOT,
    env: { ...env, PATH: withSerf ? PATH : '/nowhere' },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text
    })
  }
  const ended = once(child, 'close').then(([code, signal]) => (code ?? signal) as number | string)
  return {
    child,
    ended,
    output: () => output,
    async printed(pattern) {
      await until(`the demo prints ${pattern}`, () => {
        if (pattern.test(output)) return true
        if (child.exitCode !== null || child.signalCode !== null) throw new Error(`the demo ended:\n${output}`)
        return false
      })
    },
  }
}

/** Returns the process ids that the demo has printed. */
export function memberPids(output: string): number[] {
  return [...output.matchAll(/listens on \S+, pid (\d+)/g)].map(([, pid]) => Number(pid))
}

/** Waits until none of these processes runs. */
export async function allEnded(pids: readonly number[]): Promise<void> {
  await until('the processes have ended', () => !pids.some(isRunning))
}

/** Returns false for a zombie too. In a container, nothing may remove the zombie of an orphaned process. */
function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
  } catch {
    return false
  }
  try {
    return !/^\d+ \(.*\) Z/s.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    // It has just ended, or this system has no /proc. The next call decides.
    return true
  }
}
