// The `Query` that `serf.query` returns. It stores the responses and acks as they arrive, so that the application can
// read them at any time. queries.ts sends the query, and the protocol then calls `acked`, `responded` and `finish`.
import { copyOf } from '../../base/bytes.ts'
import { decodePayload, type ReceivedPayload } from '../payloads.ts'

/** One member's response to a query. */
export interface QueryResponse extends ReceivedPayload {
  /** The name of the member that responded. */
  readonly from: string
}

/**
 * Why a query ended:
 * - `complete`: every matching member has responded, left or died.
 * - `timeout`: `timeoutMs` elapsed.
 * - `cancelled`: you called `cancel()` or aborted the signal.
 * - `closed`: this member closed.
 * @inline
 */
type QueryOutcome = 'complete' | 'timeout' | 'cancelled' | 'closed'

/** Holds the abort signal's reason, which is thrown when the application reads the responses of an aborted query. */
interface Failure {
  readonly error: unknown
}

/**
 * A stream of a query's responses or acks. Read it with `for await` or `collect()`, at any time and as often as you
 * like: every read starts from the first item, and gets the same objects.
 */
export class Responses<Item> implements AsyncIterable<Item> {
  readonly #items: Item[] = []
  /** The `resolve` function of each `collect()` or `for await` that's waiting for another item or for the end. */
  #waitingReaders: (() => void)[] = []
  #isEnded = false
  #failure: Failure | undefined

  /**
   * Adds a response or an ack, unless the stream has ended.
   * @internal
   */
  push(item: Item): void {
    if (this.#isEnded) return
    this.#items.push(item)
    this.#wakeReaders()
  }

  /**
   * Ends the stream. Only the first call counts.
   * @internal
   * @param failure if set, `collect()` throws its error, and `for await` throws it after the last item
   */
  end(failure?: Failure): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#failure = failure
    this.#wakeReaders()
  }

  /**
   * Waits for the query to end, and resolves to everything that arrived.
   * @throws the signal's reason if the query's signal is aborted
   */
  async collect(): Promise<readonly Item[]> {
    while (!this.#isEnded) await this.#nextChange()
    if (this.#failure !== undefined) throw this.#failure.error
    return [...this.#items]
  }

  /** Yields each item as it arrives, until the query ends. */
  async *[Symbol.asyncIterator](): AsyncIterator<Item> {
    for (let at = 0; ; at++) {
      while (at >= this.#items.length && !this.#isEnded) await this.#nextChange()
      if (at >= this.#items.length) break
      yield this.#items[at] as Item
    }
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** Resolves when another item arrives or the stream ends. */
  #nextChange(): Promise<void> {
    return new Promise((resolve) => {
      this.#waitingReaders.push(resolve)
    })
  }

  #wakeReaders(): void {
    const readers = this.#waitingReaders
    this.#waitingReaders = []
    for (const wake of readers) wake()
  }
}

/**
 * A query you've sent with `query`. Stream its responses with `for await`, or wait for all of them with `collect()`.
 * @example
 * for await (const { from, payload } of cluster.serf.query('load')) {
 *   console.log(from, payload)
 * }
 */
export class Query implements AsyncIterable<QueryResponse> {
  /** The name passed to `query`. */
  readonly name: string
  /** The names of the members that acknowledged the query. Empty unless you set `ack: true`. */
  readonly acks: Responses<string>
  /** Resolves to the outcome when the query ends. Never rejects. */
  readonly ended: Promise<QueryOutcome>
  readonly #responses: Responses<QueryResponse>
  readonly #onEnd: (outcome: QueryOutcome) => void
  readonly #ending = Promise.withResolvers<QueryOutcome>()
  #outcome: QueryOutcome | undefined

  /**
   * @internal
   * @param onEnd called when the query ends. Must not throw
   */
  constructor(name: string, onEnd: (outcome: QueryOutcome) => void) {
    this.name = name
    this.#onEnd = onEnd
    this.acks = new Responses()
    this.#responses = new Responses()
    this.ended = this.#ending.promise
  }

  /** Why the query ended, or `undefined` while it's still open. */
  get outcome(): QueryOutcome | undefined {
    return this.#outcome
  }

  /**
   * Waits for the query to end, and resolves to all of its responses.
   * @throws the signal's reason if the query's signal is aborted
   */
  collect(): Promise<readonly QueryResponse[]> {
    return this.#responses.collect()
  }

  /** Yields each response as it arrives, until the query ends. */
  [Symbol.asyncIterator](): AsyncIterator<QueryResponse> {
    return this.#responses[Symbol.asyncIterator]()
  }

  /** Ends the query early. You can still read the responses that have arrived. Safe to call more than once. */
  cancel(): void {
    this.finish('cancelled')
  }

  /**
   * Cancels the query because its signal was aborted. Reading the responses or acks then throws `error`.
   * @internal
   */
  abort(error: unknown): void {
    this.finish('cancelled', { error })
  }

  /** @internal */
  acked(from: string): void {
    this.acks.push(from)
  }

  /** @internal */
  responded(from: string, payload: Uint8Array): void {
    this.#responses.push({ from, ...decodePayload(copyOf(payload)) })
  }

  /**
   * Ends the query. Only the first call counts.
   * @internal
   * @param failure if set, `collect()` throws its error, and `for await` throws it after the last item
   */
  finish(outcome: QueryOutcome, failure?: Failure): void {
    if (this.#outcome !== undefined) return
    this.#outcome = outcome
    this.#responses.end(failure)
    this.acks.end(failure)
    this.#ending.resolve(outcome)
    this.#onEnd(outcome)
  }
}
