// The documented service in a Kubernetes namespace of its own. Each scenario gets a new one, so it has its own secret
// key, DNS names, reports and clients.
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { check, type Figures, figuresOf, format } from './figures.ts'
import { kubectl, listPods, type Pod } from './kubectl.ts'
import { Load } from './load.ts'
import { type Manifest, Manifests, type Release } from './manifests.ts'
import { Reports } from './reports.ts'

export const REPLICAS = 3
const PORT = 3000
const SELECTOR = 'app=web'
/** Enough time for Kubernetes to start pods and add them to DNS. */
const DNS_UPDATE_MS = 8000
const WAIT_LIMIT_MS = 120_000

export interface Scenario {
  /** Selects the scenario on the command line, and names its namespace. */
  readonly name: string
  readonly title: string
  run(app: App): Promise<void>
}

export class App {
  readonly namespace: string
  readonly reports = new Reports()
  /** Set by `create`. */
  manifests!: Manifests
  /** Set by `create`. */
  load!: Load
  readonly #print: (line: string) => void

  constructor(namespace: string, print: (line: string) => void) {
    this.namespace = namespace
    this.#print = print
  }

  /** Creates everything but the pods. The namespace enforces the restricted Pod Security profile. */
  async create(): Promise<void> {
    await this.reports.listen()
    this.manifests = await Manifests.read(this.reports)
    const labels = ['enforce', 'warn'].map((mode) => `pod-security.kubernetes.io/${mode}=restricted`)
    await this.kubectl(`create namespace ${this.namespace}`)
    await this.kubectl(`label namespace ${this.namespace} ${labels.join(' ')}`)
    await this.kubectl(`create secret generic web-cluster --from-literal=CLUSTER_KEY=${newSecretKey()}`)
    await this.apply(this.manifests.members)
    // This also selects the pods with `app=web`.
    const ip = await this.kubectl(`create service clusterip web --tcp ${PORT} -o jsonpath={.spec.clusterIP}`)
    this.load = new Load(`${ip}:${PORT}`)
  }

  /**
   * Deploys the first release, and returns once it's running under load. The first pods wait until DNS lists them.
   * Otherwise DNS would cache "no such name", and they'd warn and stay unready for 30 s. The scenario `first-start`
   * covers that case.
   */
  async start(release?: Release): Promise<void> {
    await this.deploy({ ...release, startAt: Date.now() + DNS_UPDATE_MS })
    await this.rolledOut()
    await this.startLoad()
  }

  async startLoad(): Promise<void> {
    // kube-proxy updates its rules a moment after the pods get ready. A connection opened just then can hang.
    await this.until('the Service to answer', () => this.load.isAnswered())
    this.load.start()
    await sleep(3000)
  }

  kubectl(command: string, input?: string): Promise<string> {
    return kubectl(this.namespace, command, input)
  }

  async apply(manifest: Manifest): Promise<void> {
    await this.kubectl('apply -f -', JSON.stringify(manifest))
  }

  /** Starts a rollout, without waiting for it. */
  deploy(release?: Release): Promise<void> {
    return this.apply(this.manifests.deployment(release))
  }

  pods(): Promise<Pod[]> {
    return listPods(this.namespace, SELECTOR)
  }

  /** Replaces all pods, and waits until that's done. */
  async restart(workload = 'deployment/web'): Promise<void> {
    await this.kubectl(`rollout restart ${workload}`)
    await this.rolledOut(workload)
  }

  async rolledOut(workload = 'deployment/web'): Promise<void> {
    await this.kubectl(`rollout status ${workload} --timeout ${WAIT_LIMIT_MS}ms`)
    await this.settled()
  }

  /** Waits until exactly `count` pods exist, are ready and see each other. */
  async settled(count = REPLICAS): Promise<void> {
    await this.until(`${count} ready pods that see each other`, async () => {
      const ticks = this.reports.latestTicks()
      // The reports come first, because kubectl takes CPU time from the pods.
      if (ticks.length !== count || ticks.some(({ members }) => members !== count)) return false
      const pods = await this.pods()
      if (pods.length === count && pods.every(({ isReady }) => isReady)) return true
      return sleep(1000, false)
    })
  }

  async until(what: string, isReached: () => boolean | Promise<boolean>, limitMs = WAIT_LIMIT_MS): Promise<void> {
    const deadline = Date.now() + limitMs
    while (!(await isReached())) {
      const state = this.reports.latestTicks().map(({ pod, members, isReady }) => ({ pod, members, isReady }))
      check(Date.now() < deadline, `waited ${limitMs / 1000} s for ${what}`, state)
      await sleep(500)
    }
  }

  /** Runs `work`, then prints and returns what happened in the meantime. */
  async measure(label: string, work: () => Promise<unknown>): Promise<Figures> {
    const begin = Date.now()
    await work()
    const end = Date.now()
    await Promise.all([this.load.drain(), sleep(1500)]) // for late reports
    const figures = figuresOf(this.reports, this.load, { begin, end })
    this.print(label, figures)
    return figures
  }

  print(label: string, value: unknown): void {
    this.#print(`${label}: ${format(value)}`)
  }

  /** Prints what helps to understand a failure. */
  async printState(): Promise<void> {
    const pods = await this.kubectl('get pods -o wide').catch(String)
    for (const line of pods.split('\n')) this.#print(line)
    for (const { pod, text } of this.reports.of('warning').slice(-10)) this.#print(`${pod}: ${text}`)
  }

  /** Returns once the pods are gone, so they can't slow down the next scenario. */
  async remove(): Promise<void> {
    this.load?.stop()
    this.reports.close()
    this.#saveReports()
    await this.kubectl('delete deployments,statefulsets,replicasets,jobs --all --cascade=background --wait=false')
    await this.kubectl('delete pods --all --grace-period=1')
    await this.kubectl(`delete namespace ${this.namespace} --wait=false`)
  }

  #saveReports(): void {
    const { REPORTS } = process.env
    if (REPORTS === undefined) return
    mkdirSync(REPORTS, { recursive: true })
    const failures = this.load?.outcomes.filter(({ failure }) => failure !== undefined) ?? []
    const lines = [...this.reports.all, ...failures].map((entry) => `${JSON.stringify(entry)}\n`)
    writeFileSync(join(REPORTS, `${this.namespace}.jsonl`), lines.join(''))
  }
}

export function newSecretKey(): string {
  return randomBytes(32).toString('base64')
}
