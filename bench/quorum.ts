// Prints the table of the quorum in docs/reference/benchmarks.md: how long a minority keeps its keys after it's cut off.
// The members are simulated, and have the default options except for `expectedMembers`.
//
//   npm run bench bench/quorum.ts                                100 seeds for each row
//   npm run bench -- bench/quorum.ts --seeds 10 --rows 2/5,2/20  2 of 5 members, and 2 of 20
import { parseArgs } from 'node:util'
import { Cluster } from './support/built.ts'

const STEP_MS = 100
const PARTITION_MS = 30_000

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '100' },
    rows: { type: 'string', default: '1/3,2/5,2/20,10/21,2/100' },
  },
})

console.log('| Cut off | Median | Worst | Runs in which it took keys back |\n| --- | ---: | ---: | ---: |')
for (const row of values.rows.split(',')) {
  const [minoritySize = 0, size = 0] = row.split('/').map(Number)
  const runs = []
  for (let seed = 1; seed <= Number(values.seeds); seed++) runs.push(await cutOff(seed, minoritySize, size))

  const seconds = runs.map(({ stoppedAfterMs }) => stoppedAfterMs / 1000).sort((one, other) => one - other)
  const median = seconds[seconds.length >> 1]?.toFixed(1)
  const worst = seconds.at(-1)?.toFixed(1)
  const relapses = runs.filter(({ tookKeysBack }) => tookKeysBack).length
  console.log(`| ${minoritySize} of ${size} | ${median} s | ${worst} s | ${relapses} |`)
}

async function cutOff(seed: number, minoritySize: number, size: number) {
  const cluster = new Cluster({ seed, transcript: 'off', keepsEvents: false, options: { expectedMembers: size } })
  const random = cluster.simulation.random('partition')
  await cluster.start(size)
  await cluster.settle()
  await cluster.run(10_000 + random.below(1000))

  // To the minority, failed machines look the same as a partition, and they take no time to simulate.
  const majority = random.shuffle([...cluster.names]).slice(minoritySize)
  for (const name of majority) cluster.crash(name, { how: 'unplugged' })

  const stopped = new Set<string>()
  let stoppedAfterMs = 0
  let tookKeysBack = false
  for (let elapsedMs = 0; elapsedMs < PARTITION_MS; elapsedMs += STEP_MS) {
    for (const name of cluster.names) {
      if (cluster.member(name).stats().ownsKeys) {
        stoppedAfterMs = elapsedMs + STEP_MS
        tookKeysBack ||= stopped.has(name)
      } else {
        stopped.add(name)
      }
    }
    await cluster.run(STEP_MS)
  }

  await cluster.close()
  return { stoppedAfterMs, tookKeysBack }
}
