// What `setTags` and `forceLeave` share: each changes a member's entry, and waits until the change has been gossiped.
import { TimeoutError } from '../../base/errors.ts'
import { BROADCAST_TIMEOUT_MS } from '../../serf/broadcasts.ts'
import type { Serf } from '../../serf/serf.ts'
import type { Context } from '../context.ts'

/**
 * Runs a command that changes the local state, and resolves once the change has been gossiped.
 * @param whatChanged the start of the `TimeoutError`'s message, such as "the tags were updated locally"
 * @param command makes the change, and calls `done` when the gossip has finished
 * @throws TimeoutError, ClosedError, and whatever `command` throws
 */
export function gossipChange(
  { driver }: Context,
  whatChanged: string,
  command: (serf: Serf, done: () => void) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const message = `${whatChanged}, but the gossip didn't finish within ${BROADCAST_TIMEOUT_MS} ms, so some members may not know yet`
    const cancelTimeout = driver.after(BROADCAST_TIMEOUT_MS, () => reject(new TimeoutError(message)))
    void driver.ask<void>(command).then(resolve, reject).finally(cancelTimeout)
  })
}
