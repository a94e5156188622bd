// Healthy pods stop: in a rollout, in a scale-down, or because they're killed.
import { setTimeout as sleep } from 'node:timers/promises'
import type { App, Scenario } from '../support/app.ts'
import { dnsCacheExpiry, pidOf } from '../support/faults.ts'
import { assertUndisturbed, check, taskRunsOf } from '../support/figures.ts'
import { TASKS } from '../support/reports.ts'

export const shutdowns: Scenario[] = [
  {
    name: 'rollout',
    title: 'a rolling update of a quiet cluster fails no request, and jobs keep running',
    async run(app) {
      await app.start()
      await sleep(35_000) // until nothing from the start is still going on
      assertUndisturbed(await app.measure('rollout', () => app.restart()))
    },
  },
  {
    name: 'undo',
    title: 'a rollback right after a rollout goes just as smoothly',
    async run(app) {
      await app.start()
      await dnsCacheExpiry()
      await app.restart()
      const figures = await app.measure('undo', async () => {
        await app.kubectl('rollout undo deployment/web')
        await app.rolledOut()
      })
      assertUndisturbed(figures)
    },
  },
  {
    name: 'long-requests',
    title: 'requests of up to 8 s survive a rollout',
    async run(app) {
      await app.start()
      const figures = await app.measure('rollout', async () => {
        app.load.post([
          { takesMs: 50, everyMs: 25 },
          { takesMs: 4000, everyMs: 250 },
          { takesMs: 8000, everyMs: 250 },
        ])
        await sleep(8000)
        await app.restart()
        await app.load.drain()
      })
      assertUndisturbed(figures)
    },
  },
  {
    name: 'scale-down',
    title: 'a scale-down fails no request',
    async run(app) {
      await app.start()
      await sleep(35_000) // until nothing from the start is still going on
      assertUndisturbed(await app.measure('scale-down', () => scaleDown(app)))
    },
  },
  {
    name: 'slow-tasks',
    title: 'at a scale-down, a task that takes 3 s to stop never runs twice, but jobs move immediately',
    async run(app) {
      const running = () => taskRunsOf(app.reports).filter(({ isRunning }) => isRunning)
      const eachRunsOnce = () => TASKS.every((task) => running().filter(({ key }) => key === task).length === 1)
      await app.start({ taskStopMs: 3000 })
      await sleep(5000) // Tasks also move when a pod joins.
      await app.until('each task to run once', eachRunsOnce)
      // Kubernetes must remove a pod that runs a task.
      const { pod } = running()[0]!
      await app.kubectl(`annotate pod ${pod} controller.kubernetes.io/pod-deletion-cost=-1`)
      const figures = await app.measure('scale-down', async () => {
        await scaleDown(app)
        const haveMoved = () => eachRunsOnce() && running().every((task) => task.pod !== pod)
        await app.until(`the tasks to move away from ${pod}`, haveMoved, 10_000)
      })
      check(figures.tasksTwice.keys === 0, 'a task ran in two pods', figures)
      check(figures.jobs.longestGapMs < 1000, 'a job had no owner for a second or more', figures)
      assertUndisturbed(figures)
    },
  },
  {
    name: 'kill',
    title: 'peers notice within a second that a pod was killed while it was being deleted',
    async run(app) {
      await app.start()
      const victim = (await app.pods())[0]!
      const pid = pidOf(victim)
      let killedAt = 0
      await app.measure('kill', async () => {
        // Because the pod is deleted, its network disappears too.
        await app.kubectl(`delete pod ${victim.name} --wait=false`)
        process.kill(pid, 'SIGKILL')
        killedAt = Date.now()
        await sleep(2000)
        await app.settled()
      })
      const deaths = app.reports.of('member-dead').filter(({ name }) => name.startsWith(victim.name))
      const delaysMs = deaths.map(({ at }) => at - killedAt)
      app.print('ms until member-dead', delaysMs)
      check(delaysMs.length >= 2 && Math.max(...delaysMs) < 1000, 'a peer took 1000 ms or more to notice', delaysMs)
    },
  },
]

async function scaleDown(app: App): Promise<void> {
  await app.kubectl('scale deployment/web --replicas 2')
  await app.settled(2)
}
