// Which IP version members advertise, on three machines with real sockets and a real resolver. The order of the first
// connections is up to chance, so each setup is deployed several times.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { temporaryFolder } from '../../../support/folders.ts'
import { Deploy, type DeploySetup, PORTS_PER_DEPLOY } from '../../../support/machines/deploy.ts'
import { type Machine, type MachineSetup, type Machines, startMachines } from '../../../support/machines/machines.ts'
import { lacksNamespaces } from '../../../support/netns.ts'
import { until } from '../../../support/until.ts'

const DEPLOYS = 4
const skip = process.env.CI === 'true' ? undefined : await lacksNamespaces()

const dualStack = (number: number): MachineSetup => ({ ipv4: `10.9.0.${number}`, ipv6: `fd09::${number}` })
const DROP_IPV4 = 'iptables -w -A INPUT -i eth0 -j DROP'

const BOTH: DeploySetup = { seeds: (port) => [`both.test:${port}`] }
const ONLY_IPV6: DeploySetup = { seeds: (port) => [`ipv6.test:${port}`] }
const addressesOfFirst = (port: number): string[] => [`10.9.0.1:${port}`, `[fd09::1]:${port}`]
const bindIpv4 = (port: number) => ({ bind: `0.0.0.0:${port}` })

network('where both versions work', dualStack, (machines) => {
  advertises(machines, /^10\.9\./, {
    'a name with A and AAAA records': BOTH,
    'two members on each machine': { ...BOTH, membersEach: 2 },
    "both of the first member's addresses, and none for itself": {
      seeds: (port, machine) => (machine.ipv4 === '10.9.0.1' ? [] : addressesOfFirst(port)),
    },
    'bind 0.0.0.0': { ...BOTH, options: bindIpv4 },
    'bind 0.0.0.0 on one machine': {
      ...BOTH,
      options: (port, { ipv4 }) => (ipv4 === '10.9.0.3' ? bindIpv4(port) : {}),
    },
    'bind 0.0.0.0, and the IPv6 address of a member with IPv4 as their seed': {
      seeds: (port) => [`[fd09::1]:${port}`],
      options: (port, { ipv4 }) => (ipv4 === '10.9.0.1' ? { advertise: ipv4 } : bindIpv4(port)),
    },
  })

  advertises(machines, /^fd09::/, {
    'a name with only AAAA records': ONLY_IPV6,
    'such a name, and a loopback seed': {
      seeds: (port) => [`ipv6.test:${port}`, `127.0.0.1:${port + PORTS_PER_DEPLOY / 2}`],
      membersEach: 2,
    },
    'an IPv6 address in bind': { ...BOTH, options: (port, { ipv6 }) => ({ bind: `[${ipv6}]:${port}` }) },
  })

  for (const how of ['destroy', 'leave'] as const) {
    it(`members keep IPv4 in a rolling restart with ${how}()`, async () => {
      await using deploy = await Deploy.start(machines(), BOTH, 'in turn')
      for (const member of deploy.members) {
        await deploy.untilWhole()
        await member.stop(how)
        await member.start()
      }
      for (const { host } of await deploy.untilWhole()) assert.match(host, /^10\.9\./)
    })
  }

  it('members with a snapshot from IPv4 take IPv6 if a seed with only IPv6 responds first', async (t) => {
    const folder = temporaryFolder('snapshots')
    t.after(folder.remove)

    const hostAfterChange = async (): Promise<string> => {
      let name = 'ipv4.test'
      const setup: DeploySetup = {
        seeds: (port) => [`${name}:${port}`],
        options: (port, machine) => ({ snapshotPath: join(folder.path, `${machine.name}-${port}`) }),
      }
      await using deploy = await Deploy.start(machines().slice(0, 2), setup, 'in turn')
      await deploy.untilWhole()
      await Promise.all(deploy.members.map((member) => member.stop('destroy')))

      name = 'ipv6.test'
      for (const member of deploy.members) await member.start()
      const [, second] = await deploy.untilWhole()
      return second!.host
    }

    // The seed nearly always wins, because a peer from the snapshot takes one more round trip. If the snapshot counted
    // as seeds, no deploy would get IPv6.
    const hosts = await Promise.all(Array.from({ length: 3 * DEPLOYS }, hostAfterChange))
    assert.ok(hosts.includes('fd09::2'), hosts.join())
  })

  const withoutVersion: Record<string, DeploySetup> = {
    'bind 0.0.0.0 and only AAAA records': { ...ONLY_IPV6, options: bindIpv4 },
    'bind 0.0.0.0 with a port range, and only AAAA records': {
      seeds: () => ['ipv6.test'],
      options: (port) => {
        const firstPort = port - (port % PORTS_PER_DEPLOY)
        return { bind: `0.0.0.0:${firstPort}-${firstPort + 1}` }
      },
      membersEach: 2,
    },
    'an IPv6 address in bind and only A records': {
      seeds: (port) => [`ipv4.test:${port}`],
      options: (port, { ipv6 }) => ({ bind: `[${ipv6}]:${port}` }),
    },
  }
  for (const [title, setup] of Object.entries(withoutVersion)) {
    it(`members with ${title} stay unready, and name bind`, async () => {
      await using deploy = await Deploy.start(machines(), setup, 'at once')
      await sleep(20_000) // a search normally ends after 15 seconds

      for (const { isReady, warnings } of await deploy.reports()) {
        assert.equal(isReady, false)
        assert.match(warnings.join(), /no seed has the IP version of 'bind'/)
      }
    })
  }

  it('a single instance with bind 0.0.0.0 gets ready, although its name has only an AAAA record', async () => {
    const setup: DeploySetup = { seeds: (port) => [`machine-1.ipv6.test:${port}`], options: bindIpv4 }
    await using deploy = await Deploy.start(machines().slice(0, 1), setup, 'at once')
    await deploy.untilWhole()
  })
})

