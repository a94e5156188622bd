// How many connections members keep open to notice a crash (membership/connections/outgoing-connections.ts). The
// simulator doesn't reset a connection that has unread data, so those cases are in loopback/unread-data.test.ts.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { NO_PUSH_PULLS, openConnections, startInTurn } from '../../support/sim/connections.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const SETUP = { file: import.meta.url, seeds: 1, checked: 0, options: NO_PUSH_PULLS }

describe('D-100: idle connections', () => {
  for (const processesPerMachine of [1, 12]) {
    itForEachSeed(
      `are one for each pair, but each member opens at least four (${processesPerMachine} per machine)`,
      { ...SETUP, processesPerMachine },
      async (cluster) => {
        await startInTurn(cluster, 5)
        assert.equal(openConnections(cluster), 5 * 4)

        await startInTurn(cluster, 12)
        await cluster.run(10_000)
        const surplus = openConnections(cluster) - (12 * 11) / 2
        // The first five have ten extra connections. Now and then, two others dial each other at the same moment.
        assert.ok(surplus >= 10 && surplus < 20, `${surplus} more connections than pairs`)
      },
    )
  }

  itForEachSeed('are closed only down to 24 per member, and stay evenly spread', SETUP, async (cluster) => {
    await startInTurn(cluster, 32)
    await cluster.finish(Promise.all(cluster.names.map((name) => cluster.member(name).sendToAll('message'))))
    await cluster.run(10_000)
    const { streams } = cluster.simulation.network.traffic
    const dialledBefore = streams.dialled

    await cluster.run(15_000)
    assert.equal(openConnections(cluster), 32 * 24)
    assert.equal(streams.dialled, dialledBefore, 'no connection is replaced')

    const incomingCounts = cluster.names.map((name) => cluster.member(name).stats().streamsOpen - 24)
    const unevenCounts = incomingCounts.filter((count) => Math.abs(count - 24) > 5)
    assert.ok(unevenCounts.length < 6, `incoming connections: ${incomingCounts}`)
  })

  itForEachSeed('from failed machines are replaced, although they never close', SETUP, async (cluster) => {
    await cluster.start(36)
    await cluster.run(4000)
    const failed = cluster.names.slice(25)
    for (const name of failed) cluster.crash(name, { how: 'unplugged' })
    await cluster.until(() => failed.every((name) => cluster.allSee(name, 'dead')))
    await cluster.run(4000)

    // Among the remaining 25, every pair must have a connection by now, so a sole survivor notices all crashes.
    for (const name of cluster.names.slice(1)) cluster.crash(name)
    await cluster.until(() => cluster.member('m-1').members().length === 1, { withinMs: 200 })
  })
})
