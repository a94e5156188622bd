// Plays Kubernetes or systemd: it creates and deletes pods, starts and stops their processes, and updates DNS.
import type { Random } from '../../../src/base/random.ts'
import type { Simulation } from '../../../src/sim/simulation.ts'
import { Instance, type InstanceOptions, type Pod } from './instance.ts'

interface PlatformOptions extends InstanceOptions {
  /** If set, the seeds are the addresses of this many pods, instead of a DNS name. */
  readonly seedCount?: number | undefined
}

export class Platform {
  /** The pods that exist now, oldest first. */
  pods: readonly Pod[] = []
  /** Every process that has ever started, by its `number`. */
  readonly instances: Instance[] = []
  dnsLagMs = 0
  /** Called for each new process, before it joins. */
  onStart = (_: Instance): void => {}
  readonly #simulation: Simulation
  readonly #options: PlatformOptions
  readonly #random: Random
  #createdPods = 0

  constructor(simulation: Simulation, options: PlatformOptions) {
    this.#simulation = simulation
    this.#options = options
    this.#random = simulation.random('platform')
  }

  async scaleTo(count: number): Promise<void> {
    const deletions = this.pods.slice(count).map((pod) => this.delete(pod))
    const creations = Array.from({ length: count - this.pods.length }, () => this.create())
    await Promise.all([...deletions, ...creations])
  }

  /** Each pod gets a new address, even if it has the name of an earlier one. */
  create(name = `web-${this.#createdPods + 1}`): Promise<void> {
    const ip = `10.0.0.${++this.#createdPods}`
    const pod = { name, ip, machine: this.#simulation.machine(ip, ip) }
    this.#setPods([...this.pods, pod])
    return this.start(pod)
  }

  /** Afterwards, the address of the pod is silent. */
  async delete(pod: Pod): Promise<void> {
    await this.#sleepAbout(20)
    await this.stop(pod)
    await this.#sleepAbout(300)
    pod.machine.isUp = false
    this.#setPods(this.pods.filter((other) => other !== pod))
  }

  /** Resolves once a readiness probe has succeeded. */
  async start(pod: Pod): Promise<void> {
    await this.#sleepAbout(400)
    const instance = new Instance(this.#simulation, pod, this.instances.length, this.#options)
    this.instances.push(instance)
    this.onStart(instance)
    void instance.run(this.#seeds())
    await this.#until(() => instance.membership.isReady)
    await this.#sleepAbout(1000)
  }

  async stop(pod: Pod): Promise<void> {
    const instance = this.#instanceIn(pod)
    instance.terminate()
    await this.#until(() => instance.exitedAt !== undefined)
  }

  /** Kills the process, and restarts it in the same pod. */
  async crash(pod: Pod): Promise<void> {
    this.#instanceIn(pod).crash()
    await this.#sleepAbout(1000)
    await this.start(pod)
  }

  /** Stops all processes within 300 ms, and restarts each in its pod as soon as it has exited. */
  async restartAll(killedShare: number): Promise<void> {
    const restart = async (pod: Pod): Promise<void> => {
      await this.#sleepAbout(300)
      if (this.#random.fraction() < killedShare) this.#instanceIn(pod).crash()
      else await this.stop(pod)
      await this.start(pod)
    }
    await Promise.all(this.pods.map(restart))
  }

  #seeds(): string[] {
    const { seedCount } = this.#options
    return seedCount === undefined ? ['web'] : this.pods.slice(0, seedCount).map(({ ip }) => ip)
  }

  #instanceIn(pod: Pod): Instance {
    return this.instances.findLast((instance) => instance.pod === pod)!
  }

  #setPods(pods: readonly Pod[]): void {
    const simulation = this.#simulation
    const ips = pods.map(({ machine }) => machine.ip)
    this.pods = pods
    simulation.at(simulation.now + this.dnsLagMs, () => simulation.names.set('web', ips))
  }

  #sleepAbout(ms: number): Promise<void> {
    return this.#simulation.sleep(ms * (0.5 + this.#random.fraction()))
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.#simulation.sleep(50)
  }
}
