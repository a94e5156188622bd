// Runs `npm run demo` with a real agent as its fourth member. The agent's member list must agree with rollcall's, and
// the agent must exit with the demo, even if the demo is killed.
import assert from 'node:assert/strict'
import { allEnded, memberPids, runDemo } from '../support/demo-run.ts'
import { interopTest } from './support/cluster.ts'

interopTest('the demo works with a Serf agent', async () => {
  const demo = runDemo(true)
  assert.equal(await demo.ended, 0, demo.output())
  const text = demo.output().trimEnd()
  for (const fact of [
    /^The fourth is a real Serf agent\.$/m,
    /ada +sees serf join \(role=go/,
    /serf +lists bob as alive \(role=db/,
    /serf +lists bob as failed/,
    /serf +lists cleo as left/,
    /serf +lists bob as alive again/,
    /\nok: 4 members agreed after .*$/,
  ]) {
    assert.match(text, fact)
  }
  const pids = memberPids(text)
  assert.equal(pids.length, 5)
  await allEnded(pids)
})

for (const signal of ['SIGINT', 'SIGKILL'] as const) {
  interopTest(`the Serf agent exits if the demo is ended by ${signal}`, async () => {
    const demo = runDemo(true)
    await demo.printed(/serf +knows all 4/)
    demo.child.kill(signal)
    await demo.ended
    const pids = memberPids(demo.output())
    assert.equal(pids.length, 4)
    await allEnded(pids)
  })
}
