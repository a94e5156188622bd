// Runs a trial of the quorum (plans.ts), and checks it (checks.ts).
import type { Random } from '../../../src/base/random.ts'
import { Cluster, type SimMemberOptions } from '../../../src/sim/cluster.ts'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { PROFILES } from '../../../src/swim/options.ts'
import { withoutTimerSearch } from '../operations/run.ts'
import { QuorumChecks, RESUME_WITHIN } from './checks.ts'
import type { Change, Partition, Side } from './plans.ts'

/** The time between two checks, in probe intervals. */
const STEP = 0.125
const SIDES = ['majority', 'minority'] as const
const SECRET_KEY = Buffer.alloc(32, 7).toString('base64')

/** Returns the broken promises, and the documented limits that the run has met. */
export async function runPartition(plan: Partition, transcript: TranscriptDetail = 'off') {
  const options = (name: string) => optionsOf(plan, name)
  const cluster = new Cluster({ seed: plan.seed, transcript, keepsEvents: false, options })
  const checks = new QuorumChecks(cluster)
  await withoutTimerSearch(() => play(cluster, plan, checks).catch((error) => checks.runFailed(error)))

  return { problems: [...checks.problems.values()], limits: [...checks.limits], transcript: cluster.transcript }
}

function optionsOf({ workers, profile, hasSecretKey, maxOutage }: Partition, name: string): SimMemberOptions {
  const isWorker = name.includes('worker')
  return {
    profile,
    ...(hasSecretKey && { secretKey: SECRET_KEY }),
    maxOutageMs: maxOutage * PROFILES[profile].probeIntervalMs,
    tags: { role: isWorker ? 'worker' : 'other' },
    expectedMembers: isWorker ? workers.majority + workers.minority : undefined,
  }
}

async function play(cluster: Cluster, plan: Partition, checks: QuorumChecks): Promise<void> {
  const random = cluster.simulation.random('partition')
  const run = (intervals: number) => cluster.run(intervals * PROFILES[plan.profile].probeIntervalMs)

  for (const side of SIDES) {
    const workers = namesOf(random, side, 'worker', plan.workers[side])
    await cluster.start([...workers, ...namesOf(random, side, 'other', plan.others[side])])
    for (const name of workers) checks.observe(name, side, 0)
  }
  await cluster.settle()
  await run(10 + random.fraction())
  checks.checkOneOwnerEach('before the partition')

  cutLinks(cluster, plan)
  for (let at = STEP; at <= plan.duration; at += STEP) {
    await run(STEP)
    checks.checkPartition(at)

    const change = plan.changes.find((one) => one.at === at)
    if (change !== undefined) checks.observe(await startWorker(cluster, plan, change), change.side, at)
  }
  checks.checkOneOwnerEach('at the end of the partition')

  cluster.heal()
  // The lists usually merge within seconds, but a member that misses the gossip has to wait for a push/pull.
  await cluster.settle({ withinMs: 4 * PROFILES[plan.profile].pushPullIntervalMs })
  await run(RESUME_WITHIN)
  checks.checkOneOwnerEach('after the heal')
  await cluster.close()
}

/** Returns names such as `minority-worker-4f2a`. They're random, because a member's name decides who probes it most. */
function namesOf(random: Random, side: Side, role: 'worker' | 'other', count: number): string[] {
  return Array.from({ length: count }, () => `${side}-${role}-${random.uint32().toString(16)}`)
}

function membersOf(cluster: Cluster, side: Side): string[] {
  return cluster.names.filter((name) => name.startsWith(side))
}

function cutLinks(cluster: Cluster, { drops }: Partition): void {
  for (const inside of membersOf(cluster, 'minority')) {
    for (const outside of membersOf(cluster, 'majority')) {
      if (drops !== 'to the minority') cluster.cut(inside, outside, { isOneWay: true })
      if (drops !== 'from the minority') cluster.cut(outside, inside, { isOneWay: true })
    }
  }
}

/** Starts a process on one side, with all members as its seeds, and returns its name. */
async function startWorker(cluster: Cluster, plan: Partition, { kind, side, at }: Change): Promise<string> {
  const name = kind === 'restart' ? membersOf(cluster, side)[0]! : `${side}-worker-new-${at}`

  // `start` would join through the majority. So we only let it add the machine, and kill the process before it runs.
  const adding = kind === 'join' ? cluster.start([name]) : undefined
  cluster.crash(name)
  await adding

  await cluster.restart(name, { joins: false })
  cutLinks(cluster, plan)
  void cluster.member(name).join(cluster.names.map((seed) => cluster.address(seed)))
  return name
}
