// The event loop of a process that is paused, reads late or works slowly.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Random } from '../../../../src/base/random.ts'
import { Traffic } from '../../../../src/sim/links/traffic.ts'
import { EventLoop } from '../../../../src/sim/machine/event-loop.ts'
import { Schedule } from '../../../../src/sim/time/schedule.ts'

interface Fixture {
  readonly schedule: Schedule
  readonly loop: EventLoop
  readonly traffic: Traffic
  readonly log: string[]
  readonly arrive: (at: number, name: string, bytes?: number) => void
  readonly due: (at: number, name: string) => void
  readonly runTo: (ms: number) => void
}

function fixture(bufferBytes = 10_000): Fixture {
  const schedule = new Schedule()
  const traffic = new Traffic()
  const loop = new EventLoop({
    schedule,
    random: new Random(1),
    bufferBytes,
    counters: [traffic.effects],
    now: () => schedule.now,
  })
  const log: string[] = []
  const record = (name: string) => (): void => void log.push(`${schedule.now} ${name}`)
  return {
    schedule,
    loop,
    traffic,
    log,
    arrive: (at, name, bytes = 100) =>
      void schedule.at(at, () => {
        if (!loop.arrive(bytes, record(name))) log.push(`${schedule.now} ${name} lost`)
      }),
    due: (at, name) => void schedule.at(at, () => loop.runTask(record(name))),
    runTo: (ms) => {
      while ((schedule.next() ?? Number.POSITIVE_INFINITY) <= ms) schedule.step()
      schedule.skipTo(ms)
    },
  }
}

