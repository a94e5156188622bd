import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { within } from '../../../src/driver/host.ts'
import { FakeHost } from '../../support/unit/driver.ts'

const tooLate = (): never => {
  throw new Error('too late')
}

describe('within', () => {
  it('resolves or rejects as the work does, and leaves no timer', async () => {
    const host = new FakeHost()
    assert.equal(await within(host.clock, 100, Promise.resolve('done'), tooLate), 'done')
    await assert.rejects(within(host.clock, 100, Promise.reject(new Error('no')), tooLate), /^Error: no$/)
    assert.equal(host.timers, 0)
  })

  it('after the limit, returns or throws what `late` does, and ignores the work', async () => {
    for (const succeeds of [true, false]) {
      const host = new FakeHost()
      let finish = (): void => {}
      const work = new Promise<string>((resolve, reject) => {
        finish = () => (succeeds ? resolve('done') : reject(new Error('no')))
      })
      const returned = within(host.clock, 100, work, () => 'late')
      const thrown = within(host.clock, 100, work, tooLate)
      thrown.catch(() => {})
      host.run(99)
      assert.equal(host.timers, 2)
      host.run(1)
      assert.equal(await returned, 'late')
      await assert.rejects(thrown, /too late/)
      finish()
      await Promise.resolve()
      assert.equal(host.timers, 0)
    }
  })
})
