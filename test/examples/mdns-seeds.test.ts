// examples/mdns-seeds.ts, as docs/deployment/finding-seeds.md uses it, with a real Serf agent. Needs root.
import assert from 'node:assert/strict'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, describe, it } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { lacksNamespaces } from '../support/netns.ts'
import { assertNeverAlone, Lan, type LanProcess, SECRET_KEY, saveProgram, untilOneCluster } from './lan.ts'
import { examplesPlace } from './support.ts'

const LIMIT = { timeout: 300_000 }

/** Runs the program that's given as the argument in three workers. */
const FORK_THREE = `const cluster = require('node:cluster')
  cluster.setupPrimary({ exec: process.argv[1], execArgv: [] })
  for (let count = 0; count < 3; count++) cluster.fork()`

/**
 * Sends a single query, and prints each member's port, the repeated question and the TTLs. The arguments are the
 * program and this machine's address.
 */
const QUERY_ONCE = `const [, program, host] = process.argv
  const client = require('node:module').createRequire(program)('multicast-dns')({ port: 0, interface: host })
  client.on('response', ({ answers, questions }) =>
    console.log('response from', answers[1].data.port, 'to', questions[0]?.name, answers.map(({ ttl }) => ttl).join()))
  client.query([{ name: '_serf_web._tcp.local', type: 'PTR' }], { address: '224.0.0.251', port: 5353 })`

let program = ''
let attack = ''

async function startAgent(lan: Lan, machine: number): Promise<LanProcess> {
  const flags = [`-node=agent-${machine}`, `-bind=${lan.machine(machine).host}`, `-encrypt=${SECRET_KEY}`]
  // The agent gives up a search unless it can send over both IPv4 and IPv6.
  await lan.shell(machine, `ip route add default dev eth0; ip address add fe80::${machine}/64 dev eth0 nodad`)
  const agent = lan.start(machine, ['serf', 'agent', '-discover=web', ...flags])
  await agent.prints(/Serf agent running/)
  return agent
}

describe('mdnsSeeds', { skip: await lacksNamespaces(), concurrency: 2 }, () => {
  before(async () => {
    const folder = await examplesPlace()
    program = saveProgram(folder, 'mDNS on a LAN', 'mdns-seeds')
    attack = join(folder, 'mdns-attack.mjs')
    copyFileSync(new URL('mdns-attack.mjs', import.meta.url), attack)
  })

  it('three members that start at once form one cluster, and again on new addresses', LIMIT, async (t) => {
    const lan = await Lan.create(t, 5)
    const first = [2, 3, 1].map((machine) => lan.startMember(machine, program))
    await untilOneCluster(first)
    await Promise.all(first.map((member) => member.kill()))

    // Two of these share a machine, and so port 5353.
    const second = [5, 4, 5].map((machine) => lan.startMember(machine, program, { bind: '[::]:7946-7949' }))
    await untilOneCluster(second)
    await Promise.all(second.map((member) => member.leave()))
  })

  it('each worker of node:cluster responds to a query', LIMIT, async (t) => {
    const lan = await Lan.create(t, 2)
    const OPTIONS = JSON.stringify({ secretKey: SECRET_KEY, bind: '[::]:7946-7949' })
    const workers = lan.start(1, [process.execPath, '--eval', FORK_THREE, program], { OPTIONS })
    await workers.prints(/("isReady":true,"size":3.*){3}/s)

    const client = lan.start(2, [process.execPath, '--eval', QUERY_ONCE, program, lan.machine(2).host])
    for (const port of [7946, 7947, 7948])
      await client.prints(new RegExp(`response from ${port} to _serf_web._tcp.local 10,10,10,10`))
  })

  it('a member finds a Serf agent', LIMIT, async (t) => {
    const lan = await Lan.create(t, 2)
    await startAgent(lan, 1)
    await wait(3000) // the agent's own search is over then, for a minute

    const member = lan.startMember(2, program)
    await untilOneCluster([member], 2)
    assertNeverAlone(member)
    assert.match(member.output, /joined through 10\.77\.0\.1:7946/)
  })

  it('a Serf agent finds a member, at the address in `bind`', LIMIT, async (t) => {
    const lan = await Lan.create(t, 2)
    await lan.shell(1, 'ip address add 10.77.0.101/24 dev eth0')
    // With this interval, the member doesn't search again.
    const member = lan.startMember(1, program, { bind: '10.77.0.101:7946', seedIntervalMs: 600_000 })
    await untilOneCluster([member])

    const agent = await startAgent(lan, 2)
    await agent.prints(/agent: joining: .*10\.77\.0\.101:7946/)
    await untilOneCluster([member], 2)
  })

  it('if multicast is blocked, each member runs alone until it gets through', LIMIT, async (t) => {
    const lan = await Lan.create(t, 2)
    await lan.network.drop({ at: lan.network.places, protocol: 'udp' })
    const members = [1, 2].map((machine) => lan.startMember(machine, program))
    await untilOneCluster(members, 1)

    await lan.network.heal()
    await untilOneCluster(members)
  })

  it('a member waits and says why while another program has port 5353 to itself', LIMIT, async (t) => {
    const lan = await Lan.create(t, 1)
    const hold = "require('dgram').createSocket('udp4').bind(5353, () => console.log('bound'))"
    const holder = lan.start(1, [process.execPath, '--eval', hold])
    await holder.prints(/bound/)

    const member = lan.startMember(1, program)
    await member.prints(/join-failed.*EADDRINUSE/)
    await holder.kill()
    await untilOneCluster([member])
    await member.leave()
  })

  it('malformed and forged packets crash no member', LIMIT, async (t) => {
    const lan = await Lan.create(t, 3)
    // No socket can send from port 0, so the firewall rewrites the port of every other packet to the responders.
    await lan.shell(3, `nft "add table ip forge; add chain ip forge out { type filter hook output priority 0; }"`)
    await lan.shell(3, 'nft "add rule ip forge out udp dport 5353 numgen inc mod 2 == 0 udp sport set 0"')
    const attacker = lan.start(3, [process.execPath, attack, lan.machine(3).host])
    await attacker.prints(/listening/)

    // While a member is alone, it reports each seed that fails.
    const first = lan.startMember(1, program)
    await first.prints(/join-failed/)
    const second = lan.startMember(2, program)
    await attacker.prints(/attacked 10\.77\.0\.2/)
    await attacker.kill()

    await untilOneCluster([first, second])
    assert.doesNotMatch(first.output, /10\.0\.0\.1:/, 'an address outside the LAN is no seed')
    assert.doesNotMatch(first.output, /:7777/, "an oversized packet isn't decoded, because that can take very long")
    await Promise.all([first.leave(), second.leave()])
  })
})
