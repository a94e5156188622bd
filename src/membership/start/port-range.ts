// The option `bind` with a range of ports, for several processes on one machine.
import { TransportError } from '../../base/errors.ts'
import { Address } from '../../wire/address.ts'
import type { ResolvedOptions } from '../options.ts'
import type { StartSetup } from './start.ts'

/** Binds the first port that is free for TCP and UDP. */
export async function bindFirstFree({ options: { bind, lastPort }, driver, lifecycle }: StartSetup): Promise<Address> {
  for (let { port } = bind; ; port++) {
    try {
      return await driver.open(new Address(bind.ip, port))
    } catch (error) {
      if (port === lastPort || !(error instanceof TransportError)) throw error
      lifecycle.throwIfClosing()
    }
  }
}

/** Returns the options of the member that has `port`. With a range of ports, all processes on a machine have the same
 *  options. So the name and the path of the snapshot get the port as their ending. */
export function withPort(options: ResolvedOptions, port: number): ResolvedOptions {
  const { name, snapshotPath } = options
  if (!hasRange(options)) return options
  return { ...options, name: name && `${name}-${port}`, snapshotPath: snapshotPath && `${snapshotPath}.${port}` }
}

export function hasRange({ bind, lastPort }: Pick<ResolvedOptions, 'bind' | 'lastPort'>): boolean {
  return bind.port !== lastPort
}
