// Differences from Serf in suspicions, dead messages and refutations. For how these tests work, see
// support/difference-test.ts.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { differenceTest } from './support/difference-test.ts'
import type { DrivenMember, SerfAgent } from './support/members.ts'

differenceTest('D-20: a dead message about a healthy member is checked', {}, async (scenario) => {
  const { agent, node, testPeer, waitFor, listed, untilListed } = scenario
  await scenario.addGhost()
  const suspicions = (): number =>
    testPeer.received.filter(
      (message) => message.type === 'suspect' && message.node === 'ghost' && message.from === 'node',
    ).length
  await testPeer.send(node, { type: 'dead', node: 'ghost', from: 'other', incarnation: 1 })
  await waitFor('rollcall sends the ghost the suspicion', () => suspicions() > 0)
  // The ghost refutes, so rollcall neither believes nor gossips the dead message.
  for (const peer of [agent, node]) await testPeer.send(peer, testPeer.aliveMessage('ghost', 2))
  await sleep(1_000)
  const ghost = await listed('ghost')
  assert.deepEqual([ghost.agent?.state, ghost.node?.state], ['alive', 'alive'])
  await testPeer.send(agent, { type: 'dead', node: 'ghost', from: 'other', incarnation: 2 })
  await waitFor('the agent believes it at once', async () => (await listed('ghost')).agent?.state === 'dead')

  // A member that does not refute is dead after the suspicion timeout.
  await scenario.addGhost('silent')
  testPeer.ackPayload = undefined
  await testPeer.send(node, { type: 'dead', node: 'silent', from: 'other', incarnation: 1 })
  await untilListed('silent', 'dead')
})

differenceTest('D-6: a refutation is sent again to a member that missed it', {}, async (scenario) => {
  const { agent, node, testPeer, waitFor } = scenario
  const incarnationOf = async (peer: SerfAgent | DrivenMember): Promise<number> =>
    (await testPeer.pushPull(peer)).members.find(({ name }) => name === peer.name)?.incarnation ?? 0
  // Both refute before the ghost is a member, so gossip does not bring it the refutations.
  for (const peer of [agent, node]) {
    await testPeer.send(peer, { type: 'suspect', node: peer.name, from: 'unknown', incarnation: 1 })
  }
  await waitFor('both refute', async () => (await incarnationOf(agent)) > 1 && (await incarnationOf(node)) > 1)
  const incarnations = [await incarnationOf(agent), await incarnationOf(node)]
  await scenario.addGhost()
  // Until no alive message is in a broadcast queue.
  await sleep(2_000)
  /** Returns the incarnations of the alive messages about a member that the test peer has received. */
  const received = (name: string): readonly number[] =>
    testPeer.received.flatMap((message) =>
      message.type === 'alive' && message.node === name ? [message.incarnation] : [],
    )
  const before = { agent: received(agent.name).length, node: received(node.name).length }

  for (const type of ['suspect', 'dead'] as const) {
    const count = received(node.name).length
    for (const peer of [agent, node]) {
      await testPeer.send(peer, { type, node: peer.name, from: 'ghost', incarnation: 1 })
    }
    await waitFor(`rollcall refutes the stale ${type} message`, () => received(node.name).length > count)
    // The refutation is sent at most once per probe interval.
    await sleep(1_200)
  }
  assert.deepEqual(received(node.name).slice(before.node), [incarnations[1], incarnations[1]])
  assert.equal(received(agent.name).length, before.agent, 'the agent does not send it again')
  // No refutation follows if the message names another member or an unknown member as its sender.
  await testPeer.send(node, { type: 'suspect', node: node.name, from: agent.name, incarnation: 1 })
  await testPeer.send(node, { type: 'suspect', node: node.name, from: 'unknown', incarnation: 1 })
  await sleep(500)
  assert.equal(received(node.name).length, before.node + 2)
  assert.deepEqual([await incarnationOf(agent), await incarnationOf(node)], incarnations, 'no incarnation has changed')
})