network(
  'where the seeds are on a second network',
  (number) => ({
    ...dualStack(number),
    commands: [
      'ip link add lan type veth peer name router',
      'ip link set lan up',
      'ip link set router up',
      `ip address add 192.168.${number}.2/24 dev lan`,
      `ip route add default via 192.168.${number}.1`,
    ],
  }),
  (machines) => {
    advertises(machines, /^10\.9\./, {
      'a name with A and AAAA records': BOTH,
      'two members on each machine, and the option advertise': {
        seeds: (port, { ipv4 = '' }) => [`both.test:${port}`, `192.168.${ipv4.at(-1)}.2:${port}`],
        options: (_, { ipv4 }) => ({ advertise: ipv4 }),
        membersEach: 2,
      },
    })
  },
)

network(
  'where a firewall drops IPv4',
  (number) => ({ ...dualStack(number), commands: [DROP_IPV4] }),
  (machines) => {
    advertises(machines, /^fd09::/, {
      'a name with A and AAAA records': BOTH,
      'only IPv6 seeds, and two members on each machine': { ...ONLY_IPV6, membersEach: 2 },
    })

    warnsToListOnlyIpv6(machines, 'neighbors have met over IPv4', {
      seeds: (port, { ipv4 }) => [ipv4 === '10.9.0.1' ? `${ipv4}:${port}` : `both.test:${port}`],
      membersEach: 2,
    })
  },
)

network(
  'where IPv4 only works outwards on the third machine',
  (number) => ({
    ...dualStack(number),
    commands: number === 3 ? [`${DROP_IPV4} -m conntrack --ctstate NEW`] : [],
  }),
  (machines) => {
    advertises(machines, /^fd09::/, { 'only IPv6 seeds': ONLY_IPV6 })
    warnsToListOnlyIpv6(machines, 'the seeds have both versions', BOTH)
  },
)

network(
  'where the third machine has no IPv4',
  (number) => (number === 3 ? { ipv6: 'fd09::3' } : dualStack(number)),
  (machines) => {
    advertises(machines, /^fd09::/, { 'only IPv6 seeds': ONLY_IPV6 })
    warnsToListOnlyIpv6(machines, 'the seeds have both versions', {
      seeds: (port, { ipv4 }) => (ipv4 === undefined ? [`both.test:${port}`] : addressesOfFirst(port)),
    })
  },
)

network('where a member hangs', dualStack, (machines) => {
  it("a join through a seed with IPv6 doesn't wait for that member's TCP timeout", async () => {
    const setup: DeploySetup = {
      seeds: (port, { ipv4 }) =>
        ipv4 === '10.9.0.3' ? [`[fd09::1]:${port}`, `10.9.0.2:${port}`] : [`10.9.0.1:${port}`],
      options: (_, { ipv4, ipv6 }) => (ipv4 === '10.9.0.1' ? { advertise: `[${ipv6}]` } : {}),
    }
    await using deploy = await Deploy.start(machines(), setup, 'in turn')
    await deploy.untilWhole()
    const newcomer = deploy.members[2]!
    await newcomer.stop('leave')

    using _frozen = machines()[1]!.freeze()
    await newcomer.start()
    await until('it has joined', async () => (await newcomer.report()).isReady, { limitMs: 5000 })
  })
})

/** Defines a suite whose tests share three machines. */
function network(
  title: string,
  setUp: (number: number) => MachineSetup,
  define: (machines: () => readonly Machine[]) => void,
): void {
  describe(title, { skip, concurrency: true, timeout: 120_000 }, () => {
    let machines: Machines
    before(async () => {
      machines = await startMachines([1, 2, 3].map(setUp))
    })
    after(() => machines[Symbol.asyncDispose]())
    define(() => machines.all)
  })
}

function advertises(machines: () => readonly Machine[], expected: RegExp, setups: Record<string, DeploySetup>): void {
  const check = async (setup: DeploySetup, order: 'in turn' | 'at once'): Promise<void> => {
    await using deploy = await Deploy.start(machines(), setup, order)
    await deploy.untilWhole()
    await sleep(3000) // for a late warning or change of address

    for (const { host, warnings, deaths } of await deploy.reports()) {
      assert.match(host, expected)
      assert.deepEqual(deaths, [])

      // Members may say that a seed isn't running yet, or doesn't respond over the other version.
      const unexpected = warnings.filter((warning) => !/^(join-failed|local-pause):/.test(warning))
      assert.deepEqual(unexpected, [])
    }
  }

  for (const [title, setup] of Object.entries(setups)) {
    for (const order of ['in turn', 'at once'] as const) {
      it(`members that start ${order} with ${title} have the addresses ${expected}`, async () => {
        await Promise.all(Array.from({ length: DEPLOYS }, () => check(setup, order)))
      })
    }
  }
}

function warnsToListOnlyIpv6(machines: () => readonly Machine[], title: string, setup: DeploySetup): void {
  const check = async (): Promise<void> => {
    await using deploy = await Deploy.start(machines(), setup, 'in turn')
    const warnings = async (): Promise<string> => (await deploy.reports()).flatMap(({ warnings }) => warnings).join()
    await until('a member has warned', async () => /list only IPv6 seeds/.test(await warnings()), { limitMs: 15_000 })
  }

  it(`a warning says to list only IPv6 seeds if ${title}`, async () => {
    await Promise.all(Array.from({ length: DEPLOYS }, check))
  })
}
