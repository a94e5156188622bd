// Network coordinates of Go and rollcall members behind relays that delay packets by 10 or 40 ms.
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { connect, createServer } from 'node:net'
import { interopTest } from './support/cluster.ts'
import { freshHost, type Program } from './support/members.ts'

const DELAYS_MS = [10, 40] as const

/**
 * Starts a relay that forwards packets after a delay and connections at once. A member that advertises the relay's
 * address receives each packet that much later, so a round trip takes the sum of both members' delays.
 */
async function startRelay(delayMs: number, to: string): Promise<{ readonly address: string; close(): void }> {
  const host = freshHost()
  const udp = createSocket('udp4')
  udp.on('message', (packet) => setTimeout(() => udp.send(packet, 7946, to), delayMs))
  udp.on('error', () => {})
  const tcp = createServer((inbound) => {
    const outbound = connect({ host: to, port: 7946 })
    inbound.on('error', () => outbound.destroy())
    outbound.on('error', () => inbound.destroy())
    inbound.pipe(outbound).pipe(inbound)
  })
  await Promise.all([
    new Promise<void>((resolve) => udp.bind(7946, host, resolve)),
    new Promise<void>((resolve) => tcp.listen(7946, host, resolve)),
  ])
  return {
    address: `${host}:7946`,
    close: () => {
      udp.unref()
      tcp.close()
    },
  }
}

interopTest(
  '`serf rtt` and rollcall estimate the same round-trip times to rollcall members as to Go members',
  async (cluster) => {
    const relays: { close(): void }[] = []
    const start = async <P extends Program>(program: P, delayMs: number) => {
      const host = freshHost()
      const relay = await startRelay(delayMs, host)
      relays.push(relay)
      const options = { name: `${program}-${delayMs}`, address: `${host}:7946`, advertise: relay.address }
      return cluster.start(program, options)
    }
    try {
      const agent = await start('agent', 10)
      const nodes = [await start('node', 10), await start('node', 40)] as const
      const serfs = [await start('serf', 10), await start('serf', 40)] as const
      for (const member of [...nodes, ...serfs]) await member.join([agent.address])
      await cluster.agree()
      const isClose = (estimateMs: number | undefined = Number.NaN, trueMs: number): boolean =>
        estimateMs > 0.7 * trueMs && estimateMs < 1.5 * trueMs + 5
      await cluster.until(
        'all estimates are close to the delays',
        async () => {
          for (const [index, delayMs] of DELAYS_MS.entries()) {
            const [node, serf] = [nodes[index], serfs[index]]
            assert.ok(node !== undefined && serf !== undefined)
            for (const [what, estimateMs, trueMs] of [
              ['agent to Go', await agent.rtt('agent-10', serf.name), 10 + delayMs],
              ['agent to rollcall', await agent.rtt('agent-10', node.name), 10 + delayMs],
              ['agent, between rollcall and Go', await agent.rtt(node.name, 'serf-40'), 40 + delayMs],
              ['rollcall to Go', await node.rtt('serf-40'), 40 + delayMs],
              ['rollcall, between two Go members', await node.rtt('serf-10', 'serf-40'), 50],
              ['ping from rollcall to Go', await node.ping(serfs[1]), 40 + delayMs],
              ['ping from Go to rollcall', await serf.ping(nodes[1]), 40 + delayMs],
            ] as const) {
              if (!isClose(estimateMs, trueMs)) return `${what}: ${estimateMs} ms, the relays add ${trueMs} ms`
            }
          }
          return undefined
        },
        300_000,
      )
    } finally {
      await cluster.stop()
      for (const relay of relays) relay.close()
    }
  },
  { withinMs: 400_000 },
)
