// The documented manifests as objects, and the variants that the scenarios derive from them.
import assert from 'node:assert/strict'
import { documented } from './documented.ts'
import { kubectl } from './kubectl.ts'
import { JOBS, type Reports, TASKS, TICK_MS } from './reports.ts'

/** How pod.mjs behaves. */
export interface PodOptions {
  /** The service doesn't start before this time. */
  readonly startAt?: number
  /** The release can't reach its database, and calls `setReady(false)`. */
  readonly isBroken?: boolean
  /** Any member can own a job, as in a service that sets no role. */
  readonly ignoresRole?: boolean
  /** How long a `whileOwner` task takes to stop. */
  readonly taskStopMs?: number
}

export interface Release extends PodOptions {
  /** More environment variables for the container. */
  readonly env?: Readonly<Record<string, string>>
  /** More fields for the workload's `spec`. */
  readonly spec?: object
}

interface Container {
  env?: { name: string; value: string }[]
}

export interface Manifest {
  apiVersion: string
  kind: string
  metadata: { name: string }
  spec: object
}

interface Workload extends Manifest {
  spec: { template: { spec: { containers: [Container] } } }
}

export class Manifests {
  /** The headless Service that the pods use as their seed. */
  readonly members: Manifest
  readonly #deployment: Workload
  readonly #reports: Reports

  static async read(reports: Reports): Promise<Manifests> {
    // kubectl prints one JSON object for each YAML document.
    const json = await kubectl('default', 'create --dry-run=client -o json -f -', documented.manifests)
    const objects: Manifest[] = JSON.parse(`[${json.replaceAll('}\n{', '},{')}]`)
    for (const { metadata } of objects) Reflect.deleteProperty(metadata, 'namespace')
    return new Manifests(objects, reports)
  }

  private constructor(objects: readonly Manifest[], reports: Reports) {
    const kinds = objects.map(({ kind }) => kind)
    assert.deepEqual(
      kinds,
      ['Service', 'Deployment'],
      `docs/deployment/kubernetes.md now has these objects: ${kinds.join(', ')}`,
    )
    this.members = objects[0]!
    this.#deployment = objects[1] as Workload
    this.#reports = reports
  }

  deployment({ env, spec, ...options }: Release = {}): Manifest {
    const copy = structuredClone(this.#deployment)
    const [container] = copy.spec.template.spec.containers
    const forPod = { ...options, reportTo: this.#reports.address, tickMs: TICK_MS, jobs: JOBS, tasks: TASKS }
    const added = Object.entries({ ...env, TEST_OPTIONS: JSON.stringify(forPod) })
    container.env = [...(container.env ?? []), ...added.map(([name, value]) => ({ name, value }))]
    return { ...copy, spec: { ...copy.spec, ...spec } }
  }

  statefulSet(): Manifest {
    const spec = { serviceName: this.members.metadata.name, podManagementPolicy: 'OrderedReady', strategy: undefined }
    return { ...this.deployment({ spec }), kind: 'StatefulSet' }
  }

  /**
   * Runs the documented one-off task with the service's image and settings. Its pod has no labels, so no Service
   * lists it. `slow-task` waits 3 s before it leaves.
   */
  job(name: 'task' | 'slow-task'): Manifest {
    const pod = this.#deployment.spec.template.spec
    const serverOnly = { ports: undefined, lifecycle: undefined }
    const probes = { readinessProbe: undefined, livenessProbe: undefined, startupProbe: undefined }
    const container = { ...pod.containers[0], ...serverOnly, ...probes, command: ['node', `${name}.mjs`] }
    const template = { spec: { ...pod, restartPolicy: 'Never', containers: [container] } }
    return { apiVersion: 'batch/v1', kind: 'Job', metadata: { name }, spec: { backoffLimit: 0, template } }
  }
}
