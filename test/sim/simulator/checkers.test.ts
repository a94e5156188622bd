// The invariant checks do not change a run, and detect violations of a real member.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { serfOf } from '../../../src/membership/membership.ts'
import { Cluster } from '../../../src/sim/cluster.ts'
import { checkedCluster } from '../../checkers/checked-cluster.ts'
import { type InvariantName, invariantErrorIn } from '../../checkers/invariants.ts'
import { lengthProblem } from '../../checkers/suspicion-checks.ts'

type Row = Record<string, unknown>

/** Changes what `m-2` returns from `members`, or a property of its protocol. */
type Corruption = readonly [InvariantName, 'members' | 'lamportTimes' | 'queues', (result: never) => unknown]

const changed =
  (name: string, change: Row) =>
  (rows: readonly Row[]): readonly Row[] =>
    rows.map((row) => (row.name === name ? { ...row, ...change } : row))

const CORRUPTIONS: readonly Corruption[] = [
  ['incarnation-never-falls', 'members', changed('m-3', { incarnation: 0 })],
  ['events-match-members', 'members', changed('m-3', { state: 'suspect' })],
  ['self-is-alive', 'members', changed('m-2', { state: 'dead' })],
  ['addresses-are-correct', 'members', changed('m-3', { address: '10.0.0.9:7946' })],
  ['lamport-never-falls', 'lamportTimes', () => ({ members: 0, events: 0, queries: 0 })],
  ['queues-within-bounds', 'queues', (queues: Row) => ({ ...queues, membership: 4 })],
]

async function startThree(cluster: Cluster): Promise<Cluster> {
  await cluster.start(3)
  await cluster.settle()
  return cluster
}

async function assertViolates(cluster: Cluster, invariant: InvariantName): Promise<void> {
  await assert.rejects(cluster.run(60_000), (error) => {
    const { invariant: found, observer } = invariantErrorIn(error) ?? {}
    assert.deepEqual([found, observer], [invariant, 'm-2'])
    return true
  })
}

describe('the invariant checks', () => {
  it('do not change a run', async () => {
    const transcripts: string[] = []
    for (const create of [checkedCluster, (options: { seed: number }) => new Cluster(options)]) {
      const cluster = await startThree(create({ seed: 3 }))
      cluster.crash('m-3')
      await cluster.run(30_000)
      await cluster.restart('m-3')
      await cluster.leave('m-2')
      await cluster.close()
      transcripts.push(cluster.transcript)
    }
    assert.match(transcripts[0] ?? '', /member-dead m-3.*member-left m-2/s)
    assert.equal(transcripts[0], transcripts[1])
  })

  for (const [invariant, method, corrupt] of CORRUPTIONS) {
    it(`detect a violation of ${invariant}`, async () => {
      const cluster = await startThree(checkedCluster({ seed: 3 }))
      const member = cluster.member('m-2')
      const [members, serf] = [member.members.bind(member) as () => never, serfOf(member)]
      if (method === 'members') Object.defineProperty(member, method, { value: () => corrupt(members()) })
      else Object.defineProperty(serf, method, { value: corrupt(serf?.[method] as never) })
      await assertViolates(cluster, invariant)
    })
  }

  it('detect an event that is emitted twice', async () => {
    const cluster = await startThree(checkedCluster({ seed: 3 }))
    const member = cluster.member('m-2')
    member.once('user-event', (event) => member.emit('user-event', event))
    cluster.member('m-1').sendEvent('deploy')
    await assertViolates(cluster, 'delivered-once')
  })

  for (const [type, invariant] of [
    ['member-reap', 'events-are-in-order'],
    ['member-join', 'events-are-in-order'],
    ['member-dead', 'event-states-are-consistent'],
  ] as const) {
    it(`detect ${type} about a peer that stays alive`, async () => {
      const cluster = await startThree(checkedCluster({ seed: 3 }))
      const observer = cluster.member('m-2')
      const member = observer.member('m-3')
      observer.emit(type, { type, member, previous: member } as never)
      await assertViolates(cluster, invariant)
    })
  }

  it('detect a packet that is too long', async () => {
    const options = (name: string) => ({ maxPacketBytes: name === 'm-2' ? 800 : 1_400 })
    const cluster = await startThree(checkedCluster({ seed: 3, options }))
    const { network, schedule } = cluster.simulation
    schedule.at(cluster.now, () => network.links.latencyOrDrop('m-2', 'm-1', 'packet', 801))
    await assertViolates(cluster, 'packets-within-budget')
  })

  it('detect a suspicion that ends too early or too late', () => {
    // In a cluster of two, no member can confirm a suspicion, so there is only one timeout: 4 s. The time in which the
    // observer was paused does not count.
    const rules = {
      probeIntervalMs: 1_000,
      suspicionMult: 4,
      suspicionMaxTimeoutMult: 6,
      maxPauseMs: 0,
      maxOutageMs: 0,
    }
    const suspicion = { earliestAt: 0, latestAt: 0, pausedMs: 0, least: 2, most: 2 }
    const isWrong = (endMs: number, pausedMs: number) => lengthProblem(suspicion, endMs, pausedMs, rules) !== undefined
    assert.deepEqual(
      [isWrong(3_999, 0), isWrong(4_000, 0), isWrong(9_000, 5_000), isWrong(9_000, 4_900)],
      [true, false, false, true],
    )
  })
})
