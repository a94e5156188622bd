// Runs many members of the built library in one process, for bench/join.ts. All join the first one at the same time.
// Prints `agreed` when all know all, and `end` before it exits, each with the time and processor time in milliseconds.
//
//   node --expose-gc bench/support/join-crowd.js <members> <seconds>
import { setTimeout as sleep } from 'node:timers/promises'
import { Membership } from '../../dist/index.mjs'

const [count, seconds] = process.argv.slice(2).map(Number)
const members = Array.from(
  { length: count },
  (_, index) =>
    new Membership({ name: `member-${index}`, bind: `127.0.0.1:${10_000 + index}`, tags: { role: 'bench' } }),
)
for (const member of members) await member.start()
await members[0].join([])
globalThis.gc()
const [began, cpuBefore] = [performance.now(), process.cpuUsage()]
const report = (what) => {
  const { user, system } = process.cpuUsage(cpuBefore)
  console.log(what, Math.round(performance.now() - began), Math.round((user + system) / 1000))
}
const knowsAll = (member) =>
  new Promise((resolve) => member.on('member-join', () => member.size === count && resolve()))
Promise.all(members.map(knowsAll)).then(() => report('agreed'))
for (const member of members.slice(1)) member.join([members[0].local.address])
await sleep(1000 * seconds)
report('end')
process.exit()
