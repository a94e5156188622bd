// Listens for the requests of a server, without changing how the server handles them.
//
// Node.js behaves differently once an event has any listener. For `request`, an HTTP/2 server switches to its
// compatibility API. For the other two events, Node.js no longer responds to an `Expect` header by itself, so the
// request would hang. So we listen for an event only while the application has a handler for it.
import type { EventEmitter } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'

type Listener = (request: IncomingMessage, response: ServerResponse) => void

/** The events that hand a request and its response to the application. */
const REQUEST_EVENTS = ['request', 'checkContinue', 'checkExpectation']

/** Tells our listeners from the application's handlers, even if several members have attached the same server. */
const ownListeners = new WeakSet<object>()

export class RequestListener {
  readonly #server: EventEmitter
  readonly #listener: Listener

  /** @param listener can be called twice for a request, because a `checkContinue` handler often emits `request` */
  constructor(server: EventEmitter, listener: Listener) {
    this.#server = server
    this.#listener = listener
    ownListeners.add(listener)
    server.on('removeListener', this.#listenerRemoved)
  }

  /** Listens for the events that the application handles right now, ahead of its handlers. */
  addToHandledEvents(): void {
    for (const event of REQUEST_EVENTS) {
      const isListening = this.#server.listeners(event).includes(this.#listener)
      if (!isListening && this.#hasHandler(event)) this.#server.prependListener(event, this.#listener)
    }
  }

  remove(): void {
    this.#server.off('removeListener', this.#listenerRemoved)
    for (const event of REQUEST_EVENTS) this.#server.off(event, this.#listener)
  }

  readonly #listenerRemoved = (event: string): void => {
    if (!REQUEST_EVENTS.includes(event)) return

    // We look a moment later, because the application may be replacing its handler. It may also be in the middle of
    // `removeAllListeners`, which can throw if the list changes meanwhile.
    queueMicrotask(() => {
      if (!this.#hasHandler(event)) this.#server.off(event, this.#listener)
    })
  }

  #hasHandler(event: string): boolean {
    return this.#server.listeners(event).some((listener) => !ownListeners.has(listener))
  }
}
