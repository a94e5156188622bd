// The advertised address of members that are bound to `0.0.0.0`.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Membership } from '../../../src/membership/membership.ts'
import type { MembershipOptions } from '../../../src/membership/options.ts'
import type { Machine } from '../../../src/sim/machine/machine.ts'
import { Simulation } from '../../../src/sim/simulation.ts'
import { parseIp } from '../../../src/wire/address.ts'

describe('D-81: the advertised address', () => {
  it('is corrected before another member sees it', async () => {
    const { simulation, start, log } = setUp()
    const one = await start('one', { guess: '172.18.0.3' })
    const two = await start('two', { guess: '172.18.0.3' })
    const three = await start('three', { guess: '127.0.0.1' })
    await simulation.finish(two.join(['10.0.0.1']))
    await simulation.finish(three.join(['10.0.0.1']))
    await simulation.run(60_000)
    for (const member of [one, two, three]) {
      assert.deepEqual(view(member), [
        'one alive 10.0.0.1:7946',
        'three alive 10.0.0.3:7946',
        'two alive 10.0.0.2:7946',
      ])
    }
    assert.deepEqual(new Set(log.map((line) => line.split(' ')[1])), new Set(['member-join']))
  })

  it('follows the machine when its address changes', async () => {
    const { simulation, machines, start, log } = setUp()
    const one = await start('one')
    const two = await start('two')
    const three = await start('three')
    for (const member of [two, three]) await simulation.finish(member.join(['10.0.0.1']))
    await simulation.run(10_000)
    simulation.network.move(machines.get('three') as Machine, ip('10.0.0.33'))
    await simulation.until(() => three.local.address === '10.0.0.33:7946', { withinMs: 5_000 })
    const expected = ['one alive 10.0.0.1:7946', 'three alive 10.0.0.33:7946', 'two alive 10.0.0.2:7946']
    const areCorrect = (): boolean => [one, two, three].every((member) => String(view(member)) === String(expected))
    await simulation.until(areCorrect, { withinMs: 10_000 })
    assert.deepEqual(
      log.filter((line) => line.startsWith('three ') && !line.includes('member-join')),
      [],
    )
    log.length = 0
    await simulation.run(60_000)
    assert.deepEqual(log, [])
  })

  it("is corrected if two members get each other's address", async () => {
    const { simulation, machines, start } = setUp()
    const pair = [await start('one'), await start('two')]
    await simulation.finish(Promise.all(pair.map((member) => member.join(['10.0.0.1']))))
    await simulation.run(20_000)

    for (const [name, to] of [
      ['one', '10.0.0.99'],
      ['two', '10.0.0.1'],
      ['one', '10.0.0.2'],
    ] as const) {
      simulation.network.move(machines.get(name) as Machine, ip(to))
    }
    await simulation.run(10_000)
    for (const member of pair) assert.deepEqual(view(member), ['one alive 10.0.0.2:7946', 'two alive 10.0.0.1:7946'])
    assert.equal(pair.filter((member) => member.isOwner('job')).length, 1)
  })
})

describe('D-81: the warning address-shared', () => {
  it('is emitted if two members advertise the same address', async () => {
    const { simulation, start, log } = setUp()
    await start('one', { advertise: '10.0.0.9' })
    const three = await start('three')
    await simulation.finish(three.join(['10.0.0.1']))
    const two = await start('two', { advertise: '10.0.0.9' })
    await simulation.finish(two.join(['10.0.0.1']))
    const isWarned = (name: string): boolean => log.some((line) => line.startsWith(`${name} warning address-shared`))
    await simulation.until(() => isWarned('one') && isWarned('two'), { withinMs: 180_000 })
    assert.match(
      log.join('\n'),
      /three warning member-unreachable: two advertises 10\.0\.0\.9:7946, which belongs to one,/,
    )
    const others = log.filter((line) => /^two warning (?!address-shared)/.test(line))
    assert.ok(others.length > 0)
    for (const line of others) assert.match(line, / one and this member both advertise 10\.0\.0\.9:7946/)
  })

  it('is not emitted if a process restarts with a new name', async () => {
    const { simulation, start, log } = setUp()
    const one = await start('one')
    const two = await start('two')
    await start('three').then((three) => simulation.finish(three.join(['10.0.0.1'])))
    await simulation.finish(two.join(['10.0.0.1']))
    await simulation.run(10_000)
    await simulation.finish(two.destroy())
    const next = await start('next', { on: 'two' })
    await simulation.finish(next.join(['10.0.0.1']))
    await simulation.run(120_000)
    assert.equal(one.member('two')?.state, 'dead')
    assert.equal(one.member('next')?.address, '10.0.0.2:7946')
    assert.deepEqual(
      log.filter((line) => line.includes('address-shared')),
      [],
    )
  })
})

