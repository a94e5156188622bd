// What opens, joins and leaves cost. One instance opens all the objects while it's alone, and the others join it. The
// last join is measured, then 1,000 opens on the new instance, and then the leave of the instance with the objects.
import assert from 'node:assert/strict'
import { setTimeout as wait } from 'node:timers/promises'
import { cpuUs, DIST, options, printTable, type Server, startServer, stopAll } from './processes.ts'

const OPENS = 1000

/** Prints the table. Resolves to the worst figures, for the most instances and the most objects. */
export async function measureClusters() {
  const rows: Awaited<ReturnType<typeof measure>>[] = []
  for (const size of options.sizes.split(',')) rows.push(await measure(...(size.split('x').map(Number) as [0, 0])))
  const cost = ({ cpuMs, blockMs }: Cost): string[] => [`${cpuMs.toFixed(0)} ms`, `${blockMs.toFixed(0)} ms`]
  printTable(
    ['instances', 'objects', 'heap per object', 'open', 'messages per open', 'join', 'block', 'leave', 'block'],
    rows.map(({ instances, objects, heapBytes, openUs, messages, join, leave }) => [
      `${instances}`,
      objects.toLocaleString('en'),
      `${(heapBytes / 1024).toFixed(1)} KiB`,
      `${openUs.toFixed(0)} µs`,
      messages.toFixed(2),
      ...cost(join),
      ...cost(leave),
    ]),
  )
  const instances = Math.max(...rows.map((row) => row.instances))
  const objects = Math.max(...rows.map((row) => row.objects))
  return {
    instances,
    objects: objects.toLocaleString('en'),
    messages: Math.max(...rows.filter((row) => row.instances === instances).map((row) => row.messages)).toFixed(2),
    leaveBlockMs: Math.max(...rows.filter((row) => row.objects === objects).map((row) => row.leave.blockMs)).toFixed(0),
  }
}

async function measure(instances: number, objects: number) {
  const holder = await startServer('rollcall', { dist: DIST, name: 'web-1' })
  const all = [holder]
  const add = async (): Promise<void> => {
    all.push(await startServer('rollcall', { dist: DIST, name: `web-${all.length + 1}`, seed: holder.address }))
  }
  /** An instance can open a key only when it has the list of every peer. */
  const untilServing = async (server: Server): Promise<void> => {
    while ((await server.call('size')) !== all.length) await wait(50)
    await server.call('pickKeys', `first-${all.length}-`, 1)
    await server.call('openKeys')
  }
  const messagesSent = async (): Promise<number> =>
    (await Promise.all(all.map((server) => server.call<number>('messages')))).reduce((sum, count) => sum + count)

  const emptyBytes = await holder.call<number>('heapBytes')
  await holder.call('pickKeys', 'held-', objects)
  assert.equal(await holder.call('openKeys'), objects)
  const heapBytes = ((await holder.call<number>('heapBytes')) - emptyBytes) / objects

  while (all.length < instances - 1) await add()
  await Promise.all(all.slice(1).map(untilServing))
  const join = await costOf(holder, () => add().then(() => untilServing(all.at(-1)!)))

  const newest = all.at(-1)!
  await newest.call('pickKeys', 'new-', OPENS)
  const [messagesBefore, cpuBefore] = [await messagesSent(), cpuUs([newest.child])]
  assert.equal(await newest.call('openKeys'), OPENS + 1)
  const openUs = (cpuUs([newest.child]) - cpuBefore) / OPENS
  // Each open is caused by one message, which the instance sends to itself.
  const messages = ((await messagesSent()) - messagesBefore) / OPENS - 1

  const leave = await costOf(holder, async () => assert.equal(await holder.call('leave'), objects))
  await stopAll()
  return { instances, objects, heapBytes, openUs, messages, join, leave }
}

interface Cost {
  readonly cpuMs: number
  readonly blockMs: number
}

async function costOf(server: Server, work: () => Promise<void>): Promise<Cost> {
  await server.call('watchBlocks')
  const before = cpuUs([server.child])
  await work()
  return { cpuMs: (cpuUs([server.child]) - before) / 1000, blockMs: await server.call('longestBlockMs') }
}
