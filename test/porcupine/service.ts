// Runs the first program of docs/guide/one-per-key.md with PostgreSQL, each instance in its own network namespace.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { transformSync } from 'esbuild'
import type { Postgres } from '../examples/postgres.ts'
import { examplesPlace } from '../examples/support.ts'
import { Network, type Place } from '../interop/support/netns.ts'
import { codeIn } from '../package/documented.ts'

export type Edit = readonly [text: string, replacement: string]

export interface Instance {
  readonly place: Place
  readonly child: ChildProcess
  /** The Unix socket of its HTTP server, which a partition doesn't affect. */
  readonly socketPath: string
}

const PLACES = 5
/** Only the addresses differ from the page. The seeds come from the test, so that instances can join simultaneously. */
const ADDRESSES: readonly Edit[] = [
  [`bind: '127.0.0.1:7946-7977'`, `name: process.argv[2], bind: process.argv[2] + ':7946'`],
  [`join(['127.0.0.1'])`, `join(await new Promise((go) => process.once('message', go).send('loaded')))`],
  [`listen(Number(process.argv[2] ?? 3001), '127.0.0.1')`, `listen(process.argv[3], () => process.send('listening'))`],
]

export class Service {
  /** The instances that clients send requests to, oldest first. */
  instances: readonly Instance[] = []
  /** What the instances have logged. */
  log = ''
  readonly network: Network
  readonly #folder: string
  readonly #env: NodeJS.ProcessEnv
  readonly #children = new Map<Place, ChildProcess>()

  private constructor(network: Network, folder: string, env: NodeJS.ProcessEnv) {
    this.network = network
    this.#folder = folder
    this.#env = env
  }

  /** Starts three instances with an empty table.
   *  @param faults further changes to the program */
  static async start(t: TestContext, postgres: Postgres, faults: readonly Edit[]): Promise<Service> {
    const program = codeIn('guide/one-per-key.md', 'ts', Object.fromEntries([...ADDRESSES, ...faults]))
    const folder = await examplesPlace()
    writeFileSync(join(folder, 'rooms.mjs'), transformSync(program, { loader: 'ts' }).code)
    await postgres.query(`DROP TABLE IF EXISTS rooms; ${/CREATE TABLE .*/.exec(program)}`)
    const service = new Service(await Network.make(PLACES), folder, postgres.env)
    t.after(async () => {
      await Promise.all(Array.from(service.#children.values(), (child) => child.kill('SIGKILL') && once(child, 'exit')))
      await service.network.remove()
    })
    await service.add(1)
    await service.add(2)
    return service
  }

  /** Starts instances that join at the same moment, each through another seed. */
  async add(count: number): Promise<void> {
    const free = this.network.places.filter((place) => !this.#children.has(place))
    const added = free.slice(0, count).map((place) => this.#spawn(place))
    await Promise.all(added.map(({ child }) => nextMessage(child)))
    const seeds = this.instances.length > 0 ? this.instances : added
    await Promise.all(
      added.map(async (instance, index) => {
        instance.child.send([seeds[index % seeds.length]!.place.host])
        await nextMessage(instance.child)
        this.instances = [...this.instances, instance]
      }),
    )
  }

  /** Resolves when the instance has exited. The next one to start can get its name and address. */
  async stop(instance: Instance, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    instance.child.kill(signal)
    this.instances = this.instances.filter((each) => each !== instance)
    await once(instance.child, 'exit')
    this.#children.delete(instance.place)
  }

  #spawn(place: Place): Instance {
    const socketPath = join(this.#folder, `${place.host}.sock`)
    rmSync(socketPath, { force: true })
    const [file = '', ...words] = [...place.prefix, process.execPath, 'rooms.mjs', place.host, socketPath]
    const child = spawn(file, words, { cwd: this.#folder, env: this.#env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
    for (const output of [child.stdout, child.stderr])
      output?.on('data', (text) => (this.log += `${place.host}: ${text}`))
    this.#children.set(place, child)
    return { place, child, socketPath }
  }
}

function nextMessage(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    child.once('message', resolve).once('exit', (code) => reject(new Error(`an instance exited with ${code}`)))
  })
}
