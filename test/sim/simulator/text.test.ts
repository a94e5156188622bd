// Names can come from a service's users, so the simulator's output must show them as text.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'

it("a line break or an escape sequence in an event's name stays text in the transcript", async () => {
  await using cluster = new Cluster({ seed: 1, transcript: 'packets' })
  await cluster.start(2)
  await cluster.finish(cluster.member('m-1').sendEvent('room\n\x1b[2Jforged'))
  await cluster.run(3000)

  assert.ok(cluster.transcript.includes('room\\u{a}\\u{1b}[2Jforged'))
  assert.ok(!cluster.transcript.includes('\x1b'))
})

it("a mark that reverses the text in a member's name stays text in the summary", async () => {
  await using cluster = new Cluster({ seed: 1 })
  await cluster.start(['web\u202e1'])
  assert.equal(cluster.summary(), '  web\\u{202e}1: 1 alive')
})
