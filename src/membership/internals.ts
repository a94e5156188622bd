// What `rollcall/one-per-key` needs of a `Membership`, in addition to its public methods.
import type { Driver } from '../driver/driver.ts'
import type { Clock } from '../driver/host.ts'
import type { Member } from '../serf/members.ts'
import type { WireSecurity } from '../wire/packet.ts'
import type { OwnerFilter } from './ownership/key-owner.ts'

export const INTERNALS: unique symbol = Symbol.for('rollcall.internals')

export interface Internals {
  readonly clock: Clock
  readonly driver: Pick<Driver, 'schedule' | 'warn'>
  readonly security: WireSecurity
  /** Whether only processes on this machine can reach this member. */
  readonly isLoopback: boolean
  /** As `Membership.owners`, without a warning if the owners are unknown. Returns all possible owners. */
  possibleOwners(filter: OwnerFilter): readonly Member[]
  /** As `Membership.setTags`. Also has an effect while this member is leaving. */
  changeTags(changes: Readonly<Record<string, string>>): Promise<void>
  /** `leave()` calls these functions before the others learn that this member leaves. It waits for them for 5
   *  seconds. */
  readonly beforeLeave: (() => Promise<unknown>)[]
  /** Called with the socket of each inbound connection that begins with a TLS handshake. */
  acceptTls: ((socket: unknown) => void) | undefined
}
