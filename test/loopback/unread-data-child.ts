// The process that unread-data.test.ts kills. It runs some members, and reports their first address. Once they know the
// whole cluster and have had time to connect, it blocks for good, so whatever arrives from then on stays unread.
import { writeSync } from 'node:fs'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { Membership } from '../../src/index.ts'

export interface Setup {
  readonly names: readonly string[]
  readonly seeds: readonly string[]
  readonly clusterSize: number
  /** Whether the first member broadcasts after its join, and again just before the process blocks. */
  readonly broadcasts: boolean
}

/** Members dial their missing watchers every 3 s. */
const CONNECT_MS = 6000
/** In case the test fails to kill this process. */
const EXIT_AFTER_MS = 60_000

const { names, seeds, clusterSize, broadcasts }: Setup = JSON.parse(process.argv[2] as string)
const members = names.map((name) => new Membership({ name, bind: '127.0.0.1:0' }).on('warning', () => {}))
const [first, ...others] = members as [Membership, ...Membership[]]

await first.join(seeds)
for (const member of others) await member.join([first.local.address])
await untilMemberCountIs(names.length)
// Let the members dial each other before the test adds peers on another machine.
await sleep(100)
writeSync(1, `${first.local.address}\n`)

await untilMemberCountIs(clusterSize)
if (broadcasts) await first.sendToAll('work')
await sleep(CONNECT_MS)

if (broadcasts) {
  // Both callbacks run in the same turn of the event loop, so the broadcast is written but no response is read.
  setImmediate(() => void first.sendToAll('work'))
  await nextTurn()
}
writeSync(1, 'blocked\n')
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, EXIT_AFTER_MS)
process.exit(1)

async function untilMemberCountIs(count: number): Promise<void> {
  while (members.some((member) => member.members().length < count)) await sleep(20)
}
