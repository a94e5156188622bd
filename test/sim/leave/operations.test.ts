// One run of each everyday operation, and a few with slow tasks. `npm run explore -- --operations` runs more, and with
// larger clusters.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { operationWithTaskSpeedOf } from '../../explore/operations/plans.ts'
import { runOperation } from '../../explore/operations/run.ts'

const PROMPT_SEEDS = [0, 1, 2, 3, 4, 5, 6, 7]
const SLOW_SEEDS = [9, 11, 14]

for (const seed of [...PROMPT_SEEDS, ...SLOW_SEEDS]) {
  const plan = operationWithTaskSpeedOf(seed)
  const tasks = plan.hasSlowTasks ? 'slow tasks' : 'prompt tasks'
  it(`${plan.kind} with ${plan.members} members and ${tasks} keeps the promises of the docs`, async () => {
    const { problems } = await runOperation(plan)
    const failures = problems.map(({ text }) => text)
    assert.deepEqual(failures, [], `npm run explore -- --operations --seed ${seed} --transcript events`)
  })
}
