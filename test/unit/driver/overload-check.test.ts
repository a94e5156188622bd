import assert from 'node:assert/strict'
import { it } from 'node:test'
import { OverloadCheck } from '../../../src/driver/overload-check.ts'

/**
 * Returns the first warning within a minute.
 * @param pauseMs the length of a pause in each 200 ms
 * @param used the share of a core that the process uses
 */
function warningOf(pauseMs: number, used: number): string | undefined {
  const check = new OverloadCheck()
  for (let now = 0; now < 60_000; now += 200) {
    const problem = check.add(pauseMs, now, used * now)
    if (problem !== undefined) return problem
  }
  return undefined
}

it('a process whose pauses take more time than it uses CPU gets too little CPU', () => {
  assert.match(warningOf(50, 0.05) ?? '', /used only 5% of a core\. Check for CPU throttling/)
  assert.match(warningOf(50, 0.24) ?? '', /used only 24% of a core\. Check for CPU throttling/)
  assert.match(warningOf(50, 0.26) ?? '', /up to 50 ms at a time\. Look for CPU-heavy synchronous code/)
  assert.equal(warningOf(20, 0.15), undefined, 'it has a few long computations')
  assert.equal(warningOf(6, 0.01), undefined, 'short delays are normal')
  assert.equal(warningOf(3000, 0), undefined, 'the machine has slept')
})
