// Packets on the simulated network.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { TransportError } from '../../../../src/base/errors.ts'
import { Simulation } from '../../../../src/sim/simulation.ts'
import { Address } from '../../../../src/wire/address.ts'
import { listen, pair, silent } from '../listener.ts'

describe('sim/network packets', () => {
  it('packets arrive once, after the latency, with the address of the sender', async () => {
    const { simulation, a, b } = await pair()
    a.transport.send(utf8('hello'), b.address)
    assert.deepEqual(b.log, [], 'no handler is called within the call')
    await simulation.run(100)
    assert.deepEqual(b.log, ['10 packet hello from 10.0.0.1:7946'])
    assert.deepEqual(simulation.network.traffic.sent, { packets: 1, bytes: 5 })
    assert.deepEqual(b.host.machine.traffic.delivered, { packets: 1, bytes: 5 })
  })

  it('packets are copied, so the sender can change its bytes afterwards', async () => {
    const { simulation, a, b } = await pair()
    const packet = Buffer.from('first')
    a.transport.send(packet, b.address)
    packet.write('later')
    await simulation.run(100)
    assert.deepEqual(b.log, ['10 packet first from 10.0.0.1:7946'])
  })

  it('packets overtake each other if the latency varies', async () => {
    const { simulation, a, b } = await pair({ latencyMs: { minMs: 0, maxMs: 100 } })
    for (let index = 0; index < 20; index++) a.transport.send(utf8(`${index}`), b.address)
    await simulation.run(100)
    const order = b.log.map((line) => Number(line.split(' ')[2]))
    assert.equal(order.length, 20)
    assert.notDeepEqual(
      order,
      order.toSorted((left, right) => left - right),
    )
  })

  it('packets are dropped at a closed port or an unused address, each with its cause', async () => {
    const { simulation, a, b } = await pair()
    a.transport.send(utf8('x'), new Address(b.address.ip, 99))
    a.transport.send(utf8('xy'), new Address(Uint8Array.of(10, 0, 0, 9), 7946))
    await simulation.run(100)
    assert.deepEqual([a.log, b.log], [[], []])
    assert.deepEqual(simulation.network.traffic.dropped['no-listener'], { packets: 1, bytes: 1 })
    assert.deepEqual(simulation.network.traffic.dropped['no-host'], { packets: 1, bytes: 2 })
  })

  it('packets to a closed port cause an ICMP error if the sender waits for one', async () => {
    const { simulation, a, b } = await pair()
    a.transport.send(utf8('x'), new Address(b.address.ip, 99), () => a.log.push(`${simulation.now} refused`))
    await simulation.run(100)
    assert.deepEqual(a.log, ['20 refused'])
    assert.deepEqual([simulation.network.traffic.effects.refused, b.host.machine.traffic.effects.refused], [1, 0])
  })

  it('ICMP errors are rate limited, except those that a machine sends to itself', async () => {
    const { simulation, a, b } = await pair()
    const refusals = { own: 0, other: 0 }
    for (let count = 0; count < 20; count++) {
      a.transport.send(utf8('x'), new Address(a.address.ip, 99), () => refusals.own++)
      a.transport.send(utf8('x'), new Address(b.address.ip, 99), () => refusals.other++)
    }
    await simulation.run(100)
    assert.deepEqual(refusals, { own: 20, other: 6 })
  })

  it('ICMP errors count against the rate limit even if the sender does not wait for them', async () => {
    const { simulation, a, b } = await pair()
    const closedPort = new Address(b.address.ip, 99)
    let refusals = 0
    for (let count = 0; count < 4; count++) a.transport.send(utf8('x'), closedPort)
    for (let count = 0; count < 4; count++) a.transport.send(utf8('x'), closedPort, () => refusals++)
    await simulation.run(100)
    assert.equal(refusals, 2)
  })

  it('packets that are too long for UDP fail later', async () => {
    const { simulation, a, b } = await pair()
    a.transport.send(new Uint8Array(65_508), b.address)
    assert.deepEqual(a.log, [])
    await simulation.run(100)
    assert.deepEqual(a.log, ['0 failed: a packet of 65508 bytes is too large for UDP'])
    assert.equal(simulation.network.traffic.sent.packets, 0)
  })

  it('packets above maxPacketBytes are dropped', async () => {
    const { simulation, a, b } = await pair({ maxPacketBytes: 1400 })
    a.transport.send(new Uint8Array(1400).fill(65), b.address)
    a.transport.send(new Uint8Array(1401).fill(65), b.address)
    await simulation.run(100)
    assert.equal(b.log.length, 1)
    assert.deepEqual(simulation.network.traffic.dropped['too-big'], { packets: 1, bytes: 1401 })
  })

  it('packets that are on their way when a link is cut still arrive; later ones do not', async () => {
    const { simulation, a, b } = await pair()
    a.transport.send(utf8('before'), b.address)
    await simulation.run(5)
    simulation.network.links.cut('a', 'b')
    a.transport.send(utf8('during'), b.address)
    b.transport.send(utf8('back'), a.address)
    await simulation.run(100)
    assert.deepEqual(b.log, ['10 packet before from 10.0.0.1:7946'])
    assert.deepEqual(a.log, ['15 packet back from 10.0.0.2:7946'])
    assert.deepEqual(a.host.machine.traffic.dropped.cut, { packets: 1, bytes: 6 })
  })

  it('packets are neither sent nor received after the transport has closed', async () => {
    const { simulation, a, b } = await pair()
    a.transport.send(utf8('one'), b.address)
    await b.transport.close()
    b.transport.send(utf8('two'), a.address)
    await simulation.run(100)
    assert.deepEqual([a.log, b.log], [[], []])
    await b.transport.close()
  })

  it('packets arrive twice if the link duplicates them, each with its own latency', async () => {
    const { simulation, a, b } = await pair({ latencyMs: { minMs: 1, maxMs: 9 }, duplicateRatio: 1 })
    a.transport.send(utf8('hello'), b.address)
    await simulation.run(100)
    assert.equal(b.log.length, 2)
    assert.ok(b.log.every((line) => line.endsWith('packet hello from 10.0.0.1:7946')))
    assert.notEqual(b.log[0], b.log[1])
    const { sent, delivered, effects } = simulation.network.traffic
    assert.deepEqual([sent.packets, delivered.packets, effects.duplicated], [1, 2, 1])
    assert.equal(a.host.machine.traffic.effects.duplicated, 1)
  })

  it('packets can be overtaken if they are reordered', async () => {
    const { simulation, a, b } = await pair()
    simulation.network.links.setDefault({ reorderRatio: 1, reorderMs: 5 })
    a.transport.send(utf8('first'), b.address)
    simulation.network.links.setDefault({ reorderRatio: 0 })
    a.transport.send(utf8('second'), b.address)
    await simulation.run(100)
    assert.deepEqual(b.log, ['10 packet second from 10.0.0.1:7946', '15 packet first from 10.0.0.1:7946'])
    assert.equal(a.host.machine.traffic.effects.reordered, 1)
  })

  it('packets are marked in the transcript if they are duplicated', async () => {
    const simulation = new Simulation({ seed: 1, transcript: 'packets', describe: String, duplicateRatio: 1 })
    const [a, b] = [await listen(simulation, 'a', '10.0.0.1'), await listen(simulation, 'b', '10.0.0.2')]
    a.transport.send(Uint8Array.of(7), b.address)
    await simulation.run(10)
    assert.match(simulation.transcript.toString(), /a +-> b: 7 \(1 B\)\n.*a +-> b duplicated: 7/)
  })

  it('packets are all counted: sent and duplicated ones equal delivered and dropped ones', async () => {
    const faults = { lossRatio: 0.2, duplicateRatio: 0.3, reorderRatio: 0.2, bufferBytes: 30_000 }
    const { simulation, a, b } = await pair(faults)
    const { loop } = b.host.machine
    loop.lag = { minMs: 5, maxMs: 20 }
    loop.slowMs = 0.5
    for (let index = 0; index < 1_000; index++)
      simulation.schedule.at(index, () => a.transport.send(utf8('x'), b.address))
    await simulation.run(300)
    loop.pause()
    await simulation.run(300)
    loop.resume()
    await simulation.run(300)
    b.host.kill()
    await simulation.run(300)
    const { sent, delivered, dropped, effects } = simulation.network.traffic
    assert.equal(delivered.packets, b.log.length)
    const lost = Object.values(dropped).reduce((sum, { packets }) => sum + packets, 0)
    assert.equal(sent.packets + effects.duplicated, delivered.packets + lost)
    for (const cause of ['loss', 'buffer-full', 'no-listener'] as const) assert.ok(dropped[cause].packets > 0, cause)
    assert.ok(Math.abs(dropped.loss.packets - 200) < 50, `${dropped.loss.packets} lost`)
    for (const effect of ['duplicated', 'reordered', 'held', 'lagged', 'slowed'] as const)
      assert.ok(effects[effect] > 0, effect)
  })

  it('rejects a socket buffer without space', () => {
    assert.throws(() => new Simulation({ seed: 1, bufferBytes: 0 }), { code: 'ERR_OPTIONS', option: 'bufferBytes' })
  })
})

