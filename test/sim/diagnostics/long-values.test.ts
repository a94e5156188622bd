// Warnings and errors keep their cause and their advice with names, tags and addresses as long as those in production.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { MembershipOptions } from '../../../src/index.ts'
import { LABEL, podIp, podName, podTags, SERVICE_NAME } from '../../support/production-values.ts'
import { type Pod, scenario, type World } from '../../support/sim/world.ts'

const [KEY, OTHER_KEY] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]
const SEEDS = [1, 2, 3, 4]

const addressOf = (number: number): string => `[${podIp(number)}]:7946`

function addPod(world: World, number: number, options: MembershipOptions = {}): Pod {
  const identity = { name: podName(number), bind: addressOf(number), tags: podTags(number % 10) }
  return world.add(podIp(number), { ...identity, label: LABEL, secretKey: KEY, ...options })
}

/** Starts a cluster of pods, and waits until they know each other. */
async function deploy(world: World, numbers: readonly number[], options: MembershipOptions = {}): Promise<Pod[]> {
  const pods = numbers.map((number) => addPod(world, number, options))
  await world.finish(Promise.all(pods.map((pod) => pod.join(numbers.map(addressOf)))))
  await world.until(() => pods.every(({ size }) => size === pods.length))
  return pods
}

describe('the warning join-failed about four pods', () => {
  async function firstWarning(world: World, seeds: readonly string[]): Promise<string> {
    const pod = addPod(world, 9)
    void pod.join(seeds)
    await world.until(() => pod.warnings.length > 0)
    return pod.warnings[0] as string
  }

  const faults: [string, (world: World) => unknown, RegExp][] = [
    [
      'their ports are closed',
      (world) => SEEDS.map((number) => world.machineAt(podIp(number))),
      /: TCP connection failed: .*ECONNREFUSED.* open its port for TCP and UDP$/,
    ],
    ['a firewall drops everything', () => {}, /: TCP connection failed: timed out .* open its port for TCP and UDP$/],
    [
      'the secret key differs',
      (world) => deploy(world, SEEDS, { secretKey: OTHER_KEY }),
      /have different secret keys\. Check secretKey$/,
    ],
    [
      'the label differs',
      (world) => deploy(world, SEEDS, { label: `${LABEL}-blue` }),
      /check that label matches, and that the seed's allowedCidrs includes this machine$/,
    ],
  ]
  for (const [what, causeFault, causeAndAdvice] of faults)
    scenario(`names their Service once, and ends with the cause and the advice, if ${what}`, async (world) => {
      await causeFault(world)
      world.dns(SERVICE_NAME, SEEDS.map(podIp))

      const warning = await firstWarning(world, [SERVICE_NAME])
      assert.ok(warning.includes(`could not join: ${SERVICE_NAME} (${SEEDS.map(addressOf).join(', ')}): `), warning)
      assert.match(warning, causeAndAdvice)
    })

  scenario('is whole if each pod has its own hostname, and fails in its own way', async (world) => {
    const hostnameOf = (number: number): string => `${podName(number)}.${SERVICE_NAME}`
    for (const number of [1, 2, 3]) world.dns(hostnameOf(number), [podIp(number)])
    world.machineAt(podIp(1))
    await world.proxyAt(podIp(2))

    const warning = await firstWarning(world, SEEDS.map(hostnameOf))
    assert.match(warning, /DNS may be down or stale.*\(check the seed's hostname;/)
    for (const cause of ['ECONNREFUSED', 'a proxy has nothing running', 'timed out', "can't resolve"]) {
      assert.ok(warning.includes(cause), `no "${cause}" in: ${warning}`)
    }
    assert.doesNotMatch(warning, /…/)
  })
})

scenario('a message without a handler gets its advice first, and then all ten tags that differ', async (world) => {
  const [sender, receiver] = (await deploy(world, [1, 2])) as [Pod, Pod]
  const sent = sender.send(podName(2), 'orders.v2/cache.invalidate')
  const error = await world.finish(sent.then(() => assert.fail('it was handled'), String))

  assert.equal(receiver.warnings.length, 1)
  for (const text of [error, ...receiver.warnings]) {
    assert.match(text, /no handler\. Check the name for typos, and call onMessage\(\) before join\(\)\./)
    assert.match(text, /with the same role\. The receiver has .*version=2\.14\.2, the sender has .*version=2\.14\.1$/)
  }
})

scenario("a handler's error keeps its cause after a long message name, and both cuts are marked", async (world) => {
  const [sender, receiver] = (await deploy(world.expectErrors(/^deadlock/), [1, 2])) as [Pod, Pod]
  const name = `${SERVICE_NAME}/${podName(2)}`
  receiver.onMessage(name, () => Promise.reject(new Error(`deadlock in: ${'select "id", '.repeat(1000)}`)))

  const message = /^[\w-]+: "[\w./-]{99}…": deadlock in: select .{1600,1700}…$/
  await assert.rejects(world.finish(sender.send(podName(2), name)), { message })
})

scenario('a long error that ends in a request ID is reported whole, and still backs off', async (world) => {
  const [pod] = (await deploy(world.expectErrors(/^failed query/), [1])) as [Pod]
  pod.onEvent('order', (requestId) => {
    throw new Error(`failed query: ${'select "orders"."id", '.repeat(30)} request=${requestId}`)
  })

  for (let count = 0; count < 60; count++) {
    await world.finish(pod.sendEvent('order', `r${count}`))
    await world.run(11_000)
  }
  assert.match(pod.warnings[0] ?? '', / request=r0$/)
  assert.equal(pod.warnings.length, 7)
})

scenario('a KeyringError names whole dead members, and its advice leads to the key change', async (world) => {
  const [survivor, ...others] = (await deploy(world, [1, 2, 3, 4, 5, 6])) as [Pod, ...Pod[]]
  await world.finish(Promise.all(others.map((pod) => pod.destroy())))
  await world.run(120_000)

  // This pod starts too late to know the dead members, so only the survivor's response can name them.
  const pod = addPod(world, 9)
  await world.finish(pod.join([survivor.local.address]))
  await world.finish(pod.keyring.install(OTHER_KEY))

  const named: string[] = []
  for (const ending of [' and 3 more', '']) {
    const refusal = await world.finish(pod.keyring.use(OTHER_KEY).then(() => assert.fail('it was changed'), String))
    const listPattern = new RegExp(`recently dead: (.*)${ending}\\. Nothing was changed.*forceLeave`)
    const [, list = ''] = listPattern.exec(refusal) ?? assert.fail(refusal)

    for (const name of list.split(', ')) {
      named.push(name)
      await world.finish(pod.forceLeave(name))
    }
    await world.run(5000)
  }
  assert.deepEqual(named.sort(), [2, 3, 4, 5, 6].map(podName))
  await world.finish(pod.keyring.use(OTHER_KEY))
})
