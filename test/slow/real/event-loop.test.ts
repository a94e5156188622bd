// How much one turn of a real event loop reads. src/sim/machine/event-loop.ts imitates this, and
// src/driver/local-pause.ts relies on it.
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'

const COUNT = 70
const HOST = '127.0.0.1'
const options = { skip: process.platform !== 'linux' && 'the simulator imitates Linux', timeout: 30_000 }

it('a turn reads up to 32 packets and every stream, and accepts one connection', options, async (t) => {
  const counts = { packets: 0, streams: 0, connections: 0 }
  const udp = createSocket('udp4', () => counts.packets++).bind(0, HOST)
  const server = createServer((socket) => {
    counts.connections++
    socket.on('data', () => counts.streams++)
  }).listen(0, HOST)
  t.after(() => [udp.close(), server.close()])
  await Promise.all([once(udp, 'listening'), once(server, 'listening')])
  const dial = () => {
    const socket = connect((server.address() as AddressInfo).port, HOST).on('error', () => {})
    t.after(() => socket.destroy())
    return socket
  }
  const streams = Array.from({ length: COUNT }, dial)
  while (counts.connections < COUNT) await nextTurn()

  counts.connections = 0
  for (const stream of streams) {
    udp.send('packet', udp.address().port, HOST)
    stream.write('data')
    dial()
  }
  // Node.js sends and connects in the next tick. Then the event loop blocks until everything has arrived.
  await new Promise((resolve) => process.nextTick(resolve))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)

  for (let turns = 1; turns <= COUNT; turns++) {
    await nextTurn()
    assert.deepEqual(counts, { packets: Math.min(32 * turns, COUNT), streams: COUNT, connections: turns })
  }
})
