// Plays the ordinary life of a cluster with each option at unusual values, to find code that assumes the defaults.
// After each step, every key must have one owner, and no healthy member may have been declared dead.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as opentelemetry from '@opentelemetry/api'
import type { SimMemberOptions } from '../../../src/sim/cluster.ts'
import { forEachSeed } from '../../support/sim/seeds.ts'
import { clusterOptions, DAY_MS, Run, type Variant } from './support/options-run.ts'

const KEY_16 = new Uint8Array(16).fill(1)
const KEY_24 = new Uint8Array(24).fill(2)
const KEY_32 = new Uint8Array(32).fill(3)
const LONG_TAGS = { padding: 'x'.repeat(426) }
const SILENT_LOGGER = { debug() {}, info() {}, warn() {}, error() {} }

/** The longest hang or outage that we simulate. */
const LONGEST_FAULT_MS = 100_000
/** How soon a crash must be reported, whatever the options are. */
const CRASH_MS = 1500
const GOSSIP_MS = 3000
const FAULT_WARNINGS = ['owners-unknown', 'local-pause', 'join-failed']

function variantsFor(size: number): readonly Variant[] {
  const unverified = { secretKey: KEY_16, verifyIncoming: false, verifyOutgoing: false }
  const slowerRollouts: readonly Variant[] = [
    { options: {}, rollout: { profile: 'wan' } },
    { options: {}, rollout: { probeIntervalMs: 10_000 } },
  ]

  return [
    { options: {} },
    ...eachValue('profile', ['wan', 'local']),
    ...eachValue('probeIntervalMs', [10, 200, 10_000, DAY_MS]),
    ...eachValue('maxPauseMs', [10_000, 60_000, DAY_MS]),
    ...eachValue('maxOutageMs', [10_000, 60_000, 100_000]),
    ...eachValue('reapAfterMs', [1, 20_000, 365 * DAY_MS]),
    ...eachValue('seedIntervalMs', [100, DAY_MS]),
    ...eachValue('expectedMembers', [1, size]),
    { options: { probeTimeoutMs: 1 } },
    // After a lost ping, only 1 ms is left for the second one over UDP.
    { options: { probeTimeoutMs: 999 }, warnings: ['udp-unreachable'] },
    { options: { maxPacketBytes: 800, tags: LONG_TAGS }, nameBytes: 128 },
    { options: { maxPacketBytes: 1050, tags: LONG_TAGS, label: 'l'.repeat(255), secretKey: KEY_32 }, nameBytes: 128 },
    {
      options: { maxPacketBytes: 65_507, allowedCidrs: ['10.0.0.0/28'], logger: SILENT_LOGGER, opentelemetry },
      processesPerMachine: 4,
    },
    {
      options: { snapshotPath: '/s', rejoinAfterLeave: true, replayOnJoin: true, keyringPath: '/k', secretKey: KEY_24 },
    },
    { options: { profile: 'wan', probeIntervalMs: 1000 } },
    { options: { profile: 'local', maxPauseMs: 30_000 } },
    { options: { probeIntervalMs: 200, maxOutageMs: 20_000 } },
    { options: { maxOutageMs: 30_000, expectedMembers: size } },
    { options: { reapAfterMs: 1000, snapshotPath: '/s', seedIntervalMs: 60_000 } },

    // If a member's only peer probes much less often, the first ping comes so late that the member gives up its keys.
    ...(size > 2 ? slowerRollouts : []),
    { options: { profile: 'wan' }, rollout: {} },
    { options: {}, rollout: { profile: 'local' } },
    { options: {}, rollout: { probeIntervalMs: 200 } },
    { options: {}, rollout: { maxPauseMs: 60_000 } },
    { options: {}, rollout: { maxOutageMs: 60_000 } },
    { options: {}, rollout: { reapAfterMs: 1000 } },
    {
      options: {},
      rollout: { expectedMembers: size, seedIntervalMs: 60_000, probeTimeoutMs: 900, snapshotPath: '/s' },
    },
    {
      options: { maxPacketBytes: 800, tags: LONG_TAGS },
      rollout: { maxPacketBytes: 65_507, tags: LONG_TAGS },
      nameBytes: 128,
    },
    { options: {}, rollout: unverified },
    { options: unverified, rollout: { secretKey: KEY_16, verifyIncoming: false } },
    { options: { secretKey: [KEY_16, KEY_32], verifyIncoming: false }, rollout: { secretKey: [KEY_32, KEY_16] } },
  ]
}

function eachValue<Name extends keyof SimMemberOptions>(
  name: Name,
  values: readonly SimMemberOptions[Name][],
): Variant[] {
  return values.map((value) => ({ options: { [name]: value } }))
}

for (const size of [2, 3, 5]) {
  describe(`a cluster of ${size}`, () => {
    for (const variant of variantsFor(size)) {
      const test = `${size} members work with ${titleOf(variant)}`
      const scenario = { file: import.meta.url, test, checked: 0 }
      it(test, () =>
        forEachSeed(scenario, 1, clusterOptions(variant), (cluster) => live(new Run(cluster, variant, size))),
      )
    }
  })
}

function titleOf({ options, rollout }: Variant): string {
  if (rollout === undefined) return summaryOf(options)
  return `a rollout from ${summaryOf(options)} to ${summaryOf(rollout)}`
}

function summaryOf(options: SimMemberOptions): string {
  const parts = Object.entries(options).map(([name, value]) => {
    const isShort = typeof value !== 'object' && String(value).length <= 12
    return isShort ? `${name} ${value}` : name
  })
  return parts.join(', ') || 'the defaults'
}

