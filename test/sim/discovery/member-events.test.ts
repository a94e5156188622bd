// The contract of member events (docs/reference/events.md#member-events), and the guide's program that relies on it.
// That no other transition happens is checked in every checked run, by test/checkers/member-checks.ts.
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { describe } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { transformSync } from 'esbuild'
import type { Member, MemberState, Membership } from '../../../src/index.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { statesAfter, TRANSITIONS } from '../../checkers/transitions.ts'
import { codeIn } from '../../support/documented.ts'
import { Attacker, addressOf } from '../../support/sim/attacker.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const setup = { file: import.meta.url, seeds: 3 }
const reapingSetup = { ...setup, options: { reapAfterMs: 60_000 } }

const MEMBER_EVENTS = new Set(TRANSITIONS.map(({ event }) => event))

itForEachSeed('each transition in the table can happen', reapingSetup, async (cluster) => {
  await cluster.start(['m-1'])
  const observer = cluster.member('m-1')
  const seen = new Set<string>()
  for (const type of MEMBER_EVENTS) {
    observer.on(type, ({ previous, member }) => seen.add(`${previous?.state ?? 'unlisted'} ${type} ${member.state}`))
  }

  await causeEachTransition(cluster)

  const listed = TRANSITIONS.flatMap(({ event, from }) =>
    from.flatMap((previous) => statesAfter(previous, event).map((state) => `${previous} ${event} ${state}`)),
  )
  assert.deepEqual(seen, new Set(listed))
})

itForEachSeed('in a listener, members(), member() and size reflect the event', reapingSetup, async (cluster) => {
  await cluster.start(['m-1'])
  const observer = cluster.member('m-1')
  const calls: { type: string; atMs: number; actual: View; expected: View }[] = []
  for (const type of MEMBER_EVENTS) {
    observer.on(type, ({ member }) => {
      const expected = viewWith(type === 'member-reap' ? undefined : member)
      calls.push({ type, atMs: cluster.now, actual: viewOf(observer), expected })
    })
  }

  await causeEachTransition(cluster)

  assert.deepEqual(new Set(calls.map(({ type }) => type)), MEMBER_EVENTS)
  for (const [index, { type, atMs, actual, expected }] of calls.entries()) {
    // One packet can cause several events, and the first listener may then see the later changes too.
    const laterCalls = calls.slice(index + 1).filter((later) => later.atMs === atMs)
    if (laterCalls.some((later) => isDeepStrictEqual(actual, later.expected))) continue
    assert.deepEqual({ type, ...actual }, { type, ...expected })
  }
})

/** What each way of reading m-1's member list says about its only peer, m-2. */
interface View {
  readonly byName: Member | undefined
  readonly inFullList: Member | undefined
  readonly inDefaultList: Member | undefined
  readonly size: number
}

function viewOf(observer: Membership): View {
  const isPeer = ({ name }: Member): boolean => name === 'm-2'
  return {
    byName: observer.member('m-2'),
    inFullList: observer.members({ state: 'all' }).find(isPeer),
    inDefaultList: observer.members().find(isPeer),
    size: observer.size,
  }
}

/** Returns the view of a member list that has this peer, or no peer at all. */
function viewWith(peer: Member | undefined): View {
  const isCounted = peer?.state === 'alive' || peer?.state === 'suspect'
  return { byName: peer, inFullList: peer, inDefaultList: isCounted ? peer : undefined, size: isCounted ? 2 : 1 }
}

/** Starts m-2, and takes it through each transition, as m-1 sees it. */
async function causeEachTransition(cluster: Cluster): Promise<void> {
  await restartAndPause(cluster)
  await deliverSingleMessages(cluster)
  await reapAndForceLeave(cluster)
}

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
    'new Membership({ secretKey: process.env.CLUSTER_KEY })': 'simulated',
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
