// What the parts of bench/objects.ts share: the options, the server processes and their CPU time.
import { type ChildProcess, fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

export const { values: options } = parseArgs({
  options: {
    only: { type: 'string' },
    rows: { type: 'string', default: '' },
    columns: { type: 'string', default: '' },
    beside: { type: 'string', multiple: true, default: [] },
    sizes: { type: 'string', default: '3x1000,3x100000,10x10000,30x1000,30x100000' },
    node: { type: 'string', default: process.execPath },
    profile: { type: 'string' },
  },
})

export const DIST: string = fileURLToPath(new URL('../../dist', import.meta.url))

/** A process of server.js. */
export interface Server {
  readonly child: ChildProcess
  readonly port: number
  /** The gossip address, if it's a member. */
  readonly address: string
  /** Runs one of the `commands` of server.js. One at a time. */
  call<Result>(command: string, ...values: unknown[]): Promise<Result>
}

const running = new Set<ChildProcess>()
process.once('SIGINT', () => process.exit(1)).once('SIGTERM', () => process.exit(1))
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export async function startServer(role: string, settings: object = {}): Promise<Server> {
  const child = fork(fileURLToPath(new URL('server.js', import.meta.url)), [role, JSON.stringify(settings)], {
    execPath: options.node,
    execArgv: ['--expose-gc', ...(options.profile ? ['--cpu-prof', `--cpu-prof-dir=${options.profile}`] : [])],
  })
  const reply = async () => (await once(child, 'message'))[0]
  const call = (...message: unknown[]) => {
    child.send(message)
    return reply()
  }
  return { child: watched(child), ...(await reply()), call }
}

export function startProgram(file: string, words: readonly string[]): ChildProcess {
  return watched(spawn(file, words, { stdio: 'ignore' }))
}

export async function stopAll(): Promise<void> {
  const children = [...running]
  running.clear()
  await Promise.all(children.map((child) => child.kill() && once(child, 'exit')))
}

function watched(child: ChildProcess): ChildProcess {
  running.add(child)
  return child.once('exit', (code) => {
    if (running.has(child)) throw new Error(`${child.spawnargs.join(' ')} exited with ${code}`)
  })
}

/** Returns the CPU time of all threads of these processes so far, in microseconds. */
export function cpuUs(children: readonly ChildProcess[]): number {
  const threads = children.flatMap(({ pid }) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`))
  return threads.reduce((sum, path) => sum + Number.parseInt(readFileSync(`${path}/schedstat`, 'utf8'), 10) / 1000, 0)
}

export function printTable(head: readonly string[], rows: readonly (readonly string[])[]): void {
  const lines = [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`.replace('|  |', '| |'))
  console.log(`${lines.join('\n')}\n`)
}
