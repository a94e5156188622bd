// A tldraw sync server on several instances. Each room is open on one of them,
// and the WebSockets of all its users are forwarded there.
import { mkdirSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import {
  NodeSqliteWrapper,
  SQLiteSyncStorage,
  TLSocketRoom,
} from '@tldraw/sync-core'
import express from 'express'
import { Membership } from 'rollcall'
import { keyIn, onePerKey } from 'rollcall/one-per-key'
import { WebSocketServer } from 'ws'

mkdirSync('data', { recursive: true }) // stands in for shared storage

const cluster = new Membership({ bind: '127.0.0.1:7600-7609', logger: console })
const rooms = onePerKey(cluster, 'room', {
  open(id, signal) {
    console.log(`opened ${id}`)
    // tldraw commits each change before it confirms it, so there's no `save`.
    const db = new DatabaseSync(`data/${encodeURIComponent(id)}.db`)
    const storage = new SQLiteSyncStorage({ sql: new NodeSqliteWrapper(db) })
    const sockets = new WebSocketServer({ noServer: true })
    signal.addEventListener('abort', () => {
      for (const socket of sockets.clients) socket.close(1012) // service restart
    })
    return { db, sockets, room: new TLSocketRoom({ storage }) }
  },
  close({ db, room }) {
    room.close()
    db.close()
  },
  upgrade({ sockets, room }, request, socket, head) {
    const { searchParams } = new URL(request.url, 'http://localhost')
    const sessionId = searchParams.get('sessionId')
    sockets.handleUpgrade(request, socket, head, (socket) => {
      room.handleSocketConnect({ sessionId, socket })
    })
  },
})

const app = express()
app.get('/ready', (_req, res) => res.sendStatus(cluster.isReady ? 200 : 503))
app.use(express.static('public'))
app.use('/assets', express.static('node_modules/@tldraw/assets'))

await cluster.join(['127.0.0.1'])
const server = app.listen(process.env.PORT ?? 3001, '127.0.0.1')
server.on('upgrade', (request, socket, head) => {
  rooms.upgrade(keyIn('/rooms/:id', request), request, socket, head)
})

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => cluster.leave({ server }))
}
cluster.on('closed', ({ error }) => process.exit(error ? 1 : 0))
