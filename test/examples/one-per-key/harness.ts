// Installs an application of examples/one-per-key with the packed package, and runs it on several instances behind
// HAProxy. Needs the npm registry, `haproxy`, and `npm run build` before.
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, type TestContext } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { ROOT, run, temporaryFolder } from '../../package/built.ts'

export const LIMIT = { timeout: 900_000 }

const EXAMPLES = join(ROOT, 'examples/one-per-key')
const GENERATED = new Set(['node_modules', 'data', '.next', 'bundle'])
/** The applications need a newer Node.js than rollcall does. If the tests run on an older one, they install this. */
const NODE = '24.24.0'
/** Test files run at the same time, so each application has its own ports: the proxy's, and the four after it. */
const PORTS = { tldraw: 3600, express: 3610, 'ai-chat': 3620, mcp: 3630, next: 3640 }
const RECIPES = {
  tldraw: 'websocket-rooms.md',
  express: 'frameworks.md',
  'ai-chat': 'ai-streams.md',
  mcp: 'mcp.md',
  next: 'frameworks.md',
}

const place = temporaryFolder('one-per-key')
after(place.remove)

export interface Application {
  readonly name: keyof typeof PORTS
  readonly folder: string
  /** Makes commands use the right Node.js. */
  readonly env: { readonly PATH: string }
  /** Runs a command that has to succeed, and returns its output. */
  shell(command: string): Promise<string>
  /** Returns a command, after checking that the application's recipe has it. */
  documented(command: string): string
  /** Imports one of the application's dependencies. */
  import<Module>(name: string): Promise<Module>
}

export async function install(name: Application['name']): Promise<Application> {
  const folder = join(place.path, name)
  cpSync(join(EXAMPLES, name), folder, { recursive: true, filter: (path) => !GENERATED.has(basename(path)) })
  const env = { PATH: `${dirname(process.execPath)}${delimiter}${process.env.PATH}`, NEXT_TELEMETRY_DISABLED: '1' }
  const shell = async (command: string): Promise<string> => {
    const variables = Object.entries(env).map((pair) => pair.join('='))
    const { code, output } = await run('env', [...variables, 'sh', '-ec', command], folder)
    assert.equal(code, 0, output)
    return output
  }
  if (Number.parseInt(process.versions.node, 10) < 24) {
    const node = `node-${process.platform}-${process.arch}`
    await shell(`npm install --prefix ../node ${node}@${NODE}`)
    env.PATH = `${join(place.path, 'node/node_modules', node, 'bin')}${delimiter}${env.PATH}`
  }
  // Without scripts, because several test files pack at the same time.
  await shell(`npm ci && npm install --no-save "./$(npm pack --silent --ignore-scripts '${ROOT}')"`)
  const documented = (command: string): string => {
    const page = readFileSync(join(ROOT, 'docs/recipes', RECIPES[name]), 'utf8').replace(/\\\n */g, '')
    assert.ok(page.includes(command), `${RECIPES[name]} doesn't have the command ${command}`)
    return command
  }
  const importFrom = (dependency: string) => {
    const file = join(folder, `import-${dependency.replace(/\W/g, '-')}.mjs`)
    writeFileSync(file, `export * from '${dependency}'`)
    return import(pathToFileURL(file).href)
  }
  return { name, folder, env, shell, documented, import: importFrom }
}

/** The instances of an application and their proxy. An instance is known by its port. */
export class Deployment {
  readonly url: string
  /** Each `open` so far, from the line that the applications log. */
  readonly opens: { readonly key: string; readonly port: number }[] = []
  readonly #application: Application
  readonly #command: string
  readonly #env: object
  readonly #instances = new Map<number, ChildProcess>()
  readonly #log: string[] = []
  #isOver = false

