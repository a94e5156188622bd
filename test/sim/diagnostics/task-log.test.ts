// What the logger and the warnings say about `whileOwner` tasks (docs/deployment/observability.md).
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import type { Logger } from '../../../src/index.ts'
import { Cluster } from '../../../src/sim/cluster.ts'
import { withMessage } from '../../support/sim/errors.ts'

const untilAborted = (signal: AbortSignal) => once(signal, 'abort')

/** Starts `m-1` with a logger. `lines` has what it logs about tasks. */
async function startLogged() {
  const lines: string[] = []
  const fields: object[] = []
  const loggerWith = (given: object): Logger => {
    const write = (line: string) => {
      if (!line.includes('whileOwner task')) return
      lines.push(line.replace(/^rollcall: |the whileOwner task for /g, ''))
      fields.push(given)
    }
    return { debug: write, warn: write, info() {}, error() {}, child: loggerWith }
  }

  const options = (name: string) => (name === 'm-1' ? { logger: loggerWith({}) } : {})
  const cluster = new Cluster({ seed: 1, options, expectedErrors: withMessage(/no store/) })
  await cluster.start(1)
  return { cluster, member: cluster.member('m-1'), lines, fields }
}

it('logs each start, and each exit with the cause of its abort', async () => {
  const { cluster, member, lines, fields } = await startLogged()
  let stop = member.whileOwner('job', untilAborted)

  const steps: [cause: string, step: () => unknown][] = [
    ['whileOwner was called again for the key', () => (stop = member.whileOwner('job', untilAborted))],
    ['the application stopped it', () => stop().then(() => member.whileOwner('job', untilAborted))],
    [
      "this member isn't ready",
      () => {
        member.setReady(false)
        member.setReady(true)
      },
    ],
    [
      'the key moved to next',
      async () => {
        await cluster.start(['next'])
        await cluster.run(1000)
        cluster.member('next').setReady(false)
      },
    ],
    [
      'this process was paused for 4.8 s',
      async () => {
        cluster.pause('m-1')
        await cluster.run(5000)
        cluster.resume('m-1')
      },
    ],
    ['this member is shutting down', () => cluster.leave('m-1')],
  ]
  for (const [, step] of steps) {
    await cluster.run(4000)
    await step()
  }

  const expected = steps.flatMap(([cause]) => [
    '"job" starts, because this member owns the key',
    `"job" has exited. It was aborted because ${cause}`,
  ])
  assert.deepEqual(
    lines.filter((line) => !line.startsWith('task-failed')),
    expected,
  )
  assert.deepEqual(fields.slice(0, 2), [
    { member: 'm-1', code: 'task-started', key: 'job' },
    { member: 'm-1', code: 'task-exited', key: 'job' },
  ])
  await cluster.close()
})

it('a task that throws is told the true wait, up to two minutes, and gets no advice about its promise', async () => {
  const { cluster, member, lines } = await startLogged()
  const starts: number[] = []
  member.whileOwner('job', () => {
    starts.push(cluster.now)
    throw new Error('no store')
  })
  await cluster.until(() => starts.length === 11, { withinMs: 400_000, everyMs: 1000 })

  const waits = starts.slice(1).map((at, index) => Math.round((at - starts[index]!) / 1000))
  assert.deepEqual(waits, [1, 1, 2, 4, 8, 16, 32, 64, 120, 120])
  assert.deepEqual(
    lines.filter((line) => line.includes('has exited, because')).slice(0, -1),
    waits.map((seconds) => `"job" has exited, because it threw (next start in ${seconds} s)`),
  )
  assert.ok(lines.includes('"job" starts again, because it has exited and this member owns the key'))
  assert.ok(lines.some((line) => line.startsWith('task-failed: "job" failed: no store (next start in 120 s)')))
  assert.equal(member.stats().warnings['task-failed'], starts.length)
  await cluster.close()
})

it('a task that keeps returning is told the wait, and gets the advice', async () => {
  const { cluster, member, lines } = await startLogged()
  member.whileOwner('job', () => {})
  await cluster.run(4000)

  assert.match(lines.at(-1)!, /next start is in 2 s, and the wait doubles up to 120 s\. .* stays pending/)
  await cluster.close()
})

it("a task that the logger stops at its start isn't called", async () => {
  const logger = { debug: () => void stop(), info() {}, warn() {}, error() {} }
  await using cluster = new Cluster({ seed: 1, options: { logger } })
  await cluster.start(1)
  const stop = cluster.member('m-1').whileOwner('job', untilAborted)
  await cluster.run(2000)
  assert.deepEqual(cluster.member('m-1').stats().runningKeys, [])
})

it('a long key or error stays on one line, and leaves room for the wait', async () => {
  const { cluster, member, lines } = await startLogged()
  member.whileOwner('\n\u001b'.padEnd(100_000, 'k'), () => Promise.reject(new Error('no store'.padEnd(100_000, '.'))))
  await cluster.run(1500)

  assert.equal(lines.length, 3)
  for (const line of lines) assert.match(line, /^[ -~…]{1,2000}$/)
  assert.match(lines[2]!, /\(next start in 1 s\)$/)
  await cluster.close()
})

for (const [how, lastLine] of [
  ['destroy', 'rollcall: m-1 is closed'],
  ['leave', 'rollcall: m-1 has left the cluster'],
] as const) {
  it(`nothing is logged after ${how}, although tasks exit later and the application still makes calls`, async () => {
    const lines: string[] = []
    const write = (line: string) => void lines.push(line)
    const logger = { debug: write, info: write, warn: write, error: write }
    await using cluster = new Cluster({ seed: 1, options: { logger }, expectedErrors: withMessage(/no store/) })
    await cluster.start(1)
    const member = cluster.member('m-1')

    const released = Promise.withResolvers<void>()
    member.whileOwner('returns', () => released.promise)
    member.whileOwner('throws', () => released.promise.then(() => assert.fail('no store')))
    member.on('closed', () => void member.sendEvent('goodbye'))
    await cluster.run(2000)
    assert.equal(member.stats().runningKeys.length, 2)
    await cluster.finish(member[how]())

    released.resolve()
    member.setReady(false)
    void member.sendToAll('note')
    await cluster.run(1000)
    assert.equal(lines.at(-1), lastLine)
  })
}
