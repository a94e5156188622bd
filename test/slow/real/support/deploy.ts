// One cluster on the machines of machines.ts. Each deploy has its own ports, so many can share the same machines.
import { setTimeout as sleep } from 'node:timers/promises'
import type { MembershipOptions } from '../../../../src/index.ts'
import { until } from '../../../support/until.ts'
import type { Report } from '../programs/machine-child.ts'
import type { Machine } from './machines.ts'

export interface DeploySetup {
  /** Returns the seeds that lead to one of the deploy's ports. A member gets those of all ports. */
  seeds(port: number, machine: Machine): string[]
  /** Returns a member's options. By default, `bind` is `port`. */
  options?(port: number, machine: Machine): MembershipOptions
  /** How many members each machine has. Default: 1. */
  readonly membersEach?: number
}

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

  static async start(machines: readonly Machine[], setup: DeploySetup, order: 'in turn' | 'at once'): Promise<Deploy> {
    latestStart = latestStart.then(() => sleep(STAGGER_MS))
    await latestStart

    const deploy = new Deploy(machines, setup)
    if (order === 'at once') {
      await Promise.all(deploy.members.map((member) => member.start()))
      return deploy
    }

    for (const member of deploy.members) {
      await member.start()
      await sleep(TURN_MS)
    }
    return deploy
  }

  reports(): Promise<Report[]> {
    return Promise.all(this.members.map((member) => member.report()))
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
  readonly #machine: Machine
  readonly #port: number
  readonly #allPorts: readonly number[]
  readonly #setup: DeploySetup
  readonly #name: string

  constructor(machine: Machine, port: number, allPorts: readonly number[], setup: DeploySetup) {
    this.#machine = machine
    this.#port = port
    this.#allPorts = allPorts
    this.#setup = setup
    this.#name = `${machine.name}-${port}`
  }

  start(): Promise<void> {
    const options = { bind: this.#port, ...this.#setup.options?.(this.#port, this.#machine) }
    const seeds = this.#allPorts.flatMap((port) => this.#setup.seeds(port, this.#machine))
    return this.#machine.ask('join', this.#name, options, seeds)
  }

  report(): Promise<Report> {
    return this.#machine.ask('report', this.#name)
  }

  stop(how: 'leave' | 'destroy'): Promise<void> {
    return this.#machine.ask('stop', this.#name, how)
  }
}
