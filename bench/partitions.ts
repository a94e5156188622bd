// What `partitions` costs: the first call after the members have changed, and then asking about each key of
// the list, with and without it. The cluster is simulated, but the times are real.
//
//   npm run bench bench/partitions.ts
//   npm run bench -- bench/partitions.ts --keys 256 --members 30
import { parseArgs } from 'node:util'
import { Cluster } from './support/built.ts'

const ROUNDS = 9
/** Each round asks about at least this many keys, so that the clock's resolution doesn't matter. */
const MIN_CALLS = 8192

const { values } = parseArgs({
  options: { keys: { type: 'string', default: '12,256,4096' }, members: { type: 'string', default: '3,30,300' } },
})

const rows = []
for (const memberCount of values.members.split(',').map(Number)) {
  await using sim = new Cluster({ seed: 1, transcript: 'off', keepsEvents: false })
  await sim.start(Array.from({ length: memberCount }, (_, index) => `log-broker-${index}`))
  await sim.settle({ withinMs: 120_000 })
  const member = sim.member('log-broker-0')

  for (const keyCount of values.keys.split(',').map(Number)) {
    // A new list needs the same work as new members, and also has to be checked.
    const listOf = (round: number) => Array.from({ length: keyCount }, (_, index) => `orders-${round}-${index}`)
    const firstMs = medianMs((round) => {
      const keys = listOf(round)
      return () => member.partitions(keys).isOwner(keys[0]!)
    })

    const keys = listOf(0)
    const passes = Math.ceil(MIN_CALLS / keyCount)
    const microsecondsPerKey = (asked: { isOwner(key: string): boolean }): number => {
      const askAll = () => {
        for (let pass = 0; pass < passes; pass++) for (const key of keys) asked.isOwner(key)
      }
      return (1000 * medianMs(() => askAll)) / (passes * keyCount)
    }
    const plain = microsecondsPerKey(member)
    const withList = microsecondsPerKey(member.partitions(keys))

    rows.push({
      keys: keyCount,
      members: memberCount,
      'first call, ms': rounded(firstMs),
      'isOwner, µs': rounded(plain),
      'with a list, µs': rounded(withList),
      ratio: rounded(withList / plain),
    })
  }
}
console.table(rows)

/** @param prepare returns the work to time */
function medianMs(prepare: (round: number) => () => unknown): number {
  const times = Array.from({ length: ROUNDS }, (_, round) => {
    const work = prepare(round)
    const startedAt = performance.now()
    work()
    return performance.now() - startedAt
  })
  return times.sort((one, other) => one - other)[ROUNDS >> 1]!
}

function rounded(value: number): number {
  return Number(value.toFixed(2))
}
