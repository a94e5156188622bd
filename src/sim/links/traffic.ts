// The counters for a network's packets, streams and faults, and the interface through which the transcript observes the
// network.
import type { LinkDrop } from './links.ts'

/**
 * Traffic counters since the simulation began, for the whole network or one machine. A packet counts as sent at its
 * sender, as delivered at its recipient, and as dropped at the machine that dropped it.
 */
export class Traffic {
  /** UDP packets sent. */
  readonly sent: PacketCount = { packets: 0, bytes: 0 }
  /** UDP packets delivered. */
  readonly delivered: PacketCount = { packets: 0, bytes: 0 }
  /** UDP packets dropped, by reason. */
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
  /**
   * How often faults had an effect other than dropping a packet. The first four are counted at the sender, and the
   * rest at the recipient.
   */
  readonly effects = {
    /** Packets that were duplicated. */
    duplicated: 0,
    /** Packets that were delayed by `reorderMs`. */
    reordered: 0,
    /** Packets to a closed port that were reported back to the sender by ICMP. */
    refused: 0,
    /** TCP chunks that were lost and retransmitted. */
    resent: 0,
    /** Packets and TCP chunks that waited for a paused process. */
    held: 0,
    /** Packets and TCP chunks that were delayed by `lag`. */
    lagged: 0,
    /** Packets and TCP chunks that were handled by a `slow` process. */
    slowed: 0,
    /** Timers that ran late because the process was paused or slow. */
    late: 0,
    /** Timers that ran early or late because of clock drift. */
    drifted: 0,
  }
  /** TCP connections by outcome, and the `bytes` that arrived over them. */
  readonly streams = { dialled: 0, accepted: 0, refused: 0, reset: 0, bytes: 0 }
}

/** A number of packets and their total size. */
export interface PacketCount {
  /** The number of packets. */
  packets: number
  /** Their total size in bytes. */
  bytes: number
}

/**
 * Why a packet was dropped:
 * - `cut`: the link was cut.
 * - `rule`: a `Rule` returned `drop`.
 * - `loss`: random loss, from `lossRatio`.
 * - `too-big`: it exceeded the link's `maxPacketBytes`.
 * - `no-host`: no machine has that address.
 * - `host-down`: the sender or the recipient was unplugged.
 * - `no-listener`: the port was closed.
 * - `buffer-full`: the recipient was paused or too slow, and its socket buffer overflowed.
 */
export type PacketDrop = LinkDrop | 'no-host' | 'host-down' | 'no-listener' | 'buffer-full'

/** How often each fault had an effect other than dropping a packet. */
export type FaultCounters = Traffic['effects']

export function addPacket(count: PacketCount, bytes: number): void {
  count.packets++
  count.bytes += bytes
}

/** Receives everything that happens on a network. It must not change the network. */
export interface NetworkObserver {
  /**
   * @param from name of the machine
   * @param to name of the machine, or the address if no machine has it
   */
  packet(outcome: PacketOutcome, from: string, to: string, bytes: Uint8Array): void
  /** @param data what has arrived, if the outcome is `data` */
  stream(outcome: StreamOutcome, from: string, to: string, data?: Uint8Array): void
}

type PacketOutcome = 'sent' | 'delivered' | 'duplicated' | PacketDrop

export type StreamOutcome =
  'dialled' | 'opened' | 'accepted' | 'refused' | 'data' | 'ended' | 'destroyed' | 'reset' | 'gave up'
