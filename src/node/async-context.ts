// Keeps the async context of one call, such as a request's `AsyncLocalStorage` store, out of all other calls. A
// member's timer, sockets and queues serve the whole process, but Node.js gives them the context of whichever call
// created them. An `AsyncResource` only carries a context. Unlike an `AsyncLocalStorage`, it doesn't slow down
// promises.
import { AsyncResource } from 'node:async_hooks'

const contextAtImport = new AsyncResource('rollcall')

/**
 * Runs `task` in the async context in which rollcall was imported, which is normally empty. Each task gets its own
 * `AsyncResource`, because before Node.js 24, a task that calls `enterWith` would change a shared one for good.
 */
export function detached<Result>(task: () => Result): Result {
  return contextAtImport.runInAsyncScope(() => new AsyncResource('rollcall').runInAsyncScope(task))
}
