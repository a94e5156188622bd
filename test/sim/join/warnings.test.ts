// What a member tells its operator about a join: the log line, the `join-failed` warnings, and their advice.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { type Pod, scenario, type World } from '../../support/sim/world.ts'

const OWN = '10.0.9.1'
const SEED = '10.0.0.1'
const SILENT = '10.0.8.8'
const PROXY = '10.0.7.7'

scenario(
  'join logs its outcome, unless no seed has answered a member that is in a cluster with peers',
  async (world) => {
    const lines: string[] = []
    const logger = { debug() {}, info: (line: string) => void lines.push(line), warn() {}, error() {} }
    const logOfJoin = async (pod: Pod, seeds: string[]): Promise<string> => {
      lines.length = 0
      await world.finish(pod.join(seeds))
      return lines.filter((line) => line.includes('is listening')).join()
    }
    assert.match(await logOfJoin(world.add(SEED, { logger }), []), /as a single-member cluster/)

    // The name that doesn't resolve keeps these two from starting a cluster.
    const pod = world.add(OWN, { logger })
    await world.finish(pod.start())
    await world.finish(world.add('10.0.9.2').join([OWN, 'nowhere']))
    assert.match(await logOfJoin(pod, ['nowhere']), /still trying to join/)

    assert.match(await logOfJoin(pod, [SEED]), /joined through 10\.0\.0\.1:7946/)
    assert.equal(await logOfJoin(pod, ['nowhere']), '')
  },
)

describe("the warning that every seed looks like the member's own address", () => {
  async function warns(world: World, pod: Pod): Promise<boolean> {
    await world.run(11_000)
    return pod.warnings.join().includes("every seed looks like this member's own address")
  }

  scenario("comes after 10 s if the only seed is the member's own address", async (world) => {
    const pod = world.add(OWN)
    await world.finish(pod.join([OWN]))
    assert.equal(await warns(world, pod), true)
  })

  scenario("mentions `advertise`, which may be another member's address", async (world) => {
    await world.deploy('web', [SEED])
    const pod = world.add(OWN, { advertise: SEED })
    await world.finish(pod.join([SEED, OWN]))
    assert.equal(await warns(world, pod), true)
    assert.match(pod.warnings.join(), /If a seed is really a peer, fix 'advertise'/)
  })

  for (const [what, seeds, options] of [
    ['without seeds', [], {}],
    ['for a host name', ['web'], {}],
    ['with a port range', [OWN], { bind: `${OWN}:7946-7949` }],
  ] as const)
    scenario(`doesn't come ${what}, and neither does another`, async (world) => {
      world.dns('web', [OWN])
      const pod = world.add(OWN, options)
      await world.finish(pod.join(seeds))
      await world.run(11_000)
      assert.deepEqual(pod.warnings, [])
    })

  scenario("doesn't come if a later join has brought a seed that's down", async (world) => {
    world.machineAt(SEED)
    // With frequent rounds, the warning about the failed seed would use up the rate limit.
    const pod = world.add(OWN, { seedIntervalMs: 600_000 })
    await world.finish(pod.join([OWN]))
    await world.finish(pod.join([SEED]))
    assert.equal(await warns(world, pod), false)
  })

  scenario("doesn't come if the seed has answered, and left since", async (world) => {
    const [seed] = (await world.deploy('web', [SEED])) as [Pod]
    const pod = world.add(OWN)
    await world.finish(pod.join([SEED]))
    await world.finish(seed.leave())
    assert.equal(await warns(world, pod), false)
  })
})

scenario('a cluster of one warns if DNS fails, without saying that it starts no cluster', async (world) => {
  const [pod] = (await world.deploy('web', [OWN])) as [Pod]
  world.dns('web', [])
  await world.run(4000)
  assert.deepEqual(pod.warnings, ["could not join: web: can't resolve web"])
})

scenario(
  "a member doesn't blame a failed seed while it waits for the name of the seed that answered",
  async (world) => {
    await world.deploy('web', [SEED], { name: 'web' })
    const pod = world.add(OWN, { name: 'web' })
    void pod.join([SEED, `${SEED}:1`])
    await world.run(4000)
    assert.deepEqual(pod.warnings, [])
  },
)

