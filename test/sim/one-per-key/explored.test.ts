// A few of the trials with objects that `npm run explore` runs. test/explore/README.md describes them.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { objectsReplayCommand, runObjectsTrial } from '../../explore/objects/trial.ts'

// One for each profile.
for (const seed of [12, 13, 10, 7]) {
  it(`onePerKey breaks no invariant in the random trial of seed ${seed}`, async () => {
    const { violation } = await runObjectsTrial(seed)
    assert.equal(violation, undefined, `${violation?.message}\nreplay: ${objectsReplayCommand(seed)}`)
  })
}
