// Counters that live in memory, and are only saved when they close.
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { Membership } from 'rollcall'
import { onePerKey } from 'rollcall/one-per-key'

await mkdir('data', { recursive: true }) // stands in for your database
const fileOf = (id) => `data/${encodeURIComponent(id)}.txt`

const cluster = new Membership({ bind: '127.0.0.1:7640-7649', logger: console })
const counters = onePerKey(cluster, 'counter', {
  async open(id) {
    console.log(`opened ${id}`)
    const saved = await readFile(fileOf(id), 'utf8').catch((error) => {
      if (error.code !== 'ENOENT') throw error
    })
    return { value: Number(saved ?? 0) }
  },
  save: (counter, id) => writeFile(fileOf(id), String(counter.value)),
  async fetch(counter, request, user) {
    const { by } = await request.json()
    counter.value += Number(by) || 0
    return Response.json({ value: counter.value, user })
  },
})

// Next.js evaluates a module once for each bundle that imports it. A route that
// imported this one would start a second member, so routes use these globals.
globalThis.cluster = cluster
globalThis.counters = counters

// Needs NEXT_MANUAL_SIG_HANDLE=true, or Next.js exits in the middle of `save`.
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => cluster.leave())
}
cluster.on('closed', ({ error }) => process.exit(error ? 1 : 0))
await cluster.join(['127.0.0.1'])
