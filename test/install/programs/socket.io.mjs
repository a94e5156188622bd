// Two servers with the adapter. One of them gets the response of the other.
import assert from 'node:assert/strict'
import { Membership } from 'rollcall'
import { clusterAdapter } from 'rollcall-socket.io'
import { Server } from 'socket.io'

const [one, two] = ['one', 'two'].map((name) => {
  const cluster = new Membership({ name, bind: '127.0.0.1:0' })
  const io = new Server()
  io.adapter(clusterAdapter(cluster))
  io.on('name', (respond) => respond(name))
  return { cluster, io }
})
await one.cluster.join([])
await two.cluster.join([one.cluster.local.address])
assert.deepEqual(await two.io.serverSideEmitWithAck('name'), ['one'])
process.exit() // The adapters have timers.
