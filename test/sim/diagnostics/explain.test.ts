// `explain()`: the history of members that crash, leave or are cut off. And round-trip times: the estimates of `rtt()`
// and the results of `ping()` on links with a known latency.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ClosedError, OptionsError, TimeoutError } from '../../../src/base/errors.ts'
import { Membership, type MembershipOptions } from '../../../src/index.ts'
import type { Explanation } from '../../../src/membership/diagnostics/explain.ts'
import { Cluster, type SimMemberOptions } from '../../../src/sim/cluster.ts'
import type { HistoryEntry } from '../../../src/swim/members/history.ts'

function kinds({ entries }: Explanation): string[] {
  return entries.map(({ kind }) => kind)
}

/** Asserts that `found` contains these kinds in this order. Other kinds may stand between them. */
function assertInOrder(found: readonly string[], wanted: readonly string[]): void {
  let at = -1
  for (const kind of wanted) {
    at = found.indexOf(kind, at + 1)
    assert.ok(at >= 0, `${kind} is missing or too early in ${found.join(', ')}`)
  }
}

async function settled(members: number, seed: number, options: SimMemberOptions = {}): Promise<Cluster> {
  const cluster = new Cluster({ seed, options })
  await cluster.start(members)
  await cluster.settle({ withinMs: 60_000 })
  await cluster.run(15_000)
  return cluster
}

/** Returns a member that suspected `name` after its own probe, before it received a suspect message. */
function firstSuspecterOf(cluster: Cluster, name: string): string {
  const suspecter = cluster.names.find((observer) => {
    const first = cluster
      .member(observer)
      .explain(name)
      .entries.find(({ kind }) => kind === 'suspected')
    return observer !== name && first?.kind === 'suspected' && first.by === observer && first.receivedFrom === undefined
  })
  assert.ok(suspecter !== undefined, 'a member suspects it after a probe')
  return suspecter
}

