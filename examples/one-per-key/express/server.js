// Shared notes with Express. Any instance authenticates a request and parses
// its body, and the instance that has the note handles it.
import * as opentelemetry from '@opentelemetry/api'
import express from 'express'
import { Membership } from 'rollcall'
import { keyIn, onePerKey } from 'rollcall/one-per-key'
import { WebSocketServer } from 'ws'
import { appendLine, authenticate, loadLines } from './database.js'

const cluster = new Membership({
  bind: '127.0.0.1:7610-7619',
  logger: console,
  opentelemetry,
})
const sockets = new WebSocketServer({ noServer: true })

const notes = onePerKey(cluster, 'note', {
  open(id) {
    console.log(`opened ${id}`)
    return { id, lines: loadLines(id), watchers: new Set() }
  },
  messages: { read: (note) => note.lines },
  fetch(note, request, { user, text }) {
    // After a crash, a client can't know if its line was saved, so it retries.
    const key = request.headers.get('idempotency-key')
    let line = key && note.lines.find((line) => line.key === key)
    if (!line) {
      line = { number: note.lines.length + 1, key, user, text }
      appendLine(note.id, line)
      note.lines.push(line)
      for (const watcher of note.watchers) watcher.send(JSON.stringify(line))
    }
    return Response.json(line)
  },
  upgrade(note, request, socket, head) {
    sockets.handleUpgrade(request, socket, head, (watcher) => {
      note.watchers.add(watcher)
      watcher.on('close', () => note.watchers.delete(watcher))
      watcher.on('error', console.error)
    })
  },
})

const app = express()
app.get('/ready', (_req, res) => res.sendStatus(cluster.isReady ? 200 : 503))
app.get('/metrics', (_req, res) => res.type('text').send(cluster.metrics()))
app.use(async (req, _res, next) => {
  req.user = await authenticate(req.headers.authorization)
  next()
})
app.get('/notes/:id', async (req, res) => {
  res.json(await notes.send(req.params.id, 'read'))
})
app.post('/notes/:id', express.json(), (req, res) => {
  // express.json() has consumed the body, so the handler gets it as data.
  const data = { user: req.user, text: req.body?.text }
  return notes.forward(req.params.id, req, res, data)
})

await cluster.join(['127.0.0.1'])
const server = app.listen(process.env.PORT ?? 3001, '127.0.0.1')
// Middleware doesn't run for WebSockets. If `user` rejects, no note opens.
server.on('upgrade', (req, socket, head) => {
  const user = authenticate(req.headers.authorization)
  notes.upgrade(keyIn('/notes/:id', req), req, socket, head, user)
})

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => cluster.leave({ server }))
}
cluster.on('closed', ({ error }) => process.exit(error ? 1 : 0))
