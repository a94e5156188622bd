// Runs the program of docs/recipes/replicating-data.md through the faults of an ordinary day.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { transformSync } from 'esbuild'
import type { Membership } from '../../../src/index.ts'
import { Cluster, type ServiceSetup } from '../../../src/sim/cluster.ts'
import { codeIn } from '../../support/documented.ts'

interface ReplicatedSet {
  readonly items: Set<string>
  add(item: string): void
}

const source = codeIn('recipes/replicating-data.md')
const { code } = transformSync(source, { loader: 'ts', format: 'cjs' })

/** Loads the program with the simulator's `setTimeout`. */
function service({ membership, clock }: ServiceSetup): ReplicatedSet {
  const module = { exports: {} as { replicatedSet(cluster: Membership): ReplicatedSet } }
  new Function('module', 'require', code)(module, () => ({ setTimeout: (ms: number) => clock.sleep(ms) }))
  return module.exports.replicatedSet(membership)
}

const NAMES = ['m-1', 'm-2', 'm-3', 'm-4']
const FAULTS: Record<string, (cluster: Cluster<ReplicatedSet>) => Promise<void>> = {
  async 'a rolling restart'(cluster) {
    for (const name of NAMES) {
      await cluster.leave(name)
      await cluster.restart(name)
      await cluster.run(1000)
    }
  },
  async 'a kill'(cluster) {
    cluster.crash('m-2')
    await cluster.run(10_000)
    await cluster.restart('m-2')
  },
  async 'a death that is followed by a leave'(cluster) {
    cluster.crash('m-2')
    await cluster.until(() => cluster.allSee('m-2', 'dead'))
    await cluster.finish(cluster.member('m-1').forceLeave('m-2'))
    await cluster.until(() => cluster.allSee('m-2', 'left'))
    await cluster.restart('m-2')
  },
  async 'a quick reboot'(cluster) {
    cluster.crash('m-2', { how: 'unplugged' })
    await cluster.run(1000)
    await cluster.restart('m-2')
  },
  async 'a freeze'(cluster) {
    cluster.pause('m-2')
    await cluster.run(20_000)
    cluster.resume('m-2')
  },
  async 'a partition'(cluster) {
    cluster.partition([NAMES.slice(0, 2), NAMES.slice(2)])
    await cluster.run(20_000)
    cluster.heal()
  },
  async 'an outage that maxOutageMs rides out'(cluster) {
    cluster.partition([NAMES.slice(0, 1), NAMES.slice(1)])
    await cluster.run(14_000)
    cluster.heal()
    await cluster.run(5000)
    const types = new Set(cluster.events.map(({ type }) => type))
    assert.deepEqual([types.has('member-recover'), types.has('member-dead')], [true, false])
  },
  async 'a firewall that rejects TCP, which causes no member event'(cluster) {
    const undo = cluster.simulation.network.links.addRule(({ carries }) => (carries === 'stream' ? 'drop' : 'pass'))
    await cluster.run(20_000)
    undo()
  },
}

it('the replicated set has at most 40 lines', () => {
  assert.ok(source.trimEnd().split('\n').length <= 40, source)
})

for (const [what, fault] of Object.entries(FAULTS))
  it(`the replicated set loses nothing in ${what}`, async () => {
    const options = what.includes('maxOutageMs') ? { maxOutageMs: 20_000 } : {}
    const cluster = new Cluster({ seed: 1, service, options, transcript: 'off' })
    await cluster.start(NAMES)
    const written: { readonly item: string; readonly at: number; readonly writer: Membership }[] = []
    const lastSeen = new Map<Membership, number>()
    let isWriting = true
    const write = async (): Promise<void> => {
      for (; isWriting; await cluster.sleep(250))
        for (const name of cluster.names.filter((one) => !cluster.host(one).machine.loop.isPaused)) {
          const [item, writer] = [`item-${written.length}`, cluster.member(name)]
          cluster.service(name).add(item)
          written.push({ item, at: cluster.now, writer })
          lastSeen.set(writer, cluster.now)
        }
    }
    cluster.at(cluster.now, write)
    await cluster.run(3000)
    await fault(cluster)
    await cluster.run(3000)
    isWriting = false
    await cluster.run(40_000)
    // What a process writes in its very last moment can't reach a peer.
    const running = NAMES.map((name) => cluster.member(name))
    const safe = written.filter(({ at, writer }) => running.includes(writer) || at < (lastSeen.get(writer) as number))
    for (const name of NAMES) {
      const lost = safe.filter(({ item }) => !cluster.service(name).items.has(item))
      assert.equal(lost.length, 0, `${name} lacks ${lost.length} of ${safe.length} items`)
    }
  })
