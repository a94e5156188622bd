// examples/postgres-seeds.ts, as docs/deployment/finding-seeds.md uses it, with a real PostgreSQL. Needs root.
import assert from 'node:assert/strict'
import { readFileSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { before, describe, it, type TestContext } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { lacksNamespaces } from '../support/netns.ts'
import { until } from '../support/until.ts'
import { assertNeverAlone, Lan, type LanProcess, saveProgram, untilOneCluster } from './lan.ts'
import { startPostgres } from './postgres.ts'
import { examplesPlace } from './support.ts'

const LIMIT = { timeout: 300_000 }
const WAITS = /join-failed.*won't start a new cluster, because the seeds function may be failing/

let program = ''
let createTable = ''

/** Creates the machines, and a database that they all reach through its Unix socket. */
async function setUp(t: TestContext, machines: number) {
  const lan = await Lan.create(t, machines)
  const database = await startPostgres(t)
  await database.query(createTable)

  const { PGHOST, PGUSER, PGDATABASE } = database.env
  const start = (machine: number, options: object = {}, env: NodeJS.ProcessEnv = {}): LanProcess =>
    lan.startMember(machine, program, options, { PGHOST, PGUSER, PGDATABASE, ...env })
  const rows = async (): Promise<string[]> =>
    (await database.query('SELECT address FROM rollcall_seeds ORDER BY address')).trimEnd().split('\n')

  /** Starts two members, and stops the database. They can't reconnect, so their rows stay old once it's back. */
  const startCutOffPair = async (): Promise<LanProcess[]> => {
    const link = `${PGHOST}-link`
    symlinkSync(PGHOST!, link)
    const pair = [1, 2].map((machine) => start(machine, {}, { PGHOST: link }))
    await untilOneCluster(pair).finally(() => rmSync(link))
    await database.stop()
    return pair
  }
  return { lan, database, start, rows, startCutOffPair }
}

function assertUnaffected(members: readonly LanProcess[]): void {
  for (const { output, isRunning, states } of members) {
    assert.ok(isRunning)
    assert.doesNotMatch(output, /member-dead|join-failed/)
    assert.ok(states.slice(states.findIndex(({ isReady }) => isReady)).every(({ isReady }) => isReady))
  }
}

// These tests mostly wait, so several run at a time.
describe('postgresSeeds', { skip: await lacksNamespaces(), concurrency: 3 }, () => {
  before(async () => {
    const folder = await examplesPlace()
    program = saveProgram(folder, 'A database table', 'postgres-seeds')
    const source = readFileSync(join(folder, 'examples/postgres-seeds.ts'), 'utf8')
    createTable = /CREATE TABLE.*?\);/s.exec(source)![0].replaceAll('//', '')
  })

  it('after an outage of over a minute, a new member finds the cluster in the old rows', LIMIT, async (t) => {
    const { database, start, rows, startCutOffPair } = await setUp(t, 3)
    const running = await startCutOffPair()

    const newcomer = start(3)
    await newcomer.prints(WAITS)
    await wait(62_000)
    await database.start()

    await untilOneCluster([...running, newcomer])
    assertNeverAlone(newcomer)
    assertUnaffected(running)
    await until('the old rows are deleted', async () => String(await rows()) === '10.77.0.3:7946')
  })

  it('a new member keeps trying the old rows if its first attempts fail', LIMIT, async (t) => {
    const { lan, database, start, startCutOffPair } = await setUp(t, 3)
    const running = await startCutOffPair()
    await database.start()
    await database.query("UPDATE rollcall_seeds SET seen_at = now() - interval '1 hour'")

    await lan.shell(3, 'iptables -w -A OUTPUT -o eth0 -j REJECT')
    const newcomer = start(3)
    await newcomer.prints(/could not join: 10\.77\.0\.1:7946|"isReady":true/)
    await lan.shell(3, 'iptables -w -F OUTPUT')

    await untilOneCluster([...running, newcomer])
    assertNeverAlone(newcomer)
  })

  it('an old row that leads to another service neither merges with it nor blocks a new cluster', LIMIT, async (t) => {
    const { database, start, rows } = await setUp(t, 3)
    // The other service has the same secret key, and no label. It writes the row, and then doesn't search again.
    const other = start(1, { label: '', seedIntervalMs: 600_000 })
    await untilOneCluster([other])
    await database.query("UPDATE rollcall_seeds SET seen_at = now() - interval '1 day'")

    const members = [2, 3].map((machine) => start(machine))
    await members[0]!.prints(/a running seed rejected it/)
    await untilOneCluster(members)
    assert.ok(other.states.every(({ size }) => size === 1))
    assert.deepEqual(await rows(), ['10.77.0.2:7946', '10.77.0.3:7946'])
  })

  it("a member that the cluster rejects doesn't delete the cluster's rows right after an outage", LIMIT, async (t) => {
    const { database, start, rows, startCutOffPair } = await setUp(t, 3)
    await startCutOffPair()
    await database.start()
    await database.query("UPDATE rollcall_seeds SET seen_at = now() + interval '1 hour'")
    const rejected = start(3, { label: 'wrong' })
    await rejected.prints(/a running seed rejected it/)
    await wait(20_000) // from now on, this member deletes expired rows

    // Without its table, each query fails as in an outage, but we can still make the rows old.
    await database.query('ALTER TABLE rollcall_seeds RENAME TO hidden')
    await rejected.prints(WAITS)
    await database.query("UPDATE hidden SET seen_at = now() - interval '1 hour'")
    await database.query('ALTER TABLE hidden RENAME TO rollcall_seeds')

    const lastWrite = () => database.query('SELECT max(seen_at) FROM rollcall_seeds')
    for (let writes = 0; writes < 2; writes++) {
      const before = await lastWrite()
      await until('the member writes its row', async () => (await lastWrite()) !== before)
    }
    assert.deepEqual(await rows(), ['10.77.0.1:7946', '10.77.0.2:7946', '10.77.0.3:7946'])
  })

  it('three members that start at once form one cluster, and again on new addresses', LIMIT, async (t) => {
    const { lan, start } = await setUp(t, 6)
    const first = [2, 3, 1].map((machine) => start(machine))
    await untilOneCluster(first)
    await Promise.all(first.map((member) => member.kill()))
    await lan.network.drop({ at: [1, 2, 3].map((machine) => lan.machine(machine)) })

    const second = [6, 5, 4].map((machine) => start(machine))
    await untilOneCluster(second)
    await Promise.all(second.map((member) => member.leave()))
  })

  it('members wait and say why if the database is down at their start', LIMIT, async (t) => {
    const { database, start } = await setUp(t, 3)
    await database.stop()
    const members = [1, 2, 3].map((machine) => start(machine))
    await Promise.all(members.map((member) => member.prints(new RegExp(`${WAITS.source}.*ENOENT`))))
    await wait(16_000) // longer than a member searches if its seeds are merely down
    assert.ok(members.every(({ states }) => states.every(({ isReady }) => !isReady)))

    await database.start()
    await untilOneCluster(members)
  })

  it(
    'while the database hangs, running members go on and can exit, and a new one says why it waits',
    LIMIT,
    async (t) => {
      const { database, start } = await setUp(t, 4)
      const [leaver, ...running] = [1, 2, 3].map((machine) => start(machine))
      await untilOneCluster([leaver!, ...running])

      await database.freeze()
      const newcomer = start(4)
      await newcomer.prints(new RegExp(`${WAITS.source}.*timeout`))
      await leaver!.leave()
      database.resume()

      await untilOneCluster([...running, newcomer])
      assertNeverAlone(newcomer)
      assertUnaffected(running)
    },
  )

  it(
    "machines with several networks find each other, although the default route doesn't lead to their peers",
    LIMIT,
    async (t) => {
      const { lan, start } = await setUp(t, 3)
      for (const machine of [1, 2, 3]) {
        await lan.addDeadEnd(machine, 'nat0', '10.0.2.15/24')
        await lan.shell(machine, 'ip route add default via 10.0.2.2')
      }

      const members = [1, 2, 3].map((machine) => start(machine))
      await untilOneCluster(members)
      const hosts = members.map(({ states }) => states.at(-1)?.host)
      assert.deepEqual(hosts, ['10.77.0.1', '10.77.0.2', '10.77.0.3'])
    },
  )

  it('members that start before their network is up find each other once it is', LIMIT, async (t) => {
    const { lan, start } = await setUp(t, 2)
    for (const machine of [1, 2]) await lan.shell(machine, 'ip address flush dev eth0')
    const members = [1, 2].map((machine) => start(machine))
    await untilOneCluster(members, 1)

    for (const machine of [1, 2]) await lan.shell(machine, `ip address add 10.77.0.${machine}/24 dev eth0`)
    await untilOneCluster(members)
  })

  it('a member lists only the address in `bind`, or one that it advertises behind NAT', LIMIT, async (t) => {
    const { lan, database, start, rows } = await setUp(t, 1)
    await lan.addDeadEnd(1, 'eth1', '10.0.2.15/24')

    for (const [options, expected] of [
      [{ bind: '10.77.0.1:7946' }, ['10.77.0.1:7946']],
      [{ bind: '127.0.0.1:7946' }, ['127.0.0.1:7946']],
      [{ advertise: '10.77.0.200' }, ['10.77.0.200:7946']],
      [{ advertise: '10.77.0.1' }, ['10.0.2.15:7946', '10.77.0.1:7946']],
    ] as const) {
      await database.query('DELETE FROM rollcall_seeds')
      const member = start(1, options)
      await untilOneCluster([member])
      assert.deepEqual(await rows(), expected)
      assert.doesNotMatch(member.output, /join-failed|message-invalid/)
      await member.leave()
    }
  })

  it("without a secret key, members join although their machines' public addresses change", LIMIT, async (t) => {
    const { lan, start } = await setUp(t, 2)
    const options = { secretKey: false }
    for (const machine of [1, 2]) await lan.shell(machine, `ip address add 203.0.113.${machine}/24 dev eth0`)
    const earlier = start(1, options)
    await untilOneCluster([earlier])
    await earlier.leave()

    await lan.shell(1, 'ip address del 203.0.113.1/24 dev eth0; ip address add 203.0.113.101/24 dev eth0')
    const first = start(1, options)
    await untilOneCluster([first])
    await untilOneCluster([first, start(2, options)])
  })

  it("instances that share machines don't list docker0, which leads elsewhere on another machine", LIMIT, async (t) => {
    const { lan, start, rows } = await setUp(t, 2)
    for (const machine of [1, 2]) await lan.addDeadEnd(machine, 'docker0', '172.17.0.1/16')

    const options = { bind: '[::]:7946-7949' }
    const members = [start(1, options), start(1, options)]
    await untilOneCluster(members)
    members.push(start(2, options), start(2, options))
    await untilOneCluster(members)
    assert.deepEqual(await rows(), ['10.77.0.1:7946', '10.77.0.1:7947', '10.77.0.2:7946', '10.77.0.2:7947'])
  })
})
