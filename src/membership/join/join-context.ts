// The one object that the parts of this folder share. joining.ts creates it when this member starts.
import type { Context } from '../context.ts'
import type { StartedMember } from '../start/start.ts'

/**
 * What joining needs from the `Membership`, plus the values that are known only once this member has started:
 * - `serf`: the protocol
 * - `bound`: the address that this member listens on
 * - `defaultPorts`: the ports to try if a seed has no port
 * - `knownPeers`: the names of the members in the snapshot, by address
 */
export type JoinContext = Pick<Context, 'options' | 'host' | 'driver' | 'random' | 'log' | 'isRunning'> & StartedMember

/**
 * Copies fields of `context` and `member` into one object. The copies can't become stale, because these fields never
 * change. The member's status does change, but `isRunning` is a function that reads it on each call.
 */
export function createJoinContext(context: Context, member: StartedMember): JoinContext {
  const { options, host, driver, random, log, isRunning } = context
  const { serf, bound, defaultPorts, knownPeers } = member
  return { options, host, driver, random, log, isRunning, serf, bound, defaultPorts, knownPeers }
}
