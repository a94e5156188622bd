// One cluster on the machines of machines.ts. Each deploy has its own ports, so many can share the same machines.
import { setTimeout as sleep } from 'node:timers/promises'
import type { MembershipOptions } from '../../../src/index.ts'
import { until } from '../until.ts'
import type { Report } from './machine-child.ts'
import type { Machine } from './machines.ts'

export interface DeploySetup {
  /** Returns the seeds that lead to one of the deploy's ports. A member gets those of all ports. */
  seeds(port: number, machine: Machine): string[]
  /** Returns a member's options. By default, `bind` is `port`, and `name` has the machine's name and `port`. */
  options?(port: number, machine: Machine): MembershipOptions
  /** How many members each machine has. Default: 1. */
  readonly membersEach?: number
}

/** Members start one by one, all together, or one machine after the other with a pause between machines. */
export type StartOrder = 'in turn' | 'at once' | { readonly machineGapMs: number }

/** A deploy's first port is a multiple of this. */
export const PORTS_PER_DEPLOY = 10

/** The pause between the starts of two deploys, so that all of a suite's members don't compete for the CPU at once. */
const STAGGER_MS = 100
const TURN_MS = 200

let nextPort = 10_000
let latestStart: Promise<void> = Promise.resolve()

export class Deploy implements AsyncDisposable {
  readonly members: readonly DeployedMember[]

  private constructor(machines: readonly Machine[], setup: DeploySetup) {
    const firstPort = nextPort
    nextPort += PORTS_PER_DEPLOY
    const ports = Array.from({ length: setup.membersEach ?? 1 }, (_, index) => firstPort + index)
    this.members = machines.flatMap((machine) => ports.map((port) => new DeployedMember(machine, port, ports, setup)))
  }

  static async start(machines: readonly Machine[], setup: DeploySetup, order: StartOrder): Promise<Deploy> {
    latestStart = latestStart.then(() => sleep(STAGGER_MS))
    await latestStart

    const deploy = new Deploy(machines, setup)
    if (order === 'at once') {
      await Promise.all(deploy.members.map((member) => member.start()))
    } else if (order === 'in turn') {
      for (const member of deploy.members) {
        await member.start()
        await sleep(TURN_MS)
      }
    } else {
      for (const [index, machine] of machines.entries()) {
        if (index > 0) await sleep(order.machineGapMs)
        for (const member of deploy.membersOn(machine)) await member.start()
      }
    }
    return deploy
  }

  membersOn(machine: Machine): DeployedMember[] {
    return this.members.filter((member) => member.machine === machine)
  }

  reports(): Promise<Report[]> {
    return Promise.all(this.members.map((member) => member.report()))
  }

  /** Like `reports`, but also has the last report of each member that has stopped. */
  async reportsSinceStart(): Promise<Report[]> {
    return [...this.members.flatMap((member) => member.stoppedReports), ...(await this.reports())]
  }

  /** Waits until all members are ready and list each other, and returns their reports. */
  async untilWhole(): Promise<Report[]> {
    let reports: Report[] = []
    const isWhole = async (): Promise<boolean> => {
      reports = await this.reports()
      return reports.every(({ isReady, size }) => isReady && size === this.members.length)
    }
    await until('the cluster is whole', isWhole, { limitMs: 40_000, lastSeen: () => JSON.stringify(reports) })
    return reports
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop('destroy')))
  }
}

class DeployedMember {
  readonly machine: Machine
  /** The last report of each earlier run. */
  readonly stoppedReports: Report[] = []
  readonly #port: number
  readonly #allPorts: readonly number[]
  readonly #setup: DeploySetup
  readonly #name: string
  #runs = 0

  constructor(machine: Machine, port: number, allPorts: readonly number[], setup: DeploySetup) {
    this.machine = machine
    this.#port = port
    this.#allPorts = allPorts
    this.#setup = setup
    this.#name = `${machine.name}-${port}`
  }

  /** The ID of the latest run (machine-child.ts). */
  get #id(): string {
    return `${this.#name}/${this.#runs}`
  }

  start(): Promise<void> {
    this.#runs++
    const options = { name: this.#name, bind: this.#port, ...this.#setup.options?.(this.#port, this.machine) }
    const seeds = this.#allPorts.flatMap((port) => this.#setup.seeds(port, this.machine))
    return this.machine.ask('join', this.#id, options, [...new Set(seeds)])
  }

  /** Starts a successor before the running member leaves, as `pm2 reload` does. Needs a port range and no `name`. */
  async reload(overlapMs: number): Promise<void> {
    const oldId = this.#id
    await this.start()
    await sleep(overlapMs)
    await this.#stopRun(oldId, 'leave')
  }

  report(): Promise<Report> {
    return this.machine.ask('report', this.#id)
  }

  ownedKeys(keys: string[]): Promise<string[]> {
    return this.machine.ask('ownedKeys', this.#id, keys)
  }

  /** Sends a request to every member, and returns the names of those that respond. */
  sendToAll(timeoutMs: number): Promise<string[]> {
    return this.machine.ask('sendToAll', this.#id, timeoutMs)
  }

  stop(how: 'leave' | 'destroy'): Promise<void> {
    return this.#stopRun(this.#id, how)
  }

  async #stopRun(id: string, how: 'leave' | 'destroy'): Promise<void> {
    const report = await this.machine.ask('stop', id, how)
    if (report !== undefined) this.stoppedReports.push(report)
  }
}
