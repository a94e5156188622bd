// The one place where the library calls the application: its listeners, handlers, tasks, seeds functions and logger.
//
// Each call runs outside the current async context, which may belong to some unrelated request. It also passes through
// `Host.runApplication`, where the simulator sees its errors.
import { checkText } from '../base/check.ts'
import { messageOf, OptionsError } from '../base/errors.ts'
import type { Driver } from '../driver/driver.ts'
import { type Host, throwLater } from '../driver/host.ts'
import { detached } from '../node/async-context.ts'
import type { ReceivedPayload } from './payloads.ts'

export type ApplicationHost = Pick<Host, 'defer' | 'runApplication'>

/**
 * Returns what `call` returns, and throws what it throws.
 * @param kind names the callback in the failure of a simulated run, as in "onMessage handler"
 * @param signal of a task. Once it's aborted, an `AbortError` is a normal exit
 */
export function callApplication<Result>(host: ApplicationHost, kind: string, call: () => Result, signal?: AbortSignal) {
  return detached((): Result => (host.runApplication === undefined ? call() : host.runApplication(kind, call, signal)))
}

/**
 * Calls code whose errors the member doesn't handle. Such an error becomes an uncaught exception, thrown later so that
 * it doesn't interrupt the protocol. A host with `runApplication` has dealt with it already.
 */
export function callListener(host: ApplicationHost, kind: string, call: () => unknown): void {
  try {
    callApplication(host, kind, call)
  } catch (error) {
    if (host.runApplication === undefined) throwLater(host, error)
  }
}

/**
 * Wraps a listener of `onEvent` or `onQuery` so that its errors become warnings. Any member can send any payload, and
 * a payload that the listener doesn't expect mustn't crash the process.
 * @throws OptionsError if `name` or `listener` is invalid
 */
export function guardListener<Received extends ReceivedPayload & { readonly name: string }>(
  { driver, host }: { readonly driver: Pick<Driver, 'warn'>; readonly host: ApplicationHost },
  kind: string,
  name: string,
  listener: (payload: never, received: Received) => unknown,
): (received: Received) => Promise<void> {
  checkText(name, 'name')
  if (typeof listener !== 'function') throw new OptionsError('listener', listener, 'must be a function')

  return async (received) => {
    const receivedName = received.name // The listener may edit `received`.
    try {
      await callApplication(host, kind, () => listener(received.payload as never, received))
    } catch (error) {
      driver.warn('event-invalid', `a listener for ${JSON.stringify(receivedName)} threw: ${messageOf(error)}`)
    }
  }
}
