import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MemberEvent } from '../../../../src/membership/events/events.ts'
import { Membership } from '../../../../src/membership/membership.ts'
import { Simulation } from '../../../../src/sim/simulation.ts'

describe('`previous` of a member event', () => {
  it('is the suspected member in member-dead, and the leaving member in member-left', async () => {
    const simulation = new Simulation({ seed: 1 })
    const hosts = [1, 2, 3].map((number) => simulation.host(simulation.machine(`host-${number}`, `10.0.0.${number}`)))
    const [first, second, third] = hosts.map(
      (host, at) => new Membership({ host, name: `m-${at + 1}`, bind: `10.0.0.${at + 1}:7946` }),
    ) as [Membership, Membership, Membership]
    await simulation.finish(first.start())
    for (const other of [second, third]) await simulation.finish(other.join(['10.0.0.1']))
    const changes: string[] = []
    const record = ({ type, member, previous }: MemberEvent): void => {
      changes.push(`${type} ${member.name}: ${previous?.state} to ${member.state}`)
    }
    for (const type of ['member-suspect', 'member-dead', 'member-leaving', 'member-left'] as const)
      first.on(type, record)
    await simulation.finish(second.leave())
    const [, , lost] = hosts
    if (lost !== undefined) lost.machine.isUp = false
    lost?.kill()
    await simulation.until(() => first.member('m-3')?.state === 'dead')
    assert.deepEqual(changes, [
      'member-leaving m-2: alive to leaving',
      'member-left m-2: leaving to left',
      'member-suspect m-3: alive to suspect',
      'member-dead m-3: suspect to dead',
    ])
    await simulation.finish(first.destroy())
  })
})
