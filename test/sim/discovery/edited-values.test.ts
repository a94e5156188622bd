// The application may edit the events, lists and results that it's handed, and neither rollcall nor another listener
// notices (docs/reference/events.md).

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { EVENT_NAMES } from '../../../src/membership/events/events.ts'
import { Cluster } from '../../../src/sim/cluster.ts'
import { withMessage } from '../../support/sim/errors.ts'
import { seeds } from '../../support/sim/seeds.ts'

/** The docs say that listeners share the values of these fields. */
const SHARED_FIELDS = ['payload', 'bytes', 'error']

describe('an application that edits what it is handed', () => {
  for (const seed of seeds(2)) {
    it(`sees the same as one that edits nothing (seed ${seed})`, async () => {
      const untouched = await useEverything(seed, () => {})
      const edited = await useEverything(seed, wipe)
      assert.deepEqual(edited, untouched)

      // The run has to include the values that are easiest to share by mistake.
      const seen = untouched.join('\n')
      for (const part of [/helpers: \[\s+'m-/, /updated: \[\s+\{/, /respond:/, /"deploy" threw/, /type: 'closed'/]) {
        assert.match(seen, part)
      }
    })
  }
})

/**
 * Uses the API of one member, and calls `edit` with each value that it's handed. Every listener is added twice, and
 * every call is made twice, so that the second would notice an edit by the first.
 * @returns each value as it looked on arrival, followed by the cluster's transcript
 */
async function useEverything(seed: number, edit: (value: unknown) => void): Promise<string[]> {
  const seen: string[] = []
  const take = (value: unknown): void => {
    const withoutStacks = inspect(value, { depth: null }).replace(/^ +at .*\n/gm, '')
    seen.push(withoutStacks)
    edit(value)
  }

  const cluster = new Cluster({
    seed,
    options: { secretKey: new Uint8Array(32).fill(7) },
    expectedErrors: withMessage(/a bug in the listener/),
  })
  await cluster.start(4)
  const local = cluster.member('m-1')

  for (let count = 0; count < 2; count++) {
    for (const type of EVENT_NAMES) local.on(type, take)
    local.watch(take)
    local.onEvent('deploy', (_payload, event) => {
      take(event)
      throw new Error('a bug in the listener')
    })
    local.serf.onQuery('load', (_payload, query) => {
      query.respond('low')
      take(query)
    })
  }
  local.onMessage('list', (payload, message) => {
    take(payload)
    take(message)
    return { list: [] }
  })

  const query = local.serf.query('load', '', { ack: true })
  await takeTwice(
    () => query.acks.collect(),
    () => local.serf.query('load').collect(),
    () => local.send('m-1', 'list', []),
    () => local.sendToAll('list', []),
    () => local.keyring.list(),
    () => local.keyring.use(new Uint8Array(32).fill(8)).catch((error) => error.result),
    () => local.join([cluster.address('m-2')]),
  )

  await cluster.start(['new'])
  await cluster.finish(cluster.member('m-2').setTags({ zone: 'a' }))
  await cluster.finish(cluster.member('m-2').sendEvent('deploy', { version: 2 }))
  cluster.cut('m-1', 'm-3')
  await cluster.run(20_000)
  cluster.heal()
  cluster.crash('m-4', { how: 'unplugged' })
  await cluster.leave('new')
  await cluster.until(() => cluster.allSee('m-4', 'dead'))

  await takeTwice(
    () => local.members(),
    () => local.members({ state: 'all' }),
    () => local.owners('job', { count: 3 }),
    () => local.explain('m-3'),
    () => local.stats(),
    () => local.join([cluster.address('m-4')]),
  )
  await cluster.close()
  return [...seen, cluster.transcript]

  async function takeTwice(...calls: (() => unknown)[]): Promise<void> {
    for (const call of [...calls, ...calls]) take(await cluster.finish(Promise.resolve(call())))
  }
}

/** Empties a value and everything in it, except what's documented as shared. Throws if any other part is frozen. */
function wipe(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  if ('isSelf' in value && 'tags' in value) {
    assert.ok(Object.isFrozen(value) && Object.isFrozen(value.tags), 'members are shared, so they must be frozen')
    return
  }

  const fields = value as Record<string, unknown>
  for (const name of Object.keys(fields)) {
    if (!SHARED_FIELDS.includes(name)) wipe(fields[name])
    delete fields[name]
  }
  if (value instanceof Map) value.clear()
  fields.isWiped = true
}
