// examples/one-per-key/mcp, with the official client and the official conformance suite.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { Deployment, install, keysOf, LIMIT, until } from './harness.ts'

interface Client {
  readonly transport: { sessionId: string; terminateSession(): Promise<void> }
  connect(transport: object): Promise<void>
  callTool(call: object): Promise<{ content: { text: string }[] }>
  setRequestHandler(schema: object, handler: () => Promise<object>): void
  close(): Promise<void>
}
type Sdk = {
  Client: new (info: object, options: object) => Client
  StreamableHTTPClientTransport: new (url: URL) => object
  CreateMessageRequestSchema: object
}

const application = await install('mcp')
const sdk = (file: string) => application.import<Sdk>(`@modelcontextprotocol/sdk/${file}`)
const { Client } = await sdk('client/index.js')
const { StreamableHTTPClientTransport } = await sdk('client/streamableHttp.js')
const { CreateMessageRequestSchema } = await sdk('types.js')

test('MCP: a session lasts as long as its instance, and then its client gets 404', LIMIT, async (t) => {
  const clients: Client[] = []
  t.after(() => Promise.all(clients.map((client) => client.close())))
  const deployment = await Deployment.start(t, application, 'node server.js')
  const connect = async (): Promise<Client> => {
    const client = new Client({ name: 'test', version: '1.0.0' }, { capabilities: { sampling: {} } })
    clients.push(client)
    await client.connect(new StreamableHTTPClientTransport(new URL(`${deployment.url}/mcp`)))
    return client
  }
  for (const headers of [{ host: 'evil.example' }, { origin: 'http://evil.example' }]) {
    const [response] = await once(get(`${deployment.url}/mcp`, { headers }), 'response')
    assert.equal(response.resume().statusCode, 403)
  }

  const users = keysOf('user', 12)
  const sessions = new Map<string, { client: Client; count: number }>()
  let [calls, lost, hasCrashed] = [0, 0, false]
  const load = deployment.load(users, async (user) => {
    try {
      const session = sessions.get(user) ?? { client: await connect(), count: 0 }
      sessions.set(user, session)
      const { content } = await session.client.callTool({ name: 'count' })
      assert.equal(content[0]?.text, `${++session.count}`)
      calls++
    } catch (error) {
      if (error instanceof assert.AssertionError || (!hasCrashed && Object(error).code !== 404)) throw error
      await sessions.get(user)?.client.close()
      sessions.delete(user)
      lost++
    }
  })
  await load.progress()
  await deployment.scaleUp()
  await load.progress()
  assert.equal(lost, 0)
  await deployment.rollingRestart()
  await load.progress()
  assert.ok(lost >= users.length)
  t.diagnostic(`${calls} calls, ${lost} got 404 and started a new session, none failed otherwise`)

  // The result of sampling is a new request, which has to reach the tool although its instance is shutting down.
  const client = await connect()
  const holder = await deployment.holderOf(client.transport.sessionId)
  let restarted: Promise<void> | undefined
  client.setRequestHandler(CreateMessageRequestSchema, async () => {
    const idle = await until('another session opens on the same instance', async () => {
      const other = await connect()
      return (await deployment.holderOf(other.transport.sessionId)) === holder ? other : undefined
    })
    restarted = deployment.restart(holder)
    await until('the idle session has closed', () => idle.callTool({ name: 'count' }).then(() => false, Boolean))
    return { model: 'mock', role: 'assistant', content: { type: 'text', text: 'short' } }
  })
  assert.equal((await client.callTool({ name: 'summarize', arguments: { text: 'long' } })).content[0]?.text, 'short')
  await restarted
  await load.progress()

  hasCrashed = true
  const victim = await connect()
  await deployment.kill(await deployment.holderOf(victim.transport.sessionId))
  const codeOfCall = () => victim.callTool({ name: 'count' }).catch(({ code }) => code)
  await until('the session of the killed instance gets 404', async () => (await codeOfCall()) === 404)
  await load.progress()
  await load.stop()
})

test('MCP: the conformance suite passes through the proxy', LIMIT, async (t) => {
  // The suite calls tools with fixed names. The rest of the example stays as it is.
  cpSync(join(import.meta.dirname, 'conformance-tools.js'), join(application.folder, 'tools.js'))
  const deployment = await Deployment.start(t, application, 'node server.js')
  const output = await application.shell(`npx conformance server --suite all --url ${deployment.url}/mcp`)
  assert.match(output, /Total: 44 passed, 0 failed/)
  assert.ok(new Set(deployment.opens.map(({ port }) => port)).size > 1)
})
