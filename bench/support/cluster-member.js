// A Node member for cluster.ts, which uses the built library. Prints `ready` and then its events, each as a line
// of JSON, and accepts join requests on stdin. This is a part of the protocol of the Go peers
// (test/interop/peers/control). Ends when stdin is closed.
//
//   node bench/support/cluster-member.js <name> <ip:port> [key]
import { createInterface } from 'node:readline'
import { Membership } from '../../dist/index.mjs'

const [name, bind, secretKey] = process.argv.slice(2)
const membership = new Membership({ name, bind, profile: 'lan', secretKey: secretKey || false })
const say = (line) => console.log(JSON.stringify(line))
membership.on('member-join', ({ member }) => say({ kind: 'event', type: 'join', name: member.name }))
membership.on('member-dead', ({ member }) => say({ kind: 'event', type: 'dead', name: member.name }))
await membership.start()
say({ kind: 'ready' })
say({ kind: 'event', type: 'join', name })
for await (const line of createInterface(process.stdin)) await membership.join(JSON.parse(line).seeds)
process.exit()
