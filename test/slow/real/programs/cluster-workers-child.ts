// Started by cluster-workers.test.ts as a separate process. Two workers of one cluster start one after the other, and
// the primary prints both results. The first argument selects what they start. Without exclusive binding, Node.js would
// give both the same socket.
import cluster, { type Worker } from 'node:cluster'
import { once } from 'node:events'
import { messageOf } from '../../../../src/base/errors.ts'
import { Membership } from '../../../../src/membership/membership.ts'
import { listenTcp } from '../../../../src/node/transport/tcp.ts'
import { bindUdp } from '../../../../src/node/transport/udp.ts'
import { at, freeAddress } from '../../../support/loopback.ts'

type Closable = { close(): Promise<unknown> }

/** Each returns what it has opened, and its result. */
const MODES: Readonly<Record<string, (port: number) => Promise<readonly [Closable, string]>>> = {
  udp: async (port) => [await bindUdp(at('127.0.0.1', port)), 'bound'],
  tcp: async (port) => [await listenTcp(at('127.0.0.1', port)), 'bound'],
  member: async (port) => {
    const membership = new Membership({ bind: `127.0.0.1:${port}-${port + 15}` })
    await membership.join(['127.0.0.1'])
    const names = membership.members({ state: 'all' }).map(({ name }) => name)
    return [{ close: () => membership.destroy() }, names.join()]
  },
}

if (cluster.isPrimary) {
  // The port is selected beforehand, because workers would share a socket only if both request the same port.
  const PORT = (await freeAddress()).split(':')[1]
  const workers: Worker[] = []
  for (let count = 0; count < 2; count++) {
    const worker = cluster.fork({ PORT })
    workers.push(worker)
    const [result] = await once(worker, 'message')
    console.log(result)
  }
  for (const worker of workers) worker.disconnect()
} else {
  const start = MODES[process.argv[2] ?? ''] as (typeof MODES)[string]
  const [opened, result] = await start(Number(process.env.PORT)).catch(
    (error) => [undefined, messageOf(error)] as const,
  )
  process.once('disconnect', () => void opened?.close())
  process.send?.(result)
}
