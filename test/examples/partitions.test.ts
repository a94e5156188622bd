// examples/partitions.ts in real processes.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { until } from '../support/until.ts'
import { examplesPlace } from './support.ts'

test('the shares stay even through a rolling restart and a crash', { timeout: 300_000 }, async (t) => {
  const cwd = await examplesPlace()
  const workers = Array.from({ length: 5 }, startWorker)
  await untilSharesAre('2 2 2 3 3')

  for (let count = 0; count < 5; count++) {
    const { child } = workers.shift()!
    child.kill('SIGTERM')
    assert.deepEqual(await once(child, 'exit'), [0, null])
    workers.push(startWorker())
    await untilSharesAre('2 2 2 3 3')
  }

  workers.shift()!.child.kill('SIGKILL')
  await untilSharesAre('3 3 3 3')

  function startWorker() {
    const child = spawn(process.execPath, ['examples/partitions.ts'], { cwd, stdio: ['ignore', 'pipe', 'inherit'] })
    t.after(() => child.kill('SIGKILL'))
    const worker = { child, share: [] as string[] }
    createInterface(child.stdout).on('line', (line) => (worker.share = line.match(/orders-\d+/g) ?? []))
    return worker
  }

  async function untilSharesAre(sizes: string): Promise<void> {
    const shares = () => workers.map(({ share }) => share).sort((one, other) => one.length - other.length)
    const isEven = () =>
      shares()
        .map(({ length }) => length)
        .join(' ') === sizes
    const runsEach = () => new Set(shares().flat()).size === 12
    await until(`the shares are ${sizes}`, () => isEven() && runsEach(), { lastSeen: () => JSON.stringify(shares()) })
  }
})
