// A member for bench/overload.ts, with an HTTP server and singleton tasks. It takes commands from its parent, and
// reports its events there. It's plain JavaScript, so that stripping types doesn't count toward its CPU and
// heap limits.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Membership } from '../../dist/index.mjs'

process.on('disconnect', () => process.exit())
const { name, seeds, keys } = JSON.parse(process.argv[2])
const report = (type, details) => process.send({ type, by: name, at: Date.now(), ...details })
const delays = monitorEventLoopDelay()
const counts = { sent: 0, received: {} }
let load = {}
let broadcasts

const server = createServer((_, response) => {
  const end = performance.now() + (load.requestMs ?? 0)
  while (performance.now() < end);
  response.end()
})
server.keepAliveTimeout = 0 // or a long turn would disconnect clients, and so reduce the load
const cluster = new Membership({ name, bind: '127.0.0.1:0' })
cluster.attach(server)
cluster.onMessage('chat', (sender) => {
  counts.received[sender] = (counts.received[sender] ?? 0) + 1
})
for (const type of ['member-suspect', 'member-dead']) {
  cluster.on(type, ({ member }) => report(type, { about: member.name }))
}
cluster.watch({ state: ['alive', 'suspect'], ready: 'all' }, () => {
  report('members', { names: cluster.members().map((member) => member.name) })
})
for (const key of keys) {
  cluster.whileOwner(key, async (signal) => {
    report('task-start', { about: key })
    await once(signal, 'abort')
    report('task-stop', { about: key })
  })
}

const commands = {
  start({ rate }) {
    delays.enable()
    if (rate === 0) return
    broadcasts = setInterval(() => {
      counts.sent++
      cluster.sendToAll('chat', name)
    }, 1000 / rate)
  },
  async overload(row) {
    load = row
    await nextTurn() // or the first turn would block twice
    // Blocks without using the CPU, which the other members share.
    while (load.turnMs) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, load.turnMs)
      await nextTurn()
    }
  },
  leak() {
    const kept = []
    setInterval(() => kept.push(Array.from({ length: 5000 }, (_, index) => ({ text: `${index}.` }))), 5)
  },
  stop() {
    load = {}
    clearInterval(broadcasts)
    setInterval(() => report('counts', { ...counts, turnMs: delays.max / 1e6 }), 100)
  },
}
process.on('message', ({ command, row }) => commands[command](row))

await once(server.listen(0, '127.0.0.1'), 'listening')
await cluster.join(seeds)
report('ready', { address: cluster.local.address, port: server.address().port })
