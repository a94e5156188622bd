// A few of the trials with objects that `npm run explore` runs. test/explore/README.md describes them.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { objectsReplayCommand, runObjectsTrial } from '../../explore/objects/trial.ts'

// One for each profile. In 273, a member gave its list to a restarted peer that it was about to forget. In 466, a member
// that had been replaced made a healthy one drop its objects.
for (const seed of [12, 273, 466, 7]) {
  it(`onePerKey breaks no invariant in the random trial of seed ${seed}`, async () => {
    const { violation } = await runObjectsTrial(seed)
    assert.equal(violation, undefined, `${violation?.message}\nreplay: ${objectsReplayCommand(seed)}`)
  })
}
