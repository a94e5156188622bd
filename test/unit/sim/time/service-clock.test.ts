// The clock of a user's service in a simulated process.
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { describe, it } from 'node:test'
import type { SimHost } from '../../../../src/sim/host.ts'
import { Simulation } from '../../../../src/sim/simulation.ts'
import { ServiceClock } from '../../../../src/sim/time/service-clock.ts'
import { measureHeap } from '../../../support/heap.ts'

function fixture(): {
  simulation: Simulation
  host: SimHost
  clock: ServiceClock
  log: string[]
  record: (what: string) => void
} {
  const simulation = new Simulation({ seed: 1 })
  const host = simulation.host(simulation.machine('a', '10.0.0.1'))
  const log: string[] = []
  return {
    simulation,
    host,
    clock: new ServiceClock(host.clock),
    log,
    record: (what) => log.push(`${simulation.now} ${what}`),
  }
}

describe('sim/service-clock', () => {
  it('after calls once, every calls repeatedly until it is cancelled', async () => {
    const { simulation, clock, log, record, host } = fixture()
    clock.after(5, () => record('once'))
    clock.after(6, () => record('never'))()
    const end = clock.every(10, () => record('again'))
    clock.wakeAt(7, () => record('at seven'))
    await simulation.run(35)
    end()
    await simulation.run(100)
    assert.deepEqual(log, ['5 once', '7 at seven', '10 again', '20 again', '30 again'])
    assert.deepEqual([clock.now(), host.leftovers], [135, ''])
  })

  it('every can be cancelled by its own task', async () => {
    const { simulation, clock, log, record, host } = fixture()
    const end = clock.every(10, () => {
      record('again')
      if (simulation.now >= 20) end()
    })
    await simulation.run(100)
    assert.deepEqual([log, host.leftovers], [['10 again', '20 again'], ''])
  })

  it('sleep resolves at its time, or rejects when its signal is aborted', async () => {
    const { simulation, clock, host } = fixture()
    const stop = new AbortController()
    const slept = clock.sleep(10).then(() => simulation.now)
    const woken = assert.rejects(clock.sleep(50, stop.signal), /enough/)
    const undisturbed = clock.sleep(15, stop.signal)
    clock.after(20, () => stop.abort(new Error('enough')))
    await simulation.run(18)
    await undisturbed
    assert.equal(getEventListeners(stop.signal, 'abort').length, 1, 'a sleep that has ended removes its listener')
    await simulation.run(12)
    assert.equal(await slept, 10)
    await woken
    await assert.rejects(clock.sleep(5, stop.signal), /enough/)
    assert.equal(host.leftovers, '')
  })

  it('timers are late after a pause, and do not run after a crash', async () => {
    const { simulation, clock, host, log, record } = fixture()
    clock.every(10, () => record('again'))
    await simulation.run(15)
    host.machine.loop.pause()
    await simulation.run(40)
    host.machine.loop.resume()
    await simulation.run(10)
    host.kill()
    await simulation.run(100)
    assert.deepEqual(log, ['10 again', '55 again', '65 again'])
  })

  const waysToSetTimer: Record<string, (clock: ServiceClock, next: () => void) => () => void> = {
    after: (clock, next) => clock.after(10, next),
    wakeAt: (clock, next) => clock.wakeAt(clock.now() + 10, next),
    every: (clock, next) => clock.every(10, next),
  }
  for (const [name, setTimer] of Object.entries(waysToSetTimer)) {
    it(`a chain of timers from ${name} keeps no earlier ones in memory, and still names the pending call`, async () => {
      const { simulation, clock } = fixture()
      let cancel = (): void => {}
      let first: WeakRef<object> | undefined
      const poll = (): void => {
        const next = (): void => poll()
        first ??= new WeakRef(next)
        cancel()
        cancel = setTimer(clock, next)
      }
      poll()
      await simulation.run(100)

      await measureHeap() // collects the garbage
      assert.equal(first?.deref(), undefined)
      assert.match(
        clock.describePendingCalls().join('\n'),
        new RegExp(`^clock\\.${name}\\(\\d+\\) at .*service-clock.test.ts.*$`),
      )
      cancel()
      assert.deepEqual(clock.describePendingCalls(), [])
    })
  }

  it('rejects invalid times', () => {
    const { clock } = fixture()
    assert.throws(() => clock.after(-1, () => {}), { code: 'ERR_OPTIONS', option: 'ms' })
    assert.throws(() => clock.every(0, () => {}), /above 0/)
  })
})
