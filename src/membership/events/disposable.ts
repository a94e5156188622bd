// Makes the functions that unsubscribe, or stop a task, work with `using` and `await using`. They stay callable.

export function disposable(stop: () => void): (() => void) & Disposable {
  return Object.assign(() => stop(), { [Symbol.dispose]: stop })
}

export function asyncDisposable(stop: () => Promise<void>): (() => Promise<void>) & AsyncDisposable {
  return Object.assign(() => stop(), { [Symbol.asyncDispose]: stop })
}
