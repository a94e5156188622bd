// Short runs that show the protocol. transcripts.ts stores what happens in them.
import { Membership } from '../../../src/membership/membership.ts'
import type { Cluster, SimMemberOptions } from '../../../src/sim/cluster.ts'
import { formatKey } from '../../../src/wire/layers/keyring.ts'

export interface Run {
  /** The first line of the transcript. */
  readonly title: string
  /** How many members know each other at the beginning. */
  readonly members: number
  readonly options?: SimMemberOptions
  /** What happens before the transcript begins. */
  readonly before?: (cluster: Cluster) => Promise<void>
  readonly run: (cluster: Cluster) => Promise<void>
}

/** With these options, a run has few messages: broadcasts are sent on less often, and nothing is periodic. */
export const OPTIONS: SimMemberOptions = {
  probeIntervalMs: 600_000,
  internal: { coordinates: false, retransmitMult: 2, pushPullIntervalMs: 600_000, reconnectIntervalMs: 0 },
}
/** For runs with failure detection. */
const PROBES: SimMemberOptions = { probeIntervalMs: 1_000, internal: { suspicionMult: 2 } }

const [FIRST_KEY, SECOND_KEY, THIRD_KEY] = [1, 2, 3].map((byte) => formatKey(new Uint8Array(16).fill(byte))) as [
  string,
  string,
  string,
]

