// Refutations in rare cases. In the first, one member has missed a refutation that is no longer broadcast, and there are
// no push/pulls. If it suspects the same member again, that member sends it the refutation directly, and is not
// declared dead.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { INCARNATION_CEILING, MAX_INCARNATION } from '../../../src/swim/validation.ts'
import { Attacker, addressOf } from '../../support/sim/attacker.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const SUSPECT = 'm-2'
const OBSERVER = 'm-3'
/** The length of a suspicion with the `lan` profile in a cluster of three, where no other member can confirm it. */
const SUSPICION_MS = 4_000

const stateAt = (cluster: Cluster, observer: string): string | undefined =>
  cluster.member(observer).member(SUSPECT)?.state

/** Pauses SUSPECT until OBSERVER suspects it. SUSPECT then refutes while OBSERVER is paused and cut off. */
async function missRefutation(cluster: Cluster): Promise<void> {
  await cluster.start(3)
  await cluster.settle()
  cluster.pause(SUSPECT)
  await cluster.until(() => stateAt(cluster, OBSERVER) === 'suspect', { what: `${OBSERVER} suspects ${SUSPECT}` })
  cluster.partition([[OBSERVER], cluster.names.filter((name) => name !== OBSERVER)])
  cluster.resume(SUSPECT)
  cluster.pause(OBSERVER)
  await cluster.run(6_000)
  cluster.heal()
  cluster.resume(OBSERVER)
}

/** Returns the members that have declared SUSPECT dead. */
function declaredDeadBy(cluster: Cluster): string[] {
  return cluster.events.flatMap(({ type, observer, about }) =>
    type === 'member-dead' && about === SUSPECT ? [observer] : [],
  )
}

describe('a refutation that one member has missed', () => {
  // The second case turns off the other rules against false deaths, so that only the resent refutation remains.
  const alone = { confirmDead: false, targetedProbes: false }
  for (const [kind, more] of [
    ['with all rules against false deaths', {}],
    ['without the other rules against false deaths', alone],
  ] as const) {
    itForEachSeed(
      `is sent again to the member that suspects, ${kind}`,
      { file: import.meta.url, seeds: 5, options: { internal: { pushPullIntervalMs: 0, ...more } } },
      async (cluster) => {
        await missRefutation(cluster)
        await cluster.until(() => stateAt(cluster, OBSERVER) === 'alive', {
          withinMs: SUSPICION_MS,
          what: 'the refutation arrives',
        })
        const { incarnation } = cluster.member(SUSPECT).local
        await cluster.run(60_000)
        assert.deepEqual(declaredDeadBy(cluster), [])
        assert.equal(cluster.member(SUSPECT).local.incarnation, incarnation, 'there was no other refutation')
      },
    )
  }
})

describe('a forged alive message with the highest incarnations', () => {
  for (const incarnation of [INCARNATION_CEILING - 1, INCARNATION_CEILING, MAX_INCARNATION]) {
    itForEachSeed(
      `doesn't exclude a member for ever: ${incarnation}`,
      { file: import.meta.url, seeds: 1, checked: 0 },
      async (cluster) => {
        await cluster.start(4)
        await cluster.settle()
        const attacker = await Attacker.start(cluster)
        const [observer, to] = [cluster.member(OBSERVER), addressOf(cluster, OBSERVER)]
        attacker.send([attacker.alive(SUSPECT, { addr: addressOf(cluster, SUSPECT).ip, incarnation })], to)
        await cluster.until(() => (observer.member(SUSPECT)?.incarnation ?? 0) >= incarnation)
        await cluster.start(['late'])
        await cluster.run(40_000)
        const listed = observer.member(SUSPECT)?.incarnation ?? 0
        attacker.send([{ type: 'suspect', node: SUSPECT, incarnation: listed, from: 'm-9' }], to)
        await cluster.run(incarnation < INCARNATION_CEILING ? 20_000 : 200_000)
        await cluster.finish(cluster.member(SUSPECT).setTags({ role: 'changed' }))
        await cluster.run(40_000)
        for (const name of cluster.names) {
          const { state, tags } = cluster.member(name).member(SUSPECT) ?? {}
          assert.deepEqual([state, tags?.role], ['alive', 'changed'], name)
        }
      },
    )
  }
})
