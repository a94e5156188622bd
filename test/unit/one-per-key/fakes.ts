// A connection and a clock for the tests of src/one-per-key/http.
import { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { ExtensionPoints } from '../../../src/membership/extensions.ts'

/** Returns timers that only fire in `advance`, and the warnings so far as `code: message`. */
export function fakePoints() {
  const timers = new Set<{ readonly at: number; readonly task: () => void }>()
  const warnings: string[] = []
  let now = 0
  const points: Pick<ExtensionPoints, 'after' | 'warn'> = {
    after(delayMs, task) {
      const timer = { at: now + delayMs, task }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
    warn: (code, message) => void warnings.push(`${code}: ${message}`),
  }
  const advance = (ms: number): void => {
    now += ms
    for (const timer of timers) if (timer.at <= now && timers.delete(timer)) timer.task()
  }
  return { points: points as ExtensionPoints, timers, warnings, advance }
}

/** One side of a connection. `push` delivers what the other side sends. */
export class FakeSocket extends Duplex {
  /** What the other side has received. */
  sent = ''
  /** The arguments of the last `setKeepAlive`. */
  keepAlive: unknown[] = []

  get bytesWritten(): number {
    return this.sent.length
  }

  setKeepAlive(...all: unknown[]): void {
    this.keepAlive = all
  }

  destroySoon(): void {
    this.end(() => this.destroy())
  }

  setTimeout(): void {}

  ref(): void {}

  unref(): void {}

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.sent += chunk
    done()
  }
}

export function requestOn(socket: FakeSocket, parts: Partial<IncomingMessage> = {}): IncomingMessage {
  const line = { method: 'GET', url: '/', httpVersionMajor: 1, httpVersionMinor: 1 }
  return Object.assign(new IncomingMessage(socket as unknown as Socket), line, parts)
}

/** Resolves when the streams have emitted all pending events. They do no I/O, so one turn of the event loop is enough. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
