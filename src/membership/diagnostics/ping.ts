// `membership.ping`.
import { OptionsError, TimeoutError } from '../../base/errors.ts'
import type { Context } from '../context.ts'

export async function ping(context: Context, name: string): Promise<number> {
  if (context.lifecycle.status === 'idle') context.started()
  const rttMs = await context.driver.ask<number | undefined>((serf, done) => {
    if (name === serf.local.name) throw new OptionsError('name', name, 'must be a peer, not the local member')
    if (!serf.ping(name, done)) throw new OptionsError('name', name, 'must be the name of a member')
  })
  if (rttMs !== undefined) return rttMs
  throw new TimeoutError(`${name} didn't ack a ping within ${context.options.settings.probeTimeoutMs} ms`)
}
