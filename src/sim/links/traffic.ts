// Counts the packets and streams of a network, and defines the observer that writes them to the transcript.
import type { LinkDrop } from './links.ts'

/** Counters since the beginning, of a whole network or of one machine. A packet is counted as sent at the sender, and
 *  as delivered at the receiver. A lost packet is counted at the machine that dropped it. */
export class Traffic {
  readonly sent: PacketCount = { packets: 0, bytes: 0 }
  readonly delivered: PacketCount = { packets: 0, bytes: 0 }
  readonly dropped: Record<PacketDrop, PacketCount> = {
    cut: { packets: 0, bytes: 0 },
    rule: { packets: 0, bytes: 0 },
    loss: { packets: 0, bytes: 0 },
    'no-host': { packets: 0, bytes: 0 },
    'host-down': { packets: 0, bytes: 0 },
    'too-big': { packets: 0, bytes: 0 },
    'no-listener': { packets: 0, bytes: 0 },
    'buffer-full': { packets: 0, bytes: 0 },
  }
  /** How often faults have taken effect, apart from dropped packets. The first four are counted at the sender, the
   *  others at the receiver. */
  readonly effects = {
    duplicated: 0,
    /** Packets that were delayed by `reorderMs`. */
    reordered: 0,
    /** Packets to a closed port, if the sender was notified by ICMP. */
    refused: 0,
    /** Pieces of TCP streams that were lost and retransmitted. */
    resent: 0,
    /** Packets and pieces of streams that waited for the end of a pause. */
    held: 0,
    /** Packets and pieces of streams that were delayed by `lag`. */
    lagged: 0,
    /** Packets and pieces of streams that a slow process has handled. */
    slowed: 0,
    /** Timers that ran late because the process was paused or slow. */
    late: 0,
    /** Timers that ran early or late because the clock drifts. */
    drifted: 0,
  }
  /** TCP connections. `bytes` are counted when they arrive. */
  readonly streams = { dialled: 0, accepted: 0, refused: 0, reset: 0, bytes: 0 }
}

/** A count of packets and of the bytes in them. */
export interface PacketCount {
  packets: number
  bytes: number
}

/** Why a packet has not arrived.
 *  - `cut`, `rule`, `loss`, `too-big`: see `LinkDrop`.
 *  - `no-host`: no machine has the address.
 *  - `host-down`: the sender or the receiver is unplugged.
 *  - `no-listener`: the port is closed.
 *  - `buffer-full`: the receiver was paused or too slow, and its socket buffer is full. */
export type PacketDrop = LinkDrop | 'no-host' | 'host-down' | 'no-listener' | 'buffer-full'

export type FaultCounters = Traffic['effects']

export function addPacket(count: PacketCount, bytes: number): void {
  count.packets++
  count.bytes += bytes
}

/** Receives everything that happens on a network. It must not change the network. */
export interface NetworkObserver {
  /** @param from name of the machine
   *  @param to name of the machine, or the address if no machine has it */
  packet(outcome: PacketOutcome, from: string, to: string, bytes: Uint8Array): void
  /** @param data what has arrived, if the outcome is `data` */
  stream(outcome: StreamOutcome, from: string, to: string, data?: Uint8Array): void
}

export type PacketOutcome = 'sent' | 'delivered' | 'duplicated' | PacketDrop

export type StreamOutcome =
  | 'dialled'
  | 'opened'
  | 'accepted'
  | 'refused'
  | 'data'
  | 'ended'
  | 'destroyed'
  | 'reset'
  | 'gave up'
