// A cluster for bench/steady.ts and bench/join.ts: one process per member, all in their own network namespace. All
// members join the first.
import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { builtPeers } from '../../test/interop/support/build.ts'
import { Network, type Place } from '../../test/support/netns.ts'
import { readCpuMs } from './counters.ts'

export type Kind = 'go' | 'node'

export interface ClusterOptions {
  readonly kind: Kind
  readonly members: number
  /** In base64. `undefined` for a cluster without encryption. */
  readonly secretKey: string | undefined
}

/** All ports of the namespace are free. */
const FIRST_PORT = 7946
/** The number of processes that start at the same time. More would only slow each other down. */
export const BATCH = 8
const READY_WITHIN_MS = 180_000

interface Member {
  readonly process: ChildProcess
  /** The names of the members that this one considers alive, including itself. */
  readonly alive: Set<string>
  isReady: boolean
}

export class Cluster {
  readonly kind: Kind
  readonly place: Place
  readonly #network: Network
  readonly #members: Member[] = []
  #failure: string | undefined
  #isStopping = false
  #startupCpuMs = 0

  private constructor(kind: Kind, network: Network) {
    this.kind = kind
    this.#network = network
    this.place = network.places[0] as Place
  }

  /** Starts the members. Resolves when all know each other. If it rejects, all processes have ended. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options.kind, await Network.make(1))
    try {
      for (let first = 0; first < options.members; first += BATCH) {
        const batch = Array.from({ length: Math.min(BATCH, options.members - first) }, (_, at) => first + at)
        await Promise.all(batch.map((index) => cluster.#launch(index, options)))
        await cluster.#until(() => cluster.#members.every(({ isReady }) => isReady))
        cluster.#startupCpuMs += readCpuMs(cluster.pids.slice(first))

        const request = JSON.stringify({ id: 1, verb: 'join', seeds: [cluster.#addressOf(0)] })
        for (const index of batch) if (index > 0) cluster.#members[index]?.process.stdin?.write(`${request}\n`)
        await cluster.#until(() => cluster.knowEachOther())
      }
      return cluster
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  get pids(): number[] {
    return this.#members.map(({ process }) => process.pid as number)
  }

  /** The processor time that all members used before they were told to join: to load their program and to listen. */
  get startupCpuMs(): number {
    return this.#startupCpuMs
  }

  /** Returns true if each member considers all others alive. */
  knowEachOther(): boolean {
    return this.#members.every(({ alive }) => alive.size === this.#members.length)
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    const running = this.#members
      .map(({ process }) => process)
      .filter((one) => one.exitCode === null && one.signalCode === null)
    await Promise.all(
      running.map((one) => {
        const ended = new Promise((resolve) => one.once('exit', resolve))
        one.kill('SIGKILL')
        return ended
      }),
    )
    await this.#network.remove()
  }

  #addressOf(index: number): string {
    return `${this.place.host}:${FIRST_PORT + index}`
  }

  async #launch(index: number, { kind, secretKey }: ClusterOptions): Promise<void> {
    const name = `member-${index}`
    const command = await (kind === 'go' ? goCommand : nodeCommand)(name, this.#addressOf(index), secretKey)
    const [file, ...args] = [...this.place.prefix, ...command] as [string, ...string[]]
    // The Go libraries write logs to stderr. Reading them would cost processor time.
    const process = spawn(file, args, { stdio: ['pipe', 'pipe', 'ignore'] })
    const member: Member = { process, alive: new Set(), isReady: false }
    this.#members[index] = member
    process.stdin?.on('error', () => {}) // `exit` reports the end of the process.
    process.once('error', (error) => this.#failed(`${kind} ${name}: ${error.message}`))
    process.once('exit', (code, signal) => this.#failed(`${kind} ${name} ended: code ${code}, signal ${signal}`))
    createInterface(process.stdout as NonNullable<ChildProcess['stdout']>).on('line', (line) =>
      this.#received(member, line),
    )
  }

  #received(member: Member, line: string): void {
    const message = JSON.parse(line) as { kind: string; type?: string; name: string; error?: string }
    if (message.kind === 'ready') member.isReady = true
    else if (message.kind === 'refusal') this.#failed(`a join failed: ${message.error}`)
    else if (message.type === 'join') member.alive.add(message.name)
    else if (message.type === 'dead') member.alive.delete(message.name)
  }

  #failed(why: string): void {
    if (!this.#isStopping) this.#failure ??= why
  }

  async #until(holds: () => boolean): Promise<void> {
    const deadline = performance.now() + READY_WITHIN_MS
    while (!holds()) {
      if (this.#failure !== undefined) throw new Error(this.#failure)
      if (performance.now() > deadline) throw new Error(`the ${this.kind} cluster did not form in time`)
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
  }
}

async function goCommand(name: string, bind: string, secretKey: string | undefined): Promise<string[]> {
  const flags = [`-name=${name}`, `-bind=${bind}`, '-profile=lan']
  if (secretKey !== undefined) flags.push(`-key=${secretKey}`)
  return [join(await builtPeers(), 'serf-peer'), ...flags]
}

async function nodeCommand(name: string, bind: string, secretKey = ''): Promise<string[]> {
  return [process.execPath, fileURLToPath(new URL('cluster-member.js', import.meta.url)), name, bind, secretKey]
}
