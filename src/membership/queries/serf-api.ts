// `membership.serf`: the public methods for queries, pings and coordinates, and their documentation.
import { checkName } from '../../base/check.ts'
import { OptionsError, TimeoutError } from '../../base/errors.ts'
import type { Coordinate } from '../../wire/types.ts'
import type { Context } from '../context.ts'
import { disposable } from '../events/disposable.ts'
import type { Payload } from '../payloads.ts'
import type { IncomingQuery, Queries, QueryOptions } from './queries.ts'
import type { Query } from './query.ts'

/**
 * Serf's queries, pings and network coordinates, which also work with Serf agents. You get it from `cluster.serf`.
 * Between rollcall members, `sendToAll` is faster than a query and carries more.
 * @example
 * cluster.serf.onQuery('load', (payload, { respond }) => respond(0.5))
 * const responses = await cluster.serf.query('load').collect()
 */
export class SerfApi {
  readonly #context: Context
  readonly #queries: Queries

  /** @internal */
  constructor(context: Context, queries: Queries) {
    this.#context = context
    this.#queries = queries
  }

  /**
   * Gossips a Serf query and streams back the responses, which you read with `for await` or `collect()`. It goes to
   * every member, including this one, unless you set `names` or `tagPatterns`. Each recipient can respond once, from
   * an `onQuery` listener.
   * @param payload arrives as you sent it. Serf agents can read a string, and Go programs get bytes unchanged if you
   * set `raw`. Default: `''`
   * @returns the running query. If this member is closed, the query has already ended with the outcome `closed`
   * @throws
   * - `OptionsError` if an argument is invalid, or `SizeError` if the encoded query exceeds 1,024 bytes
   * - `TransportError` if 1,024 queries are already open
   * - `ClosedError` if this member hasn't started yet
   * - the signal's reason if it's already aborted
   */
  query(name: string, payload?: Payload, options: QueryOptions = {}): Query {
    const isClosed = this.#context.status === 'closed'
    // We call `started()` only because it throws if this member hasn't started. A closed member skips that check, and
    // returns a query that has already ended.
    if (!isClosed) this.#context.started()
    return this.#queries.send(name, payload, options, isClosed)
  }

  /**
   * Subscribes to the queries with this name, including this member's own. If no listener responds, a peer that sent
   * the query waits until it times out. A name can have several listeners, and the first response counts.
   * @param name the name passed to `query`, or `'*'` for all queries
   * @param listener receives the payload as it was sent, or `''` if there was none. Call `query.respond` to respond,
   * because the return value is ignored. If the listener throws, you get an `event-invalid` warning rather than a
   * crash, because any member can send any payload
   * @returns a function that unsubscribes. It also works with `using`
   * @throws `OptionsError` if an argument is invalid
   */
  // biome-ignore lint/suspicious/noExplicitAny: only the application knows the type of its payloads
  onQuery(name: string, listener: (payload: any, query: IncomingQuery) => unknown): (() => void) & Disposable {
    return disposable(this.#queries.listen(name, listener))
  }

  /**
   * Measures the round-trip time to a peer, in milliseconds, with one UDP ping. The peer can be in any state, and the
   * result doesn't change that state.
   * @throws
   * - `OptionsError` if the name is unknown, or is this member's own
   * - `TimeoutError` if no ack arrives within `probeTimeoutMs`
   * - `ClosedError` if this member hasn't started or has closed
   */
  async ping(name: string): Promise<number> {
    const { status, driver, options } = this.#context
    // If this member hasn't started, `started()` throws a `ClosedError`. If it has closed, `driver.ask` rejects.
    if (status === 'idle') this.#context.started()

    const rttMs = await driver.ask<number | undefined>((serf, done) => {
      if (name === serf.local.name) throw new OptionsError('name', name, 'must be a peer, not the local member')
      const isMember = serf.ping(name, done)
      if (!isMember) throw new OptionsError('name', name, 'must be the name of a member')
    })

    if (rttMs !== undefined) return rttMs
    throw new TimeoutError(`${name} didn't ack a ping within ${options.settings.probeTimeoutMs} ms`)
  }

  /**
   * Estimates the round-trip time between two members, in milliseconds, from their network coordinates. No packet is
   * sent. Returns `undefined` if either coordinate is unknown.
   * @param one the name of a member
   * @param other the name of a second member. Default: this one
   * @throws `OptionsError` if a name is invalid
   */
  rtt(one: string, other?: string): number | undefined {
    checkName(one, 'one')
    if (other !== undefined) checkName(other, 'other')
    const { serf } = this.#context
    return serf?.coordinates?.rttMs(one, other ?? serf.local.name)
  }

  /**
   * Returns a member's network coordinate, which is what `rtt` bases its estimates on. It's `undefined` until that
   * peer has acked a probe from this member, and for Serf agents that don't send coordinates.
   * @param name the name of a member. Default: this one
   * @throws `OptionsError` if the name is invalid
   */
  coordinate(name?: string): Coordinate | undefined {
    if (name !== undefined) checkName(name, 'name')
    const { serf } = this.#context
    return serf?.coordinates?.of(name ?? serf.local.name)
  }
}