for (const [who, hasPeer] of [
  ['is alone', false],
  ['knows only its own machine', true],
] as const)
  describe(`a member that ${who}, and is pinging a failed seed to explain the failure,`, () => {
    async function untilPinging(world: World): Promise<Pod> {
      const [pod] = (await world.deploy('web', [OWN])) as [Pod]
      if (hasPeer) await world.finish(world.add(OWN, { bind: `${OWN}:7947` }).join([pod.local.address]))
      await world.run(15_000) // Other machines get this long to come up.

      await world.proxyAt(PROXY)
      world.dns('web', [OWN, PROXY])
      await world.until(() => pod.sentTo.has(`${PROXY}:7946`))
      return pod
    }

    scenario('warns when the pings have timed out', async (world) => {
      const pod = await untilPinging(world)
      await world.run(2000)
      assert.match(pod.warnings.join(), /could not join.*a proxy has nothing running behind it/)
    })

    const changes: Record<string, (world: World, pod: Pod) => unknown> = {
      'it gets new seeds': (world, pod) => world.finish(pod.join([])),
      'it begins to leave': (world, pod) => world.beginSlowLeave(pod),
      'another machine joins': (world) => world.finish(world.add(SEED).join([OWN])),
    }
    for (const [what, change] of Object.entries(changes))
      scenario(`doesn't warn if ${what}`, async (world) => {
        const pod = await untilPinging(world)
        await change(world, pod)
        await world.run(2000)
        assert.deepEqual(pod.warnings, [])
      })
  })

describe('a member that starts a cluster with another new member', () => {
  async function warningsAtStart(world: World): Promise<string> {
    await world.finish(world.add('10.0.9.2').start())
    const pod = world.add(OWN)
    await world.finish(pod.join(['10.0.9.2', SEED]))
    assert.equal(pod.isReady, true)
    return pod.warnings.join()
  }

  scenario('warns if a seed is hung', async (world) => {
    for (const { loop } of await world.deploy('web', [SEED])) loop.pause()
    assert.match(await warningsAtStart(world), /formed a new cluster.*10\.0\.0\.1:7946/)
  })

  scenario("doesn't warn if a seed's port is closed", async (world) => {
    world.machineAt(SEED)
    assert.equal(await warningsAtStart(world), '')
  })
})

describe('the advice in a JoinError', () => {
  const assertAdvice = (world: World, pod: Pod, seed: string, advice: RegExp): Promise<void> =>
    assert.rejects(world.finish(pod.join([seed], { required: true })), advice)

  scenario('says that a seed may be busy if it hangs up at its limit of connections', async (world) => {
    await world.deploy('web', [SEED])
    const joins = Array.from({ length: 160 }, (_, index) => world.add(`10.0.8.${index + 1}`))
      .map((pod) => pod.join([SEED], { required: true }))
      .map((joined) => joined.then(() => new Promise<never>(() => {})))
    await assert.rejects(world.finish(Promise.race(joins)), /responds over UDP: it may be busy/)
  })

  scenario('blames this process if it has too many open files', async (world) => {
    const pod = world.add(OWN)
    const { bind } = pod.host
    const error = Object.assign(new Error('EMFILE'), { code: 'EMFILE' })
    pod.host.bind = async (address, handlers) => {
      const transport = await bind(address, handlers)
      const { dial } = transport
      transport.dial = (to, stream) => dial(to, { data() {}, closed: () => stream.closed(error) })
      return transport
    }
    world.machineAt(SEED)
    await assertAdvice(world, pod, SEED, /EMFILE: this process has too many open files/)
  })

  for (const [ip, seed] of [
    [OWN, SILENT],
    ['127.0.0.1', '127.0.0.1:7947'],
  ] as const)
    scenario(`doesn't blame bind if a member at ${ip} can't reach ${seed}`, async (world) => {
      await assertAdvice(world, world.add(ip), seed, /open its port for TCP and UDP$/)
    })

  scenario('needs no ping to an address outside allowedCidrs', async (world) => {
    const pod = world.add(OWN, { allowedCidrs: ['10.0.0.0/16'] })
    world.dns('web', [SILENT, '10.1.0.1'])
    await assertAdvice(world, pod, 'web', /outside allowedCidrs/)
    assert.deepEqual([...pod.sentTo], [`${SILENT}:7946`])
  })
})