describe('explain', () => {
  it('lists the failed probe, the indirect pings, the suspicion, the death and the return of a member that is cut off', async () => {
    // With the default timeout of 500 ms, which is half of the interval, the nacks would arrive just after the end of
    // the probe.
    await using cluster = await settled(6, 3, { probeTimeoutMs: 400 })
    const others = cluster.names.filter((name) => name !== 'm-4')
    assert.deepEqual(cluster.member('m-4').explain('m-4').entries, [])
    for (const name of others) assert.deepEqual(kinds(cluster.member(name).explain('m-4')), ['added'])
    cluster.partition([['m-4'], others])
    const isDead = (): boolean => others.every((name) => cluster.member(name).member('m-4')?.state === 'dead')
    await cluster.until(isDead, { withinMs: 60_000 })
    const suspecter = firstSuspecterOf(cluster, 'm-4')
    const explanation = cluster.member(suspecter).explain('m-4')
    assert.equal(explanation.state, 'dead')
    const wanted = ['no-ack', 'indirect-ping-sent', 'nack-received', 'probe-failed', 'suspected', 'confirmed']
    wanted.push('machine-unreachable', 'dead')
    assertInOrder(kinds(explanation), wanted)
    // A suspected member may be probed again, with other helpers.
    const helpers = new Set<string>()
    const entries = explanation.entries as readonly HistoryEntry[]
    for (const entry of entries) {
      if (entry.kind === 'indirect-ping-sent') {
        assert.ok(entry.helpers.length === 3 && entry.overTcp)
        for (const helper of entry.helpers) helpers.add(helper)
      }
      if (entry.kind === 'nack-received') assert.ok(helpers.has(entry.helper), `${entry.helper} is a helper`)
    }
    const confirmed = entries.flatMap((entry) => (entry.kind === 'confirmed' ? [entry] : []))
    const ends = confirmed.map(({ atMs, endsInMs }) => atMs + endsInMs)
    assert.deepEqual(
      ends,
      ends.toSorted((one, other) => other - one),
      'each confirmation shortens the suspicion',
    )
    const times = explanation.entries.map(({ atMs }) => atMs)
    assert.deepEqual(
      times,
      times.toSorted((one, other) => one - other),
    )
    assert.equal(String(explanation).split('\n').length, explanation.entries.length + 1)
    cluster.heal()
    await cluster.settle({ withinMs: 120_000 })
    const after = cluster.member(suspecter).explain('m-4')
    assertInOrder(kinds(after), [...wanted, 'rejoined'])
    assert.equal(after.state, 'alive')
    // It has declared all others dead itself, and refutes their messages about it.
    assertInOrder(kinds(cluster.member('m-4').explain('m-4')), ['suspected-self', 'refutation-sent'])
  })

  it('lists TCP and indirect acks, but no suspicion, if only UDP to a member is cut', async () => {
    await using cluster = await settled(4, 4)
    for (const other of ['m-1', 'm-2', 'm-4']) cluster.cut('m-3', other, { kind: 'packets' })
    await cluster.run(20_000)
    const explanation = cluster.member('m-1').explain('m-3')
    assertInOrder(kinds(explanation), ['no-ack', 'indirect-ping-sent', 'tcp-ack-received', 'ack-received'])
    assert.match(String(explanation), /over TCP only/)
    assert.ok(!kinds(explanation).includes('suspected'))
  })

  it('lists the local pause, the suspicion and the refutation of this member after it was paused', async () => {
    await using cluster = await settled(5, 5)
    cluster.pause('m-2')
    const isSuspect = (): boolean => cluster.member('m-1').member('m-2')?.state === 'suspect'
    await cluster.until(isSuspect, { withinMs: 30_000 })
    cluster.resume('m-2')
    await cluster.run(10_000)
    const own = cluster.member('m-2').explain('m-2')
    assertInOrder(kinds(own), ['paused', 'suspected-self', 'refutation-sent'])
    assert.match(String(own), /^m-2 \(this member\) is alive/)
    assertInOrder(kinds(cluster.member('m-1').explain('m-2')), ['suspected', 'refuted'])
  })

  it('keeps the history of a member that has left, also after it was removed', async () => {
    await using cluster = await settled(4, 6)
    await cluster.leave('m-4')
    await cluster.run(3_000)
    assertInOrder(kinds(cluster.member('m-1').explain('m-4')), ['leave-announced', 'left'])
    await cluster.finish(cluster.member('m-1').forceLeave('m-4', { prune: true }))
    assert.equal(cluster.member('m-1').member('m-4'), undefined)
    const explanation = cluster.member('m-1').explain('m-4')
    assertInOrder(kinds(explanation), ['leave-announced', 'left', 'removed'])
    assert.equal(explanation.state, undefined)
  })

  it('throws if the name is empty, and returns no entries for an unknown member', async () => {
    await using cluster = await settled(2, 7)
    const member = cluster.member('m-1')
    assert.throws(() => member.explain(''), OptionsError)
    assert.deepEqual(member.explain('unknown').entries, [])
  })

  it('says which rule keeps a member out of the list', async () => {
    await using cluster = await settled(4, 1)
    const join = async (options: MembershipOptions, ip: string): Promise<Membership> => {
      const host = cluster.simulation.host(cluster.simulation.machine(ip, ip))
      const member = new Membership({ bind: `${ip}:7946`, host, ...options })
      // Rejects if another process has the name.
      await cluster.finish(member.join(['10.0.0.1:7946']).catch(() => {}))
      await cluster.run(5_000)
      return member
    }
    const strict = await join(
      { name: 'strict', allowedCidrs: ['10.0.0.0/31', '10.0.0.2/32', '10.0.0.4/32'] },
      '10.0.9.1',
    )
    const reasonOf = (member: Membership, name: string): string | undefined => {
      const lines = member.explain(name).text.split('\n')
      return lines.find((line) => line.includes('rejected'))?.replace(/^.* ago +/, '')
    }
    assert.deepEqual(
      strict
        .members({ state: 'all' })
        .map(({ name }) => name)
        .sort(),
      ['m-1', 'm-2', 'm-4', 'strict'],
    )
    assert.equal(
      reasonOf(strict, 'm-3'),
      "10.0.0.3:7946 was rejected: it is outside allowedCidrs. If it's one of your machines, add its range to that option",
    )
    const second = await join({ name: 'm-4' }, '10.0.9.2')
    const conflict = (ip: string): string => `${ip}:7946 was rejected: another process is using this name`
    assert.equal(reasonOf(cluster.member('m-1'), 'm-4'), conflict('10.0.9.2'))
    assert.equal(reasonOf(second, 'm-4'), conflict('10.0.0.4'))
    await cluster.finish(Promise.all([strict.destroy(), second.destroy()]))
  })
})

