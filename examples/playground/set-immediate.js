// The simulator runs each task in a `setImmediate` callback, which browsers don't have. A `MessageChannel` works the
// same way, because the browser drains the microtask queue between messages.
const tasks = []
const { port1, port2 } = new MessageChannel()
port1.onmessage = () => tasks.shift()()
globalThis.setImmediate ??= (task) => {
  tasks.push(task)
  port2.postMessage(undefined)
}
