// User events in idle and busy clusters: each member emits each event once, and soon.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { forEachSeed, itForEachSeed } from '../../../support/sim/seeds.ts'

const idle = 'in an idle cluster, each member emits each event once, and gossip alone delivers nearly all'
test(idle, async (t) => {
  let [missed, expected] = [0, 0]
  const options = { options: { internal: { pushPullIntervalMs: 0 } } }
  await forEachSeed({ file: import.meta.url, test: idle }, 5, options, async (cluster) => {
    await cluster.start(20)
    await cluster.settle()
    const sent = await send(cluster, cluster.names, { everyMs: 100, forMs: 10_000 })
    await cluster.run(3_000)
    for (const name of cluster.names) {
      const emitted = emittedBy(cluster, name)
      assert.equal(new Set(emitted).size, emitted.length, `${name} emitted one twice`)
      expected += sent.length
      missed += sent.length - emitted.length
    }
  })
  t.diagnostic(`${missed} of ${expected} deliveries were missing without push/pulls`)
  assert.ok(missed <= 0.002 * expected, `${missed} of ${expected}`)
})

itForEachSeed(
  'a push/pull delivers the events that gossip has missed, each once',
  { file: import.meta.url, seeds: 5, options: { internal: { pushPullIntervalMs: 5_000 } } },
  async (cluster) => {
    await cluster.start(6)
    await cluster.settle()
    for (const from of cluster.names) {
      for (const to of cluster.names) if (from !== to) cluster.link(from, to, { lossRatio: 0.5 })
    }
    const sent = await send(cluster, cluster.names, { everyMs: 200, forMs: 6_000 })
    for (const from of cluster.names) {
      for (const to of cluster.names) if (from !== to) cluster.link(from, to, { lossRatio: 0 })
    }
    await cluster.run(40_000)
    for (const name of cluster.names) assert.deepEqual(emittedBy(cluster, name).sort(), [...sent].sort(), name)
  },
)

const churn = 'while other members leave and crash, the remaining ones emit each event soon'
test(churn, async (t) => {
  const delaysMs: number[] = []
  await forEachSeed({ file: import.meta.url, test: churn }, 3, {}, async (cluster) => {
    await cluster.start(30)
    await cluster.settle()
    const [remaining, leaving] = [cluster.names.slice(0, 15), cluster.names.slice(15)]
    const departures = (async () => {
      for (const [index, name] of leaving.entries()) {
        if (index % 2 === 0) cluster.crash(name)
        else void cluster.member(name).leave()
        await cluster.sleep(1_000)
      }
    })()
    const sent = await send(cluster, remaining.slice(0, 4), { everyMs: 100, forMs: 20_000 }, departures)
    await cluster.run(5_000)
    delaysMs.push(...delays(cluster, remaining, sent))
  })
  report(t, delaysMs)
  assert.ok(share(delaysMs, 3_000) >= 0.998, `${share(delaysMs, 3_000)} within 3 s`)
})

const busy = 'user events arrive soon while many member messages are broadcast'
test(busy, async (t) => {
  const delaysMs: number[] = []
  await forEachSeed({ file: import.meta.url, test: busy }, 2, {}, async (cluster) => {
    await cluster.start(30)
    await cluster.settle()
    const { names } = cluster
    // Each member changes its tags all the time. This causes several times more alive messages than the packets can
    // hold.
    let isOver = false
    let round = 0
    const changing = (async () => {
      while (!isOver) {
        round++
        for (const name of names)
          void cluster
            .member(name)
            .setTags({ round: String(round) })
            .catch(() => {})
        await cluster.sleep(250)
      }
    })()
    await cluster.run(2_000)
    const sent = await send(cluster, names.slice(0, 4), { everyMs: 500, forMs: 10_000, bytes: 400 })
    await cluster.run(5_000)
    isOver = true
    await cluster.finish(changing)
    delaysMs.push(...delays(cluster, names, sent))
  })
  report(t, delaysMs)
  assert.ok(share(delaysMs, 3_000) >= 0.99, `${share(delaysMs, 3_000)} within 3 s`)
})

/**
 * Sends one event after the other, from the senders in turn. Returns the names of the events in order.
 * @param meanwhile work that runs at the same time
 */
async function send(
  cluster: Cluster,
  senders: readonly string[],
  { everyMs, forMs, bytes = 20 }: { readonly everyMs: number; readonly forMs: number; readonly bytes?: number },
  meanwhile: Promise<void> = Promise.resolve(),
): Promise<string[]> {
  const sent: string[] = []
  const sending = (async () => {
    for (const end = cluster.now + forMs; cluster.now < end;) {
      const name = `event-${sent.length}`
      cluster
        .member(senders[sent.length % senders.length] as string)
        .sendEvent(name, new Uint8Array(bytes), { raw: true })
      sent.push(name)
      await cluster.sleep(everyMs)
    }
  })()
  await cluster.finish(Promise.all([sending, meanwhile]), { withinMs: forMs + 5_000 })
  return sent
}

function emittedBy(cluster: Cluster, name: string): string[] {
  return cluster.events
    .filter(({ type, observer }) => type === 'user-event' && observer === name)
    .map(({ about }) => about)
}

/** Returns how long after the sender each member emitted each event. Infinite if it never did. */
function delays(cluster: Cluster, members: readonly string[], sent: readonly string[]): number[] {
  const emitted = cluster.events.filter(({ type }) => type === 'user-event')
  const first = new Map<string, number>()
  const at = new Map<string, number>()
  for (const { observer, about, atMs } of emitted) {
    if (!first.has(about)) first.set(about, atMs)
    assert.ok(!at.has(`${observer} ${about}`), `${observer} emitted ${about} twice`)
    at.set(`${observer} ${about}`, atMs)
  }
  return members.flatMap((name) =>
    sent.map((event) => (at.get(`${name} ${event}`) ?? Number.POSITIVE_INFINITY) - (first.get(event) ?? 0)),
  )
}

function share(delaysMs: readonly number[], withinMs: number): number {
  return delaysMs.filter((ms) => ms <= withinMs).length / delaysMs.length
}

function report(t: { diagnostic(text: string): void }, delaysMs: readonly number[]): void {
  const sorted = delaysMs.toSorted((one, other) => one - other)
  const at = (part: number): string => String(sorted[Math.floor(part * (sorted.length - 1))])
  t.diagnostic(`${sorted.length} deliveries in ms: p50 ${at(0.5)}, p99 ${at(0.99)}, p99.8 ${at(0.998)}, max ${at(1)}`)
}
