// The links between machines.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { OptionsError } from '../../../../src/base/errors.ts'
import { Random } from '../../../../src/base/random.ts'
import { type LinkOptions, Links, linkInWords } from '../../../../src/sim/links/links.ts'

const packet = (links: Links, from: string, to: string): number | string => links.latencyOrDrop(from, to, 'packet', 100)
const stream = (links: Links, from: string, to: string): number | string => links.latencyOrDrop(from, to, 'stream', 100)

describe('sim/links', () => {
  it('latencies are evenly distributed in their range, and the same for the same seed', () => {
    const draw = (seed: number): (number | string)[] => {
      const links = new Links(new Random(seed), { latencyMs: { minMs: 2, maxMs: 4 } })
      return Array.from({ length: 1_000 }, () => packet(links, 'a', 'b'))
    }
    const drawn = draw(1) as number[]
    assert.ok(drawn.every((ms) => ms >= 2 && ms < 4))
    const mean = drawn.reduce((sum, ms) => sum + ms, 0) / drawn.length
    assert.ok(Math.abs(mean - 3) < 0.1, `mean ${mean}`)
    assert.deepEqual(draw(1), drawn)
    assert.notDeepEqual(draw(2), drawn)
  })

  it('a latency can also be a number or a function', () => {
    const links = new Links(new Random(1), { latencyMs: 7 })
    assert.equal(packet(links, 'a', 'b'), 7)
    links.setDefault({ latencyMs: (random) => 100 + random.below(1) })
    assert.equal(packet(links, 'a', 'b'), 100)
  })

  it('lossRatio applies to packets and to pieces of streams', () => {
    const links = new Links(new Random(3), { lossRatio: 0.2 })
    for (const judge of [packet, stream]) {
      const lost = Array.from({ length: 10_000 }, () => judge(links, 'a', 'b')).filter(
        (decision) => decision === 'loss',
      )
      assert.ok(Math.abs(lost.length / 10_000 - 0.2) < 0.02, `lost ${lost.length}`)
    }
  })

  it('cut affects one direction only', () => {
    const links = new Links(new Random(1))
    links.cut('a', 'b')
    assert.equal(packet(links, 'a', 'b'), 'cut')
    assert.equal(stream(links, 'a', 'b'), 'cut')
    assert.equal(typeof packet(links, 'b', 'a'), 'number')
    assert.equal(typeof packet(links, 'a', 'c'), 'number')
  })

  it('a cut of packets does not affect streams', () => {
    const links = new Links(new Random(1))
    links.cut('a', 'b', 'packets')
    assert.equal(packet(links, 'a', 'b'), 'cut')
    assert.equal(typeof stream(links, 'a', 'b'), 'number')
  })

  it('heal ends one cut or all', () => {
    const links = new Links(new Random(1))
    links.cut('a', 'b')
    links.cut('b', 'a')
    links.heal('a', 'b')
    assert.equal(typeof packet(links, 'a', 'b'), 'number')
    assert.equal(packet(links, 'b', 'a'), 'cut')
    links.heal()
    assert.equal(typeof packet(links, 'b', 'a'), 'number')
  })

  it('a link can have its own properties; the others stay as they are', () => {
    const links = new Links(new Random(1), { latencyMs: 1 })
    links.set('a', 'b', { latencyMs: 50 })
    links.set('a', 'b', { lossRatio: 0 })
    assert.equal(packet(links, 'a', 'b'), 50)
    assert.equal(packet(links, 'b', 'a'), 1)
    links.set('a', 'b', { lossRatio: 1 })
    assert.equal(packet(links, 'a', 'b'), 'loss')
  })

  it('one rule is enough to drop; the delays of all rules are added; a removed rule has no effect', () => {
    const links = new Links(new Random(1), { latencyMs: 1 })
    links.addRule(({ to }) => (to === 'b' ? { delayMs: 10 } : 'pass'))
    links.addRule(() => ({ delayMs: 5 }))
    assert.equal(packet(links, 'a', 'b'), 16)
    assert.equal(packet(links, 'a', 'c'), 6)
    const remove = links.addRule(({ carries, from }) => (carries === 'packet' && from === 'a' ? 'drop' : 'pass'))
    assert.equal(packet(links, 'a', 'b'), 'rule')
    assert.equal(stream(links, 'a', 'b'), 16)
    remove()
    assert.equal(packet(links, 'a', 'b'), 16)
  })

  it('heal ends all cuts of one machine', () => {
    const links = new Links(new Random(1))
    for (const [from, to] of [
      ['a', 'b'],
      ['b', 'a'],
      ['b', 'c'],
    ] as const)
      links.cut(from, to)
    links.heal('a')
    assert.deepEqual([typeof packet(links, 'a', 'b'), typeof packet(links, 'b', 'a')], ['number', 'number'])
    assert.equal(packet(links, 'b', 'c'), 'cut')
  })

  it('reorderRatio and duplicateRatio apply to packets', () => {
    const links = new Links(new Random(3), { latencyMs: 2 })
    links.set('a', 'b', { reorderRatio: 0.3, reorderMs: { minMs: 5, maxMs: 6 }, duplicateRatio: 0.1 })
    const held = Array.from({ length: 10_000 }, () => links.reorderDelay('a', 'b')).filter((ms) => ms > 0)
    assert.ok(Math.abs(held.length / 10_000 - 0.3) < 0.02, `held ${held.length}`)
    assert.ok(held.every((ms) => ms >= 5 && ms < 6))
    const copies = Array.from({ length: 10_000 }, () => links.duplicateLatency('a', 'b')).filter(
      (ms) => ms !== undefined,
    )
    assert.ok(Math.abs(copies.length / 10_000 - 0.1) < 0.01, `copied ${copies.length}`)
    assert.ok(copies.every((ms) => ms === 2))
    assert.deepEqual([links.reorderDelay('b', 'a'), links.duplicateLatency('b', 'a')], [0, undefined])
  })

  it('larger packets are dropped, but not larger pieces of streams', () => {
    const links = new Links(new Random(1), { maxPacketBytes: 1_400 })
    links.set('a', 'b', { maxPacketBytes: 500 })
    const sent = (to: string, bytes: number): number | string => links.latencyOrDrop('a', to, 'packet', bytes)
    assert.deepEqual([sent('b', 501), sent('c', 1_401)], ['too-big', 'too-big'])
    assert.deepEqual([typeof sent('b', 500), typeof sent('c', 1_400)], ['number', 'number'])
    assert.equal(typeof links.latencyOrDrop('a', 'b', 'stream', 65_536), 'number')
  })

  it('linkInWords describes the given properties', () => {
    assert.equal(linkInWords({ lossRatio: 0.1, latencyMs: 5 }), 'latency 5 ms, loses 0.1')
    const rest = { duplicateRatio: 0.2, reorderRatio: 0.3, reorderMs: 4, maxPacketBytes: 1_400 }
    assert.equal(linkInWords(rest), 'duplicates 0.2, reorders 0.3, reorders by 4 ms, at most 1400 B')
  })

  it('a machine always reaches itself', () => {
    const links = new Links(new Random(1), { lossRatio: 1, duplicateRatio: 1, reorderRatio: 1, maxPacketBytes: 1 })
    links.cut('a', 'a')
    links.addRule(() => 'drop')
    assert.equal(typeof packet(links, 'a', 'a'), 'number')
    assert.deepEqual([links.reorderDelay('a', 'a'), links.duplicateLatency('a', 'a')], [0, undefined])
  })

  it('rejects invalid numbers with an error that has the option', () => {
    const wrong: readonly [LinkOptions, RegExp][] = [
      [{ lossRatio: 1.1 }, /lossRatio is 1.1: must be from 0 to 1/],
      [{ lossRatio: Number.NaN }, /lossRatio/],
      [{ duplicateRatio: -0.1 }, /duplicateRatio is -0.1: must be from 0 to 1/],
      [{ reorderRatio: 2 }, /reorderRatio is 2: must be from 0 to 1/],
      [{ reorderMs: -1 }, /reorderMs is -1: must be a finite number, 0 ms or more/],
      [{ latencyMs: -1 }, /latencyMs/],
      [{ latencyMs: Infinity }, /latencyMs/],
      [{ maxPacketBytes: 0 }, /maxPacketBytes is 0: must be a whole number from 1 to 65507/],
      [{ maxPacketBytes: 1.5 }, /maxPacketBytes/],
      [{ maxPacketBytes: 65_508 }, /maxPacketBytes/],
    ]
    for (const [options, message] of wrong) {
      assert.throws(
        () => new Links(new Random(1), options),
        (error: Error) => error instanceof OptionsError && message.test(error.message),
      )
      const links = new Links(new Random(1), { latencyMs: 3 })
      assert.throws(() => links.set('a', 'b', options), OptionsError)
      assert.throws(() => links.setDefault(options), OptionsError)
      assert.equal(packet(links, 'a', 'b'), 3, 'a rejected call changes nothing')
    }
    const reversed = { latencyMs: { minMs: 5, maxMs: 4 } }
    assert.throws(() => new Links(new Random(1), reversed), { code: 'ERR_OPTIONS', option: 'latencyMs.maxMs' })
  })
})
