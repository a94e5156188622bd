// What an eavesdropper sees of a simulated cluster: its packets, and both directions of each TCP connection.
import type { Stream } from '../../../src/driver/host.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { StreamRole } from '../../../src/wire/stream.ts'

export interface Recording {
  readonly packets: Uint8Array[]
  /** What each side of each connection has written. */
  readonly sides: { readonly role: StreamRole; readonly writes: Uint8Array[] }[]
}

/** Records all packets from now on, and the TCP connections of the members that start from now on. */
export function record({ simulation: { network } }: Cluster): Recording {
  const recording: Recording = { packets: [], sides: [] }
  const tap = (stream: Stream, role: StreamRole): Stream => {
    const writes: Uint8Array[] = []
    recording.sides.push({ role, writes })
    const write = stream.write.bind(stream)
    stream.write = (bytes) => {
      writes.push(bytes.slice())
      write(bytes)
    }
    return stream
  }
  const send = network.send.bind(network)
  network.send = (socket, packet, ...rest) => {
    recording.packets.push(packet.slice())
    send(socket, packet, ...rest)
  }
  const bind = network.bind.bind(network)
  network.bind = (machine, loop, address, handlers) => {
    const transport = bind(machine, loop, address, {
      ...handlers,
      stream: (one) => handlers.stream(tap(one, 'listener')),
    })
    const dial = transport.dial.bind(transport)
    transport.dial = (...all) => tap(dial(...all), 'dialler')
    return transport
  }
  return recording
}
