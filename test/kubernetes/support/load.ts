// Clients of the service. They go through its Service and never retry a request, so every failure counts.
import { Agent, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import WebSocket from 'ws'

const ROOMS = 12
const TIMEOUT_MS = 20_000

export interface Outcome {
  /** `plain`, `room`, or the name given to `post`. */
  readonly kind: string
  readonly sentAt: number
  readonly doneAt: number
  /** An error code or HTTP status, unless the status was 200. */
  readonly failure: string | undefined
}

export class Load {
  readonly outcomes: Outcome[] = []
  /** When a WebSocket had no echo for over a second, including the time to reconnect. */
  readonly silences: { at: number; ms: number }[] = []
  /** Each write that a room has confirmed, as its key and the write's number. */
  readonly writes: { at: number; write: string }[] = []
  readonly #host: string
  readonly #timers: NodeJS.Timeout[] = []
  readonly #agents: Agent[] = []
  readonly #inFlight = new Set<Promise<void>>()
  readonly #webSockets = new Set<WebSocket>()
  #isStopped = false

  /** @param host the Service's address and port */
  constructor(host: string) {
    this.#host = host
  }

  /** Tries one request, which doesn't count. */
  isAnswered(): Promise<boolean> {
    return fetch(`http://${this.#host}/`, { method: 'HEAD', signal: AbortSignal.timeout(1000) }).then(
      ({ ok }) => ok,
      () => false,
    )
  }

  /** Sends 10 plain requests a second, half of them on new connections, and 10 to the rooms. Each room also gets a
   *  WebSocket. */
  start(): void {
    const agent = this.#keepAliveAgent()
    let count = 0
    this.#every(100, () => {
      count++
      this.#send('plain', 'GET', '/', count % 2 === 0 && agent)
      this.#send('room', 'GET', `/rooms/r${count % ROOMS}`, agent)
    })
    for (let room = 0; room < ROOMS; room++) void this.#stayConnected(`/rooms/r${room}`)
  }

  /** Adds POST requests that the service takes `takesMs` to answer. They all share one keep-alive client. */
  post(streams: readonly { takesMs: number; everyMs: number }[]): void {
    const agent = this.#keepAliveAgent()
    for (const { takesMs, everyMs } of streams) {
      this.#every(everyMs, () => this.#send(`POST ${takesMs} ms`, 'POST', `/wait/${takesMs}`, agent))
    }
  }

  /** Waits for the requests that are in flight now. */
  async drain(): Promise<void> {
    await Promise.all(this.#inFlight)
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of this.#timers) clearInterval(timer)
    for (const agent of this.#agents) agent.destroy()
    for (const socket of this.#webSockets) socket.terminate()
  }

  #every(ms: number, task: () => void): void {
    this.#timers.push(setInterval(task, ms))
  }

  #keepAliveAgent(): Agent {
    // With `fifo`, all connections stay in use, so every pod has some when it shuts down.
    const agent = new Agent({ keepAlive: true, scheduling: 'fifo' })
    this.#agents.push(agent)
    return agent
  }

  #send(kind: string, method: string, path: string, agent: Agent | false): void {
    const sentAt = Date.now()
    const done = new Promise<string | undefined>((resolve) => {
      const fail = ({ code, message }: NodeJS.ErrnoException): void => resolve(code ?? message)
      request(`http://${this.#host}${path}`, { method, agent, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
        response.resume().on('error', fail)
        const write = response.headers['room-write']
        if (typeof write === 'string') this.writes.push({ at: Date.now(), write })
        response.on('end', () => resolve(response.statusCode === 200 ? undefined : `${response.statusCode}`))
      })
        .on('error', fail)
        .end(method === 'POST' ? 'body' : undefined)
    }).then((failure) => {
      this.outcomes.push({ kind, sentAt, doneAt: Date.now(), failure })
      this.#inFlight.delete(done)
    })
    this.#inFlight.add(done)
  }

  async #stayConnected(path: string): Promise<void> {
    let echoedAt = Date.now()
    while (!this.#isStopped) {
      const socket = new WebSocket(`ws://${this.#host}${path}`, { handshakeTimeout: TIMEOUT_MS })
      this.#webSockets.add(socket)
      let timer: NodeJS.Timeout | undefined
      socket.on('open', () => {
        socket.send('x')
        timer = setInterval(() => socket.send('x'), 400)
      })
      socket.on('message', () => {
        const at = Date.now()
        if (at - echoedAt > 1000) this.silences.push({ at, ms: at - echoedAt })
        echoedAt = at
      })
      await new Promise((resolve) => socket.on('error', () => {}).on('close', resolve))
      clearInterval(timer)
      this.#webSockets.delete(socket)
      await sleep(timer === undefined ? 500 : 100)
    }
  }
}
