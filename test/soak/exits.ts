// Finds leaks: thousands of members start, join and close in one process. Afterwards the heap must have stopped
// growing, and the open resources must be the same as after the first members.
import { parseArgs } from 'node:util'
import { Membership } from '../../src/index.ts'
import { measureHeap, mebibytes } from '../fuzz/heap.ts'

/**
 * The heap is measured after each part. The first half is the warm-up, because V8 compiles and optimises for some
 * thousand members.
 */
const PARTS = 10
/** Heap growth per member in the second half. Even the smallest leak, one object and a reference to it, takes more. */
const MAX_BYTES_PER_MEMBER = 100

const { values } = parseArgs({ options: { cycles: { type: 'string', default: '4500' } } })
const cycles = Number(values.cycles)

/** In bytes, after each part. */
const heap: number[] = []
const open: string[] = []
const began = performance.now()
for (let part = 0; part < PARTS; part++) {
  for (let cycle = 0; cycle < cycles / PARTS; cycle++) await runPair(cycle)
  heap.push((await measureHeap()).heapBytes)
  open.push(resources())
}
const ms = performance.now() - began
const [middle = 0, last = 0] = [heap[PARTS / 2 - 1], heap.at(-1)]
const bytesPerMember = Math.round((last - middle) / cycles)
console.log(
  `${2 * cycles} members started and closed, ${(ms / cycles).toFixed(1)} ms per pair; a leave in every other pair`,
)
console.log(`heap after each ${Math.round((2 * cycles) / PARTS)} members: ${heap.map(mebibytes).join(', ')}`)
console.log(`heap growth in the second half: ${bytesPerMember} bytes per member, at most ${MAX_BYTES_PER_MEMBER}`)
console.log(`open resources: ${open[0]} first, ${open.at(-1)} last`)
if (bytesPerMember > MAX_BYTES_PER_MEMBER || open[0] !== open.at(-1)) {
  console.error('FAILED: closed members leak memory or resources')
  process.exitCode = 1
}

/** Starts two members that join each other, and closes both. In every other cycle, the second member leaves first. */
async function runPair(cycle: number): Promise<void> {
  const internal = { leavePropagateDelayMs: 1, gossipIntervalMs: 5 }
  const options = { bind: '127.0.0.1:0', profile: 'local', internal } as const
  const first = new Membership({ ...options, name: 'first' })
  const second = new Membership({ ...options, name: 'second' })
  await first.join([])
  await second.join([first.local.address], { required: true })
  if (cycle % 2 === 0) await second.leave()
  else await second.destroy()
  await first.destroy()
}

function resources(): string {
  return process.getActiveResourcesInfo().sort().join(' ') || 'none'
}
