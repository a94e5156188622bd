// Sends queries and calls the listeners for incoming ones: `serf.query` and `serf.onQuery`. The `Query` that the
// sender reads its responses from is in query.ts, and the protocol is in serf/query/.
import { onAbort } from '../../base/abort.ts'
import { copyOf } from '../../base/bytes.ts'
import { checkBoolean, checkText, isPlainObject, optional, readOptions, wholeNumber } from '../../base/check.ts'
import { ClosedError, messageOf, OptionsError, TimeoutError, TransportError } from '../../base/errors.ts'
import type { Driver } from '../../driver/driver.ts'
import type { ReceivedQuery } from '../../serf/notices.ts'
import { MAX_FILTERS } from '../../serf/query/filters.ts'
import { InternalQuery, isInternal } from '../../serf/query/receive.ts'
import type { QueryRequest } from '../../serf/query/send.ts'
import { MAX_QUERY_BYTES } from '../../serf/query/send.ts'
import { parsePattern } from '../../serf/query/tag-patterns.ts'
import type { QueryFilter } from '../../wire/messages/query-filter.ts'
import { type ApplicationHost, guardListener } from '../application.ts'
import { abortSignal, checkNoReadyTag } from '../options.ts'
import { decodePayload, encodePayload, type Payload, type ReceivedPayload } from '../payloads.ts'
import { Query } from './query.ts'

/** The options for `cluster.serf.query`. */
export interface QueryOptions {
  /** Limits the query to members with these names, of which there must be at least one. Default: all members. */
  readonly names?: readonly string[] | undefined
  /**
   * Limits the query to members whose tags match these regular expressions, keyed by tag name. A pattern can match
   * anywhere in the value, so use `^` and `$` for an exact match. A missing tag counts as an empty string. Default:
   * all members.
   */
  readonly tagPatterns?: Readonly<Record<string, string>> | undefined
  /**
   * Asks each recipient to acknowledge the query as soon as it arrives. Read the acks from `Query.acks`. Default:
   * false.
   */
  readonly ack?: boolean | undefined
  /**
   * How many other members relay a copy of each response, in case of packet loss. Accepts 0 to 255, but no more than
   * 16 are used, and none if you ask for more than there are peers. Default: 0.
   */
  readonly relayFactor?: number | undefined
  /**
   * How long to accept responses, in milliseconds, from 1 to one day. The default depends on the profile and the
   * cluster size: with `lan`, it's 3,200 for up to 9 members and 6,400 for up to 99.
   */
  readonly timeoutMs?: number | undefined
  /**
   * Sends bytes unchanged, for a Go program that expects a format such as protobuf. The payload must be bytes or a
   * string, and rollcall members read it from `bytes`. Default: false.
   */
  readonly raw?: boolean | undefined
  /** Cancels the query when aborted. Reading the responses then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** A query that has reached this member, as a listener of `cluster.serf.onQuery` gets it. */
export interface IncomingQuery extends ReceivedPayload {
  /** The name passed to `query`. */
  readonly name: string
  /** The sender's name, or its address if the name is unknown. */
  readonly from: string
  /** A logical timestamp for ordering queries. It's higher than that of any query the sender had already seen. */
  readonly lamportTime: number
  /** How many milliseconds were left to respond when the query arrived. */
  readonly remainingMs: number
  /**
   * Sends this member's response. You can respond only once.
   * @param payload arrives as you sent it. Default: `''`
   * @param options.raw sends bytes unchanged, as with `query`. Default: false
   * @returns false if the deadline has passed, you've already responded, or this member is closed
   * @throws `OptionsError` if an argument is invalid, or `SizeError` if the encoded response exceeds 1,024 bytes.
   * Nothing is sent
   */
  respond(payload?: Payload, options?: { readonly raw?: boolean | undefined }): boolean
}

/** The longest `timeoutMs` of a query: one day. */
const MAX_TIMEOUT_MS = 86_400_000

/** A listener that was added with `onQuery`. */
interface Listener {
  /** The name of the queries to listen for, or `'*'` for all. */
  readonly name: string
  call(query: IncomingQuery): unknown
}

type QueryContext = { readonly driver: Pick<Driver, 'command' | 'warn'>; readonly host: ApplicationHost }

/** Sends this member's queries, and delivers incoming queries to their listeners. */
export class Queries {
  readonly #context: QueryContext
  /** The queries that this member has sent, and that haven't ended yet. */
  readonly #open = new Set<Query>()
  readonly #listeners = new Set<Listener>()

