// Service discovery or the network fails.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { REPLICAS, type Scenario } from '../support/app.ts'
import { cacheInDns, closedToNewPods, dnsCacheExpiry, partitioned, withoutDns } from '../support/faults.ts'
import { assertNoSplitBrain, assertUndisturbed, check } from '../support/figures.ts'
import { assertRolloutStopped, assertStayedReady } from '../support/readiness.ts'
import { JOBS, TICK_MS } from '../support/reports.ts'

export const network: Scenario[] = [
  {
    name: 'first-start',
    title: 'the first pods become one cluster, even if they start before DNS lists them',
    async run(app) {
      // A pod often does this itself, by starting a moment before Kubernetes has published its address.
      await assert.rejects(cacheInDns(app.manifests.members.metadata.name, app.namespace), { code: 'ENOTFOUND' })
      const figures = await app.measure('first start', async () => {
        await app.deploy()
        await app.rolledOut()
      })
      assertNoSplitBrain(figures)
    },
  },
  {
    name: 'not-published',
    title: 'without publishNotReadyAddresses, the first pods get ready or name the missing field',
    async run(app) {
      const { members } = app.manifests
      await app.apply({ ...members, spec: { ...members.spec, publishNotReadyAddresses: false } })
      await app.deploy()
      await app.measure('without the field', () => sleep(30_000))
      const ready = (await app.pods()).filter(({ isReady }) => isReady).length
      const warning = app.reports.of('warning').findLast(({ text }) => text.includes('join-failed'))?.text ?? ''
      app.print('after 30 s', { ready, warning })
      const isExplained = warning.includes('publishNotReadyAddresses')
      check(ready === REPLICAS || isExplained, "pods aren't ready and don't say why", { ready, warning })

      await app.apply(members)
      await app.measure('with the field', () => app.settled())
    },
  },
  {
    name: 'stale-dns',
    title: 'a Recreate causes no split brain, although DNS still lists the old pods',
    async run(app) {
      await app.start({ spec: { strategy: { type: 'Recreate' } } })
      await dnsCacheExpiry()
      const figures = await app.measure('recreate', async () => {
        await app.kubectl('rollout restart deployment/web')
        await sleep(4000)
        // Caches the old addresses at the worst moment. The members often do that themselves.
        await cacheInDns(app.manifests.members.metadata.name, app.namespace)
        await sleep(5000)
        await app.rolledOut()
        await sleep(3000)
      })
      assertNoSplitBrain(figures)
    },
  },
  {
    name: 'dns-down',
    title: 'a rollout waits while DNS is down, and the old pods stay ready',
    async run(app) {
      await app.start()
      const oldPods = await app.pods()
      await withoutDns(async () => {
        const figures = await app.measure('DNS is down', async () => {
          await app.kubectl('rollout restart deployment/web')
          await sleep(80_000)
        })
        assertUndisturbed(figures)
        await assertRolloutStopped(app, oldPods)
      })
      assertUndisturbed(await app.measure('DNS is back', () => app.rolledOut()))
    },
  },
  {
    name: 'late-policy',
    title: 'new pods that a network policy lets through 10 s late join the others within seconds',
    async run(app) {
      await app.start()
      const count = REPLICAS + 2
      const began = Date.now()
      const figures = await app.measure('scale-up', async () => {
        await closedToNewPods(await app.pods(), async () => {
          await app.kubectl(`scale deployment/web --replicas ${count}`)
          await app.until('the new pods to start', () => app.reports.of('start', began).length >= 2)
          await sleep(10_000)
        })
        const openedAt = Date.now()
        await app.settled(count)
        app.print('one cluster after', `${((Date.now() - openedAt) / 1000).toFixed(1)} s`)
      })
      // If DNS lists the new pods in time, they run every job until they reach the others.
      check(figures.jobs.doubled <= (JOBS.length * 5000) / TICK_MS, 'two clusters ran for over 5 s', figures)
      check(Object.keys(figures.requests.failed).length === 0, 'requests failed', figures)
    },
  },
  {
    name: 'partition',
    title: 'a network partition makes no running pod unready, with or without DNS',
    async run(app) {
      await app.start()
      const pods = await app.pods()
      const [isolated, ...others] = pods
      const isSplit = (): boolean => {
        const ticks = app.reports.latestTicks()
        const seesOwnSide = ticks.map(({ pod, members }) => members === (pod === isolated!.name ? 1 : others.length))
        return ticks.length === REPLICAS && seesOwnSide.every(Boolean)
      }
      await partitioned(isolated!, others, async () => {
        await app.measure('partition', async () => {
          await app.until('each side to declare the other dead', isSplit)
          await sleep(30_000)
        })
        await withoutDns(() => app.measure('partition, and DNS is down', () => sleep(45_000)))
      })
      await app.measure('healing', () => app.settled())
      await assertStayedReady(app, pods)
    },
  },
]
