// examples/one-per-key/ai-chat, with the transport that `useChat` uses.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deployment, install, keysOf, LIMIT, until } from './harness.ts'

type Stream = ReadableStream<{ type: string; delta?: string }>
type Message = { role: string; parts: { text?: string }[] }
interface Transport {
  sendMessages(options: object): Promise<Stream>
  reconnectToStream(options: { chatId: string }): Promise<Stream | null>
}

/** The mock model counts two numbers a second, so this answer takes 30 seconds. */
const LONG = 60
const application = await install('ai-chat')
const { DefaultChatTransport } = await application.import<{ DefaultChatTransport: new (_: object) => Transport }>('ai')

test('AI chat: answers stay whole in a scale-up and a rolling restart', LIMIT, async (t) => {
  const deployment = await Deployment.start(t, application, 'node server.js')
  const { url } = deployment

  await t.test('any instance resumes and stops an answer whose client has disconnected', async () => {
    for (const stopper of deployment.ports) {
      const chatId = `stop-${stopper}`
      const disconnect = new AbortController()
      await ask(url, chatId, 1000, disconnect.signal)
      disconnect.abort()
      const streams = await Promise.all(deployment.ports.map((port) => resume(`http://127.0.0.1:${port}`, chatId)))
      for await (const { delta } of (await resume(url, chatId))!) if (delta === '2 ') break
      await assert.rejects(ask(url, chatId, 1), /still answering/)
      assert.equal((await fetch(`http://127.0.0.1:${stopper}/api/chat/${chatId}/stop`, { method: 'POST' })).status, 204)
      const texts = await Promise.all(streams.map((stream) => textOf(stream!)))
      const [, saved = ''] = await historyOf(url, chatId)
      assert.ok(saved.startsWith('1 2 ') && saved !== countTo(1000), saved)
      assert.deepEqual(texts, [saved, saved, saved])
      assert.equal(await resume(url, chatId), null)
    }
  })

  /** Starts 30 answers, and checks that each reaches its client and the database although `disturb` runs. */
  const answerDuring = async (name: string, disturb: (ids: string[]) => Promise<void>): Promise<void> => {
    const ids = keysOf(name, 30)
    const streams = await Promise.all(ids.map((id) => ask(url, id, LONG)))
    const [texts] = await Promise.all([Promise.all(streams.map(textOf)), disturb(ids)])
    assert.deepEqual(new Set(texts), new Set([countTo(LONG)]))
    for (const id of ids) assert.deepEqual(await historyOf(url, id), [`count to ${LONG}`, countTo(LONG)])
  }
  const oldPorts = deployment.ports
  await t.test('scale-up', () => answerDuring('scale-up', () => deployment.scaleUp()))
  for (const port of oldPorts)
    await t.test(`restart of ${port}`, (t) =>
      answerDuring(`restart-${port}`, async (ids) => {
        const holders = await Promise.all(ids.map((id) => deployment.holderOf(id)))
        t.diagnostic(`${holders.filter((holder) => holder === port).length} of the answers run on this instance`)
        await deployment.restart(port)
      }),
    )

  await t.test('kill -9 loses only the answers of that instance, and keeps their questions', async (t) => {
    const ids = keysOf('kill', 30)
    const streams = await Promise.all(ids.map((id) => ask(url, id, 10)))
    const holders = await Promise.all(ids.map((id) => deployment.holderOf(id)))
    await deployment.kill(holders[0]!)
    const check = async (id: string, at: number): Promise<void> => {
      const text = await textOf(streams[at]!).catch(() => 'broken')
      if (holders[at] === holders[0]) {
        assert.equal(await resume(url, id), null)
        assert.equal((await historyOf(url, id))[0], 'count to 10')
        assert.equal(await textOf(await ask(url, id, 2)), countTo(2))
      } else if (text !== countTo(10)) {
        // The killed instance was only forwarding this answer, so it's still running, or saved already.
        const stream = await resume(url, id)
        assert.equal(stream ? await textOf(stream) : (await historyOf(url, id))[1], countTo(10))
      }
    }
    await Promise.all(ids.map(check))
    t.diagnostic(`${holders.filter((holder) => holder === holders[0]).length} of 30 answers were on that instance`)
  })
})

function ask(url: string, chatId: string, last: number, abortSignal?: AbortSignal): Promise<Stream> {
  const messages = [{ id: 'question', role: 'user', parts: [{ type: 'text', text: `count to ${last}` }] }]
  const transport = new DefaultChatTransport({ api: `${url}/api/chat` })
  return transport.sendMessages({ chatId, messages, trigger: 'submit-message', abortSignal })
}

function resume(url: string, chatId: string): Promise<Stream | null> {
  return new DefaultChatTransport({ api: `${url}/api/chat` }).reconnectToStream({ chatId })
}

async function textOf(stream: Stream): Promise<string> {
  let text = ''
  for await (const { delta = '' } of stream) text += delta
  return text
}

/** Retries, because a message fails if it's sent to an instance that has just crashed. */
function historyOf(url: string, chatId: string): Promise<string[]> {
  return until(`${chatId} has a history`, async () => {
    const response = await fetch(`${url}/api/chat/${chatId}`)
    const messages = response.ok ? ((await response.json()) as Message[]) : undefined
    return messages?.map(({ parts }) => parts.map(({ text = '' }) => text).join(''))
  })
}

function countTo(last: number): string {
  return Array.from({ length: last }, (_, at) => `${at + 1} `).join('')
}
