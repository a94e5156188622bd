// `sim.close()` gives aborted tasks time to exit, and still finds leaks (docs/guide/testing.md#timers-and-io).
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'
import type { ServiceClock } from '../../../src/sim/time/service-clock.ts'

/** Starts a member whose task calls `cleanUp` after its abort. */
async function startWith(cleanUp: (clock: ServiceClock) => unknown): Promise<Cluster> {
  const cluster = new Cluster({
    seed: 1,
    service: ({ membership, clock }) => {
      membership.whileOwner('job', (signal) => once(signal, 'abort').then(() => cleanUp(clock)))
    },
  })
  await cluster.start(1)
  await cluster.run(2000)
  return cluster
}

it('close waits for a task that needs several calls, and almost 5 seconds', async () => {
  let calls = 0
  const cluster = await startWith(async (clock) => {
    for (; calls < 7; calls++) await clock.sleep(700)
  })
  await cluster.close()
  assert.equal(calls, 7)
})

/** Takes many promise continuations and ticks, as an abort does on its way through layers of async functions. */
async function unwind(): Promise<void> {
  for (let layer = 0; layer < 200; layer++) await new Promise((resolve) => process.nextTick(resolve))
}

it('close waits for a task however many async steps come before and between its calls', async () => {
  let calls = 0
  const cluster = await startWith(async (clock) => {
    for (; calls < 2; calls++) await unwind().then(() => clock.sleep(20))
  })
  await cluster.close()
  assert.equal(calls, 2)
})

for (const how of ['close', 'leave'] as const) {
  it(`${how} finds no leak if the service cancels its timer many async steps after the member has closed`, async () => {
    const cluster = new Cluster({
      seed: 1,
      service: ({ membership, clock }) => {
        const cancel = clock.every(1000, () => {})
        membership.on('closed', () => unwind().then(cancel))
      },
    })
    await cluster.start(1)
    await (how === 'close' ? cluster.close() : cluster.leave('m-1'))
  })
}

it('close rejects if a task needs more than 5 seconds', async () => {
  const cluster = await startWith((clock) => clock.sleep(5100))
  await assert.rejects(cluster.close(), /m-1 closed, but leaked: 1 timers/)
})

it('close rejects if a timer outlasts the task', async () => {
  const cluster = await startWith((clock) => {
    clock.after(200, () => {})
    return clock.sleep(100)
  })
  await assert.rejects(cluster.close(), /m-1 closed, but leaked: 1 timers/)
})

it('close waits for a timer that a listener of the signal has set', async () => {
  const cluster = await startWith(() => {})
  const { clock } = cluster.host('m-1')
  const task = (signal: AbortSignal) =>
    new Promise<void>((exit) => signal.addEventListener('abort', () => clock.wakeAt(clock.now() + 300, exit)))
  cluster.member('m-1').whileOwner('other', task)
  await cluster.run(2000)
  await cluster.close()
})

for (const leaker of ['the service', 'another task']) {
  it(`close rejects if ${leaker} leaks a timer that would fire while a task is stopping`, async () => {
    const cluster = await startWith((clock) => clock.sleep(3000))
    const { clock } = cluster.host('m-1')
    const leak = () => clock.wakeAt(clock.now() + 1000, () => {})
    cluster.member('m-1').whileOwner('other', async (signal) => {
      await once(signal, 'abort')
      if (leaker === 'another task') leak()
    })
    await cluster.run(2000)

    if (leaker === 'the service') leak()
    await assert.rejects(cluster.close(), /m-1 closed, but leaked: 2 timers/)
  })
}

it("close lets no time pass for a task that has no timer, so the test's later actions don't run", async () => {
  const cluster = await startWith(() => new Promise(() => {}))
  cluster.at(cluster.now + 1, () => assert.fail('the test has ended'))
  await cluster.close()
})
