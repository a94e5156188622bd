// Assertions about which pods were ready. They check both the pods' own reports and what Kubernetes saw, because a
// readiness probe misses a short change.
import type { App } from './app.ts'
import { check } from './figures.ts'
import type { Pod } from './kubectl.ts'

/** These pods, from an earlier `app.pods()`, have been ready ever since they first were. */
export async function assertStayedReady(app: App, before: readonly Pod[]): Promise<void> {
  const pods = await app.pods()
  for (const { name, readinessChangedAt, restarts } of before) {
    const now = pods.find((pod) => pod.name === name)
    const isUnchanged = now?.readinessChangedAt === readinessChangedAt && now?.restarts === restarts
    check(now?.isReady === true && isUnchanged, `${name} was removed, restarted or unready`, { before, now: pods })
    const ticks = app.reports.of('tick').filter(({ pod }) => pod === name)
    const unready = ticks.slice(ticks.findIndex(({ isReady }) => isReady)).filter(({ isReady }) => !isReady)
    check(unready.length === 0, `isReady turned false in ${name}`, { ticks: unready.length, first: unready[0] })
  }
}

/** New pods have started, but none has been ready or run a job, and the old pods are still ready. */
export async function assertRolloutStopped(app: App, oldPods: readonly Pod[]): Promise<void> {
  const ticks = app.reports.of('tick').filter(({ pod }) => !oldPods.some(({ name }) => name === pod))
  const podsIn = (some: typeof ticks): number => new Set(some.map(({ pod }) => pod)).size
  const newPods = {
    started: podsIn(ticks),
    gotReady: podsIn(ticks.filter(({ isReady }) => isReady)),
    ranJobs: podsIn(ticks.filter(({ jobs }) => jobs.length > 0)),
  }
  app.print('new pods', newPods)
  check(newPods.started > 0, 'no new pod started', newPods)
  check(newPods.gotReady === 0 && newPods.ranJobs === 0, 'new pods got ready or ran jobs', newPods)
  await assertStayedReady(app, oldPods)
}
