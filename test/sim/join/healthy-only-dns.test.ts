// DNS that lists only the instances whose health check passes, as in Consul and Docker Swarm
// (docs/deployment/finding-seeds.md).
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ips, type Pod, World } from '../../support/sim/world.ts'

const CHECK_INTERVAL_MS = 10_000

/** Starts three instances, and runs them for 40 seconds. Returns them, and the most owners that a job had at once. */
async function firstDeploy(isHealthy: (pod: Pod) => boolean) {
  const world = new World()
  const pods = ips(1, 3).map((ip) => world.add(ip))
  for (const pod of pods) void pod.join(['web'])

  let mostOwners = 0
  for (let ms = 250; ms <= 40_000; ms += 250) {
    await world.run(250)
    mostOwners = Math.max(mostOwners, pods.filter((pod) => pod.isOwner('job')).length)
    if (ms % CHECK_INTERVAL_MS !== 0) continue

    const healthy = pods.filter(isHealthy).map(({ local }) => local.host)
    world.dns('web', healthy)
  }
  return { pods, mostOwners }
}

it('if DNS lists only ready instances, a first deploy runs no job, and the warning blames the health check', async () => {
  const { pods, mostOwners } = await firstDeploy((pod) => pod.isReady)
  assert.equal(mostOwners, 0)
  for (const { warnings } of pods)
    assert.match(warnings[0] ?? '', /headless Service.*keep isReady out of .* health check/)
})

it("if the health check doesn't ask for readiness, a first deploy forms one cluster, and never two", async () => {
  const { pods, mostOwners } = await firstDeploy((pod) => pod.status === 'running')
  assert.equal(mostOwners, 1)
  for (const { isReady, size } of pods) assert.deepEqual([isReady, size], [true, 3])
})
