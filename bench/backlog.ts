// Measures the memory that a full backlog of tiny broadcasts, messages or user events takes in the sender, while its
// only peer hangs.
//
//   npm run bench bench/backlog.ts
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Membership } from './support/built.ts'

/** Each of these sends one more, and calls `refused` if the backlog was full. */
const SENDERS: Record<string, (cluster: Membership, refused: () => void) => unknown> = {
  broadcasts: async (cluster, refused) => {
    await cluster.sendToAll('invalidate', 'key', { tags: { role: 'peer' }, timeoutMs: 1 })
    if (cluster.stats().warnings['message-failed']) refused()
  },
  messages: (cluster, refused) => cluster.send('peer', 'invalidate', 'key', { timeoutMs: 60_000 }).catch(refused),
  'user events': (cluster, refused) =>
    cluster.sendEvent('invalidate', 'key').then((isAccepted) => isAccepted || refused()),
}

async function start(role: string, seeds: string[]): Promise<Membership> {
  const cluster = new Membership({ name: role, bind: '127.0.0.1:0', maxPauseMs: 300_000, tags: { role } })
  cluster.on('warning', () => {}).onMessage('invalidate', () => {})
  await cluster.join(seeds)
  return cluster
}

async function usedMb(): Promise<number> {
  await sleep(1000)
  gc!()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return (heapUsed + arrayBuffers) / 1e6
}

async function measure(what: string): Promise<void> {
  const cluster = await start('sender', [])
  const peer = fork(process.argv[1]!, [cluster.local.address])
  await once(peer, 'message')
  const before = await usedMb()
  peer.kill('SIGSTOP')

  let isFull = false
  const refused = () => {
    isFull = true
  }
  while (!isFull) {
    for (let count = 0; count < 1000; count++) SENDERS[what]!(cluster, refused)
    await sleep(2)
  }
  console.log(`a full backlog of ${what} takes ${Math.round((await usedMb()) - before)} MB`)

  peer.kill('SIGKILL')
  await cluster.destroy()
}

const seeds = process.argv.slice(2)
if (seeds.length > 0) {
  await start('peer', seeds)
  process.on('disconnect', () => process.exit()).send!('joined')
} else {
  for (const what of Object.keys(SENDERS)) await measure(what)
}
