// For `expectedErrors`: a test declares the errors that it means by their message.
import { messageOf } from '../../../src/base/errors.ts'

export function withMessage(pattern: RegExp): (error: unknown) => boolean {
  return (error) => pattern.test(messageOf(error))
}