describe('sim/event-loop', () => {
  it('without a fault, everything runs at once, whatever its size', () => {
    const { loop, log, arrive, due, runTo, traffic } = fixture(1)
    arrive(1, 'packet', 60_000)
    due(2, 'timer')
    runTo(10)
    assert.deepEqual([log, loop.isPaused], [['1 packet', '2 timer'], false])
    assert.ok(Object.values(traffic.effects).every((count) => count === 0))
  })

  it('during a pause, data waits if it fits; late timers run before it', () => {
    const { loop, log, arrive, due, runTo, traffic } = fixture(2 * 612)
    loop.pause()
    arrive(1, 'first')
    arrive(2, 'second')
    arrive(3, 'third')
    arrive(4, 'stream', 0)
    due(5, 'timer')
    runTo(10)
    assert.deepEqual(log, ['3 third lost'])
    loop.resume()
    loop.resume()
    assert.equal(log.length, 1, 'nothing happens inside the call')
    runTo(20)
    assert.deepEqual(log.slice(1), ['10 timer', '10 first', '10 second', '10 stream'])
    assert.deepEqual([traffic.effects.held, traffic.effects.late], [3, 1])
    arrive(21, 'fourth')
    loop.pause()
    runTo(22)
    loop.resume()
    runTo(23)
    assert.equal(log.at(-1), '22 fourth', 'the buffer is empty again')
  })

  it('lateMs is the time during which due timers have waited', () => {
    const { schedule, loop, due, runTo } = fixture()
    schedule.at(10, () => loop.pause())
    due(15, 'first')
    due(20, 'second')
    schedule.at(30, () => loop.resume())
    due(40, 'on time')
    runTo(50)
    assert.equal(loop.lateMs, 15)
  })

  it('with lag, data is read late and in order, and timers run on time', () => {
    const { loop, log, arrive, due, runTo, traffic } = fixture()
    loop.lag = 50
    arrive(1, 'first')
    due(2, 'timer')
    arrive(3, 'stream', 0)
    runTo(20)
    loop.lag = 10
    arrive(21, 'second')
    runTo(30)
    loop.lag = 0
    arrive(31, 'third')
    arrive(54, 'fourth')
    runTo(100)
    // Later data waits for earlier data, even if its own lag is shorter.
    assert.deepEqual(log, ['2 timer', '51 first', '53 stream', '53 second', '53 third', '54 fourth'])
    assert.deepEqual([traffic.effects.lagged, traffic.effects.late], [4, 0])
  })

  it('with lag, packets that do not fit into the buffer are lost', () => {
    const { loop, log, arrive, runTo } = fixture(2 * 612)
    loop.lag = 50
    for (const at of [1, 2, 3, 52, 53]) arrive(at, `at ${at}`)
    runTo(200)
    assert.deepEqual(log, ['3 at 3 lost', '51 at 1', '52 at 2', '102 at 52', '103 at 53'])
  })

  it('a slow process handles one packet after another, and timers wait for the end of the turn', () => {
    const { loop, log, arrive, due, runTo, traffic } = fixture()
    loop.slowMs = 10
    arrive(1, 'first')
    arrive(2, 'second')
    due(3, 'timer')
    due(30, 'later')
    arrive(40, 'third')
    runTo(100)
    assert.deepEqual(log, ['11 first', '21 second', '21 timer', '30 later', '50 third'])
    assert.deepEqual([traffic.effects.slowed, traffic.effects.late], [3, 1])
  })

  it('a busy process runs timers and reads data once in a turn, also after a pause', () => {
    const { schedule, loop, log, arrive, due, runTo } = fixture()
    loop.busy(10)
    arrive(1, 'first')
    due(2, 'timer')
    arrive(12, 'second')
    schedule.at(15, () => loop.pause())
    schedule.at(25, () => loop.resume())
    schedule.at(32, () => loop.busy(0))
    arrive(33, 'third')
    arrive(45, 'idle')
    runTo(100)
    assert.deepEqual(log, ['10 timer', '10 first', '30 second', '40 third', '45 idle'])
  })

  it('a process that becomes busy again during its last turn finishes that turn first', () => {
    const { schedule, loop, log, arrive, runTo } = fixture()
    loop.busy(10)
    schedule.at(3, () => loop.busy(0))
    schedule.at(5, () => loop.busy(10))
    arrive(11, 'packet')
    runTo(100)
    assert.deepEqual(log, ['20 packet'])
  })

  it('a slow process runs timers after 32 packets', () => {
    const { loop, log, arrive, due, runTo } = fixture(1_000_000)
    loop.slowMs = 1
    for (let index = 1; index <= 40; index++) arrive(0, `packet ${index}`)
    due(0.5, 'timer')
    runTo(100)
    assert.equal(log.indexOf('32 timer'), 32)
    assert.deepEqual([log[31], log[33], log.length], ['32 packet 32', '33 packet 33', 41])
  })

  for (const fault of ['slow', 'busy'])
    it(`a turn of a ${fault} process reads 32 packets and all streams, and accepts one connection`, () => {
      const { loop, runTo } = fixture(1_000_000)
      const counts = { packets: 0, streams: 0, connections: 0 }
      loop.pause()
      for (let index = 0; index < 40; index++) {
        loop.arrive(100, () => counts.packets++)
        loop.arrive(0, () => counts.streams++, { stream: {}, isConnection: false })
        loop.arrive(0, () => counts.connections++, { stream: {}, isConnection: true })
      }
      if (fault === 'slow') loop.slowMs = 1
      else loop.busy(10)
      runTo(0)
      loop.resume()
      runTo(11)
      let atNextTimer: unknown
      loop.runTask(() => {
        atNextTimer = { ...counts }
      })
      runTo(1000)
      assert.deepEqual(atNextTimer, { packets: 32, streams: 40, connections: 1 })
      assert.deepEqual(counts, { packets: 40, streams: 40, connections: 40 })
    })

  it('a slow process loses packets that do not fit into the buffer, but no data of streams', () => {
    const { loop, log, arrive, runTo } = fixture(2 * 612)
    loop.slowMs = 10
    for (let index = 1; index <= 4; index++) arrive(1, `packet ${index}`)
    arrive(1, 'stream', 0)
    runTo(100)
    assert.deepEqual(log, ['1 packet 3 lost', '1 packet 4 lost', '11 packet 1', '21 packet 2', '31 stream'])
  })

  it('a process that is not slow any more catches up at once', () => {
    const { loop, log, arrive, runTo } = fixture()
    loop.slowMs = 10
    for (const name of ['first', 'second', 'third']) arrive(1, name)
    runTo(5)
    loop.slowMs = 0
    runTo(100)
    assert.deepEqual(log, ['11 first', '11 second', '11 third'])
  })

  it('a pause interrupts the work on a packet, which then starts again', () => {
    const { loop, log, arrive, due, runTo } = fixture()
    loop.slowMs = 10
    arrive(1, 'first')
    arrive(2, 'second')
    runTo(5)
    loop.pause()
    due(6, 'timer')
    runTo(100)
    loop.resume()
    runTo(200)
    assert.deepEqual(log, ['100 timer', '110 first', '120 second'])
  })

  it('when the process ends, waiting data is delivered at once and timers never run', () => {
    const { loop, log, arrive, due, runTo } = fixture(3 * 612)
    loop.slowMs = 10
    loop.lag = 5
    arrive(1, 'first')
    arrive(2, 'second')
    arrive(8, 'third')
    due(9, 'timer')
    runTo(10)
    loop.clear()
    assert.deepEqual(log, ['10 first', '10 second', '10 third'])
    arrive(20, 'next')
    runTo(100)
    assert.deepEqual(log.slice(3), ['35 next'], 'the faults also apply to the next process')
  })
})
