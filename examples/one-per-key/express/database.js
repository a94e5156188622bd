// Stands in for your database. Like an instrumented driver, it records a span
// for each query.
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { trace } from '@opentelemetry/api'

const tracer = trace.getTracer('database')
const fileOf = (id) => `data/${encodeURIComponent(id)}.jsonl`
mkdirSync('data', { recursive: true })

export async function authenticate(authorization) {
  if (authorization === 'Bearer secret') return 'demo'
  throw Object.assign(new Error('invalid token'), { status: 401 })
}

export function loadLines(id) {
  const span = tracer.startSpan('load lines')
  const text = existsSync(fileOf(id)) ? readFileSync(fileOf(id), 'utf8') : ''
  span.end()
  const lines = text.split('\n').filter(Boolean)
  return lines.map((line) => JSON.parse(line))
}

export function appendLine(id, line) {
  const span = tracer.startSpan('append line')
  appendFileSync(fileOf(id), `${JSON.stringify(line)}\n`)
  span.end()
}
