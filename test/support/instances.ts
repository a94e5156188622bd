// Runs several instances of a service in the folder with the examples, and restarts or kills them.
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { TestContext } from 'node:test'
import { until } from './until.ts'

/** An instance is known by its HTTP port, which its command finds in `$PORT`. */
export class Instances {
  /** What all instances have printed. */
  readonly log: string[] = []
  readonly #folder: string
  readonly #command: string
  readonly #running = new Map<number, ChildProcess>()

  /** The instances are killed after the test, and their log is printed if it failed. */
  constructor(t: TestContext, folder: string, command: string) {
    this.#folder = folder
    this.#command = command
    t.after(async () => {
      await Promise.all(this.ports.map((port) => this.kill(port)))
      if (!(t as { passed?: boolean }).passed) console.log(this.log.slice(-200).join('\n'))
    })
  }

  get ports(): number[] {
    return [...this.#running.keys()]
  }

  /** Resolves when the instance responds to `/ready` with 200. */
  async start(port: number): Promise<void> {
    const { NODE_TEST_CONTEXT: _, NODE_OPTIONS: __, ...inherited } = process.env
    const env = { ...inherited, PORT: `${port}` }
    const child = spawn('sh', ['-c', `exec env ${this.#command} 2>&1`], { cwd: this.#folder, env })
    this.#running.set(port, child)
    createInterface(child.stdout).on('line', (line) => this.log.push(`${port}: ${line}`))
    await until(`${port} is ready`, async () => {
      assert.equal(child.exitCode, null, `${port} has exited`)
      return (await textAt(`http://127.0.0.1:${port}/ready`)) !== undefined
    })
  }

  /** Shuts an instance down gracefully, and starts it again. */
  async restart(port: number): Promise<void> {
    const from = this.log.length
    const child = this.#running.get(port)!
    assert.ok(child.kill('SIGTERM'), `${port} has exited by itself`)
    assert.deepEqual(await once(child, 'close'), [0, null], `the exit of ${port}`)
    const lines = this.log.slice(from).filter((line) => line.startsWith(`${port}: `))
    assert.match(lines.join('\n'), /has left the cluster/)
    assert.doesNotMatch(lines.join('\n'), /drain-failed/)
    await this.start(port)
  }

  async kill(port: number): Promise<void> {
    const child = this.#running.get(port)!
    this.#running.delete(port)
    if (child.kill('SIGKILL')) await once(child, 'exit')
  }
}

/** Resolves to the body, or to `undefined` if the request fails or its status isn't 200. */
export function textAt(url: string, init?: RequestInit): Promise<string | undefined> {
  return fetch(url, init)
    .then((response) => (response.ok ? response.text() : undefined))
    .catch(() => undefined)
}
