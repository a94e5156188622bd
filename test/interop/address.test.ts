// The addresses of rollcall members beside Serf agents.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { lacksNamespaces, Network, type Place } from '../support/netns.ts'
import { interopTest } from './support/cluster.ts'

/**
 * The members are bound to `0.0.0.0`. As in Docker Swarm, each machine has a second network, which leads to the default
 * route and has the same address on all machines.
 */
interopTest(
  'D-81: members on two networks advertise the address at which they reach each other, also after it has changed',
  async (cluster) => {
    const network = await Network.make(4)
    try {
      const [first, second, third, fourth] = network.places as [Place, Place, Place, Place]
      for (const place of network.places) addGateway(place)
      const start = (name: string, place: Place, join?: readonly string[]) =>
        cluster.start('node', { name, address: '0.0.0.0:7946', prefix: place.prefix, ...(join && { join }) })
      const contacted = await start('contacted', first)
      contacted.address = `${first.host}:7946`
      const agent = await cluster.start('agent', {
        name: 'agent',
        address: `${second.host}:7946`,
        prefix: second.prefix,
        join: [contacted.address],
      })
      const joining = await start('joining', third, [agent.address])
      joining.address = `${third.host}:7946`
      const moving = await start('moving', fourth, [agent.address])
      moving.address = `${fourth.host}:7946`
      await cluster.step('at the start', () => cluster.agree())
      ip(fourth, 'address', 'delete', `${fourth.host}/24`, 'dev', 'eth0')
      ip(fourth, 'address', 'add', '10.77.0.99/24', 'dev', 'eth0')
      moving.address = '10.77.0.99:7946'
      await cluster.step('after the change', () => cluster.agree())
    } finally {
      await cluster.stop()
      await network.remove()
    }
  },
  { missing: lacksNamespaces },
)

interopTest(
  'D-14: beside agents with public addresses, members without a key suspect none and are not suspected',
  async (cluster) => {
    const network = await Network.make(8)
    try {
      const [hub, first, second, ...others] = network.places as [Place, Place, Place, ...Place[]]
      for (const place of [hub, first, second]) ip(place, 'route', 'add', '6.6.6.0/24', 'dev', 'eth0')
      const start = <P extends 'agent' | 'node'>(program: P, name: string, { prefix }: Place, host: string) =>
        cluster.startOutsider(program, { name, prefix, address: `${host}:7946` })
      const known = await start('agent', 'hub', hub, hub.host)
      // Most helpers have a public address. So if members did not ack their pings, indirect pings would often fail too.
      const agents = await Promise.all(
        others.map(async (place, at) => {
          ip(place, 'address', 'add', `6.6.6.${at + 1}/24`, 'dev', 'eth0')
          ip(place, 'address', 'delete', `${place.host}/24`, 'dev', 'eth0')
          ip(place, 'route', 'add', '10.77.0.0/24', 'dev', 'eth0')
          const agent = await start('agent', `public-${at}`, place, `6.6.6.${at + 1}`)
          await agent.join([known.address])
          return agent
        }),
      )
      const nodes = [
        await start('node', 'first', first, first.host),
        await start('node', 'second', second, second.host),
      ]
      for (const node of nodes) {
        await node.join([known.address])
        await assert.rejects(node.join(['6.6.6.1']), /allowedCidrs.*secretKey/)
      }
      // The members don't gossip to these agents, and the agents' own gossip can miss one.
      for (const agent of agents) await agent.join([known.address])
      await sleep(20_000)
      for (const node of nodes) {
        assert.deepEqual([...(await node.view()).keys()].sort(), ['first', 'hub', 'second'])
        assert.deepEqual(new Set(node.history.map(({ type }) => type)), new Set(['join']))
      }
      for (const agent of [known, ...agents]) {
        const view = await agent.view()
        assert.deepEqual([view.size, [...view.values()].every(({ state }) => state === 'alive')], [8, true])
        assert.deepEqual(
          agent.log.filter((line) => line.includes('Suspect ')),
          [],
        )
      }
    } finally {
      await cluster.stop()
      await network.remove()
    }
  },
  { missing: lacksNamespaces },
)

function addGateway(place: Place): void {
  ip(place, 'link', 'add', 'eth1', 'type', 'veth', 'peer', 'name', 'gateway')
  ip(place, 'address', 'add', '172.18.0.3/16', 'dev', 'eth1')
  for (const device of ['eth1', 'gateway']) ip(place, 'link', 'set', device, 'up')
  ip(place, 'route', 'add', 'default', 'via', '172.18.0.1')
}

function ip({ prefix }: Place, ...words: readonly string[]): void {
  const [file = '', ...args] = [...prefix, 'ip', ...words]
  execFileSync(file, args, { stdio: ['ignore', 'ignore', 'inherit'] })
}
