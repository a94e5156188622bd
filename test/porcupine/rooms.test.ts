// Porcupine checks what clients see of the first program of docs/guide/one-per-key.md, while instances start, stop and
// fail. Each step waits for requests to succeed, not for a time, so a slow machine only takes longer. Needs root, `go`,
// PostgreSQL, the npm registry, and `npm run build` before.
import assert from 'node:assert/strict'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { startPostgres } from '../examples/postgres.ts'
import { goMissing } from '../interop/support/build.ts'
import { lacksNamespaces } from '../interop/support/netns.ts'
import { nonLinearizableRooms } from './check.ts'
import { Clients } from './clients.ts'
import { type Edit, Service } from './service.ts'

type Scenario = (service: Service, clients: Clients) => Promise<void>

/** How many requests succeed between two steps. */
const STEP = 150
const skip = goMissing() ?? (await lacksNamespaces()) ?? false
const OPTIONS = { skip, timeout: 600_000 }
const postgres = skip ? undefined : await startPostgres({ after })

const rollingRestart: Scenario = async (service, clients) => {
  for (const instance of service.instances) {
    await service.stop(instance, 'SIGTERM')
    await service.add(1)
    await clients.progress(STEP)
  }
}

const kills: Scenario = async (service, clients) => {
  for (const [index, instance] of service.instances.entries()) {
    await service.stop(instance, 'SIGKILL')
    // One replacement starts immediately, and the others after the failover.
    if (index > 0) await clients.writeThrough(service.instances[0]!)
    await service.add(1)
    await clients.progress(STEP)
  }
}

const scaling: Scenario = async (service, clients) => {
  for (const size of [2, 1, 2, 3, 4]) {
    await (size > service.instances.length ? service.add(1) : service.stop(service.instances[0]!, 'SIGTERM'))
    await clients.progress(STEP)
  }
}

const simultaneousJoins: Scenario = async (service, clients) => {
  await service.add(2)
  await clients.progress(STEP)
  await Promise.all(service.instances.slice(0, 3).map((instance) => service.stop(instance, 'SIGTERM')))
  await service.add(3)
}

const freeze: Scenario = async (service, clients) => {
  const [frozen, other] = service.instances
  frozen!.child.kill('SIGSTOP')
  await clients.writeThrough(other!)
  frozen!.child.kill('SIGCONT')
}

const partition: Scenario = async (service, clients) => {
  const { network, instances } = service
  await service.add(1)
  const places = service.instances.map(({ place }) => place)
  const [left, right] = [places.slice(0, 2), places.slice(2)]
  await Promise.all([network.drop({ at: left, from: right }), network.drop({ at: right, from: left })])
  // Each side has to write to a room that the other side has changed.
  for (const index of [0, 2, 0, 2]) await clients.writeThrough(instances[index]!)
  await network.heal()
}

for (const [name, scenario] of Object.entries({
  'a rolling restart': rollingRestart,
  'kill -9': kills,
  'scaling up and down': scaling,
  'simultaneous joins': simultaneousJoins,
}))
  test(`${name}: reads and writes are linearizable`, OPTIONS, async (t) => {
    const { history, log } = await record(t, scenario)
    await assertLinearizable(history, log)
  })

for (const [name, scenario] of Object.entries({ 'a freeze': freeze, 'a network partition': partition }))
  test(`${name}: writes are linearizable, and no room refuses writes afterwards`, OPTIONS, async (t) => {
    const { writes, log } = await record(t, scenario)
    await assertLinearizable(writes, log)
  })

test('planted fault: without the version check, writes in a partition are not linearizable', OPTIONS, async (t) => {
  const { writes } = await record(t, partition, [['version = $2', '$2::int > 0']])
  assert.notDeepEqual(await nonLinearizableRooms(writes), [])
})

/** Runs a scenario. `writes` has no reads except the last ones, which show what the writes have left in each room. */
async function record(t: TestContext, scenario: Scenario, faults: readonly Edit[] = []) {
  const service = await Service.start(t, postgres!, faults)
  const clients = new Clients(service)
  try {
    await clients.writeThrough(service.instances[0]!)
    await scenario(service, clients)
    await clients.progress(STEP)
    const lastReads = await clients.finish()
    const { history } = clients
    t.diagnostic(`${history.length} requests, of which ${history.filter(({ failed }) => failed).length} failed`)
    return { history, writes: [...history.filter(({ add }) => add), ...lastReads], log: service.log }
  } catch (error) {
    t.diagnostic(service.log)
    throw error
  } finally {
    await clients.stop()
  }
}

/** A run can't be repeated, so a failure keeps the history and the log. */
async function assertLinearizable(history: Clients['history'], log: string): Promise<void> {
  const rooms = await nonLinearizableRooms(history)
  if (rooms.length === 0) return
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-porcupine-'))
  writeFileSync(join(folder, 'history.json'), JSON.stringify(history))
  writeFileSync(join(folder, 'instances.log'), log)
  assert.fail(`not linearizable: ${rooms.join(', ')}. The history and the log are in ${folder}`)
}