describe('D-78: a member that restarts with a wrong option `advertise`', () => {
  it('names the option, and reports no other process with its name', async () => {
    const { simulation, start, log } = setUp()
    await start('one')
    const before = await start('two')
    await simulation.finish(before.join(['10.0.0.1']))
    await simulation.run(10_000)
    await simulation.finish(before.destroy())
    const two = await start('two', { advertise: '10.0.0.99' })
    log.length = 0
    const joined = simulation.finish(two.join(['10.0.0.1'], { required: true }))
    await assert.rejects(joined, { code: 'ERR_JOIN', message: /10\.0\.0\.2:7946 instead of 10\.0\.0\.99:7946/ })
    await simulation.run(60_000)
    const warnings = new Set(log.filter((line) => /^two (conflict|warning (?!join-failed))/.test(line)))
    assert.deepEqual(
      warnings,
      new Set([
        'two warning advertise-unreachable: peers list this member at 10.0.0.2:7946 instead of 10.0.0.99:7946: ' +
          "open the port for UDP and TCP, change 'bind' if it's a loopback address, " +
          "or else set 'advertise' to an address that peers can reach",
      ]),
    )
  })
})

it('a member that the others still know at its former address owns the keys that they give it', async () => {
  const { simulation, start } = setUp()
  const one = await start('one')
  const before = await start('two')
  await simulation.finish(before.join(['10.0.0.1']))
  await simulation.run(10_000)
  await simulation.finish(before.destroy())
  const two = await start('two', { advertise: '10.0.0.99' })
  void two.join(['10.0.0.1'])
  await simulation.run(2000)
  for (let seconds = 0; seconds < 60; seconds += 10) {
    for (let key = 0; key < 50; key++)
      assert.notEqual(one.isOwner(`key-${key}`), two.isOwner(`key-${key}`), `key-${key}, after ${seconds} s`)
    await simulation.run(10_000)
  }
})

interface StartOptions extends Pick<MembershipOptions, 'advertise'> {
  /** The address that the host chooses. Default: the right one. */
  readonly guess?: string
  /** The machine, by the name of its first member. Default: a new one. */
  readonly on?: string
}

function setUp() {
  const simulation = new Simulation({ seed: 1, transcript: 'off' })
  const machines = new Map<string, Machine>()
  const log: string[] = []
  const start = async (name: string, { guess, on = name, ...options }: StartOptions = {}): Promise<Membership> => {
    const machine = machines.get(on) ?? simulation.machine(on, `10.0.0.${machines.size + 1}`)
    machines.set(on, machine)
    const host = simulation.host(machine)
    if (guess !== undefined) {
      host.reachableAddress = async () => ip(guess)
      host.ownAddresses = () => [ip(guess), machine.ip]
    }
    const member = new Membership({ ...options, host, name })
    for (const type of ['member-join', 'member-suspect', 'member-dead'] as const) {
      member.on(type, (event) => log.push(`${name} ${type} ${event.member.name}`))
    }
    member.on('warning', ({ code, message }) => log.push(`${name} warning ${code}: ${message}`))
    await simulation.finish(member.start())
    return member
  }
  return { simulation, machines, start, log }
}

function view(member: Membership): string[] {
  return member
    .members({ state: 'all' })
    .map(({ name, state, address }) => `${name} ${state} ${address}`)
    .sort()
}

function ip(text: string): Uint8Array {
  return parseIp(text) ?? assert.fail(text)
}
