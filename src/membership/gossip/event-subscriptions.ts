// `onEvent`: the subscriptions to user events by name. A service can have one for each chat room, so an event must
// reach only those of its name, and not visit the others.
//
// The subscriptions still act like `user-event` listeners: all are called in the order in which they were added, and
// `removeAllListeners` removes them. So subscriptions that are added in a row form a group, which has one such listener.
import type { Context } from '../context.ts'
import type { GuardedEmitter } from '../events/emitter.ts'
import type { MembershipEvent, UserEvent } from '../events/events.ts'
import { guardListener } from './user-events.ts'

interface Subscription {
  readonly call: (event: UserEvent) => Promise<void>
  /** The event whose listener has added this subscription, if any. As with any emitter, it doesn't get that event. */
  readonly addedDuring: MembershipEvent | undefined
}

interface Group {
  readonly byName: Map<string, Set<Subscription>>
  /** The group's `user-event` listener. */
  readonly listener: (event: UserEvent) => void
}

export class EventSubscriptions {
  readonly #context: Context
  readonly #emitter: GuardedEmitter
  #latestGroup: Group | undefined

  constructor(context: Context, emitter: GuardedEmitter) {
    this.#context = context
    this.#emitter = emitter
  }

  /** Subscribes to the user events with this name, and returns a function that unsubscribes. */
  add(name: string, listener: (payload: never, event: UserEvent) => unknown): () => void {
    const call = guardListener(this.#context, 'onEvent listener', name, listener)
    const subscription = { call, addedDuring: this.#context.events.current }

    const group = this.#groupAtEnd()
    const subscriptions = group.byName.getOrInsertComputed(name, () => new Set())
    subscriptions.add(subscription)

    return () => {
      if (!subscriptions.delete(subscription)) return
      if (subscriptions.size === 0) group.byName.delete(name)
      if (group.byName.size === 0) this.#emitter.off('user-event', group.listener)
    }
  }

  /** Returns a group whose listener is the last one for `user-event`. */
  #groupAtEnd(): Group {
    const latest = this.#latestGroup
    if (latest !== undefined && latest.listener === this.#emitter.listeners('user-event').at(-1)) return latest

    const byName: Group['byName'] = new Map()
    const listener = (event: UserEvent): void => this.#deliver(event, byName.get(event.name))
    this.#emitter.on('user-event', listener)
    this.#latestGroup = { byName, listener }
    return this.#latestGroup
  }

  #deliver(event: UserEvent, subscriptions: Iterable<Subscription> = []): void {
    const { current } = this.#context.events

    // A listener may subscribe, unsubscribe and edit its event, so we copy both the list and the event.
    for (const { call, addedDuring } of [...subscriptions]) {
      const isTooNew = addedDuring !== undefined && addedDuring === current
      if (!isTooNew) void call({ ...event })
    }
  }
}
