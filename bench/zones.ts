// Prints the false deaths at the start of a partial partition, for docs/internals/decisions/0009-partial-partitions.md.
// Zones a and b lose their link, and both still reach zone c. The members are simulated, and have the default options.
//
//   npm run bench bench/zones.ts                                      20 seeds for each row
//   npm run bench -- bench/zones.ts --seeds 5 --rows 10+10+1,20+20+2  the number of members in a, b and c
import { parseArgs } from 'node:util'
import { Cluster } from './support/built.ts'

const PARTITION_MS = 90_000

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '20' },
    rows: { type: 'string', default: '10+10+1,30+30+1,30+30+3,30+30+30' },
  },
})

console.log(`| Zones | False deaths in ${PARTITION_MS / 1000} s, mean | Worst |\n| --- | ---: | ---: |`)
for (const row of values.rows.split(',')) {
  const counts = []
  for (let seed = 1; seed <= Number(values.seeds); seed++) counts.push(await countFalseDeaths(seed, row))

  const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length
  console.log(`| ${row} | ${mean.toFixed(1)} | ${Math.max(...counts)} |`)
}

async function countFalseDeaths(seed: number, row: string): Promise<number> {
  const [inA = 0, inB = 0, inC = 0] = row.split('+').map(Number)
  const cluster = new Cluster({ seed, transcript: 'off', keepsEvents: false })
  await cluster.start(inA + inB + inC)
  await cluster.settle()
  await cluster.run(20_000)

  // A death counts once, however many members report it.
  const deaths = new Set<string>()
  for (const name of cluster.names) {
    cluster.member(name).on('member-dead', ({ member }) => deaths.add(`${member.name} ${member.incarnation}`))
  }

  cluster.partition([cluster.names.slice(0, inA), cluster.names.slice(inA, inA + inB)])
  await cluster.run(PARTITION_MS)

  const count = deaths.size
  await cluster.close()
  return count
}
