// One run of each everyday operation. `npm run explore -- --operations` runs more, and with larger clusters.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { operationOf } from '../../explore/operations/plans.ts'
import { runOperation } from '../../explore/operations/run.ts'

for (const seed of [7, 8, 9, 10, 11, 12, 13, 14]) {
  const plan = operationOf(seed)
  it(`${plan.kind} with ${plan.members} members keeps the promises of the docs`, async () => {
    const { problems } = await runOperation(plan)
    const failures = problems.map(({ text }) => text)
    assert.deepEqual(failures, [], `npm run explore -- --operations --seed ${seed} --transcript events`)
  })
}