  constructor(context: QueryContext) {
    this.#context = context
  }

  /**
   * Sends a query.
   * @param isClosed true if the `Membership` is closed. Nothing is sent then, and the returned query has already ended
   * @throws OptionsError, SizeError, TransportError or the signal's reason. Nothing is sent then.
   */
  send(name: string, payload: Payload | undefined, options: QueryOptions, isClosed = false): Query {
    const request = { ...requestOf(name, payload, options), hasListener: this.#listenersOf(name).length > 0 }
    const { signal } = options
    signal?.throwIfAborted()

    // The protocol identifies a query by its Lamport time, which we only learn once the query is sent.
    let lamportTime = 0
    let removeAbortListener: (() => void) | undefined
    const query = new Query(name, (outcome) => {
      this.#open.delete(query)
      removeAbortListener?.()
      // The protocol doesn't know that the application has cancelled the query, so tell it to ignore further responses.
      if (outcome === 'cancelled') this.#cancel(lamportTime)
    })

    if (isClosed) {
      query.finish('closed')
      return query
    }

    // Before `driver.command` returns, it calls the application's listeners. If a listener closes the `Membership`,
    // only the queries that are already in `#open` are ended. So we add this query to `#open` inside the callback,
    // which runs before the listeners.
    this.#context.driver.command((serf) => {
      lamportTime = serf.query(request, query)
      if (query.outcome === undefined) this.#open.add(query)
    })

    // Check the signal again, because one of the application's listeners may have aborted it during `command`.
    if (signal?.aborted) {
      query.abort(signal.reason)
    } else if (signal && query.outcome === undefined) {
      removeAbortListener = onAbort(signal, () => query.abort(signal.reason))
    }
    return query
  }

  /** Ends all open queries with the outcome `closed`. Call this when the `Membership` closes. */
  close(): void {
    for (const query of [...this.#open]) query.finish('closed')
  }

  /** Adds a listener for incoming queries with this name, and returns a function that removes it. */
  listen(name: string, listener: (payload: never, query: IncomingQuery) => unknown): () => void {
    const added = { name, call: guardListener(this.#context, 'onQuery listener', name, listener) }
    this.#listeners.add(added)
    return () => void this.#listeners.delete(added)
  }

  /** Calls the listeners for a query that this member has received. */
  receive(query: ReceivedQuery): void {
    const { name, payload, lamportTime } = query
    const { from, remainingMs } = this.#context.driver.command((serf) => ({
      from: query.source || (serf.nameAt(query.address) ?? query.address.key),
      remainingMs: Math.max(0, query.deadline - serf.now),
    }))

    const incoming: IncomingQuery = {
      name,
      ...decodePayload(copyOf(payload)),
      from,
      lamportTime,
      remainingMs,
      respond: (response, options = {}) => this.#respond(query, response, options),
    }

    // A listener may edit the query, so each one gets its own copy.
    for (const { call } of this.#listenersOf(name)) void call({ ...incoming })
  }

  #cancel(lamportTime: number): void {
    try {
      this.#context.driver.command((serf) => serf.cancelQuery(lamportTime))
    } catch (error) {
      // The driver closes before the `whileOwner` tasks are aborted, and a task's signal can cancel a query.
      if (!(error instanceof ClosedError)) throw error
    }
  }

  /** Sends this member's response to a query. See `IncomingQuery.respond`. */
  #respond(query: ReceivedQuery, response: Payload | undefined, options: object): boolean {
    const { raw } = readOptions(options, { raw: optional(checkBoolean) })
    const bytes = encodePayload({ what: 'the response', maxBytes: MAX_QUERY_BYTES }, response, raw)

    try {
      this.#context.driver.command((serf) => serf.respond(query, bytes))
      return true
    } catch (error) {
      // A listener can't know whether it's too late to respond, so `respond` returns false instead of throwing. The
      // deadline may have passed (`TimeoutError`), or this member may have already responded (`TransportError`) or
      // closed (`ClosedError`).
      const isTooLate = error instanceof TimeoutError || error instanceof TransportError || error instanceof ClosedError
      if (isTooLate) return false
      throw error
    }
  }

