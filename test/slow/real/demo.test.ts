// Runs `npm run demo` without Serf: its output, its exit code, and that no process is left. test/interop/demo.test.ts
// runs it with a real agent.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { allEnded, memberPids, runDemo } from '../../support/demo-run.ts'

const LIMIT = { timeout: 120_000 }
const DURATION = String.raw`after \d+(?:\.\d)? m?s`
const SUMMARY = new RegExp(
  `^ok: 3 members agreed ${DURATION}; they noticed the crash ${DURATION}, the leave ${DURATION}, the return ${DURATION}$`,
)
/** A line about a member, a title, or an empty line. */
const LINE = /^(?: *\d+\.\d\d s {2}(?:ada|bob|cleo) {1,3}\S.*|(?:The|They|bob|cleo) .*|)$/

describe('npm run demo', { concurrency: 2, ...LIMIT }, () => {
  test(
    'three members find each other and notice a crash, a leave and a return; no process is left',
    LIMIT,
    async () => {
      const demo = runDemo(false)
      assert.equal(await demo.ended, 0, demo.output())
      const lines = demo.output().trimEnd().split('\n')
      assert.match(lines.at(-1) ?? '', SUMMARY)
      assert.match(lines[1] ?? '', /^No fourth member, because serf is not installed/)
      for (const line of lines.slice(2, -1)) assert.match(line, LINE)
      const text = lines.join('\n')
      for (const expected of [
        /ada +knows all 3/,
        /ada +sees bob dead/,
        /cleo +sees bob dead/,
        /ada +sees cleo left/,
        /cleo +exits with code 0/,
        /ada +sees bob join again/,
        /bob +is alive again for all members/,
      ]) {
        assert.match(text, expected)
      }
      const pids = memberPids(text)
      assert.equal(pids.length, 4)
      await allEnded(pids)
    },
  )

  for (const [signal, code] of [
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const) {
    test(`${signal} ends the demo with exit code ${code}, and ends all members`, LIMIT, async () => {
      const demo = runDemo(false)
      await demo.printed(/gets SIGKILL/)
      demo.child.kill(signal)
      assert.equal(await demo.ended, code)
      assert.match(demo.output(), new RegExp(`stopped by ${signal}\n$`))
      await allEnded(memberPids(demo.output()))
    })
  }

  test('all members end if the demo is killed', LIMIT, async () => {
    const demo = runDemo(false)
    await demo.printed(/cleo +knows all 3/)
    demo.child.kill('SIGKILL')
    assert.equal(await demo.ended, 'SIGKILL')
    await allEnded(memberPids(demo.output()))
  })
})
