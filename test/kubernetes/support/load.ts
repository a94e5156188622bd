// Clients of the service. They go through its Service and never retry a request, so every failure counts.
import { Agent, request } from 'node:http'

const KEYS = 12
const TIMEOUT_MS = 20_000

export interface Outcome {
  /** `plain`, `message`, or the name given to `post`. */
  readonly kind: string
  readonly sentAt: number
  readonly doneAt: number
  /** An error code or HTTP status, unless the status was 200. */
  readonly failure: string | undefined
}

export class Load {
  readonly outcomes: Outcome[] = []
  readonly #host: string
  readonly #timers: NodeJS.Timeout[] = []
  readonly #agents: Agent[] = []
  readonly #inFlight = new Set<Promise<void>>()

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

  /**
   * Sends 10 plain requests a second, half of them on new connections, and 10 that the pod answers by sending a
   * message to the owner of a key.
   */
  start(): void {
    const agent = this.#keepAliveAgent()
    let count = 0
    this.#every(100, () => {
      count++
      this.#send('plain', 'GET', '/', count % 2 === 0 && agent)
      this.#send('message', 'GET', `/owners/key-${count % KEYS}`, agent)
    })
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
    for (const timer of this.#timers) clearInterval(timer)
    for (const agent of this.#agents) agent.destroy()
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
}
