// Runs members that send and time user events, for bench/event-latency.ts. Prints `ready` when they all know the whole
// cluster. Then each line of its input is one of these:
//
//   a number   the member with that index sends an event
//   report     prints the latencies of the events received since the last report, as a JSON array of milliseconds
//
//   node bench/support/event-latency-members.js <first index> <members here> <members in all> <key, or ''>
//     <dist/index.mjs>
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

const FIRST_PORT = 10_000

const [first, count, total] = process.argv.slice(2, 5).map(Number)
const [secretKey, library] = process.argv.slice(5)
const { Membership } = await import(library)

const latencies = []
const members = new Map()
for (let index = first; index < first + count; index++) {
  const bind = `127.0.0.1:${FIRST_PORT + index}`
  const member = new Membership({ name: `member-${index}`, bind, secretKey: secretKey || false })
  member.onEvent('timed', (payload) => record(index, payload))
  members.set(index, member)
  await member.join(index === 0 ? [] : [`127.0.0.1:${FIRST_PORT}`])
}
for (const member of members.values()) {
  while (member.size < total) await sleep(50)
}
console.log('ready')

for await (const line of createInterface(process.stdin)) {
  if (line === 'report') console.log(JSON.stringify(latencies.splice(0)))
  else void members.get(Number(line)).sendEvent('timed', `${line} ${process.hrtime.bigint()}`)
}
process.exit()

/** On Linux, all processes read the same clock with `hrtime`. */
function record(receiver, payload) {
  const now = process.hrtime.bigint()
  const [sender, sentAt] = payload.split(' ')
  if (Number(sender) !== receiver) latencies.push(Number(now - BigInt(sentAt)) / 1e6)
}
