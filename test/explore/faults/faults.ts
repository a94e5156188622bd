// The faults of a trial, as plain data that can be printed, replayed and shrunk. plans.ts generates them, and
// fault-runner.ts runs them. Members are numbers: 1 is `m-1`. Times are in milliseconds of the simulation, whose clock
// differs from those of members that drift.

import type { CutKind } from '../../../src/sim/links/links.ts'
import type { DiskFault } from '../../../src/sim/machine/disk.ts'

interface At {
  /** When the fault starts, counted from the moment when all members have joined. */
  readonly atMs: number
}

interface Lasting extends At {
  readonly forMs: number
}

interface OfMember {
  readonly member: number
}

/** Whether the disk of a member is the same after a restart, or empty. */
export type DiskState = 'kept' | 'lost'

/** A fault, or a call to a member. A fault with a duration ends after it, or at the end of all faults. */
export type Fault =
  /**
   * The process ends, and restarts after `downMs` if that is given. With `withoutSeeds`, it must find the cluster
   * again by its snapshot.
   */
  | (At &
      OfMember & {
        readonly kind: 'crash'
        readonly how: 'killed' | 'unplugged'
        readonly downMs?: number
        readonly disk?: DiskState
        readonly withoutSeeds?: boolean
      })
  /** The member leaves, and restarts after `awayMs` if that is given. */
  | (At & OfMember & { readonly kind: 'leave'; readonly awayMs?: number; readonly disk?: DiskState })
  /**
   * A firewall or a proxy in front of the member restarts. Resets all connections of the member, and refuses or closes
   * new ones. If `rejects` is `all`, the firewall also rejects all packets.
   */
  | (Lasting & OfMember & { readonly kind: 'proxy'; readonly rejects: 'refused' | 'closed' | 'all' })
  | (Lasting & OfMember & { readonly kind: 'pause' })
  | (Lasting & OfMember & { readonly kind: 'lag'; readonly ms: number })
  | (Lasting & OfMember & { readonly kind: 'slow'; readonly perPacketMs: number })
  /** Each turn of the event loop takes this long. */
  | (Lasting & OfMember & { readonly kind: 'busy'; readonly turnMs: number })
  | (Lasting & OfMember & { readonly kind: 'drift'; readonly ratio: number })
  /** Cuts the links between two members. */
  | (Lasting & {
      readonly kind: 'cut'
      readonly from: number
      readonly to: number
      readonly isOneWay: boolean
      readonly cuts: CutKind
    })
  /** Cuts the links to a member (`in`), those from it (`out`), or both. */
  | (Lasting & OfMember & { readonly kind: 'isolate'; readonly side: 'in' | 'out' | 'both'; readonly cuts: CutKind })
  | (Lasting & { readonly kind: 'partition'; readonly groups: readonly (readonly number[])[] })
  /** Affects all links, or only those to the member `towards`. */
  | (Lasting & { readonly kind: 'loss'; readonly ratio: number; readonly towards?: number })
  | (Lasting & { readonly kind: 'duplication'; readonly ratio: number })
  | (Lasting & { readonly kind: 'reordering'; readonly ratio: number; readonly ms: number })
  | (Lasting & { readonly kind: 'latency'; readonly minMs: number; readonly maxMs: number; readonly towards?: number })
  | (Lasting & { readonly kind: 'mtu'; readonly bytes: number; readonly towards?: number })
  | (Lasting & OfMember & { readonly kind: 'disk'; readonly fault: DiskFault })
  | (At & OfMember & { readonly kind: 'tags'; readonly value: string; readonly ready?: boolean })
  | (At & OfMember & { readonly kind: 'event'; readonly coalesce: boolean })
  | (At & OfMember & { readonly kind: 'query' })
  /** Calls `forceLeave` at `member` for `about`, which can still be running. */
  | (At & OfMember & { readonly kind: 'force-leave'; readonly about: number; readonly prune: boolean })

export type FaultKind = Fault['kind']

/** The kinds that are faults. The others are calls to members. */
export const BREAKING: readonly FaultKind[] = [
  'crash',
  'leave',
  'pause',
  'proxy',
  'lag',
  'slow',
  'drift',
  'cut',
  'isolate',
  'partition',
  'loss',
  'duplication',
  'reordering',
  'latency',
  'mtu',
  'disk',
  'force-leave',
]

/** Returns the members that a fault refers to. */
export function membersIn(fault: Fault): readonly number[] {
  switch (fault.kind) {
    case 'cut':
      return [fault.from, fault.to]
    case 'partition':
      return fault.groups.flat()
    case 'force-leave':
      return [fault.member, fault.about]
    case 'loss':
    case 'latency':
    case 'mtu':
      return fault.towards === undefined ? [] : [fault.towards]
    case 'duplication':
    case 'reordering':
      return []
    default:
      return [fault.member]
  }
}

/** Returns the duration of a fault, or `undefined` if it ends at once or never. */
export function lengthOf(fault: Fault): number | undefined {
  if ('forMs' in fault) return fault.forMs
  if (fault.kind === 'crash') return fault.downMs
  return fault.kind === 'leave' ? fault.awayMs : undefined
}

/** Returns the name under which a fault is counted: its kind, and the variant if that has other effects. */
export function nameOf(fault: Fault): string {
  switch (fault.kind) {
    case 'crash':
      return `crash: ${fault.how}`
    case 'cut':
      return `cut: ${fault.cuts}, ${fault.isOneWay ? 'one way' : 'both ways'}`
    case 'isolate':
      return `isolate: ${fault.cuts}, ${fault.side}`
    case 'disk':
      return `disk: ${fault.fault}`
    case 'proxy':
      return `proxy: ${fault.rejects}`
    default:
      return fault.kind
  }
}
