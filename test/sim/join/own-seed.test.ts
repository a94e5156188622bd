// A seed that leads back to the member itself through NAT, like the host's address for a container. The member can't
// tell that from the address, and must not take its own response for that of a peer.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { Membership, serfOf } from '../../../src/membership/membership.ts'
import type { MembershipOptions } from '../../../src/membership/options.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { Address, parseIp } from '../../../src/wire/address.ts'
import { withProcessId } from '../../../src/wire/messages/tags.ts'
import { Attacker, ackPings, addressOf } from '../../support/sim/attacker.ts'
import { itForEachSeed } from '../../support/sim/seeds.ts'

const OWN_SEED = '10.9.9.9'
const SEEDS = [OWN_SEED, '10.0.0.1']

type CreateMember = (options?: MembershipOptions) => Membership

/** Starts two members. `run` gets a function that creates a further one, on the machine that `OWN_SEED` leads to. */
function scenario(test: string, run: (cluster: Cluster, create: CreateMember) => Promise<void>): void {
  itForEachSeed(test, { file: import.meta.url, seeds: 2, checked: 0 }, async (cluster) => {
    await cluster.start(2)
    const { simulation } = cluster
    const machine = simulation.machine('container', '10.0.9.9')
    const machineAt = simulation.network.machineAt.bind(simulation.network)
    simulation.network.machineAt = (address) => (address.host === OWN_SEED ? machine : machineAt(address))

    await run(cluster, (options) => {
      const member = new Membership({ name: 'web', bind: '0.0.0.0', host: simulation.host(machine), ...options })
      member.on('warning', () => {})
      return member
    })
  })
}

describe('a seed that leads back to the member', () => {
  scenario("doesn't hide that its name is taken", async (cluster, create) => {
    await assert.rejects(cluster.finish(create({ name: 'm-2' }).join(SEEDS)), /already used/)
  })

  scenario("doesn't make it ready at an unreachable address, even beside a Serf agent", async (cluster, create) => {
    const agent = await Attacker.start(cluster, { onMessage: ackPings })
    agent.send([agent.alive('agent')], addressOf(cluster, 'm-1'))
    await cluster.until(() => cluster.allSee('agent', 'alive'))

    const member = create({ advertise: '172.17.0.2', seedIntervalMs: 500 })
    await assert.rejects(cluster.finish(member.join(SEEDS, { required: true })), /hasn't accepted/)
    await cluster.run(5000)
    assert.equal(member.isReady, false)
  })

  scenario("doesn't let it keep its keys while it's cut off", async (cluster, create) => {
    const member = create({ seedIntervalMs: 200 })
    await cluster.finish(member.join(SEEDS))

    cluster.simulation.network.links.addRule(({ from, to }) => (from === to ? 'pass' : 'drop'))
    await cluster.run(3500)
    assert.deepEqual(member.owners('job'), [])
  })

  scenario("doesn't keep it from rejoining through a peer's ping after a restart", async (cluster, create) => {
    const earlier = create()
    await cluster.finish(earlier.join(SEEDS))
    await cluster.finish(earlier.destroy())
    await cluster.run(2000)

    const member = create()
    await cluster.finish(member.join([OWN_SEED]))
    await cluster.until(() => member.members().length === 3, { withinMs: 5000 })
  })

  scenario("doesn't keep it alone if a balancer takes turns between it and a peer", async (cluster, create) => {
    const { network } = cluster.simulation
    const machineAt = network.machineAt.bind(network)
    const own = machineAt(new Address(parseIp(OWN_SEED)!, 7946))!
    // The connection that's being opened has been counted already.
    const isPeersTurn = (): boolean => own.traffic.streams.dialled % 2 === 1
    network.machineAt = (address) =>
      machineAt(address.host === OWN_SEED && isPeersTurn() ? addressOf(cluster, 'm-1') : address)

    const member = create()
    await cluster.finish(member.join([OWN_SEED]))
    await cluster.until(() => member.members().length === 3, { withinMs: 5000 })
  })

  scenario(
    "doesn't hang its join if a balancer keeps sending it back after the first connection",
    async (cluster, create) => {
      const { network } = cluster.simulation
      const machineAt = network.machineAt.bind(network)
      const { streams } = machineAt(new Address(parseIp(OWN_SEED)!, 7946))!.traffic
      network.machineAt = (address) =>
        machineAt(address.host === OWN_SEED && streams.dialled === 1 ? addressOf(cluster, 'm-1') : address)

      const { failed } = await cluster.finish(create().join([OWN_SEED]), { withinMs: 1000 })
      assert.equal(failed[0]?.reason, 'no-members')
    },
  )

  scenario("isn't confused with a Serf agent that happens to list the member first", async (cluster) => {
    const member = cluster.member('m-1')
    const { address, meta, processId, vsn, incarnation } = serfOf(member)!.swim.self
    const agent = await Attacker.start(cluster, { onMessage: ackPings })
    const first = agent.record('m-1', { addr: address.ip, meta: withProcessId(meta, processId), vsn, incarnation })

    agent.pushPull([first, agent.record('agent')], address)
    await cluster.until(() => member.member('agent')?.state === 'alive', { withinMs: 1000 })
  })
})