  #listenersOf(queryName: string): Listener[] {
    return [...this.#listeners].filter(({ name }) => name === queryName || name === '*')
  }
}

/**
 * Validates the arguments of `serf.query`, and converts them to the request that the protocol sends.
 * @throws OptionsError
 */
function requestOf(name: string, payload: Payload | undefined, options: QueryOptions): QueryRequest {
  checkText(name, 'name')
  if (name === '') throw new OptionsError('name', name, 'must not be empty')

  const { names, tagPatterns, ack, relayFactor, timeoutMs, raw } = readOptions(options, {
    names: optional(nameFilters, []),
    tagPatterns: optional(tagFilters, []),
    ack: optional(checkBoolean, false),
    relayFactor: optional(wholeNumber(0, 255), 0),
    timeoutMs: optional(wholeNumber(1, MAX_TIMEOUT_MS)),
    raw: optional(checkBoolean),
    signal: optional(abortSignal),
  })
  // The caller may reuse a raw payload's buffer before this member's own listeners get the query.
  const bytes = copyOf(encodePayload({ what: 'the query', maxBytes: MAX_QUERY_BYTES }, payload, raw))
  checkReservedName(name, bytes, ack)

  // `readOptions` has converted both options to lists of filters.
  const filters = [...names, ...tagPatterns]
  if (filters.length > MAX_FILTERS) {
    const limit = `must have at most ${MAX_FILTERS} filters, including names`
    throw new OptionsError('tagPatterns', options.tagPatterns, limit)
  }

  return { name, payload: bytes, filters, wantsAcks: ack, relayFactor, timeoutMs, endsEarly: true }
}

/**
 * Serf reserves the names that start with `_serf_` for its internal queries. The application may only send the ping.
 * @throws OptionsError for any other internal query, and for a ping that has a payload or doesn't ask for acks
 */
function checkReservedName(name: string, payload: Uint8Array, ack: boolean): void {
  const isPing = name === InternalQuery.ping
  const isEmptyPing = isPing && payload.length === 0
  if (isInternal(name) && !isEmptyPing) {
    const limit = `must not start with _serf_, except for ${InternalQuery.ping} without a payload`
    throw new OptionsError('name', name, limit)
  }

  if (isPing && !ack) {
    const limit = `must be true for ${InternalQuery.ping}, because members ack it but don't respond`
    throw new OptionsError('ack', ack, limit)
  }
}

/** Validates the `names` option, and converts it to a single filter that lists all the names. */
function nameFilters(names: unknown): QueryFilter[] {
  // We reject an empty list of names, because Serf would take it to mean all members.
  if (!Array.isArray(names) || names.length === 0) {
    throw new OptionsError('names', names, 'must be a non-empty array of names')
  }
  names.forEach((name: unknown, at) => {
    checkText(name, `names[${at}]`)
  })
  return [{ type: 'nodes', nodes: [...names] as string[] }]
}

/** Validates the `tagPatterns` option, and converts it to one filter per tag. */
function tagFilters(patterns: unknown): QueryFilter[] {
  if (!isPlainObject(patterns)) throw new OptionsError('tagPatterns', patterns, 'must be an object of patterns')
  checkNoReadyTag(patterns, 'have the onQuery listener check isReady')

  return Object.entries(patterns).map(([tag, pattern]: [string, unknown]) => {
    const option = `tagPatterns.${tag}`
    checkText(tag, 'tagPatterns')
    checkText(pattern, option)
    try {
      parsePattern(pattern)
    } catch (error) {
      throw new OptionsError(option, pattern, `must be a simple regular expression: ${messageOf(error)}`)
    }

    // Members trim their `role`, so a pattern with whitespace around it would match nobody.
    return { type: 'tag', tag, pattern: tag === 'role' ? pattern.trim() : pattern }
  })
}
