// Collects what pod.mjs reports. Reports go straight to the node, so they arrive during any fault.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { NODE_IP } from './kubectl.ts'

/** Each job is due this often. */
export const TICK_MS = 200
export const JOBS = Array.from({ length: 20 }, (_, index) => `job-${index}`)
export const TASKS = ['task-0', 'task-1', 'task-2']

interface Details {
  start: object
  /** `jobs` are those that the pod ran, and `members` counts its member list. */
  tick: { tick: number; jobs: string[]; members: number; isReady: boolean; isBroken: boolean }
  'task-start': { key: string }
  'task-stop': { key: string }
  'member-join': { name: string }
  'member-suspect': { name: string }
  'member-dead': { name: string }
  'member-left': { name: string }
  'user-event': { name: string }
  /** A line on stdout. */
  log: { text: string }
  /** A line on stderr. */
  warning: { text: string }
}

type Type = keyof Details

/** `instance` identifies the process, because a StatefulSet reuses pod names. */
export type Report<T extends Type = Type> = {
  [One in T]: { type: One; at: number; pod: string; instance: string } & Details[One]
}[T]

export class Reports {
  /** In the order of arrival. */
  readonly all: Report[] = []
  readonly #socket = createSocket({ type: 'udp4', recvBufferSize: 4e6 })

  async listen(): Promise<void> {
    this.#socket.on('message', (data) => this.all.push(JSON.parse(data.toString())))
    await once(this.#socket.bind(0, NODE_IP), 'listening')
  }

  get address(): { host: string; port: number } {
    return { host: NODE_IP, port: this.#socket.address().port }
  }

  /** Returns the reports of these types, from the time `since` on. */
  of<T extends Type>(types: T | readonly T[], since = 0): Report<T>[] {
    const wanted: readonly Type[] = [types].flat()
    return this.all.filter(({ type, at }) => at >= since && wanted.includes(type)) as Report<T>[]
  }

  /** Returns the latest tick of each running process. */
  latestTicks(): Report<'tick'>[] {
    return [...new Map(this.of('tick', Date.now() - 700).map((tick) => [tick.instance, tick])).values()]
  }

  close(): void {
    this.#socket.close()
  }
}
