// The contract of member events (docs/reference/events.md#member-events), and the guide's program that relies on it.
// That no other transition happens is checked in every checked run, by test/checkers/member-checks.ts.
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { describe } from 'node:test'
import { transformSync } from 'esbuild'
import type { MemberState, Membership } from '../../../src/index.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { statesAfter, TRANSITIONS } from '../../checkers/transitions.ts'
import { codeIn } from '../../package/documented.ts'
import { Attacker, addressOf } from '../support/attacker.ts'
import { itForEachSeed } from '../support/seeds.ts'

const setup = { file: import.meta.url, seeds: 3 }

itForEachSeed(
  'each transition in the table can happen',
  { ...setup, options: { reapAfterMs: 60_000 } },
  async (cluster) => {
    await cluster.start(['m-1'])
    const observer = cluster.member('m-1')
    const seen = new Set<string>()
    for (const type of new Set(TRANSITIONS.map(({ event }) => event))) {
      observer.on(type, ({ previous, member }) => seen.add(`${previous?.state ?? 'unlisted'} ${type} ${member.state}`))
    }

    await restartAndPause(cluster)
    await deliverSingleMessages(cluster)
    await reapAndForceLeave(cluster)

    const listed = TRANSITIONS.flatMap(({ event, from }) =>
      from.flatMap((previous) => statesAfter(previous, event).map((state) => `${previous} ${event} ${state}`)),
    )
    assert.deepEqual(seen, new Set(listed))
  },
)

async function restartAndPause(cluster: Cluster): Promise<void> {
  await cluster.start(['m-2'])
  await cluster.finish(cluster.member('m-2').setTags({ version: '2' }))
  cluster.crash('m-2')
  await restart(cluster)
  await cluster.leave('m-2')
  await restart(cluster)

  for (const state of ['suspect', 'dead'] as const) {
    cluster.pause('m-2')
    await untilListed(cluster, state)
    cluster.resume('m-2')
    await untilListed(cluster, 'alive')
  }
}

/** Hands m-1 one message about m-2 at a time, as if the messages that usually come with it were lost. */
async function deliverSingleMessages(cluster: Cluster): Promise<void> {
  const sender = await Attacker.start(cluster)
  const to = addressOf(cluster, 'm-1')

  for (const state of ['alive', 'suspect'] as const) {
    const { incarnation } = cluster.member('m-2').local
    cluster.crash('m-2', { how: 'unplugged' })
    await untilListed(cluster, state)
    sender.send([{ type: 'dead', node: 'm-2', from: 'm-2', incarnation }], to)
    await untilListed(cluster, 'left')
    await restart(cluster)
  }

  cluster.crash('m-2', { how: 'unplugged' })
  await untilListed(cluster, 'suspect')
  sender.sendSerf([{ type: 'leave', node: 'm-2', lamportTime: 100, prune: false }], to)
  await untilListed(cluster, 'leaving')
  sender.sendSerf([{ type: 'join', node: 'm-2', lamportTime: 101 }], to)
  await untilListed(cluster, 'dead')
}

async function reapAndForceLeave(cluster: Cluster): Promise<void> {
  const observer = cluster.member('m-1')
  await untilListed(cluster, undefined)

  // The leave is known before the peer is.
  await cluster.finish(observer.forceLeave('m-2'))
  await restart(cluster)

  // The peer changes its tags before it hears of the leave.
  await cluster.finish(Promise.all([cluster.member('m-2').setTags({ version: '3' }), observer.forceLeave('m-2')]))
  await untilListed(cluster, 'alive')

  cluster.crash('m-2')
  await untilListed(cluster, 'dead')
  await cluster.finish(observer.forceLeave('m-2', { prune: true }))
}

async function restart(cluster: Cluster): Promise<void> {
  await cluster.restart('m-2')
  await cluster.settle()
  await cluster.run(5000)
}

/** Waits until m-1 lists m-2 with this state, or doesn't list it if `state` is `undefined`. */
function untilListed(cluster: Cluster, state: MemberState | undefined): Promise<void> {
  const isListed = () => cluster.member('m-1').member('m-2')?.state === state
  return cluster.until(isListed, { everyMs: 0, withinMs: 120_000, what: `m-2 is ${state}` })
}

for (const close of ['leave', 'destroy'] as const) {
  describe(`with a member's own ${close}()`, () => {
    itForEachSeed('its peers get no event, and stay listed', setup, async (cluster) => {
      await cluster.start(3)
      await cluster.settle()
      await cluster.run(5000)
      const member = cluster.member('m-1')
      const watched: number[] = []
      member.watch(({ peers }) => watched.push(peers.length))
      const eventCount = cluster.events.length

      await cluster.finish(member[close]())
      cluster.crash('m-3')
      await cluster.run(30_000)

      const events = cluster.events.slice(eventCount).filter(({ observer }) => observer === 'm-1')
      const types = events.map(({ type }) => type)
      assert.deepEqual(types, ['closed'])
      const names = member.members().map(({ name }) => name)
      assert.deepEqual(names.sort(), close === 'leave' ? ['m-2', 'm-3'] : ['m-1', 'm-2', 'm-3'])
      assert.equal(member.size, names.length)
      assert.deepEqual(watched, [2])
    })

    itForEachSeed("the guide's program has one connection for each peer, and then none", setup, async (cluster) => {
      await cluster.start(['m-1'])
      const member = cluster.member('m-1')
      const open = runGuideProgram(member)
      await cluster.start(['m-2', 'm-3', 'm-4'])
      await cluster.settle()
      await cluster.leave('m-4')
      assert.equal(open.size, 2)

      cluster.crash('m-2')
      await untilListed(cluster, 'dead')
      assert.equal(open.size, 1)
      await cluster.finish(member.forceLeave('m-2'))
      await untilListed(cluster, 'left')
      await restart(cluster)
      assert.equal(open.size, 2)

      await cluster.finish(member[close]())
      assert.equal(open.size, 0)
    })
  })
}

/** Adds the program's listeners to a member, and returns the set of its open sockets. */
function runGuideProgram(member: Membership): ReadonlySet<unknown> {
  const source = codeIn('guide/membership.md#Member events', 'ts', {
    'new Membership()': 'simulated',
    "await cluster.join(['10.0.0.2', '10.0.0.3'])": '',
  })
  const { code } = transformSync(source, { loader: 'ts', format: 'cjs' })

  const open = new Set<EventEmitter>()
  const connect = (): EventEmitter => {
    const socket = new EventEmitter()
    open.add(socket)
    return Object.assign(socket, { destroy: () => open.delete(socket) })
  }
  new Function('simulated', 'require', code)(member, () => ({ connect }))
  return open
}
