// `maxPauseMs` and `maxOutageMs` in a large cluster, and with more seeds and values than those in test/sim.
import { describe } from 'node:test'
import { ALL_FAULTS, assertRidesOut, optionFor, startAtSomePhase } from '../../../support/sim/interruptions.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

for (const [members, limitMs, ms, seeds] of [
  [100, 10_000, 9000, 2],
  [100, 10_000, 9900, 1],
  [100, 5000, 4900, 1],
  [100, 30_000, 29_900, 1],
  [10, 10_000, 9000, 5],
  [10, 10_000, 9900, 5],
  [10, 5000, 4900, 5],
  [10, 30_000, 29_900, 5],
  [3, 10_000, 9000, 5],
  [3, 10_000, 9900, 5],
  [3, 5000, 4900, 5],
  [3, 30_000, 29_900, 5],
] as const) {
  describe(`a limit of ${limitMs} ms`, () => {
    for (const fault of ALL_FAULTS) {
      const setup = { options: { [optionFor(fault)]: limitMs }, transcript: 'off' } as const
      itForEachSeed(
        `${optionFor(fault)} rides out ${ms} ms among ${members} members: ${fault}`,
        { file: import.meta.url, seeds, checked: 0, ...setup },
        async (cluster) => {
          await startAtSomePhase(cluster, members)
          await assertRidesOut(cluster, fault, ms)
        },
      )
    }
  })
}
