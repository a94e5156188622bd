// The simulator tells a loop that stops virtual time from a burst that merely takes none (docs/guide/testing.md).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cluster, type ServiceSetup } from '../../../src/sim/index.ts'
import { seeds } from '../../support/sim/seeds.ts'

const [seed = 1] = seeds(1)
/** A loop gives up after this many sends, so that a test fails instead of hanging. */
const MAX_SENDS = 3_000_000

function service({ membership }: ServiceSetup): void {
  membership.onMessage('get', () => 1)
}

describe('virtual time', () => {
  for (const to of ['itself', 'a dead peer']) {
    it(`has stopped if a member keeps sending to ${to}`, async () => {
      const sim = new Cluster({ seed, service })
      await sim.start(2)
      sim.crash('m-2')
      await sim.settle()

      let isSending = true
      sim.at(sim.now, async () => {
        for (let count = 0; isSending && count < MAX_SENDS; count++) {
          const response = sim.member('m-1').send(to === 'itself' ? 'm-1' : 'm-2', 'get')
          await response.catch(() => {})
        }
      })
      await assert.rejects(sim.run(1000), /^SimulationError: virtual time has stopped/)
      isSending = false
    })
  }

  it("hasn't stopped if 100 members without latency all send to all, on top of a million other calls", async () => {
    await using sim = new Cluster({ seed, service, latencyMs: 0, keepsEvents: false, transcript: 'off' })
    await sim.start(100)
    await sim.settle()

    const burstAt = sim.now
    sim.at(burstAt, () => {
      for (let count = 0; count < 1_000_000; count++) void sim.member('m-1').start()
    })
    await sim.finish(Promise.all(sim.names.map((name) => sim.member(name).sendToAll('get'))))
    assert.equal(sim.now, burstAt)
  })
})