async function live(run: Run): Promise<void> {
  const { second, last } = run

  await run.step(start)
  await run.step(stayQuiet)
  await run.step(communicate)
  await run.step(crash, { deaths: [second], warnings: ['owners-unknown'] })
  await run.step(restart)

  if (run.hasProbes) {
    // With slow probes, an ack can arrive after more than 10 s, and the coordinates reject such a round-trip time.
    const hangWarnings = run.intervalMs >= 5000 ? [...FAULT_WARNINGS, 'message-invalid'] : FAULT_WARNINGS
    await run.step(hangWithinLimit, { deaths: [], warnings: hangWarnings })
    if (run.pause.maxMs <= LONGEST_FAULT_MS) await run.step(hangTooLong, { deaths: [last], warnings: hangWarnings })
    // With slow probes, the broadcast's connection is also lost before anyone suspects the hung process.
    const broadcastWarnings = run.intervalMs >= 5000 ? [...FAULT_WARNINGS, 'message-failed'] : FAULT_WARNINGS
    await run.step(hangAndCrash, { deaths: [last], warnings: broadcastWarnings })
    await run.step(loseMachine, { deaths: [last, second], warnings: FAULT_WARNINGS })
    await run.step(partitionWithinLimit, { deaths: [], warnings: FAULT_WARNINGS })
  }

  await run.step(stayQuiet)
  await run.step(sendToAll)
  await run.step(leave, { deaths: [], warnings: ['owners-unknown'] })
  await run.step(rejoin)
}

async function start(run: Run): Promise<void> {
  await run.cluster.start(run.names)
  for (const name of run.names) await run.untilAllReport(name, ['member-join'], 5000)
}

async function stayQuiet(run: Run): Promise<void> {
  await run.keepOwners({ afterMs: 2000, untilMs: 2000 + 32 * Math.min(run.intervalMs, 1000) })
}

async function communicate(run: Run): Promise<void> {
  const { cluster, names, last } = run
  const member = cluster.member(last)

  await cluster.finish(member.setTags({ ...member.local.tags, v: '2' }))
  await run.untilAllReport(last, ['member-update'], GOSSIP_MS)

  await sendToAll(run)

  const receivers: string[] = []
  for (const name of names) cluster.member(name).onEvent('deploy', () => void receivers.push(name))
  await cluster.finish(member.sendEvent('deploy', 'x'.repeat(438)))
  await cluster.run(GOSSIP_MS)
  assert.deepEqual(receivers.sort(), names)
}

async function sendToAll({ cluster, names, last }: Run): Promise<void> {
  const payload = 'x'.repeat(2000)
  const results = await cluster.finish(cluster.member(last).sendToAll('echo', payload))
  assert.equal(results.filter(({ response }) => response === payload).length, names.length)
}

async function crash(run: Run): Promise<void> {
  run.cluster.crash(run.second)
  await run.untilAllReport(run.second, ['member-dead'], CRASH_MS)
}

async function restart(run: Run): Promise<void> {
  await run.cluster.restart(run.second)
  await run.untilAllReport(run.second, ['member-join'], GOSSIP_MS)
}

async function hangWithinLimit(run: Run): Promise<void> {
  run.hang(run.last)
  await run.keepOwners({ afterMs: run.failoverMs, untilMs: safelyBelow(run.pause.minMs) })
  run.resume(run.last)
}

async function hangTooLong(run: Run): Promise<void> {
  run.hang(run.last)
  await run.untilDead(run.last, run.pause)
  run.resume(run.last)
  await run.untilAllReport(run.last, ['member-dead', 'member-join'], 10 * run.intervalMs + 2000)
}

async function hangAndCrash(run: Run): Promise<void> {
  const { cluster, first, last, intervalMs } = run
  cluster.pause(last)
  void cluster.member(first).sendToAll('echo')
  await cluster.run(3 * intervalMs)

  cluster.crash(last)
  await run.untilAllReport(last, ['member-dead'], 15 * intervalMs + 1000)
  await cluster.restart(last)
}

/** A machine fails, and just before its member is declared dead, a process on another machine crashes. */
async function loseMachine(run: Run): Promise<void> {
  const { cluster, second, last, failoverMs } = run
  cluster.crash(last, { how: 'unplugged' })
  await run.keepOwners({ afterMs: failoverMs, untilMs: safelyBelow(run.outage.minMs) })
  if (second !== last) await crash(run)
  await run.untilDead(last, run.outage)

  if (run.reapsSoon) await run.keepOwners({ afterMs: failoverMs, untilMs: 40_000 })
  for (const name of new Set([last, second])) await cluster.restart(name)
}

async function partitionWithinLimit(run: Run): Promise<void> {
  const minoritySize = Math.max(1, Math.ceil(run.names.length / 2) - 1)
  run.cutOff(run.names.slice(-minoritySize))
  await run.keepOwners({ afterMs: 2 * run.failoverMs, untilMs: safelyBelow(run.outage.minMs) })
  run.heal()

  // A probe that began during the partition can fail this late.
  await run.cluster.run(8 * run.intervalMs)
}

async function leave({ cluster, last }: Run): Promise<void> {
  await cluster.leave(last)
  const observers = cluster.events
    .filter(({ type, about }) => type === 'member-left' && about === last)
    .map(({ observer }) => observer)
  for (const name of cluster.names) assert.ok(observers.includes(name), `${name} reports the leave`)
}

async function rejoin(run: Run): Promise<void> {
  await run.cluster.restart(run.last)
  await run.untilAllReport(run.last, ['member-join'], GOSSIP_MS)
}

/** Returns how long a fault may last, so that the member still has time to refute before `limitMs`. */
function safelyBelow(limitMs: number): number {
  const marginMs = Math.min(limitMs / 2, 3000)
  return Math.min(limitMs - marginMs, LONGEST_FAULT_MS)
}
