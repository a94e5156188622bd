// A multi-server Socket.IO chat. Start three servers and open their pages. Each path is a room, for example
// http://127.0.0.1:3001/cats and http://127.0.0.1:3002/cats.
//
//   node examples/socket.io-chat.ts 3001
//   node examples/socket.io-chat.ts 3002
//   node examples/socket.io-chat.ts 3003
import { createServer } from 'node:http'
import { Membership } from 'rollcall'
import { Server } from 'socket.io'
import { clusterAdapter } from './socket.io/adapter.ts'

const port = Number(process.argv[2] ?? 3001)
const page = `<!doctype html>
<title>Server ${port}</title>
<form><input autofocus> <button>Send</button></form>
<pre></pre>
<script src="/socket.io/socket.io.js"></script>
<script>
  // By default, socket.io begins with HTTP requests, and a load balancer can send them to different servers.
  const socket = io({ transports: ['websocket'], query: { room: location.pathname } })
  const form = document.querySelector('form')
  form.onsubmit = () => {
    socket.emit('say', form[0].value)
    form.reset()
    return false
  }
  socket.on('said', (text) => document.querySelector('pre').append(text, '\\n'))
</script>`

const server = createServer((_request, response) => response.setHeader('content-type', 'text/html').end(page))
// The port stays open for a second after `leave`, so turn new clients away during that time.
const io = new Server(server, { allowRequest: (_request, done) => done(null, cluster.status === 'running') })
const cluster = new Membership({ bind: '127.0.0.1:7740-7749', label: 'chat', tags: { role: 'chat' }, logger: console })
io.adapter(clusterAdapter(cluster))

io.on('port', (respond) => respond(port))
io.on('connection', (socket) => {
  const room = String(socket.handshake.query.room)
  socket.join(room)
  socket.on('say', (text) => {
    // A client can send anything, and Socket.IO overflows the stack if it has to encode a deeply nested array.
    if (typeof text === 'string') io.to(room).emit('said', text)
  })

  // Ask the other servers for their ports, and show them to the new user.
  io.serverSideEmit('port', (_error: Error | null, others: number[]) => {
    socket.emit('said', `servers: ${[port, ...others].sort().join(', ')}`)
  })

  // Tell the room how many users it has on all servers together.
  const sayUsers = (users: unknown[]) => io.to(room).emit('said', `users in ${room}: ${users.length}`)
  io.in(room).fetchSockets().then(sayUsers, console.error)
})

cluster.attach(server)
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => {
    io.engine.close() // Clients reconnect automatically.
    void cluster.leave().then(() => process.exit())
  })
}
cluster.on('closed', ({ error }) => error && process.exit(1))
await cluster.join(['127.0.0.1'])
server.listen(port, '127.0.0.1')
