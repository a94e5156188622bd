// Releases that must not take over: the rollout stops, and the old pods keep doing all the work.
import { setTimeout as sleep } from 'node:timers/promises'
import { type App, newSecretKey, REPLICAS, type Scenario } from '../support/app.ts'
import { assertUndisturbed, check } from '../support/figures.ts'
import { assertRolloutStopped } from '../support/readiness.ts'

const FULL_SURGE = { strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: '100%' } } }

export const badReleases: Scenario[] = [
  {
    name: 'bad-release',
    title: 'a pod that joins but calls setReady(false) gets no jobs',
    async run(app) {
      await app.start()
      const oldPods = await app.pods()
      await app.deploy({ isBroken: true })
      const hasJoined = () => app.reports.latestTicks().some(({ isBroken, members }) => isBroken && members > REPLICAS)
      await app.until('the broken pod to join', hasJoined, 45_000)
      assertUndisturbed(await app.measure('stopped rollout', () => sleep(15_000)))
      await assertRolloutStopped(app, oldPods)
    },
  },
  {
    name: 'wrong-key',
    title: 'a wrong secret key stops the rollout at the first pod',
    async run(app) {
      await app.start()
      const oldPods = await app.pods()
      assertUndisturbed(await app.measure('wrong key', () => deployWrongKey(app, {}, 35_000)))
      await assertRolloutStopped(app, oldPods)
    },
  },
  {
    name: 'wrong-key-surge',
    title: "with maxSurge: 100%, pods with a wrong secret key find each other, but don't start a cluster",
    async run(app) {
      await app.start({ spec: FULL_SURGE })
      const oldPods = await app.pods()
      // DNS can take 30 s to list the new pods, and then they need time to make the mistake.
      const figures = await app.measure('wrong key', () => deployWrongKey(app, FULL_SURGE, 60_000))
      await assertRolloutStopped(app, oldPods)
      assertUndisturbed(figures)
      const newPods = app.reports.latestTicks().filter(({ pod }) => !oldPods.some(({ name }) => name === pod))
      const sizes = newPods.map(({ members }) => members)
      app.print('members that each new pod sees', sizes)
      check(sizes.length === REPLICAS && Math.max(...sizes) > 1, "the new pods didn't find each other", sizes)

      const afterFix = await app.measure('right key', async () => {
        // Without a new version, Kubernetes would just keep the old pods.
        await app.deploy({ spec: FULL_SURGE, env: { VERSION: 'fixed' } })
        await app.rolledOut()
      })
      assertUndisturbed(afterFix)
    },
  },
]

async function deployWrongKey(app: App, spec: object, watchMs: number): Promise<void> {
  await app.deploy({ spec, env: { CLUSTER_KEY: newSecretKey() } })
  await sleep(watchMs)
}
