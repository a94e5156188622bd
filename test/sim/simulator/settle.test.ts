// `settle()` returns only when the listeners have had their pending `owners-changed` (docs/guide/testing.md).
import assert from 'node:assert/strict'
import type { Cluster, ServiceSetup } from '../../../src/sim/cluster.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const KEYS = Array.from({ length: 30 }, (_, index) => `key-${index}`)

/** Keeps the list of its keys, as the guide on ownership does. */
function sharded({ membership }: ServiceSetup) {
  const service = { keys: [] as string[], events: 0 }
  membership.on('owners-changed', () => {
    service.keys = KEYS.filter((key) => membership.isOwner(key))
    service.events++
  })
  return service
}

const setup = { file: import.meta.url, seeds: 5, checked: 0, service: sharded }

itForEachSeed('after settle, each key is in one list, and no owners-changed follows', setup, async (cluster) => {
  const check = async (names: readonly string[]) => {
    await cluster.settle()
    const services = names.map((name) => serviceOf(cluster, name))
    assert.deepEqual(services.flatMap(({ keys }) => keys).sort(), KEYS.toSorted())

    const counts = services.map(({ events }) => events)
    await cluster.run(10_000)
    assert.deepEqual(
      services.map(({ events }) => events),
      counts,
    )
  }

  await cluster.start(3)
  await check(['m-1', 'm-2', 'm-3'])
  cluster.crash('m-3')
  await check(['m-1', 'm-2'])
  await cluster.restart('m-3')
  await check(['m-1', 'm-2', 'm-3'])
  await cluster.leave('m-1')
  await check(['m-2', 'm-3'])
})

const withoutQuorum = { ...setup, seeds: 1, options: { expectedMembers: 5 } }

itForEachSeed('settle returns although the members know no owners', withoutQuorum, async (cluster) => {
  await cluster.start(2)
  await cluster.settle({ withinMs: 5000 })
  assert.deepEqual(serviceOf(cluster, 'm-1').keys, [])
})

function serviceOf(cluster: Cluster, name: string) {
  return cluster.service(name) as ReturnType<typeof sharded>
}
