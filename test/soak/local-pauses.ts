// Pauses members of a simulated cluster, as if their process was stopped or their event loop blocked. Others may
// suspect a member during its pause. After the pause, the member must not suspect others, and all members must agree
// soon.
import { parseArgs } from 'node:util'
import { Random } from '../../src/base/random.ts'
import { Cluster } from '../../src/sim/cluster.ts'

const MEMBERS = 6
const PAUSES_MS = [2000, 5000, 30_000] as const
/**
 * Suspicions in this time after the pause count as caused by it. Long enough for a member's own probes, and too short
 * for suspicions that it has received from others.
 */
const WATCH_MS = 5000
const SETTLE_MS = 180_000

const { values } = parseArgs({
  options: { seeds: { type: 'string', default: '50' }, seed: { type: 'string', default: '1' } },
})
const firstSeed = Number(values.seed)
const count = Number(values.seeds)
let failed = 0
for (const pauseMs of PAUSES_MS) {
  let total = 0
  let longestMs = 0
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    // The latency is high, so that many pauses happen during a probe.
    const cluster = new Cluster({ seed, latencyMs: { minMs: 10, maxMs: 60 } })
    try {
      const { suspicions, tookMs } = await pauseMember(cluster, pauseMs, new Random(seed))
      total += suspicions.length
      longestMs = Math.max(longestMs, tookMs)
      if (suspicions.length > 0) throw new Error(`after its pause, a member suspects ${suspicions.join(', ')}`)
    } catch (error) {
      failed++
      console.error(`${pauseMs} ms, seed ${seed}: ${error instanceof Error ? error.message : String(error)}`)
    }
  }
  const longest = (longestMs / 1000).toFixed(1)
  console.log(
    `pauses of ${pauseMs / 1000} s: ${count} seeds from ${firstSeed}, ${total} suspicions, all agreed within ${longest} s`,
  )
}
if (failed > 0) {
  console.error(`FAILED: ${failed} of ${PAUSES_MS.length * count} runs`)
  process.exitCode = 1
}

/** Returns the members that the paused member suspected after the pause, and the time until all members agreed. */
async function pauseMember(
  cluster: Cluster,
  pauseMs: number,
  random: Random,
): Promise<{ suspicions: string[]; tookMs: number }> {
  await cluster.start(MEMBERS)
  await cluster.settle()
  await cluster.run(5000 + random.below(5000))
  const paused = cluster.names[random.below(MEMBERS)] as string
  // The pause begins just after the member has sent a packet. In about half of the runs, that is a ping.
  const { sent } = cluster.host(paused).machine.traffic
  const packets = sent.packets + 1 + random.below(4)
  await cluster.until(() => sent.packets >= packets, { everyMs: 0, what: 'it sends a packet' })
  cluster.pause(paused)
  await cluster.run(pauseMs)
  const resumedAt = cluster.now
  cluster.resume(paused)
  await cluster.run(WATCH_MS)
  const suspicions = cluster.events
    .filter(({ observer, type, atMs }) => observer === paused && atMs >= resumedAt && /suspect|dead/.test(type))
    .map(({ type, about }) => `${about} (${type})`)
  await cluster.until(
    () => cluster.names.every((name) => cluster.member(name).members({ state: 'alive' }).length === MEMBERS),
    { withinMs: SETTLE_MS, everyMs: 100, what: 'all members agree' },
  )
  const tookMs = cluster.now - resumedAt
  await cluster.close()
  return { suspicions, tookMs }
}
