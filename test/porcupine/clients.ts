// Clients that add and read lines through random instances, and record each request.
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as wait } from 'node:timers/promises'
import type { Operation } from './check.ts'
import type { Instance, Service } from './service.ts'

const CLIENTS = 12
const PAUSE_MS = 60
/** After this long, a client gives up on a request. That's no error, but the request then proves less. */
const REQUEST_MS = 2000
/** How long a room can refuse writes before the test fails. */
const RECOVERY_MS = 120_000
/** These rooms are in use all the time. Half of the requests go to new ones, so that rooms open during each fault. */
const OLD_ROOMS = Array.from({ length: 12 }, (_, index) => `old-${index}`)
const REQUESTS_PER_NEW_ROOM = 30

export class Clients {
  readonly history: Operation[] = []
  readonly #service: Service
  readonly #running: Promise<unknown>
  #isStopped = false
  #lastLine = 0
  /** Counts starts and ends of requests. Only their order matters. */
  #clock = 0

  constructor(service: Service) {
    this.#service = service
    this.#running = Promise.all(Array.from({ length: CLIENTS }, () => this.#run()))
  }

  /** Resolves when each old room has confirmed a line through this instance. */
  async writeThrough(instance: Instance): Promise<void> {
    const confirms = async (room: string): Promise<boolean> => !(await this.#add(instance, room)).failed
    await Promise.all(OLD_ROOMS.map((room) => until(`${room} refuses writes`, () => confirms(room))))
  }

  /** Resolves when this many further requests have succeeded. */
  async progress(count: number): Promise<void> {
    const { length } = this.history
    await until('requests fail', () => this.history.slice(length).filter(({ failed }) => !failed).length >= count)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  /** Stops the clients, and waits until each room confirms a line that all instances then return. Resolves to those
   *  reads. */
  async finish(): Promise<Operation[]> {
    await this.stop()
    const { instances } = this.#service
    const lastReads: Operation[] = []
    for (const room of new Set(this.history.map(({ room }) => room)))
      await until(`${room} refuses writes, or is open twice`, async () => {
        const { add = '', failed } = await this.#add(pick(instances), room)
        const reads: Operation[] = []
        for (const instance of instances) reads.push(await this.#request(instance, room))
        if (failed || !reads.every(({ read }) => read?.includes(add))) return false
        lastReads.push(...reads)
        return true
      })
    return lastReads
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const newest = Math.floor(this.history.length / REQUESTS_PER_NEW_ROOM)
      const room = pick([pick(OLD_ROOMS), `new-${newest + pick([0, 1, 2])}`])
      const instance = pick(this.#service.instances)
      await (Math.random() < 0.5 ? this.#add(instance, room) : this.#request(instance, room))
      await wait(Math.random() * PAUSE_MS)
    }
  }

  #add(instance: Instance, room: string): Promise<Operation> {
    return this.#request(instance, room, `${++this.#lastLine}`)
  }

  async #request({ socketPath }: Instance, room: string, add?: string): Promise<Operation> {
    const start = ++this.#clock
    const options = { socketPath, path: `/rooms/${room}`, method: add ? 'POST' : 'GET' }
    const body = await new Promise<string>((resolve, reject) => {
      request({ ...options, signal: AbortSignal.timeout(REQUEST_MS) }, (response) =>
        text(response).then(response.statusCode === 200 ? resolve : reject, reject),
      )
        .on('error', reject)
        .end(add)
    }).catch(() => undefined)
    const asked = add ? { add } : { read: JSON.parse(body ?? '[]') }
    const operation = { room, ...asked, start, end: ++this.#clock, failed: body === undefined }
    this.history.push(operation)
    return operation
  }
}

async function until(problem: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
  const endsAt = performance.now() + RECOVERY_MS
  while (!(await isDone())) {
    assert.ok(performance.now() < endsAt, `after ${RECOVERY_MS / 1000} s, ${problem}`)
    await wait(100)
  }
}

function pick<Item>(items: readonly Item[]): Item {
  return items[Math.floor(Math.random() * items.length)]!
}
