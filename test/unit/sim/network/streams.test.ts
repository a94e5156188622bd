// TCP streams on the simulated network.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { Address } from '../../../../src/wire/address.ts'
import { pair, streamLog } from '../listener.ts'

describe('sim/streams', () => {
  it('streams open after one round trip, and are accepted half a round trip later', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    assert.deepEqual([a.log, b.log], [[], []])
    await simulation.run(100)
    assert.deepEqual(a.log, ['20 mine opened'])
    assert.deepEqual(b.log, ['30 accepted'])
    assert.equal(stream.peer.key, '10.0.0.2:7946')
    assert.equal(b.accepted[0]?.peer.host, '10.0.0.1')
  })

  it('streams carry data in both directions, even if written before they opened, and end on both sides', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    stream.write(utf8('early'))
    await simulation.run(50)
    b.accepted[0]?.write(utf8('reply'))
    b.accepted[0]?.end()
    b.accepted[0]?.write(utf8('after the end'))
    await simulation.run(50)
    assert.deepEqual(a.log, ['20 mine opened', '60 mine data reply', '60 mine closed'])
    assert.deepEqual(b.log, ['30 accepted', '30 stream data early', '70 stream closed'])
  })

  it('streams that are half closed can still be written to by the accepting side', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    stream.write(utf8('request'))
    stream.end()
    await simulation.run(100)
    assert.deepEqual(b.log, ['30 accepted', '30 stream data request', '30 stream ended'])
    b.accepted[0]?.write(utf8('answer'))
    b.accepted[0]?.end()
    b.accepted[0]?.write(utf8('too late'))
    await simulation.run(60_000)
    assert.deepEqual(a.log, ['20 mine opened', '110 mine data answer', '110 mine closed'])
    assert.deepEqual(b.log.slice(3), ['100 stream closed'])
  })

  it('streams that stay half closed are destroyed after 30 s', async () => {
    const { simulation, a, b } = await pair()
    a.transport.dial(b.address, streamLog(simulation, a.log, 'mine')).end()
    await simulation.run(30_029)
    assert.deepEqual(a.log, ['20 mine opened'])
    await simulation.run(1_000)
    assert.deepEqual(a.log, ['20 mine opened', '30040 mine closed'])
    assert.deepEqual(b.log.slice(1), [
      '30 stream ended',
      '30030 stream closed: 10.0.0.1:49152: not closed within 30000 ms',
    ])
  })

  it('streams that are half closed are reset if the other process is killed', async () => {
    const { simulation, a, b } = await pair()
    a.transport.dial(b.address, streamLog(simulation, a.log, 'mine')).end()
    await simulation.run(100)
    a.host.kill()
    b.accepted[0]?.write(utf8('answer'))
    await simulation.run(1_000)
    assert.deepEqual(b.log.slice(1), ['30 stream ended', '110 stream closed: 10.0.0.1:49152 reset the connection'])
    assert.equal(simulation.network.traffic.streams.reset, 1)
  })

  it('streams stay in order if the latency varies, and split long writes', async () => {
    const { simulation, a, b } = await pair({ latencyMs: { minMs: 1, maxMs: 50 } })
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    for (let index = 0; index < 20; index++) stream.write(utf8(`${index}`))
    stream.write(new Uint8Array(150_000))
    await simulation.run(1_000)
    const data = b.log.slice(1).map((line) => line.split(' ').slice(3).join(' '))
    const expected = [...Array.from({ length: 20 }, (_, index) => `${index}`), '65536 B', '65536 B', '18928 B']
    assert.deepEqual(data, expected)
  })

  it('streams are refused at a closed port after a round trip', async () => {
    const { simulation, a, b } = await pair()
    a.transport.dial(new Address(b.address.ip, 99), streamLog(simulation, a.log, 'mine'))
    await simulation.run(100)
    assert.deepEqual(a.log, ['20 mine closed: ECONNREFUSED'])
    assert.equal(simulation.network.traffic.streams.refused, 1)
  })

  it('streams to an unused address fail after two minutes', async () => {
    const { simulation, a } = await pair()
    a.transport.dial(new Address(Uint8Array.of(10, 0, 0, 9), 7946), streamLog(simulation, a.log, 'mine'))
    await simulation.run(120_000)
    assert.deepEqual(a.log, [])
    await simulation.run(60_000)
    assert.deepEqual(a.log, ["127000 mine closed: 10.0.0.9:7946 isn't responding"])
  })

  it('streams to a machine that is unplugged while they open are not refused', async () => {
    const { simulation, a, b } = await pair()
    a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(5)
    b.host.machine.isUp = false
    b.host.kill()
    await simulation.run(180_000)
    assert.deepEqual(a.log, ["127010 mine closed: 10.0.0.2:7946 isn't responding"])
  })

  it('streams open and close if the accepting side rejects them', async () => {
    const { simulation, a, b } = await pair({ refuses: true })
    a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(100)
    assert.deepEqual(a.log, ['20 mine opened', '40 mine closed'])
  })

  it('streams call no handler after destroy, deliver earlier writes, and close the other side', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(50)
    b.accepted[0]?.write(utf8('never read'))
    stream.write(utf8('written'))
    stream.destroy()
    stream.destroy()
    stream.write(utf8('never sent'))
    await simulation.run(100)
    assert.deepEqual(a.log, ['20 mine opened'])
    assert.deepEqual(b.log, ['30 accepted', '60 stream data written', '60 stream ended'])
  })

  it('streams that are destroyed are accepted only if they have opened', async () => {
    for (const afterMs of [0, 5, 15, 25]) {
      const { simulation, a, b } = await pair()
      const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
      await simulation.run(afterMs)
      stream.destroy()
      await simulation.run(100)
      assert.deepEqual(a.log, afterMs === 25 ? ['20 mine opened'] : [])
      assert.deepEqual(b.log, afterMs === 25 ? ['30 accepted', '35 stream ended'] : [], `after ${afterMs} ms`)
    }
  })

  it('streams stall while their link is cut, and continue when it works again', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(50)
    simulation.network.links.cut('a', 'b')
    stream.write(utf8('one'))
    stream.write(utf8('two'))
    await simulation.run(10_000)
    assert.deepEqual([a.log, b.log], [['20 mine opened'], ['30 accepted']])
    simulation.network.links.heal()
    await simulation.run(10_000)
    assert.deepEqual(
      b.log.map((line) => line.split(' ').slice(1).join(' ')),
      ['accepted', 'stream data one', 'stream data two'],
    )
  })

  it('streams that are dialled over a cut link open when it works again', async () => {
    const { simulation, a, b } = await pair()
    simulation.network.links.cut('b', 'a')
    a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(1_000)
    assert.deepEqual([a.log, b.log], [[], []])
    simulation.network.links.heal()
    await simulation.run(5_000)
    assert.match(a.log.join(), /^\d+ mine opened$/)
    assert.match(b.log.join(), /^\d+ accepted$/)
  })

  it('streams are not affected by a cut of packets, and take longer if the link loses data', async () => {
    const { simulation, a, b } = await pair({ lossRatio: 0.5 })
    simulation.network.links.cut('a', 'b', 'packets')
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    for (let index = 0; index < 20; index++) stream.write(utf8('x'))
    stream.end()
    await simulation.run(600_000)
    assert.equal(b.log.filter((line) => line.endsWith('data x')).length, 20)
    const [at, ...what] = b.log.at(-2)?.split(' ') ?? []
    assert.deepEqual(what, ['stream', 'ended'])
    assert.ok(Number(at) > 200, 'a lost piece is retransmitted after 200 ms')
  })

  it('streams are closed on the other side if their process is killed', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(50)
    b.accepted[0]?.write(utf8('last words'))
    stream.write(utf8('unread'))
    b.host.kill()
    await simulation.run(1_000)
    assert.deepEqual(a.log, ['20 mine opened', '60 mine data last words', '60 mine closed'])
    assert.deepEqual(b.log, ['30 accepted'])
  })

  it('streams to an unplugged machine stall, and fail after many minutes', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(50)
    b.host.machine.isUp = false
    b.host.kill()
    stream.write(utf8('undelivered'))
    await simulation.run(600_000)
    assert.deepEqual(a.log, ['20 mine opened'])
    await simulation.run(600_000)
    assert.match(a.log.join(), /mine closed: 10\.0\.0\.2:7946 stopped responding$/)
  })

  it('streams are not affected by duplicates, reordering and the size limit', async () => {
    const { simulation, a, b } = await pair({ duplicateRatio: 1, reorderRatio: 1, reorderMs: 500, maxPacketBytes: 1 })
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    for (const text of ['one', 'two', 'three']) stream.write(utf8(text))
    await simulation.run(100)
    assert.deepEqual(b.log, ['30 accepted', '30 stream data one', '30 stream data two', '30 stream data three'])
    assert.deepEqual(
      [simulation.network.traffic.effects.duplicated, simulation.network.traffic.effects.reordered],
      [0, 0],
    )
  })

  it('streams over a cut link fail after a quarter of an hour, and count retransmissions', async () => {
    const { simulation, a, b } = await pair()
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(50)
    simulation.network.links.cut('a', 'b')
    stream.write(utf8('undelivered'))
    await simulation.run(2 * 3_600_000)
    const [at, ...what] = (a.log.at(-1) as string).split(' ')
    assert.equal(what.join(' '), 'mine closed: 10.0.0.2:7946 stopped responding')
    assert.ok(Number(at) === 50 + 924_600, `after ${at} ms`)
    assert.equal(a.host.machine.traffic.effects.resent, 17)
    assert.deepEqual(b.log, ['30 accepted'])
  })

  it('streams arrive late at a process that reads late or works slowly', async () => {
    const { simulation, a, b } = await pair()
    b.host.machine.loop.lag = 100
    const stream = a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    stream.write(utf8('one'))
    await simulation.run(1_000)
    b.host.machine.loop.lag = 0
    b.host.machine.loop.slowMs = 50
    stream.write(utf8('two'))
    stream.write(utf8('three'))
    await simulation.run(1_000)
    assert.deepEqual(b.log, ['130 accepted', '130 stream data one', '1060 stream data two', '1110 stream data three'])
    assert.deepEqual([b.host.machine.traffic.effects.lagged, b.host.machine.traffic.effects.slowed], [2, 2])
  })

  it('a busy process accepts one connection in each turn, even one whose dialler has given up', async () => {
    const { simulation, a, b } = await pair()
    b.host.machine.loop.busy(100)
    const streams = ['one', 'two', 'three'].map((name) =>
      a.transport.dial(b.address, streamLog(simulation, a.log, name)),
    )
    await simulation.run(50)
    assert.deepEqual(a.log, ['20 one opened', '20 two opened', '20 three opened'])
    streams[2]?.write(utf8('three'))
    streams[1]?.destroy()
    await simulation.run(1_000)
    assert.deepEqual(b.log, [
      '100 accepted',
      '200 accepted',
      '300 accepted',
      '300 stream ended',
      '400 stream data three',
    ])
  })

  it('a stream that is dialled on a closed transport is destroyed, as with Node.js', async () => {
    const { simulation, a, b } = await pair()
    await a.transport.close()
    a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(1_000)
    assert.deepEqual([a.log, b.log], [[], []])
  })

  it('streams end on the other side when their transport closes', async () => {
    const { simulation, a, b } = await pair()
    a.transport.dial(b.address, streamLog(simulation, a.log, 'mine'))
    await simulation.run(50)
    await b.transport.close()
    await simulation.run(50)
    assert.deepEqual(a.log, ['20 mine opened', '60 mine closed'])
    assert.deepEqual(b.log, ['30 accepted'])
  })
})
