// `onEvent`: the subscriptions to user events by name. A service can have one for each chat room, so an event must
// reach only those of its name, and not visit the others.
//
// The subscriptions still act like `user-event` listeners: all are called in the order in which they were added, and
// `removeAllListeners` removes them. So subscriptions that are added in a row form a group, which has one such
// listener.

import { guardListener } from '../application.ts'
import type { Context } from '../context.ts'
import type { GuardedEmitter } from '../events/emitter.ts'
import type { UserEvent } from '../events/events.ts'
import type { Publisher } from '../events/publisher.ts'

type Subscription = (event: UserEvent) => Promise<void>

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
    const subscription = guardListener(this.#context, 'onEvent listener', name, listener)
    const group = this.#groupAtEnd()
    group.add(name, subscription)

    return () => {
      group.remove(name, subscription)
      if (group.isEmpty) this.#emitter.off('user-event', group.listener)
    }
  }

  /** Returns a group whose listener is the last one for `user-event`. */
  #groupAtEnd(): Group {
    const latest = this.#latestGroup
    if (latest !== undefined && latest.listener === this.#emitter.listeners('user-event').at(-1)) return latest

    const group = new Group(this.#context.events)
    this.#emitter.on('user-event', group.listener)
    this.#latestGroup = group
    return group
  }
}

class Group {
  readonly #events: Publisher
  readonly #byName = new Map<string, Set<Subscription>>()
  /**
   * As with any emitter, an event goes to those who were subscribed when its first listener was called. So if a
   * listener changes this group, we first note who gets the current event.
   */
  #beforeChange: { readonly event: UserEvent; readonly recipients: readonly Subscription[] } | undefined

  constructor(events: Publisher) {
    this.#events = events
  }

  /** The group's `user-event` listener. Each subscription gets its own copy of the event, because it may edit that. */
  readonly listener = (event: UserEvent): void => {
    for (const subscription of this.#recipientsOf(event.name)) void subscription({ ...event })
  }

  get isEmpty(): boolean {
    return this.#byName.size === 0
  }

  add(name: string, subscription: Subscription): void {
    this.#noteRecipients()
    this.#byName.getOrInsertComputed(name, () => new Set()).add(subscription)
  }

  remove(name: string, subscription: Subscription): void {
    this.#noteRecipients()
    const subscriptions = this.#byName.get(name)
    subscriptions?.delete(subscription)
    if (subscriptions?.size === 0) this.#byName.delete(name)
  }

  #noteRecipients(): void {
    const event = this.#events.current
    this.#beforeChange =
      event?.type === 'user-event' ? { event, recipients: this.#recipientsOf(event.name) } : undefined
  }

  #recipientsOf(name: string): readonly Subscription[] {
    const noted = this.#beforeChange
    const isNoted = noted !== undefined && noted.event === this.#events.current && noted.event.name === name
    return isNoted ? noted.recipients : [...(this.#byName.get(name) ?? [])]
  }
}
