// Measures the memory that a full backlog of tiny broadcasts to one hung peer takes in the sender.
//
//   npm run bench bench/backlog.ts
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Membership } from './built.ts'

const seeds = process.argv.slice(2)
const role = seeds.length > 0 ? 'peer' : 'sender'
const cluster = new Membership({ bind: '127.0.0.1:0', maxPauseMs: 300_000, tags: { role } })
cluster.on('warning', () => {}).onMessage('invalidate', () => {})
await cluster.join(seeds)

async function usedMb(): Promise<number> {
  await sleep(1000)
  gc!()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return (heapUsed + arrayBuffers) / 1e6
}

if (role === 'peer') process.on('disconnect', () => process.exit()).send!('joined')
else {
  const peer = fork(process.argv[1]!, [cluster.local.address])
  await once(peer, 'message')
  const before = await usedMb()
  peer.kill('SIGSTOP')
  const broadcast = () => cluster.sendToAll('invalidate', 'key', { tags: { role: 'peer' }, timeoutMs: 1 })
  while (!cluster.stats().warnings['message-failed']) await Promise.all(Array.from({ length: 1000 }, broadcast))
  console.log(`a full backlog takes ${Math.round((await usedMb()) - before)} MB`)
  peer.kill('SIGKILL')
  await cluster.destroy()
}