describe('round-trip times', () => {
  /** Three places, given as one-way latencies in milliseconds. Members at the same place are 0.5 ms apart. */
  const PLACES = { near: 0, middle: 20, far: 50 }
  const place = (name: string): number => Object.values(PLACES)[(Number(name.slice(2)) - 1) % 3] as number
  const oneWayMs = (one: string, other: string): number => Math.max(0.5, Math.abs(place(one) - place(other)))

  async function startAtThreePlaces(): Promise<Cluster> {
    const cluster = await settled(9, 12)
    for (const one of cluster.names) {
      for (const other of cluster.names)
        if (one !== other) cluster.link(one, other, { latencyMs: oneWayMs(one, other) })
    }
    return cluster
  }

  it('rtt() is within a fifth of the true value (or 2 ms) for any two members, and undefined for an unknown member', async () => {
    await using cluster = await startAtThreePlaces()
    await cluster.run(600_000)
    const member = cluster.member('m-1')
    for (const one of cluster.names) {
      for (const other of cluster.names) {
        if (one === other) continue
        const trueMs = 2 * oneWayMs(one, other)
        const estimateMs = member.serf.rtt(one, other) as number
        const isClose = Math.abs(estimateMs - trueMs) < Math.max(2, 0.2 * trueMs)
        assert.ok(isClose, `${one} to ${other}: ${estimateMs}, true ${trueMs}`)
      }
    }
    assert.equal(member.serf.rtt('m-3'), member.serf.rtt('m-3', 'm-1'))
    assert.equal(member.serf.rtt('m-3', 'unknown'), undefined)
    assert.equal(member.serf.coordinate('unknown'), undefined)
    for (const name of [42, {}, null, ''] as unknown as string[]) {
      for (const call of [
        () => member.serf.rtt(name),
        () => member.serf.rtt('m-3', name),
        () => member.serf.coordinate(name),
      ]) {
        assert.throws(call, OptionsError, `${name}`)
      }
    }
    assert.equal(member.serf.coordinate(), member.serf.coordinate('m-1'))
    assert.ok(Object.isFrozen(member.serf.coordinate('m-2')))
  })

  it('ping() returns the true value, also for several pings at once, and rejects with TimeoutError if the member is dead', async () => {
    await using cluster = await startAtThreePlaces()
    const member = cluster.member('m-1')
    const names = cluster.names.filter((name) => name !== 'm-1')
    const measuredMs = await cluster.finish(Promise.all(names.map((name) => member.serf.ping(name))))
    for (const [at, name] of names.entries()) {
      const trueMs = 2 * oneWayMs('m-1', name)
      assert.ok(Math.abs((measuredMs[at] as number) - trueMs) < 0.001, `${name}: ${measuredMs[at]}, true ${trueMs}`)
    }
    assert.deepEqual(kinds(member.explain('m-5')), ['added'], 'ping() adds nothing to the history')
    cluster.crash('m-5', { how: 'unplugged' })
    await assert.rejects(cluster.finish(member.serf.ping('m-5')), TimeoutError)
    await assert.rejects(cluster.finish(member.serf.ping('m-99')), OptionsError)
    await assert.rejects(cluster.finish(member.serf.ping('m-1')), OptionsError)
    await cluster.close()
    await assert.rejects(member.serf.ping('m-2'), ClosedError)
  })
})
