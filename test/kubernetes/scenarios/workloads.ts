// The restricted Pod Security profile, and workloads other than a Deployment.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { App, Scenario } from '../support/app.ts'
import { dnsCacheExpiry } from '../support/faults.ts'
import { assertNoSplitBrain, assertUndisturbed, check } from '../support/figures.ts'

const STATEFUL_SET = 'statefulset/web'
/** How long a replacement may take to be a ready member, once its name is free. */
const REPLACEMENT_LIMIT_MS = 5000

export const workloads: Scenario[] = [
  {
    name: 'restricted',
    title: 'the service logs no warning under the restricted profile, with a read-only root file system',
    async run(app) {
      await app.start()
      // All scenarios run under these rules. This one shows that the rules are in force.
      await assert.rejects(app.kubectl('run plain --image none'), /violates PodSecurity "restricted/)
      const write = app.kubectl('exec --stdin deployment/web -- sh', 'echo >/tmp/file')
      await assert.rejects(write, /Read-only file system/)

      const figures = await app.measure('steady state and a rollout', async () => {
        await sleep(25_000) // for work that's only done periodically
        await app.restart()
      })
      const warnings = app.reports.of('warning').map(({ pod, text }) => `${pod}: ${text}`)
      check(warnings.length === 0, 'the pods logged warnings', warnings)
      assertUndisturbed(figures)
    },
  },
  {
    name: 'one-off-task',
    title: 'a Job joins only to send an event: every pod gets it, and no job moves',
    async run(app) {
      // Otherwise the role alone would keep jobs away from the Job's pod, with or without `setReady(false)`.
      await app.start({ ignoresRole: true })
      await runJob(app, 'task')
      // The documented task leaves within milliseconds, which is too soon to show whether it would own jobs.
      await runJob(app, 'slow-task')
    },
  },
  {
    name: 'stateful-set',
    title: 'a StatefulSet starts one pod at a time as one cluster, and a rolling update fails no request',
    async run(app) {
      assertNoSplitBrain(await app.measure('first start', () => startStatefulSet(app)))
      await assertNoRestarts(app)
      await app.startLoad()
      assertUndisturbed(await app.measure('rolling update', () => app.restart(STATEFUL_SET)))
      await assertNoRestarts(app)
    },
  },
  {
    name: 'force-delete',
    title: "after a forced delete, a StatefulSet's new pod is ready soon after the old one has left",
    async run(app) {
      await startStatefulSet(app)
      await app.startLoad()
      // The old and the new process race each other, so one try could be lucky.
      const delaysMs: number[] = []
      for (const { name } of await app.pods()) {
        // If DNS listed only pods that are gone, the new pod would wait for DNS, as in the scenario `stale-dns`.
        await dnsCacheExpiry()
        delaysMs.push(await forceDelete(app, name))
      }
      check(Math.max(...delaysMs) <= REPLACEMENT_LIMIT_MS, `a new pod took over ${REPLACEMENT_LIMIT_MS} ms`, delaysMs)
    },
  },
]

async function runJob(app: App, name: 'task' | 'slow-task'): Promise<void> {
  const begin = Date.now()
  const figures = await app.measure(name, async () => {
    await app.apply(app.manifests.job(name))
    await app.kubectl(`wait job/${name} --for jsonpath={.status.conditions} --timeout 60s`)
    await app.settled()
  })
  const status = JSON.parse(await app.kubectl(`get job/${name} -o jsonpath={.status}`))
  const log = await app.kubectl(`logs job/${name}`)
  check(status.succeeded === 1, "the Job didn't complete", { status, log })

  const pods = (await app.pods()).map((pod) => pod.name).sort()
  const receivers = app.reports.of('user-event', begin).map(({ pod }) => pod)
  check(receivers.sort().join() === pods.join(), 'not every pod got the event once', { pods, receivers })
  check(figures.jobs.missed + figures.jobs.doubled === 0, 'runs were missed or doubled', figures)
  assertUndisturbed(figures)
}

async function startStatefulSet(app: App): Promise<void> {
  await app.apply(app.manifests.statefulSet())
  await app.rolledOut(STATEFUL_SET)
}

async function assertNoRestarts(app: App): Promise<void> {
  const restarted = (await app.pods()).filter(({ restarts }) => restarts > 0)
  check(restarted.length === 0, 'containers were restarted', restarted)
}

/**
 * Returns how long the replacement took to be a ready member. The time starts when a peer sees its predecessor go, or
 * when the replacement's process starts if that's later.
 */
async function forceDelete(app: App, pod: string): Promise<number> {
  const { reports } = app
  const deletedAt = Date.now()
  const start = () => reports.of('start', deletedAt).find((report) => report.pod === pod)
  const ready = () =>
    reports
      .of('tick', deletedAt)
      .find((tick) => tick.instance === start()?.instance && tick.isReady && tick.members > 1)
  await app.measure(`forced delete of ${pod}`, async () => {
    await app.kubectl(`delete pod ${pod} --force --grace-period=0`)
    await app.until(`the new ${pod} to be ready`, () => ready() !== undefined, 60_000)
    await app.settled()
  })
  await assertNoRestarts(app)

  const byPeers = reports.of(['member-left', 'member-dead', 'member-join'], deletedAt)
  const changes = byPeers.filter((report) => report.pod !== pod && report.name.startsWith(`${pod}-`))
  const gone = changes.find(({ type }) => type !== 'member-join')
  const joined = changes.findLast(({ type }) => type === 'member-join')
  check(gone !== undefined && joined !== undefined, `the peers didn't see ${pod} go and come back`, changes)
  const times = {
    started: start()!.at - deletedAt,
    predecessorGone: gone.at - deletedAt,
    listedByPeers: joined.at - deletedAt,
    ready: ready()!.at - deletedAt,
  }
  app.print(`ms after the delete (${gone.type})`, times)
  return Math.max(times.ready, times.listedByPeers) - Math.max(times.started, times.predecessorGone)
}
