// Turns of the real event loop.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { takeTurns } from '../../../../src/sim/time/turns.ts'

describe('sim/turns', () => {
  it('promise continuations run between two turns', async () => {
    const log: string[] = []
    let turns = 0
    await takeTurns(() => {
      log.push(`turn ${++turns}`)
      void Promise.resolve().then(() => log.push(`promise ${turns}`))
      return turns < 3
    })
    assert.deepEqual(log, ['turn 1', 'promise 1', 'turn 2', 'promise 2', 'turn 3', 'promise 3'])
  })

  it('a long chain of promises is finished before the next turn', async () => {
    const seen: string[] = []
    let turn = 0
    await takeTurns(() => {
      const now = ++turn
      seen.push(`turn ${now}`)
      if (now === 2) {
        let chain: Promise<unknown> = Promise.resolve()
        for (let depth = 0; depth < 1_000; depth++) chain = chain.then(() => {})
        void chain.then(() => queueMicrotask(() => process.nextTick(() => seen.push('continued'))))
      }
      return now < 3
    })
    assert.deepEqual(seen, ['turn 1', 'turn 2', 'continued', 'turn 3'])
  })

  it('takes no turn after the last one, even if there are several batches', async () => {
    let turns = 0
    await takeTurns(() => ++turns < 200)
    assert.equal(turns, 200)
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(turns, 200)
  })

  it('rejects with the error of a turn, and takes no further turns', async () => {
    let turns = 0
    const run = takeTurns(() => {
      if (++turns === 3) throw new Error('broken turn')
      return true
    })
    await assert.rejects(run, /broken turn/)
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(turns, 3)
  })

  it('can take turns again after an error', async () => {
    let turns = 0
    const broken = takeTurns(() => {
      turns++
      throw new Error('broken')
    })
    await assert.rejects(broken, /broken/)
    await takeTurns(() => false)
    assert.equal(turns, 1)
  })

  it('rejects if setImmediate was already a fake when the module was loaded', async () => {
    const { setImmediate } = globalThis
    const fake = Object.assign(() => {}, { clock: {} })
    Object.assign(globalThis, { setImmediate: fake })
    try {
      const path = '../../../../src/sim/time/turns.ts?with-a-fake'
      const loaded: typeof import('../../../../src/sim/time/turns.ts') = await import(path)
      await assert.rejects(
        loaded.takeTurns(() => false),
        /setImmediate was already faked when the simulator was loaded/,
      )
    } finally {
      Object.assign(globalThis, { setImmediate })
    }
  })
})
