// The warning about a message or user event that was not sent.
import { messageOf, RemoteError, TimeoutError, TransportError } from '../../base/errors.ts'
import type { Driver } from '../../driver/driver.ts'
import type { WarningCode } from '../../driver/warnings.ts'

/** Returns `sent`. If the caller ignores it, as in `void sendToAll(…)`, an error doesn't crash the process. If nothing
 *  was sent, there is a warning. If another member fails, there is no warning, because that is a normal result. */
export function warnIfUnsent<Result>(
  driver: Pick<Driver, 'warn'>,
  code: WarningCode,
  name: string,
  sent: Promise<Result>,
): Promise<Result> {
  sent.catch((error: unknown) => {
    const isNormal = [RemoteError, TimeoutError, TransportError].some((type) => error instanceof type)
    if (!isNormal) driver.warn(code, `${JSON.stringify(name)} was not sent: ${messageOf(error)}`)
  })
  return sent
}
