// One run with all kinds of faults, encryption, compression, coordinates, key rotation, queries, events, snapshots, and
// a service with its own timers.
import { Cluster, type SimMemberOptions } from '../../../src/sim/cluster.ts'
import type { FaultCounters, PacketDrop } from '../../../src/sim/links/traffic.ts'
import { formatKey } from '../../../src/wire/layers/keyring.ts'

const FIRST_KEY = new Uint8Array(32).fill(1)
const SECOND_KEY = new Uint8Array(16).fill(2)

const NAMES = ['alpha', 'beta', 'gamma']

const OPTIONS: SimMemberOptions = {
  secretKey: FIRST_KEY,
  label: 'replayed',
  snapshotPath: 'serf.snapshot',
  tags: { role: 'replayed', text: 'long enough to be worth a compression, long enough to be worth a compression' },
}

export interface Everything {
  /** The transcript, and the final coordinates, which it does not contain. */
  readonly text: string
  readonly effects: Readonly<FaultCounters>
  readonly dropped: Readonly<Record<PacketDrop, { readonly packets: number }>>
  /** Failed disk operations, by fault. */
  readonly diskFailures: Readonly<Record<string, number>>
}

export async function everything(seed: number): Promise<Everything> {
  const cluster = new Cluster({
    seed,
    transcript: 'packets',
    options: OPTIONS,
    bufferBytes: 4_000,
    latencyMs: (random) => 1 + 20 * random.fraction() ** 4,
    lossRatio: 0.02,
    duplicateRatio: 0.03,
    reorderRatio: 0.03,
    reorderMs: { minMs: 0, maxMs: 80 },
    service: ({ membership, clock, random }) => {
      const cancel = clock.every(700 + random.below(600), () => {
        if (membership.status === 'running') membership.sendEvent('beat', { at: clock.now() })
      })
      return { close: cancel }
    },
  })
  await cluster.start(NAMES)
  await cluster.start(6)
  await cluster.settle()
  for (const name of cluster.names) {
    cluster.member(name).serf.onQuery('who', (_, { respond }) => respond(`the answer of ${name}`))
  }
  await injectFaults(cluster)
  await cluster.finish(cluster.member('alpha').serf.query('who', 'anybody', { ack: true, timeoutMs: 3_000 }).collect())
  await changeKeys(cluster)
  await cluster.run(5_000)
  const coordinates = cluster.names.map((name) => cluster.member(name).serf.coordinate())
  await cluster.close()
  const disks = [...NAMES, 'm-4', 'm-5', 'm-6', 'm-7', 'm-8', 'm-9'].map((name) => cluster.disk(name).effects)
  const diskFailures: Record<string, number> = {}
  for (const effects of disks) {
    for (const [fault, count] of Object.entries(effects)) diskFailures[fault] = (diskFailures[fault] ?? 0) + count
  }
  const { effects, dropped } = cluster.simulation.network.traffic
  return {
    text: `${cluster.transcript}${JSON.stringify(coordinates)}`,
    effects,
    dropped,
    diskFailures,
  }
}

async function injectFaults(cluster: Cluster<unknown>): Promise<void> {
  cluster.link('alpha', 'beta', { latencyMs: { minMs: 10, maxMs: 40 }, lossRatio: 0.3 })
  cluster.disk('gamma').fill(50)
  cluster.disk('m-4').fault = 'read-only'
  cluster.disk('m-5').fault = 'stuck'
  cluster.lag('m-4', { minMs: 0, maxMs: 90 })
  cluster.slow('m-5', 12)
  cluster.drift('m-6', 1.07)
  cluster.busy('m-6', 80)
  await cluster.run(6_000)
  cluster.crash('m-7')
  cluster.crash('m-8', { how: 'unplugged' })
  cluster.at(cluster.now + 9_000, () => cluster.restart('m-7', { disk: 'lost' }))
  cluster.at(cluster.now + 12_000, () => cluster.restart('m-8', { joins: false }))
  await cluster.run(2_000)
  cluster.pause('m-9')
  cluster.cut('beta', 'gamma', { isOneWay: true, kind: 'packets' })
  await cluster.run(3_500)
  cluster.resume('m-9')
  cluster.partition([
    ['alpha', 'beta', 'm-4'],
    ['gamma', 'm-5', 'm-6', 'm-9'],
  ])
  await cluster.run(4_000)
  for (const name of ['gamma', 'm-4', 'm-5']) cluster.disk(name).fault = undefined
  cluster.heal()
  cluster.links({ maxPacketBytes: 300 })
  await cluster.run(10_000)
  cluster.links({ maxPacketBytes: 1_400 })
  cluster.lag('m-4', 0)
  cluster.slow('m-5', 0)
  cluster.drift('m-6', 1)
  cluster.busy('m-6', 0)
  await cluster.finish(cluster.member('gamma').setTags({ role: 'changed' }))
  cluster.disk('m-9').fault = 'sync'
  await cluster.leave('m-9')
  await cluster.run(8_000)
}

async function changeKeys(cluster: Cluster<unknown>): Promise<void> {
  const { keyring } = cluster.member('alpha')
  const key = formatKey(SECOND_KEY)
  for (const change of [keyring.install(key), keyring.use(key)]) await cluster.finish(change.catch(() => {}))
}
