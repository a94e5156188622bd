// The programs of docs/one-per-key.md, each with three instances.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { ROOT } from '../package/built.ts'
import { examplesPlace } from './support.ts'

const PORTS = [3001, 3002, 3003] as const
const LIMIT = { timeout: 300_000 }
const page = readFileSync(join(ROOT, 'docs/one-per-key.md'), 'utf8')

/** Runs the program below a heading of the page on each port. Returns a function that restarts one of them. */
async function start(t: TestContext, heading: string): Promise<(port: number) => Promise<void>> {
  const [, program] = new RegExp(`^## ${heading}[^]*?^\`\`\`ts check\n([^]*?)^\`\`\``, 'm').exec(page) ?? []
  assert.ok(program !== undefined && program.split('\n').length <= 36, `${heading}: at most 35 lines`)
  const place = await examplesPlace()
  const file = `${heading.replace(/\W+/g, '-')}.mts`
  writeFileSync(join(place, file), program)
  const run = (port: number) => {
    const child = spawn(process.execPath, ['--import', 'tsx', file, `${port}`], { cwd: place, stdio: 'ignore' })
    const ended = once(child, 'exit')
    // Waits for the end, because a killed server still accepts connections for a moment. The next test uses its port.
    t.after(() => child.kill('SIGKILL') && ended)
    return child
  }
  const instances = new Map(PORTS.map((port): [number, ReturnType<typeof run>] => [port, run(port)]))
  const listening = async (port: number): Promise<void> => {
    while (!(await fetch(`http://127.0.0.1:${port}/`).catch(() => undefined))) {
      assert.equal(instances.get(port)!.exitCode, null)
      await wait(100)
    }
  }
  await Promise.all(PORTS.map(listening))
  return async (port) => {
    const instance = instances.get(port)!
    instance.kill('SIGTERM')
    await once(instance, 'exit')
    instances.set(port, run(port))
    await listening(port)
  }
}

test('whiteboard: all users see each line, also after a rolling restart', LIMIT, async (t) => {
  const restart = await start(t, 'A shared whiteboard')
  /** Reads the board on an instance until it has this line. */
  const read = async (port: number, last: string): Promise<string[]> => {
    for (;;) {
      const user = new WebSocket(`ws://127.0.0.1:${port}/boards/test`)
      const lines: string[] = []
      user.on('message', (line) => lines.push(`${line}`)).on('error', () => {})
      const closed = once(user, 'close')
      while (!lines.includes(last) && (await Promise.race([closed, wait(50)])) === undefined);
      user.close()
      if (lines.includes(last)) return lines
    }
  }
  const lines: string[] = []
  for (const port of PORTS) {
    const line = `line ${port}`
    const user = new WebSocket(`ws://127.0.0.1:${port}/boards/test`)
    await once(user, 'open')
    user.send(line)
    lines.push(line)
    assert.deepEqual(await read(PORTS[0], line), lines)
    user.close()
  }
  for (const port of PORTS) {
    await restart(port)
    for (const other of PORTS) assert.deepEqual(await read(other, lines.at(-1)!), lines)
  }
})

test('AI conversation: each instance reads, steers and stops the answer', LIMIT, async (t) => {
  await start(t, 'An AI conversation')
  const request = (port: number, method: string, query = '') =>
    fetch(`http://127.0.0.1:${port}/chats/7${query}`, { method })
  const answer = await request(3001, 'GET')
  const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader()
  const reads = async (wanted: string): Promise<void> => {
    for (let text = ''; !text.includes(wanted); ) text += (await reader.read()).value
  }
  await request(3002, 'POST', '?ask=cats')
  await reads('about cats')
  await request(3003, 'POST', '?ask=dogs')
  await reads('about dogs')
  assert.equal((await request(3001, 'DELETE')).status, 200)
  const again = (await request(3002, 'GET')).body!.pipeThrough(new TextDecoderStream()).getReader()
  assert.match((await again.read()).value ?? '', /^data: about cats\n\n(.*\n)*.*about dogs/)
})

test('MCP: each replica answers each session; a lost one gets 404', LIMIT, async (t) => {
  const restart = await start(t, 'An MCP server')
  const { resolve } = createRequire(join(await examplesPlace(), 'package.json'))
  const { Client } = await import(resolve('@modelcontextprotocol/sdk/client/index.js'))
  const { StreamableHTTPClientTransport } = await import(resolve('@modelcontextprotocol/sdk/client/streamableHttp.js'))
  let turn = 0
  const connect = async () => {
    // As behind a load balancer that gives each request to the next replica.
    const toNext = (url: URL, init: RequestInit) =>
      fetch(`http://127.0.0.1:${PORTS[turn++ % PORTS.length]}${url.pathname}`, init)
    const client = new Client({ name: 'test', version: '1.0.0' })
    await client.connect(new StreamableHTTPClientTransport(new URL('http://replica/mcp'), { fetch: toNext }))
    return client
  }
  const call = async (client: { callTool(tool: object): Promise<{ content: { text: string }[] }> }) =>
    (await client.callTool({ name: 'count' })).content[0]?.text
  const clients = await Promise.all(Array.from({ length: 20 }, connect))
  for (const count of ['1', '2', '3']) assert.deepEqual(new Set(await Promise.all(clients.map(call))), new Set([count]))
  await restart(PORTS[1])
  for (const client of clients) {
    const count = await call(client).catch(({ code }: { code: number }) => code)
    if (count === '4') continue
    assert.equal(count, 404)
    assert.equal(await call(await connect()), '1')
  }
})
