// What all parts of a `Membership` share. A part gets this interface, and does not import wiring.ts.
import type { Driver } from '../driver/driver.ts'
import type { Host } from '../driver/host.ts'
import type { Serf } from '../serf/serf.ts'
import type { WireSecurity } from '../wire/packet.ts'
import type { EventLogger } from './events/logger.ts'
import type { Publisher } from './events/publisher.ts'
import type { Lifecycle } from './lifecycle.ts'
import type { ResolvedOptions } from './options.ts'

export interface Context {
  readonly options: ResolvedOptions
  readonly host: Host
  readonly security: WireSecurity
  readonly driver: Driver
  readonly lifecycle: Lifecycle
  readonly log: EventLogger
  readonly events: Publisher
  /** The protocol. `undefined` before the start. */
  readonly serf: Serf | undefined
  /** Returns the protocol.
   *  @throws ClosedError before the start */
  started(): Serf
}
