// Prints the table of mass failures in docs/reference/benchmarks.md: how long it takes until all survivors know, and
// how long their jobs pause. The members are simulated, each on its own machine, and have the default options.
//
//   npm run bench bench/mass-failure.ts                                   30 seeds a row, or 10 above 30 members
//   npm run bench -- bench/mass-failure.ts --seeds 3 --rows 9/10,15/30    9 of 10 members fail, and 15 of 30
import { parseArgs } from 'node:util'
import { Cluster } from './support/built.ts'

const STEP_MS = 100
const GIVE_UP_MS = 1_800_000

const { values } = parseArgs({
  options: {
    seeds: { type: 'string' },
    rows: { type: 'string', default: '4/5,9/10,19/20,15/30,27/30,29/30,97/100' },
  },
})

console.log('| Members lost | Crashes: all know | Jobs pause | Failed machines: all know | Jobs pause |')
console.log('| --- | ---: | ---: | ---: | ---: |')
for (const row of values.rows.split(',')) {
  const [lostCount = 0, size = 0] = row.split('/').map(Number)
  const seedCount = Number(values.seeds ?? (size <= 30 ? 30 : 10))
  const cells = []

  for (const how of ['killed', 'unplugged'] as const) {
    const runs = []
    for (let seed = 1; seed <= seedCount; seed++) runs.push(await failTogether(seed, lostCount, size, how))
    cells.push(medianAndWorst(runs.map(({ knownAfterMs }) => knownAfterMs)))
    cells.push(medianAndWorst(runs.map(({ pausedMs }) => pausedMs)))
  }
  console.log(`| ${lostCount} of ${size} | ${cells.join(' | ')} |`)
}

/** `pausedMs` is the time during which at least one survivor owned no keys. */
async function failTogether(seed: number, lostCount: number, size: number, how: 'killed' | 'unplugged') {
  const cluster = new Cluster({ seed, transcript: 'off', keepsEvents: false })
  const random = cluster.simulation.random('failures')
  await cluster.start(size)
  await cluster.settle()
  await cluster.run(10_000 + random.below(1000))

  const lost = random.shuffle([...cluster.names]).slice(0, lostCount)
  for (const name of lost) cluster.crash(name, { how })
  const survivors = cluster.names.map((name) => cluster.member(name))

  let knownAfterMs = 0
  let pausedMs = 0
  while (survivors.some((survivor) => survivor.members().some(({ name }) => lost.includes(name)))) {
    if (knownAfterMs >= GIVE_UP_MS) throw new Error(`seed ${seed}: a lost member is listed after ${GIVE_UP_MS} ms`)
    await cluster.run(STEP_MS)
    knownAfterMs += STEP_MS
    if (survivors.some((survivor) => !survivor.stats().ownsKeys)) pausedMs += STEP_MS
  }

  await cluster.close()
  return { knownAfterMs, pausedMs }
}

function medianAndWorst(timesMs: readonly number[]): string {
  const sortedMs = [...timesMs].sort((one, other) => one - other)
  const seconds = sortedMs.map((ms) => (ms < 10_000 ? ms / 1000 : Math.round(ms / 1000)))
  return `${seconds[seconds.length >> 1]} s (${seconds.at(-1)})`
}
