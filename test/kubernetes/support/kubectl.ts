// Commands that control the cluster. They only work inside it, where cluster/start.sh has set the environment.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

export const { NODE_IP = '', DNS_IP = '' } = process.env

export interface Pod {
  readonly name: string
  readonly ip: string
  /** False once the pod is terminating. */
  readonly isReady: boolean
  /** When the pod last became ready or unready. */
  readonly readinessChangedAt: string | undefined
  readonly restarts: number
}

interface PodObject {
  readonly metadata: { name: string; deletionTimestamp?: string }
  readonly status: {
    podIP?: string
    conditions?: { type: string; status: string; lastTransitionTime: string }[]
    containerStatuses?: { restartCount: number }[]
  }
}

/** Returns the program's output, and rejects if it fails. The arguments are split at spaces. */
export async function execute(command: string, input = ''): Promise<string> {
  const [program = '', ...args] = command.split(' ')
  const running = promisify(execFile)(program, args, { timeout: 300_000, maxBuffer: 100e6 })
  // The write fails if the program has already exited, and its exit code says more.
  running.child.stdin?.on('error', () => {}).end(input)
  return (await running).stdout.trim()
}

/** Also rejects at a warning, such as a violation of the Pod Security profile. */
export function kubectl(namespace: string, command: string, input?: string): Promise<string> {
  return execute(`kubectl --warnings-as-errors --namespace ${namespace} ${command}`, input)
}

export async function listPods(namespace: string, selector: string): Promise<Pod[]> {
  const items: PodObject[] = JSON.parse(await kubectl(namespace, `get pods --selector ${selector} -o json`)).items
  return items.map(({ metadata, status }) => {
    const ready = status.conditions?.find(({ type }) => type === 'Ready')
    return {
      name: metadata.name,
      ip: status.podIP ?? '',
      isReady: ready?.status === 'True' && metadata.deletionTimestamp === undefined,
      readinessChangedAt: ready?.lastTransitionTime,
      restarts: status.containerStatuses?.[0]?.restartCount ?? 0,
    }
  })
}
