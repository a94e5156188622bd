// An MCP server with sessions, on several instances. Each session is an object,
// so its requests reach it whichever instance the load balancer picks.
import { randomUUID } from 'node:crypto'
import { createMcpExpressApp } from '@modelcontextprotocol/sdk/server/express.js'
import { WebStandardStreamableHTTPServerTransport } from '@modelcontextprotocol/sdk/server/webStandardStreamableHttp.js'
import { Membership } from 'rollcall'
import { onePerKey } from 'rollcall/one-per-key'
import { EventStore } from './event-store.js'
import { createServer } from './tools.js'

const cluster = new Membership({ bind: '127.0.0.1:7630-7639', logger: console })
const sessions = onePerKey(cluster, 'session', {
  async open(id) {
    console.log(`opened ${id}`)
    const transport = new WebStandardStreamableHTTPServerTransport({
      sessionIdGenerator: () => id,
      onsessionclosed: () => sessions.evict(id),
      eventStore: new EventStore(),
      retryInterval: 1000,
    })
    await createServer().connect(transport)
    return { id, transport, calls: 0 }
  },
  close: ({ transport }) => transport.close(),
  // A running tool may need another request, such as the result of sampling.
  isIdle: (session) => session.calls === 0,
  async fetch(session, request, parsedBody) {
    const { id, transport } = session
    if (request.headers.has('mcp-session-id') && !transport.sessionId) {
      // The session has closed, and a 404 tells the client to start a new one.
      await sessions.evict(id)
      return new Response(null, { status: 404 })
    }
    const response = await transport.handleRequest(request, { parsedBody })
    if (request.method !== 'POST' || !response.body) return response
    const { readable, writable } = new TransformStream()
    const finished = () => session.calls--
    session.calls++
    response.body.pipeTo(writable).then(finished, finished)
    return new Response(readable, response)
  },
})

// This app checks the Host header and parses JSON. Origin is up to you.
const app = createMcpExpressApp()
app.use((req, res, next) => {
  const { origin = 'http://localhost' } = req.headers
  if (/^http:\/\/(localhost|127\.0\.0\.1)(:\d+)?$/.test(origin)) next()
  else res.sendStatus(403)
})
app.get('/ready', (_req, res) => res.sendStatus(cluster.isReady ? 200 : 503))
app.all('/mcp', (req, res) => {
  // A client's first request has no session, so generate the id here.
  const id = req.get('mcp-session-id') ?? randomUUID()
  return sessions.forward(id, req, res, req.body)
})

await cluster.join(['127.0.0.1'])
const server = app.listen(process.env.PORT ?? 3001, '127.0.0.1')

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => cluster.leave({ server }))
}
cluster.on('closed', ({ error }) => process.exit(error ? 1 : 0))
