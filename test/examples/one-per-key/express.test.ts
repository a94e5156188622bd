// examples/one-per-key/express, without and with the auto-instrumentation of OpenTelemetry.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { WebSocket } from 'ws'
import { Deployment, install, keysOf, LIMIT, until } from './harness.ts'

type Line = { number: number; key: string; user: string; text: string }
type Span = { traceId: string; spanId: string; parentSpanId?: string; name: string; port: number }

const TOKEN = { authorization: 'Bearer secret' }
const TRACED = 'node --require @opentelemetry/auto-instrumentations-node/register server.js'
const application = await install('express')

test('Express: no request fails in a rolling restart, and a crash loses no confirmed line', LIMIT, async (t) => {
  const deployment = await Deployment.start(t, application, 'node server.js')
  for (const port of deployment.ports) {
    const direct = `http://127.0.0.1:${port}`
    assert.equal((await fetch(`${direct}/notes/private`)).status, 401)
    assert.equal((await fetch(`${direct}/notes/private`, { method: 'POST' })).status, 401)
    await assert.rejects(once(new WebSocket(`${direct}/notes/private`), 'open'), /401/)
  }
  await exercise(t, deployment, keysOf('plain', 12))
  assert.ok(!deployment.opens.some(({ key }) => key === 'private'))
  // Each note has just been read, so it's open on exactly one instance.
  let open = 0
  for (const port of deployment.ports) {
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    open += Number(/^rollcall_objects_open\{kind="note"\} (\d+)$/m.exec(metrics)?.[1])
  }
  assert.equal(open, 12)
})

test('OpenTelemetry: headers and WebSockets arrive, and one trace reaches the handler', LIMIT, async (t) => {
  const { spans, env } = await startCollector(t)
  const deployment = await Deployment.start(t, application, TRACED, env)
  const [entry] = deployment.ports
  const requests = {
    forward: (id: string, traceparent: string) => add(`http://127.0.0.1:${entry}`, id, 'traced', { traceparent }),
    send: (id: string, traceparent: string) =>
      fetch(`http://127.0.0.1:${entry}/notes/${id}`, { headers: { ...TOKEN, traceparent } }),
  }
  for (const [method, request] of Object.entries(requests)) {
    const client = randomBytes(8).toString('hex')
    // Tries new notes until one opens on another instance.
    const { traceId, holder } = await until('a request is forwarded', async () => {
      const traceId = randomBytes(16).toString('hex')
      assert.equal((await request(traceId, `00-${traceId}-${client}-01`)).status, 200)
      const holder = await deployment.holderOf(traceId)
      return holder === entry ? undefined : { traceId, holder }
    })
    // `open` loads the lines, and the handler of `forward` appends one.
    for (const name of method === 'forward' ? ['load lines', 'append line'] : ['load lines']) {
      const path = await until(`the span "${name}" of ${method} descends from the client's`, () => {
        const trace = spans.filter((span) => span.traceId === traceId)
        const path: Span[] = []
        let span = trace.find((span) => span.name === name)
        for (; span !== undefined; span = trace.find(({ spanId }) => spanId === path[0]?.parentSpanId))
          path.unshift(span)
        return path[0]?.parentSpanId === client ? path : undefined
      })
      assert.deepEqual([...new Set(path.map(({ port }) => port))], [entry, holder])
      t.diagnostic(`${method}: ${path.map(({ name, port }) => `${name} (${port})`).join(' > ')}`)
    }
  }
  await exercise(t, deployment, keysOf('traced', 6))
})

/** Adds lines to notes during a scale-up, a rolling restart and a crash, and checks that each is saved once. */
async function exercise(t: TestContext, deployment: Deployment, ids: string[]): Promise<void> {
  const { url } = deployment
  const confirmed = new Map(ids.map((id): [string, Line[]] => [id, []]))
  let [hasCrashed, retries, longestMs] = [false, 0, 0]
  const load = deployment.load(ids, async (id) => {
    const lines = confirmed.get(id)!
    const text = `line ${lines.length + 1}`
    const startedAt = Date.now()
    const line = await until(`${id} accepts ${text}`, async () => {
      const response = await add(url, id, text).catch(() => undefined)
      const line = response?.ok && (await response.json().catch(() => undefined)) // A crash can truncate the body.
      if (line) return line as Line
      assert.ok(hasCrashed, `${id}: status ${response?.status}`)
      retries++
      return undefined
    })
    longestMs = Math.max(longestMs, Date.now() - startedAt)
    assert.deepEqual(line, { number: lines.length + 1, key: text, user: 'demo', text })
    lines.push(line)
  })
  const watchOnEachInstance = async (): Promise<void> => {
    for (const port of deployment.ports) {
      const socket = new WebSocket(`ws://127.0.0.1:${port}/notes/${ids[0]}`, { headers: TOKEN })
      assert.match(String(await once(socket, 'message')), /"text":"line \d+"/)
      socket.close()
    }
  }
  await load.progress()
  await deployment.scaleUp()
  await watchOnEachInstance()
  await deployment.rollingRestart()
  await load.progress()
  t.diagnostic(`${[...confirmed.values()].flat().length} requests, none failed, the slowest took ${longestMs} ms`)
  ;[hasCrashed, longestMs] = [true, 0]
  await deployment.kill(await deployment.holderOf(ids[0]!))
  await load.progress()
  await watchOnEachInstance()
  await load.stop()
  t.diagnostic(`after kill -9: ${retries} retries, the slowest line took ${longestMs} ms`)
  for (const [id, lines] of confirmed)
    assert.deepEqual(await (await fetch(`${url}/notes/${id}`, { headers: TOKEN })).json(), lines)
}

function add(url: string, id: string, text: string, more = {}): Promise<Response> {
  const headers = { ...TOKEN, 'content-type': 'application/json', 'idempotency-key': text, ...more }
  return fetch(`${url}/notes/${id}`, { method: 'POST', headers, body: JSON.stringify({ text }) })
}

/** Receives spans over OTLP. Returns them, and the variables that make an instance send them here. */
async function startCollector(t: TestContext): Promise<{ spans: Span[]; env: object }> {
  type Resource = { attributes: { key: string; value: { stringValue?: string } }[] }
  type Batch = { resourceSpans?: { resource: Resource; scopeSpans: { spans: Span[] }[] }[] }
  const spans: Span[] = []
  const server = createServer(async (request, response) => {
    const batch = (await json(request).catch(() => ({}))) as Batch
    for (const { resource, scopeSpans } of batch.resourceSpans ?? []) {
      const port = Number(resource.attributes.find(({ key }) => key === 'service.name')?.value.stringValue)
      for (const scope of scopeSpans) spans.push(...scope.spans.map((span) => ({ ...span, port })))
    }
    response.end('{}')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
    OTEL_BSP_SCHEDULE_DELAY: '200',
    // The other detectors ask the metadata services of cloud providers.
    OTEL_NODE_RESOURCE_DETECTORS: 'env',
  }
  return { spans, env }
}
