// Stops one call's async context, such as a request's `AsyncLocalStorage` store, from leaking into other calls. A
// member's timer, sockets and queues serve the whole process, but Node.js gives them the context of whichever call
// created them. We switch contexts with an `AsyncResource`, which doesn't slow down promises as an `AsyncLocalStorage`
// does.
import { AsyncResource } from 'node:async_hooks'

const contextAtImport = new AsyncResource('rollcall')

/**
 * Runs `task` in the async context that was active when rollcall was imported. That context is normally empty. Each
 * task gets its own `AsyncResource`. If tasks shared one, a call to `AsyncLocalStorage.enterWith` would permanently
 * change that shared context under `node --no-async-context-frame`.
 */
export function detached<Result>(task: () => Result): Result {
  return contextAtImport.runInAsyncScope(() => new AsyncResource('rollcall').runInAsyncScope(task))
}

/** Returns a function that calls `task` in the async context that's active now, as a timer of Node.js would. */
export function inCurrentContext<Result>(task: () => Result): () => Result {
  const context = new AsyncResource('rollcall')
  return () => context.runInAsyncScope(task)
}
