// The one place where the library calls the application: its listeners, handlers, tasks, seeds functions and logger.
//
// Each call runs outside the current async context, which may belong to some unrelated request. It also passes through
// `Host.runApplication`, where the simulator sees its errors.
import { type Host, throwLater } from '../driver/host.ts'
import { detached } from '../node/async-context.ts'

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
