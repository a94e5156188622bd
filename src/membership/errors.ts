// `MembershipError` is two things with one name. As a value, it's the base class of our errors, for `instanceof`. As a
// type, it's the union of all error classes, so that comparing `code` narrows an error to its class.
import type * as errors from '../base/errors.ts'
import { BaseError } from '../base/errors.ts'
import type { KeyringError } from './keyring/keyring.ts'

/**
 * Any of rollcall's errors. Compare `code`, because messages can change between versions. That also narrows the type:
 * if `code` is `ERR_JOIN`, for example, the error has `failures`. If there's an underlying error, it's in `cause`. Line
 * breaks and control characters in the message are escaped.
 */
export type MembershipError =
  | errors.ClosedError
  | errors.JoinError
  | KeyringError
  | errors.NameConflictError
  | errors.NoHandlerError
  | errors.OptionsError
  | errors.RemoteError
  | errors.SizeError
  | errors.StorageError
  | errors.TimeoutError
  | errors.TransportError

/** The base class of rollcall's errors, for `error instanceof MembershipError`. */
export const MembershipError = BaseError as unknown as abstract new (...args: never[]) => MembershipError
