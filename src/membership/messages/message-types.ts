// The types of `new Membership<Messages>()`. Without a type argument, names and payloads are not checked.

/** The messages and user events of a service. For each name, the type has a function that takes the payload and returns
 *  the response. */
export type MessageTypes<Messages> = { readonly [Name in keyof Messages]: (payload: never) => unknown }

/** `string` if there is no type argument, so that any name is allowed. Otherwise `never`. */
export type AnyName<Messages> = 0 extends 1 & Messages ? string : never

type Signature = (payload: never) => unknown

/** The arguments `payload` and `options` of methods such as `send`. If the message has no payload, both can be
 *  omitted. */
export type Sent<Type extends Signature, Options> =
  [] extends Parameters<Type>
    ? [payload?: Parameters<Type>[0], options?: Options]
    : [payload: Parameters<Type>[0], options?: Options]

export type ResponseTo<Type extends Signature> = Awaited<ReturnType<Type>>
