// The server for `useChat` of the Vercel AI SDK, with Hono. An answer keeps
// running when its client disconnects, and any instance can resume or stop it.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { serve } from '@hono/node-server'
import {
  convertToModelMessages,
  createUIMessageStreamResponse,
  generateId,
  streamText,
  toUIMessageStream,
} from 'ai'
import { Hono } from 'hono'
import { Membership } from 'rollcall'
import { onePerKey } from 'rollcall/one-per-key'
import { model } from './model.js'

mkdirSync('data', { recursive: true }) // stands in for your database

class Chat {
  messages = []
  /** The answer that's being generated, if there is one. */
  answer

  constructor(id, closing) {
    console.log(`opened ${id}`)
    this.closing = closing
    this.file = `data/${encodeURIComponent(id)}.json`
    if (existsSync(this.file)) {
      this.messages = JSON.parse(readFileSync(this.file, 'utf8'))
    }
  }

  save(messages) {
    if (this.closing.aborted) return // another instance may have the chat now
    writeFileSync(this.file, JSON.stringify(messages))
    this.messages = messages
  }

  async ask(messages) {
    const prompt = await convertToModelMessages(messages)
    if (this.answer) return new Response('still answering', { status: 409 })
    this.save(messages)
    const stop = new AbortController()
    const abortSignal = AbortSignal.any([stop.signal, this.closing])
    const [stream, copy] = toUIMessageStream({
      stream: streamText({ model, prompt, abortSignal }).stream,
      originalMessages: messages,
      generateMessageId: generateId,
      onEnd: ({ messages }) => {
        this.answer = undefined
        this.save(messages)
      },
    }).tee()
    // Reading a copy keeps the answer going without a client.
    copy.pipeTo(new WritableStream()).catch(console.error)
    this.answer = { stream, stop }
    return this.resume()
  }

  resume() {
    if (!this.answer) return new Response(null, { status: 204 })
    // The branch that stays unread buffers the answer for the next client.
    const [stream, unread] = this.answer.stream.tee()
    this.answer.stream = unread
    return createUIMessageStreamResponse({ stream })
  }
}

const cluster = new Membership({ bind: '127.0.0.1:7620-7629', logger: console })
const chats = onePerKey(cluster, 'chat', {
  open: (id, signal) => new Chat(id, signal),
  isIdle: (chat) => !chat.answer,
  fetch: (chat, request, messages) =>
    request.method === 'POST' ? chat.ask(messages) : chat.resume(),
  messages: {
    history: (chat) => chat.messages,
    stop: (chat) => chat.answer?.stop.abort(),
  },
})

const app = new Hono()
app.get('/ready', (c) => c.body(null, cluster.isReady ? 200 : 503))
app.post('/api/chat', async (c) => {
  // The id is in the body, so the handler gets the rest of the body as data.
  const { id, messages } = await c.req.json()
  return chats.fetch(id, c.req.raw, messages)
})
app.get('/api/chat/:id/stream', (c) =>
  chats.fetch(c.req.param('id'), c.req.raw),
)
app.post('/api/chat/:id/stop', async (c) => {
  await chats.send(c.req.param('id'), 'stop')
  return c.body(null, 204)
})
app.get('/api/chat/:id', async (c) =>
  c.json(await chats.send(c.req.param('id'), 'history')),
)

await cluster.join(['127.0.0.1'])
const port = Number(process.env.PORT ?? 3001)
const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port })

for (const signal of ['SIGINT', 'SIGTERM']) {
  // Long enough for an answer of 30 seconds. Set your grace period above it.
  process.once(signal, () => cluster.leave({ server, timeoutMs: 45_000 }))
}
cluster.on('closed', ({ error }) => process.exit(error ? 1 : 0))
