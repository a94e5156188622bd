// `membership.forceLeave`: lets an operator mark a peer as left. The protocol is in serf/join-leave/.
import { checkBoolean, checkName, optional, readOptions } from '../../base/check.ts'
import { OptionsError } from '../../base/errors.ts'
import type { Context } from '../context.ts'
import { gossipChange } from './gossip-change.ts'

/** Marks a peer as left, and resolves once that has been gossiped. See `Membership.forceLeave`. */
export async function forceLeave(context: Context, name: string, options: { readonly prune?: boolean }): Promise<void> {
  const { prune } = readOptions(options, { prune: optional(checkBoolean, false) })
  checkName(name, 'name')
  if (name === context.started().local.name) {
    throw new OptionsError('name', name, 'is the local member. Use leave() instead')
  }

  await gossipChange(context, `${name} was marked as left`, (serf, done) => serf.forceLeave(name, prune, done))
}
