// The types that check message names, payloads and responses against the type argument of `new Membership<Messages>()`.
//
// Without a type argument, `Messages` is `any`, and nothing is checked. The types below detect that case with
// `0 extends 1 & Type`, which is true only if `Type` is `any`. `[] extends Parameters<Type>` is true if the function
// `Type` can be called without an argument.
//
// These types don't follow `toJSON`. A mapped type could, but TypeScript can't resolve one for a generic payload, or
// for a recursive tuple.
import type { Payload } from '../payloads.ts'

/**
 * The shape of the type argument in `new Membership<Messages>()`. It maps each message or user event name to a
 * function from payload to response.
 */
export type MessageTypes<Messages> = { readonly [Name in keyof Messages]: (payload: never) => unknown }

/** @inline */
type Signature = (payload: never) => unknown

/**
 * The `payload` and `options` arguments of `send`, `sendToAll` or `sendEvent`. The payload is optional if the message
 * doesn't require one.
 */
export type Sent<Type extends Signature, Options> = 0 extends 1 & Type
  ? [payload?: Payload, options?: Options]
  : [] extends Parameters<Type>
    ? [payload?: Parameters<Type>[0], options?: Options]
    : [payload: Parameters<Type>[0], options?: Options]

/** The payload type of a message in `Messages`. */
export type PayloadOf<Type extends Signature> = 0 extends 1 & Type ? Type : Parameters<Type>[0]

/** The response type of a message in `Messages`. */
export type ResponseTo<Type extends Signature> = Awaited<ReturnType<Type>>