  /** Starts the proxy and three instances, which run until the test ends. */
  static async start(t: TestContext, application: Application, command: string, env = {}): Promise<Deployment> {
    const deployment = new Deployment(application, application.documented(command), env)
    const config = readFileSync(join(EXAMPLES, 'haproxy.cfg'), 'utf8')
    const moved = config.replace(/:300(\d)/g, (_, offset) => `:${PORTS[application.name] + Number(offset)}`)
    writeFileSync(join(application.folder, 'haproxy.cfg'), moved)
    const proxy = deployment.#spawn('proxy', 'haproxy -db -f haproxy.cfg', {})
    t.after(async () => {
      deployment.#isOver = true
      const children = [proxy, ...deployment.#instances.values()]
      await Promise.all(children.map((child) => child.kill('SIGKILL') && once(child, 'exit')))
      if (!(t as { passed?: boolean }).passed) console.log(deployment.#log.slice(-200).join('\n'))
    })
    await until('the proxy finds no instance', () => deployment.#log.some((line) => line.includes('no server avail')))
    await Promise.all([1, 2, 3].map((offset) => deployment.start(PORTS[application.name] + offset)))
    return deployment
  }

  private constructor(application: Application, command: string, env: object) {
    this.url = `http://127.0.0.1:${PORTS[application.name]}`
    this.#application = application
    this.#command = command
    this.#env = env
  }

  get ports(): number[] {
    return [...this.#instances.keys()]
  }

  /** The instance that has opened this key last. */
  async holderOf(key: string): Promise<number> {
    return until(`${key} is open`, () => this.opens.findLast((open) => open.key === key)?.port)
  }

  /** Resolves when the proxy sends requests to the new instance. */
  async start(port: number): Promise<void> {
    const from = this.#log.length
    const child = this.#spawn(port, this.#command, { ...this.#env, PORT: port, OTEL_SERVICE_NAME: port })
    this.#instances.set(port, child)
    await until(`the proxy uses ${port}`, () => {
      assert.equal(child.exitCode, null, `${port} has exited`)
      return this.#log.slice(from).some((line) => line.includes(`web/web-${port % 10} is UP`))
    })
  }

  scaleUp(): Promise<void> {
    return this.start(Math.max(...this.ports) + 1)
  }

  /** Sends SIGTERM, expects a clean exit, and starts the instance again. */
  async restart(port: number): Promise<void> {
    assert.deepEqual(await this.#stop(port, 'SIGTERM'), [0, null], `the exit of ${port}`)
    await this.start(port)
  }

  async rollingRestart(): Promise<void> {
    for (const port of this.ports) await this.restart(port)
  }

  async kill(port: number): Promise<void> {
    await this.#stop(port, 'SIGKILL')
    this.#instances.delete(port)
  }

  /** Runs `step` again and again for each key. Its errors are thrown by the methods of the result. */
  load(keys: readonly string[], step: (key: string) => Promise<void>): Load {
    let isStopped = false
    const counts = keys.map(() => 0)
    const running = Promise.all(
      keys.map(async (key, at) => {
        for (; !isStopped && !this.#isOver; counts[at]!++) await Promise.all([step(key), wait(50)])
      }),
    )
    running.catch(() => (isStopped = true))
    return {
      async progress() {
        const before = [...counts]
        await until('each client makes progress', () => isStopped || counts.every((n, at) => n > before[at]! + 3))
        if (isStopped) await running
      },
      async stop() {
        isStopped = true
        await running
      },
    }
  }

  #stop(port: number, signal: NodeJS.Signals): Promise<unknown[]> {
    const child = this.#instances.get(port)!
    assert.ok(child.kill(signal), `${port} has exited by itself`)
    return once(child, 'exit')
  }

  #spawn(name: number | 'proxy', command: string, more: object): ChildProcess {
    const { NODE_TEST_CONTEXT: _, NODE_OPTIONS: __, ...inherited } = process.env
    const env = { ...inherited, ...this.#application.env, ...more }
    const child = spawn('sh', ['-c', `exec env ${command} 2>&1`], { cwd: this.#application.folder, env })
    createInterface(child.stdout).on('line', (line) => {
      this.#log.push(`${new Date().toISOString().slice(11)} ${name}: ${line}`)
      if (line.startsWith('opened ')) this.opens.push({ key: line.slice('opened '.length), port: Number(name) })
    })
    return child
  }
}

export interface Load {
  /** Resolves when each key has had a few more steps. */
  progress(): Promise<void>
  stop(): Promise<void>
}

/** Waits for a truthy result, and returns it. Fails after two minutes. */
export async function until<Value>(what: string, check: () => Value | Promise<Value>): Promise<Value & {}> {
  for (const endsAt = Date.now() + 120_000; Date.now() < endsAt; await wait(50)) {
    const value = await check()
    if (value) return value
  }
  return assert.fail(`timed out waiting until ${what}`)
}

export function keysOf(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, at) => `${prefix}-${at}`)
}
