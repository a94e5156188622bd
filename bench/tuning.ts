// Prints the figures of docs/guide/failure-detection.md#tuning, docs/deployment/production.md#cloud-maintenance and
// docs/deployment/troubleshooting.md#a-healthy-member-is-reported-dead, from simulated clusters of ten members with 1%
// packet loss. Times are medians.
//
//   npm run bench bench/tuning.ts                   50 seeds for each row
//   npm run bench -- bench/tuning.ts --seeds 10
import { parseArgs } from 'node:util'
import { Cluster, type SimMemberOptions } from '../src/sim/index.ts'

const OPTIONS: readonly SimMemberOptions[] = [
  {},
  { probeIntervalMs: 500 },
  { maxPauseMs: 10_000 },
  { maxOutageMs: 10_000 },
  { profile: 'wan' },
]
const PAUSES_MS = [1000, 2000, 4000, 6000, 10_000]
const FREEZES_MS = [4000, 5000, 6000]
const WAIT = { withinMs: 600_000, everyMs: 50 }

const { values } = parseArgs({ options: { seeds: { type: 'string', default: '50' } } })
const seeds = Array.from({ length: Number(values.seeds) }, (_, index) => index + 1)

console.log('| options | failed machine: dead after | its job fails over after | hung process: dead after |')
console.log('| --- | --- | --- | --- |')
for (const options of OPTIONS) {
  const [failoverMs, deadMs, hungMs]: [number[], number[], number[]] = [[], [], []]
  for (const seed of seeds) {
    const cluster = await started(seed, options)
    const [owner, hung] = cluster
      .member('m-1')
      .owners('job', { count: 2 })
      .map(({ name }) => name) as [string, string]
    const peers = cluster.names.filter((name) => name !== owner && name !== hung).map((name) => cluster.member(name))
    const isDead = (name: string) => () => peers.every((peer) => peer.member(name)?.state === 'dead')
    const crashedAt = cluster.now
    cluster.crash(owner, { how: 'unplugged' })
    await cluster.until(() => cluster.member(hung).isOwner('job'), WAIT)
    failoverMs.push(cluster.now - crashedAt)
    await cluster.until(isDead(owner), WAIT)
    deadMs.push(cluster.now - crashedAt)
    await cluster.restart(owner)
    await cluster.run(60_000)
    const pausedAt = cluster.now
    cluster.pause(hung)
    await cluster.until(isDead(hung), WAIT)
    hungMs.push(cluster.now - pausedAt)
    await cluster.close()
  }
  console.log(`| ${JSON.stringify(options)} | ${median(deadMs)} | ${median(failoverMs)} | ${median(hungMs)} |`)
}

console.log(`\n| a member pauses for | suspected, of ${seeds.length} | declared dead | rejoined |`)
console.log('| --- | --- | --- | --- |')
for (const pauseMs of PAUSES_MS) {
  let [suspected, dead, rejoined] = [0, 0, 0]
  for (const seed of seeds) {
    const cluster = await started(seed, {})
    const seen = new Set<string>()
    for (const name of cluster.names) {
      for (const type of ['member-suspect', 'member-dead'] as const)
        cluster.member(name).on(type, ({ member }) => member.name === 'm-10' && seen.add(type))
    }
    cluster.pause('m-10')
    await cluster.run(pauseMs)
    cluster.resume('m-10')
    await cluster.run(30_000)
    if (seen.has('member-suspect')) suspected++
    if (seen.has('member-dead')) dead++
    if (seen.has('member-dead') && cluster.allSee('m-10', 'alive')) rejoined++
    await cluster.close()
  }
  console.log(`| ${pauseMs / 1000} s | ${suspected} | ${dead} | ${rejoined} |`)
}

console.log(`\n| a machine freezes for | declared dead, of ${seeds.length} | alive everywhere, after waking |`)
console.log('| --- | --- | --- |')
for (const freezeMs of FREEZES_MS) {
  const backMs: number[] = []
  for (const seed of seeds) {
    await using cluster = await started(seed, {})
    const peers = cluster.names.filter((name) => name !== 'm-10')
    let isDead = false
    for (const name of peers)
      cluster.member(name).on('member-dead', ({ member }) => (isDead ||= member.name === 'm-10'))
    cluster.partition([['m-10'], peers])
    cluster.pause('m-10')
    await cluster.run(freezeMs)
    cluster.heal()
    cluster.resume('m-10')
    const wokeAt = cluster.now
    await cluster.until(() => cluster.allSee('m-10', 'alive'), WAIT)
    if (isDead) backMs.push(cluster.now - wokeAt)
  }
  console.log(`| ${freezeMs / 1000} s | ${backMs.length} | ${backMs.length > 0 ? median(backMs) : ''} |`)
}

/** Returns a cluster that has been running for a minute. */
async function started(seed: number, options: SimMemberOptions): Promise<Cluster> {
  const cluster = new Cluster({ seed, options, lossRatio: 0.01, transcript: 'off', keepsEvents: false })
  await cluster.start(10)
  await cluster.settle()
  await cluster.run(60_000)
  return cluster
}

function median(valuesMs: readonly number[]): string {
  return `${(valuesMs.toSorted((left, right) => left - right)[valuesMs.length >> 1]! / 1000).toFixed(1)} s`
}
