// An attacker sends a forged leave message of a healthy member, and then uses its name.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../../../src/sim/cluster.ts'
import { INCARNATION_CEILING } from '../../../../src/swim/validation.ts'
import { Attacker, ackPings, addressOf } from '../../../support/sim/attacker.ts'

test('D-12: a running member keeps its name after a forged leave message', async () => {
  const cluster = new Cluster({ seed: 1 })
  await cluster.start(4)
  await cluster.settle()
  const attacker = await Attacker.start(cluster, { onMessage: ackPings })
  const leave = { type: 'dead', node: 'm-2', from: 'm-2', incarnation: 50 } as const
  attacker.sendSerf([{ type: 'leave', lamportTime: 50, node: 'm-2', prune: false }], addressOf(cluster, 'm-1'))
  await cluster.until(() => cluster.member('m-1').member('m-2')?.state === 'leaving', { everyMs: 0 })
  for (const name of ['m-1', 'm-3', 'm-4']) {
    attacker.send([leave, attacker.alive('m-2', { incarnation: 60 })], addressOf(cluster, name))
  }
  await cluster.until(() => cluster.events.some(({ type, about }) => type === 'member-left' && about === 'm-2'))
  await cluster.settle()
  assert.equal(cluster.member('m-1').member('m-2')?.address, '10.0.0.2:7946')
  await cluster.close()
})

test('D-12: a running member keeps its name although an attacker lists other members at its address, and acks for them', async () => {
  const cluster = new Cluster({ seed: 1 })
  await cluster.start(5)
  await cluster.settle()
  const attacker = await Attacker.start(cluster, {
    onMessage(message, from, self) {
      if (message.type === 'indirect-ping') self.send([{ type: 'ack', seqNo: message.seqNo, payload: null }], from)
      ackPings(message, from, self)
    },
  })
  const others = ['m-1', 'm-3', 'm-4', 'm-5']
  for (const name of others) attacker.send([attacker.alive('helper')], addressOf(cluster, name))
  await cluster.run(15_000)
  const { ip: addr, port } = addressOf(cluster, 'm-2')
  for (let incarnation = 100; incarnation < 120; incarnation++) {
    const invented = Array.from({ length: 6 }, (_, at) => attacker.alive(`invented-${at}`, { addr, port, incarnation }))
    const messages = [...invented, attacker.alive('m-2', { incarnation })]
    for (const name of others) attacker.send(messages, addressOf(cluster, name))
    await cluster.run(1_000)
    for (const name of others) assert.equal(cluster.member(name).member('m-2')?.address, '10.0.0.2:7946')
  }
  await cluster.close()
})

for (const kind of ['leave', 'death'])
  test(`D-12: a member that's blocked for a second keeps its name after a forged ${kind}`, async () => {
    await using cluster = new Cluster({ seed: 1 })
    await cluster.start(16)
    await cluster.settle()
    const attacker = await Attacker.start(cluster, { onMessage: ackPings })
    const others = cluster.names.filter((name) => name !== 'm-2')
    const targets = others.map((name) => addressOf(cluster, name))
    cluster.pause('m-2')
    cluster.at(cluster.now + 1100, () => cluster.resume('m-2'))
    for (const to of kind === 'leave' ? targets : [])
      attacker.sendSerf([{ type: 'leave', lamportTime: 500, node: 'm-2', prune: false }], to)
    await cluster.run(5)
    const from = kind === 'leave' ? 'm-2' : 'm-1'
    for (const to of targets) attacker.send([{ type: 'dead', node: 'm-2', from, incarnation: 50 }], to)
    for (let incarnation = 60; incarnation < 100; incarnation++) {
      for (const to of targets) attacker.send([attacker.alive('m-2', { incarnation })], to)
      await cluster.run(100)
      for (const name of others) assert.equal(cluster.member(name).member('m-2')?.address, '10.0.0.2:7946')
    }
  })

for (const [what, incarnationAt] of [
  ['ever higher incarnations, so that each refutation is stale', (step: number) => 50 + 10 * step],
  ["an incarnation that can't be refuted", (step: number) => INCARNATION_CEILING - (step < 100 ? 1 : 0)],
] as const)
  test(`D-12: a running member keeps its name after forged leaves with ${what}`, async () => {
    await using cluster = new Cluster({ seed: 1 })
    await cluster.start(4)
    await cluster.settle()
    const attacker = await Attacker.start(cluster, { onMessage: ackPings })
    const target = addressOf(cluster, 'm-1')
    // The attacker's ack has to arrive before its next leave, which would end the pings to it.
    cluster.links({ latencyMs: 1 })
    for (let step = 0; step < 1200; step++) {
      attacker.sendSerf([{ type: 'leave', lamportTime: 500 + 10 * step, node: 'm-2', prune: false }], target)
      attacker.send([{ type: 'dead', node: 'm-2', from: 'm-2', incarnation: incarnationAt(step) }], target)
      if (step >= 600 && step % 20 === 0) attacker.send([attacker.alive('m-2', { incarnation: step })], target)
      await cluster.run(5)
      assert.equal(cluster.member('m-1').member('m-2')?.address, '10.0.0.2:7946')
    }
  })

test('D-12: a running member keeps its name after a forged leave and a flood of claims to it', async () => {
  await using cluster = new Cluster({ seed: 1 })
  await cluster.start(4)
  await cluster.settle()
  const attacker = await Attacker.start(cluster, { onMessage: ackPings })
  const target = addressOf(cluster, 'm-1')
  cluster.links({ latencyMs: 10 })
  attacker.sendSerf([{ type: 'leave', lamportTime: 500, node: 'm-2', prune: false }], target)
  attacker.send([{ type: 'dead', node: 'm-2', from: 'm-2', incarnation: 50 }], target)
  // Each claim ends the pings that would confirm the refutation. Nothing listens at port 9.
  for (let step = 0; step < 1200; step++) {
    attacker.send([attacker.alive('m-2', { incarnation: 60, port: 9 })], target)
    await cluster.run(5)
  }
  attacker.send([attacker.alive('m-2', { incarnation: 60 })], target)
  for (let step = 0; step < 30; step++) {
    await cluster.run(100)
    assert.equal(cluster.member('m-1').member('m-2')?.address, '10.0.0.2:7946')
  }
})
