// Sends user events, and prepares received ones for their listeners. event-subscriptions.ts has `onEvent`, and the
// protocol is in serf/user-events/.
import { checkBoolean, checkText, optional, readOptions } from '../../base/check.ts'
import { ClosedError } from '../../base/errors.ts'
import type { EventNotice } from '../../serf/notices.ts'
import type { Serf } from '../../serf/serf.ts'
import { MAX_SENT_BYTES } from '../../serf/user-events/events.ts'
import type { Context } from '../context.ts'
import type { UserEvent } from '../events/events.ts'
import { warnIfUnsent } from '../events/failed-send-warning.ts'
import { decodePayload, encodePayload, type Payload } from '../payloads.ts'

/** The options for `sendEvent`. */
export interface SendEventOptions {
  /**
   * Lets Serf agents report only the newest of several events with this name. rollcall members emit them all
   * regardless. Default: false.
   */
  readonly coalesce?: boolean | undefined
  /**
   * Sends bytes unchanged, for a Go program that expects a format such as protobuf. The payload must be bytes or a
   * string, and rollcall members read it from `bytes`. Default: false.
   */
  readonly raw?: boolean | undefined
}

/**
 * Gossips a user event. The caller may ignore the promise: `warnIfUnsent` handles a rejection, so that it can't crash
 * the process.
 */
export function sendEvent(
  context: Context,
  name: string,
  payload: Payload | undefined,
  options: SendEventOptions,
): Promise<boolean> {
  return warnIfUnsent(context.driver, 'events-unsent', name, trySend(context, name, payload, options))
}

/** Resolves to false if the event is dropped, because the `Membership` is closed or too many events are queued. */
async function trySend(
  context: Context,
  name: string,
  payload: Payload | undefined,
  options: SendEventOptions,
): Promise<boolean> {
  const send = eventCommand(name, payload, options)
  if (context.status === 'closed') {
    context.log.dropped(name)
    return false
  }

  context.started() // Throws if the `Membership` hasn't started yet.
  return context.driver.ask(send).catch((error: unknown) => {
    // `send` queues the event first, and then waits for the rate limit. A `ClosedError` means that the `Membership`
    // closed during that wait, so the event still counts as accepted. If the event never left the queue,
    // `warnOfUnsentEvents` emits a warning.
    if (error instanceof ClosedError) return true
    throw error
  })
}

/**
 * Validates the arguments of `sendEvent`, and returns a command for `driver.ask`. The command sends the event, and
 * calls `done(true)` once the rate limit allows another event. If the queue is full, the command drops the event and
 * calls `done(false)`.
 * @throws OptionsError
 */
export function eventCommand(
  name: string,
  payload: Payload | undefined,
  options: SendEventOptions,
): (serf: Serf, done: (isAccepted: boolean) => void) => void {
  checkText(name, 'name')
  const flag = optional(checkBoolean, false)
  const { coalesce, raw } = readOptions(options, { coalesce: flag, raw: flag })
  const bytes = encodePayload({ what: 'the user event', maxBytes: MAX_SENT_BYTES }, payload, raw)
  return (serf, done) => serf.sendEvent(name, bytes, coalesce, done)
}

/** Converts a received user event to the object that listeners get. */
export function userEventOf({ name, payload, lamportTime, coalesce }: EventNotice): UserEvent {
  return { type: 'user-event', name, ...decodePayload(payload), lamportTime, coalesce }
}

/** Warns if user events were still queued when the `Membership` closed. Call this after the close. */
export function warnOfUnsentEvents(context: Context): void {
  const unsent = context.serf?.waitingEvents ?? 0
  if (unsent === 0) return

  const problem = `${unsent} user event(s) weren't sent, because this Membership closed first`
  const message = `${problem}. Await sendEvent() before you close it`
  context.events.emit({ type: 'warning', code: 'events-unsent', message, suppressed: 0 })
}
