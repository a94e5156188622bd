// Keeps changing a cluster of 30 members over real sockets: members join, are killed, return at other ports, leave and
// change their tags. After the last change, all views must agree within 10 s, and the heap must have stopped growing.
//
//   node test/explore/churn.ts [--minutes 15] [--seed 1]
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Random } from '../../src/base/random.ts'
import { Membership, TimeoutError } from '../../src/index.ts'
import { measureHeap, mebibytes } from '../support/heap.ts'

const NAMES = Array.from({ length: 40 }, (_, index) => `m-${index + 1}`)
const RUNNING = 30
/** The average time between two changes. */
const CHANGE_MS = 500
const AGREE_WITHIN_MS = 10_000
const GIVE_UP_MS = 120_000
/** Growth of the heap in the second half. Closed members must not stay in memory; each would take about 1 MiB. */
const MAX_GROWTH = 0.1

const { values } = parseArgs({
  options: { minutes: { type: 'string', default: '15' }, seed: { type: 'string', default: '1' } },
})
const random = new Random(Number(values.seed))
const running = new Map<string, Membership>()
const counts = { joins: 0, kills: 0, leaves: 0, updates: 0 }
let failures = 0

const anyOf = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item
const fail = (text: string): void => {
  console.error(`FAILED: ${text}`)
  failures++
}

for (const name of NAMES.slice(0, RUNNING)) await join(name)
const endsAt = performance.now() + Number(values.minutes) * 60_000
const heaps: number[] = []
let measureAt = 0
while (performance.now() < endsAt) {
  await Promise.all([change(), sleep(2 * CHANGE_MS * random.fraction())])
  if (performance.now() < measureAt) continue
  measureAt = performance.now() + 60_000
  heaps.push((await measureHeap()).heapBytes)
}
await reportAgreement()
reportHeap()
await Promise.all([...running.values()].map((member) => member.destroy()))
if (failures > 0) process.exitCode = 1

/** Kills a member, lets one leave, changes tags, or starts a member. Half of the time, a killed member returns at once. */
async function change(): Promise<void> {
  const name = anyOf([...running.keys()])
  const member = running.get(name) as Membership
  const action = random.below(4)
  if (action === 0) {
    counts.updates++
    await member.setTags({ version: String(counts.updates) }).catch((error) => {
      // After a timeout, the tags have changed and gossip continues.
      if (!(error instanceof TimeoutError)) fail(`${name} couldn't set its tags: ${error}`)
    })
  } else if (running.size < RUNNING) {
    await join(anyOf(NAMES.filter((one) => !running.has(one))))
  } else {
    running.delete(name)
    counts[action === 1 ? 'leaves' : 'kills']++
    await (action === 1 ? member.leave() : member.destroy())
    if (action === 2) await join(name)
  }
}

/** Starts a member at a free port, and joins through three others. */
async function join(name: string): Promise<void> {
  counts.joins++
  const seeds = random.shuffle([...running.values()]).slice(0, 3)
  const member = new Membership({ name, bind: '127.0.0.1:0', profile: 'local' })
  member.on('closed', ({ reason }) => {
    if (reason === 'conflict' || reason === 'failed') fail(`${name} has closed: ${reason}`)
  })
  member.on('warning', () => {})
  await member.join(seeds.map(({ local }) => local.address))
  running.set(name, member)
}

async function reportAgreement(): Promise<void> {
  const changedAt = performance.now()
  let problem = disagreement()
  while (problem !== undefined && performance.now() - changedAt < GIVE_UP_MS) {
    await sleep(100)
    problem = disagreement()
  }
  const ms = performance.now() - changedAt
  console.log(
    Object.entries(counts)
      .map(([what, count]) => `${count} ${what}`)
      .join(', '),
  )
  if (problem !== undefined) fail(`no agreement ${GIVE_UP_MS / 1000} s after the last change: ${problem}`)
  else console.log(`all ${running.size} views agree ${(ms / 1000).toFixed(1)} s after the last change`)
  if (ms > AGREE_WITHIN_MS) fail(`they must agree within ${AGREE_WITHIN_MS / 1000} s`)
}

/** Returns the first difference between a view and the running members, or `undefined` if there is none. */
function disagreement(): string | undefined {
  const expected = viewOf([...running.values()].map(({ local }) => local))
  for (const [name, member] of running) {
    const view = viewOf(member.members())
    const wrong = view.find((line) => !expected.includes(line)) ?? expected.find((line) => !view.includes(line))
    if (wrong !== undefined) return `${name} ${view.includes(wrong) ? 'still lists' : 'does not list'} ${wrong}`
  }
  return undefined
}

function viewOf(members: readonly Membership['local'][]): string[] {
  return members.map(
    ({ name, state, address, tags }) => `${name} as ${state} at ${address} with ${JSON.stringify(tags)}`,
  )
}

function reportHeap(): void {
  const half = heaps.slice(Math.floor(heaps.length / 2))
  const [first = 0, last = 0] = [half[0], half.at(-1)]
  console.log(`heap after each minute: ${heaps.map(mebibytes).join(', ')}`)
  if (half.length < 2) fail('checking the heap takes at least 3 minutes')
  if (last > first * (1 + MAX_GROWTH)) fail('the heap still grows in the second half')
}
