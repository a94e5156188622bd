// The types of `new Membership<Messages>()`. Without a type argument, names and payloads are not checked.

/** The shape of the type argument in `new Membership<Messages>()`. It maps each message or user event name to a
 *  function from payload to response. */
export type MessageTypes<Messages> = { readonly [Name in keyof Messages]: (payload: never) => unknown }

/** A message name on an untyped `Membership`: any string. It's `never` once you pass `Messages`, so that only the typed
 *  overloads apply. */
export type AnyName<Messages> = 0 extends 1 & Messages ? string : never

/** @inline */
type Signature = (payload: never) => unknown

/** The `payload` and `options` arguments of a typed `send`, `sendToAll` or `sendEvent`. The payload is optional if the
 *  message doesn't require one. */
export type Sent<Type extends Signature, Options> =
  [] extends Parameters<Type>
    ? [payload?: Parameters<Type>[0], options?: Options]
    : [payload: Parameters<Type>[0], options?: Options]

/** The response type of a message in `Messages`. */
export type ResponseTo<Type extends Signature> = Awaited<ReturnType<Type>>
