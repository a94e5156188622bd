// The programs with `onePerKey` in the docs, each with three instances.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { codeIn } from '../../package/documented.ts'
import { startPostgres } from '../postgres.ts'
import { examplesPlace } from '../support.ts'

/** Other test files use the documented ports at the same time. */
const PORTS = [3651, 3652, 3653] as const
const LIMIT = { timeout: 300_000 }

/** Runs the first program of a page on each port, saved under the name that the page gives. */
async function start(t: TestContext, page: string, file: string, env = process.env) {
  const place = await examplesPlace()
  writeFileSync(join(place, file), codeIn(page, 'ts', { '7946-7977': '7650-7659' }))
  const run = (port: number) => {
    const child = spawn(process.execPath, ['--import', 'tsx', file, `${port}`], { cwd: place, env, stdio: 'ignore' })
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
  const signal = (port: number, name: NodeJS.Signals): boolean => instances.get(port)!.kill(name)
  const restart = async (port: number, name: NodeJS.Signals = 'SIGTERM'): Promise<void> => {
    signal(port, name)
    await once(instances.get(port)!, 'exit')
    instances.set(port, run(port))
    await listening(port)
  }
  return { restart, signal }
}

test(
  'WebSockets: clients on all instances share a room, and are disconnected by a rolling restart',
  LIMIT,
  async (t) => {
    const { restart } = await start(t, 'recipes/websocket-rooms.md', 'rooms.mjs')
    const meet = async (): Promise<WebSocket[]> => {
      const clients = PORTS.map((port) => new WebSocket(`ws://127.0.0.1:${port}/rooms/test`))
      await Promise.all(clients.map((client) => once(client, 'open')))
      const received = Promise.all(clients.map(async (client) => `${await once(client, 'message')}`))
      clients[0]!.send('hello')
      assert.deepEqual(await received, Array(3).fill('hello,false'))
      return clients
    }
    const closed = Promise.all((await meet()).map(async (client) => (await once(client, 'close'))[0]))
    for (const port of PORTS) await restart(port)
    assert.ok((await closed).includes(1012))
    for (const client of await meet()) client.close()
  },
)

test('rooms in PostgreSQL: no confirmed line is lost in a restart, a kill or a freeze', LIMIT, async (t) => {
  const { env, query } = await startPostgres(t)
  await query(/\/\/ (CREATE TABLE .*)/.exec(codeIn('guide/one-per-key.md'))![1]!)
  const { restart, signal } = await start(t, 'guide/one-per-key.md', 'rooms.mts', env)
  const request = (port: number, room: number, init?: RequestInit) =>
    fetch(`http://127.0.0.1:${port}/rooms/r${room}`, { ...init, signal: AbortSignal.timeout(2000) }).catch(
      () => undefined,
    )
  const confirmed: string[][] = Array.from({ length: 12 }, () => [])
  let isOver = false
  const writers = confirmed.map(async (lines, room) => {
    for (let count = 0; !isOver; count++, await wait(20))
      if ((await request(PORTS[count % 3]!, room, { method: 'POST', body: `${count}` }))?.ok) lines.push(`${count}`)
  })
  const untilEachRoomConfirms = async (): Promise<void> => {
    const before = confirmed.map(({ length }) => length)
    while (confirmed.some(({ length }, room) => length < before[room]! + 5)) await wait(100)
  }
  for (const fault of [
    () => restart(PORTS[0]),
    () => restart(PORTS[1], 'SIGKILL'),
    () => signal(PORTS[2], 'SIGSTOP'),
    () => signal(PORTS[2], 'SIGCONT'),
  ]) {
    await untilEachRoomConfirms()
    await fault()
  }
  await untilEachRoomConfirms()
  isOver = true
  await Promise.all(writers)
  for (const [room, lines] of confirmed.entries()) {
    const read = (await (await request(PORTS[2], room))!.json()) as string[]
    assert.deepEqual(
      read.filter((line) => lines.includes(line)),
      lines,
    )
  }
})
