// The types that check message names, payloads and responses against the type argument of `new Membership<Messages>()`.
//
// Without a type argument, `Messages` is `any`, and nothing is checked. The types below detect that case with
// `0 extends 1 & Type`, which is true only if `Type` is `any`. `[] extends Parameters<Type>` is true if the function
// `Type` can be called without an argument.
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

/** @inline */
// biome-ignore lint/style/noRestrictedGlobals: a type reads no clock
type Unchanged = string | number | bigint | boolean | null | undefined | Date | Uint8Array

/**
 * The type in which a value arrives: an instance becomes the result of its `toJSON`, or else loses its methods. Plain
 * data keeps its type, and so do `any` and `unknown`.
 */
export type Received<Type> = unknown extends Type ? Type : Type extends Unchanged ? Type : ReceivedObject<Type>

/** @inline */
type ReceivedObject<Type> = Type extends { toJSON(): infer Json }
  ? Received<Json>
  : Type extends readonly (infer Item)[]
    ? ReceivedArray<Type, Item>
    : { [Key in keyof Type as MethodFree<Key, Type[Key]>]: Received<Type[Key]> }

/** Maps only tuples by key, because TypeScript would expand a recursive array type without end. @inline */
type ReceivedArray<Type, Item> = Item[] extends Type ? Received<Item>[] : { [At in keyof Type]: Received<Type[At]> }

/** @inline */
type MethodFree<Key, Value> = 0 extends 1 & Value ? Key : Value extends (...args: never) => unknown ? never : Key

/** The payload type of a message in `Messages`, as it arrives. */
export type PayloadOf<Type extends Signature> = 0 extends 1 & Type ? Type : Received<Parameters<Type>[0]>

/** The response type of a message in `Messages`. */
export type ResponseTo<Type extends Signature> = Awaited<ReturnType<Type>>
