// Connections for messages after a network outage.
import assert from 'node:assert/strict'
import { itForEachSeed } from '../../support/sim/seeds.ts'

itForEachSeed(
  "the check of a dead peer's machine ends with its connection, or the peer would warn about it",
  { file: import.meta.url, seeds: 3 },
  async (cluster) => {
    await cluster.start(2)
    await cluster.run(1000)
    const [sender, peer] = [cluster.member('m-1'), cluster.member('m-2')]
    for (const member of [sender, peer]) member.onMessage('publish', () => {})
    // As at the end of an outage: the machine accepts new connections, while the old one waits for a retransmission.
    cluster.simulation.network.links.addRule(({ bytes }) => (bytes > 5000 ? 'drop' : 'pass'))
    void sender.sendToAll('publish', new Uint8Array(5000))
    cluster.pause('m-2')
    await cluster.until(() => sender.member('m-2')?.state === 'dead')
    await cluster.run(500)
    sender.on('member-join', () => sender.sendToAll('publish')) // replaces the connection
    cluster.resume('m-2')
    await cluster.run(20_000)
    assert.deepEqual([sender.size, peer.stats().warnings['message-invalid']], [2, undefined])
  },
)