describe('sim/network bind', () => {
  it('bind rejects a port that is in use; the port is free after close', async () => {
    const { a } = await pair()
    await assert.rejects(a.host.bind(a.address, silent), (error: Error) => {
      assert.ok(error instanceof TransportError)
      assert.match(error.message, /10\.0\.0\.1:7946: the port is in use/)
      return true
    })
    await a.transport.close()
    const again = await a.host.bind(a.address, silent)
    assert.equal(again.local.port, 7946)
  })

  it('bind chooses a free port for port 0', async () => {
    const { a } = await pair()
    const first = await a.host.bind(new Address(a.address.ip, 0), silent)
    const second = await a.host.bind(new Address(a.address.ip, 0), silent)
    assert.notEqual(first.local.port, 0)
    assert.notEqual(first.local.port, second.local.port)
  })

  it('bind rejects an address of another machine', async () => {
    const { a, b } = await pair()
    await assert.rejects(a.host.bind(new Address(b.address.ip, 1), silent), /doesn't have this address/)
  })

  it('bind uses the address of the machine if a wildcard is bound', async () => {
    const { simulation, a, b } = await pair()
    const log: string[] = []
    const any = await a.host.bind(new Address(new Uint8Array(4), 8000), {
      ...silent,
      packet: (bytes, from) => void log.push(`${bytes.length} from ${from}`),
    })
    assert.equal(any.local.key, '0.0.0.0:8000')
    any.send(utf8('out'), b.address)
    b.transport.send(utf8('in'), new Address(a.address.ip, 8000))
    await simulation.run(100)
    assert.deepEqual(b.log, ['10 packet out from 10.0.0.1:8000'])
    assert.deepEqual(log, ['2 from 10.0.0.2:7946'])
  })

  it('rejects a second machine with the same address', async () => {
    const { simulation } = await pair()
    assert.throws(() => simulation.machine('c', '10.0.0.1'), { code: 'ERR_OPTIONS' })
  })
})