/** By the name of the file. */
export const RUNS: Readonly<Record<string, Run>> = {
  join: {
    title: 'm-2 joins through m-1, then m-3.',
    members: 1,
    async run(cluster) {
      await cluster.start(1)
      await cluster.start(1)
      await cluster.run(1_000)
    },
  },
  snapshot: {
    title: 'm-2 crashes. The new process finds m-1 with the snapshot.',
    members: 2,
    options: { snapshotPath: 'snapshot' },
    async run(cluster) {
      cluster.crash('m-2')
      await cluster.restart('m-2', { joins: false })
      await cluster.run(1_000)
    },
  },
  crash: {
    title: 'The process of m-3 ends. m-1 and m-2 have connections of it.',
    members: 3,
    options: PROBES,
    async run(cluster) {
      cluster.crash('m-3')
      await cluster.until(() => cluster.allSee('m-3', 'dead'))
      await cluster.run(20) // The dead messages follow after a random delay.
    },
  },
  'confirmed-suspicion': {
    title: 'm-4 hangs. The suspicion ends early, because another member confirms it.',
    members: 4,
    options: { ...PROBES, internal: { suspicionMult: 3 } },
    async run(cluster) {
      cluster.pause('m-4')
      await cluster.until(() =>
        ['m-1', 'm-2', 'm-3'].every((name) => cluster.member(name).member('m-4')?.state === 'dead'),
      )
    },
  },
  refutation: {
    title: 'm-1 and m-2 cannot reach each other for a while. Each refutes the suspicion of the other.',
    members: 2,
    options: PROBES,
    async run(cluster) {
      cluster.cut('m-1', 'm-2')
      await cluster.until(() => cluster.allSee('m-1', 'suspect') && cluster.allSee('m-2', 'suspect'))
      cluster.heal()
      await cluster.run(1_000)
    },
  },
  'indirect-ping': {
    title: 'The link between m-1 and m-2 is cut. They reach each other through m-3.',
    members: 3,
    options: PROBES,
    async run(cluster) {
      cluster.cut('m-1', 'm-2')
      await cluster.run(3_000)
    },
  },
  'tcp-only': {
    title: 'm-1 and m-2 reach each other over TCP only. m-1 sends a user event.',
    members: 2,
    options: PROBES,
    async run(cluster) {
      cluster.cut('m-1', 'm-2', { kind: 'packets' })
      cluster.member('m-1').sendEvent('deploy')
      await cluster.run(2_500)
    },
  },
  'local-pause': {
    title:
      'm-1 is paused while it waits for an ack. Afterwards it does not suspect m-2, and refutes its own suspicion.',
    members: 2,
    options: PROBES,
    async run(cluster) {
      const hasPinged = (): boolean => /m-1 +-> m-2: ping.*\n$/.test(cluster.transcript)
      await cluster.until(hasPinged, { everyMs: 0 })
      cluster.pause('m-1')
      await cluster.run(2_500)
      cluster.resume('m-1')
      await cluster.run(1_000)
    },
  },
  reconnect: {
    title: 'After a partition, m-1 and m-2 consider each other dead. They find each other again.',
    members: 2,
    options: { ...PROBES, internal: { ...PROBES.internal, reconnectIntervalMs: 1_000 } },
    async before(cluster) {
      cluster.partition([['m-1'], ['m-2']])
      await cluster.until(() => cluster.allSee('m-1', 'dead') && cluster.allSee('m-2', 'dead'))
    },
    async run(cluster) {
      cluster.heal()
      await cluster.settle()
    },
  },
  leave: {
    title: 'm-3 leaves.',
    members: 3,
    async run(cluster) {
      await cluster.leave('m-3')
    },
  },
  'forced-leave': {
    title: 'm-3 is dead. m-1 marks it as left.',
    members: 3,
    options: PROBES,
    async before(cluster) {
      cluster.crash('m-3')
      await cluster.until(() => cluster.allSee('m-3', 'dead'))
      await cluster.run(1_000)
    },
    async run(cluster) {
      await cluster.finish(cluster.member('m-1').forceLeave('m-3'))
      await cluster.run(500)
    },
  },
  'name-conflict': {
    title: 'A second process with the name m-3 joins. The members vote, and the second process closes.',
    members: 3,
    async run(cluster) {
      const { simulation } = cluster
      const host = simulation.host(simulation.machine('second', '10.0.9.9'))
      const second = new Membership({ ...OPTIONS, name: 'm-3', bind: '10.0.9.9:7946', host })
      second.on('warning', ({ code }) => simulation.transcript.log('second', `warning ${code}`))
      second.on('closed', ({ reason }) => simulation.transcript.log('second', `closed ${reason}`))
      await cluster.finish(second.join(['10.0.0.1:7946']).catch(() => {})) // It has lost the vote.
      await cluster.run(10_000)
      await cluster.finish(second.destroy())
    },
  },
  tags: {
    title: 'm-1 changes its tags.',
    members: 3,
    async run(cluster) {
      await cluster.finish(cluster.member('m-1').setTags({ role: 'web' }))
      await cluster.run(1_000)
    },
  },
  'user-event': {
    title: 'm-1 sends a user event.',
    members: 3,
    async run(cluster) {
      cluster.member('m-1').sendEvent('deploy')
      await cluster.run(1_000)
    },
  },
  'push-pull': {
    title: 'There is no gossip. A push/pull delivers a user event.',
    members: 2,
    options: { internal: { gossipIntervalMs: 0, pushPullIntervalMs: 1_000 } },
    async run(cluster) {
      cluster.member('m-1').sendEvent('deploy')
      await cluster.run(1_000)
    },
  },
  query: {
    title: 'm-1 sends a query. The others send each response also through another member.',
    members: 3,
    async run(cluster) {
      for (const name of cluster.names) cluster.member(name).serf.onQuery('version', (_, { respond }) => respond(name))
      await cluster.finish(cluster.member('m-1').serf.query('version', '', { ack: true, relayFactor: 1 }).collect())
    },
  },
  'key-rotation': {
    title: 'm-1 installs a key, changes to another one, and removes the old one.',
    members: 2,
    // The transcript can decode only what these two keys encrypt.
    options: { secretKey: [FIRST_KEY, SECOND_KEY] },
    async run(cluster) {
      const { keyring } = cluster.member('m-1')
      await cluster.finish(keyring.install(THIRD_KEY))
      await cluster.finish(keyring.use(SECOND_KEY))
      await cluster.finish(keyring.remove(FIRST_KEY))
    },
  },
}
