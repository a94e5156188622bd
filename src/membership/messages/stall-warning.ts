// Warns when a sender's running handlers have filled its connection. We then stop reading from that sender
// (connections/incoming-limits.ts), so even its unrelated messages wait, and nothing else would say why.
import type { Driver } from '../../driver/driver.ts'
import type { IncomingConnection } from '../connections/incoming-connection.ts'
import { quotedName } from './texts.ts'

/** A bulk sender can keep its connection full for long. That's fine as long as a handler finishes this often. */
const STALLED_MS = 1000

/** Call this whenever a handler of the connection has started or finished. If it's full, that restarts the wait. */
export function warnIfItStaysFull(driver: Driver, connection: IncomingConnection): void {
  if (!connection.waitsForHandlers) return

  driver.schedule(`stalled ${connection.peer}`, STALLED_MS, () => {
    // One large message can fill a connection. But a sender that awaits each batch of an import has nothing waiting.
    if (connection.waitsForHandlers && connection.held.size > 1) driver.warn('limit-exceeded', stallText(connection))
  })
}

function stallText({ peer, held }: IncomingConnection): string {
  const bytesByName = new Map<string, number>()
  for (const { name, heldBytes } of held) bytesByName.set(name, (bytesByName.get(name) ?? 0) + heldBytes)
  const [name] = bytesByName.entries().reduce((largest, next) => (next[1] > largest[1] ? next : largest))

  const cause = `the ${held.size} that are being handled fill the memory for that sender`
  const problem = `${cause}, and none has finished for ${STALLED_MS / 1000} s`
  const advice = `Check what the handler for ${quotedName(name)} is waiting for`
  return `all further messages from ${peer} have to wait, because ${problem}. ${advice}`
}
