import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { DecodeError } from '../../src/base/errors.ts'
import { Random } from '../../src/base/random.ts'
import type { Alive } from '../../src/wire/types.ts'
import { CORPUS } from './collect.ts'
import { DECODERS, feedDecoders } from './decoders.ts'
import { inputAt } from './generate.ts'
import { CHANNELS, CLUSTERS, formatInput, type Input, parseInputs, SECURITIES } from './input.ts'
import { FuzzedMember, noTotals } from './member.ts'
import { replay, runTarget, TARGETS } from './targets.ts'
import { Violation } from './violation.ts'

const files = readdirSync(CORPUS).sort()
const corpus = (file: string): Input[] => parseInputs(readFileSync(`${CORPUS}${file}`, 'utf8'))

describe('the corpus', () => {
  test('has a file for each target, in which each input has its own name', () => {
    assert.deepEqual(
      files.filter((file) => TARGETS.some((target) => file === `${target}.txt`)),
      TARGETS.map((target) => `${target}.txt`).sort(),
    )
    for (const file of files) {
      const lines = readFileSync(`${CORPUS}${file}`, 'utf8').trimEnd().split('\n')
      const names = lines.filter((line) => line.startsWith('# '))
      assert.equal(names.length, corpus(file).length, file)
      assert.equal(new Set(names).size, names.length, `${file}: a name is repeated`)
    }
  })

  for (const file of files) {
    test(`${file} causes no violation in decoders and members`, async () => {
      const inputs = corpus(file)
      assert.ok(inputs.length >= 4, `only ${inputs.length} inputs`)
      const lines = await replay(inputs)
      // There is at least one line for each input that was run.
      assert.ok(lines.length >= inputs.length)
    })
  }
})

describe('a short run', () => {
  for (const target of TARGETS) {
    test(`3,000 inputs for the target ${target} cause no violation`, async (context) => {
      const { inputs, ms, slowestMs, totals } = await runTarget({ target, seed: 1, from: 0, inputs: 3000 })
      context.diagnostic(`${inputs} inputs in ${ms.toFixed(0)} ms, the slowest ${slowestMs.toFixed(1)} ms`)
      assert.equal(inputs, 3000)
      if (target !== 'member') return
      // The inputs must also reach the inner layers, otherwise the run proves nothing.
      assert.ok(totals !== undefined && totals.packetsOut > 300 && totals.pings > 50)
      for (const code of ['message-invalid', 'decrypt-failed', 'member-rejected']) {
        assert.ok((totals.warnings[code] ?? 0) > 0, `no ${code}`)
      }
    })
  }

  test('the same seed and number give the same input, and other numbers other inputs', () => {
    for (const channel of CHANNELS) {
      const texts = [5, 5, 6].map((number) => formatInput(inputAt(9, channel, number)))
      assert.equal(texts[0], texts[1], channel)
      assert.notEqual(texts[0], texts[2], channel)
    }
  })

  test('the inputs reach each layer and message type of each kind of cluster', () => {
    const met = new Set<string>()
    for (let number = 0; number < 4000; number++) {
      const input = inputAt(2, 'packet', number)
      const outcome = feedDecoders(input, new Random(1))
      for (const word of outcome.split('; ')) met.add(`${input.cluster} ${word.replace(/: .*/, '')}`)
    }
    for (const cluster of CLUSTERS) {
      const sealed = SECURITIES[cluster].keyring === undefined ? [] : ['encrypt']
      const labelled = SECURITIES[cluster].label.length === 0 ? [] : ['label']
      const types = ['ping', 'indirect-ping', 'ack', 'nack', 'suspect', 'dead', 'alive, tags', 'user, leave']
      for (const word of [...sealed, ...labelled, ...types, 'crc', 'compress', 'compound']) {
        assert.ok(met.has(`${cluster} ${word}`), `${cluster}: no ${word}`)
      }
    }
  })
})

describe('a faulty decoder or member causes a violation', () => {
  const ping = parseInputs('packet plain 0082a5536571')[0] as Input

  test('a decoder that throws another error than a DecodeError', () => {
    const packet = (): never => {
      throw new RangeError('offset is out of bounds')
    }
    assert.throws(
      () => feedDecoders(ping, new Random(1), { ...DECODERS, packet }),
      /RangeError: offset[\s\S]*packet plain 0082a5536571/,
    )
  })

  test('a message that is decoded differently without the packet around it', () => {
    const alive: Alive = {
      type: 'alive',
      incarnation: 1,
      node: 'a',
      addr: new Uint8Array(4),
      port: 1,
      meta: new Uint8Array(0),
      vsn: new Uint8Array(0),
    }
    const packet = () => ({ problems: [], messages: [{ message: alive, bytes: ping.bytes }] })
    const packetMessage = () => ({ ...alive, incarnation: 2 })
    assert.throws(
      () => feedDecoders(ping, new Random(1), { ...DECODERS, packet, packetMessage }),
      /a rebroadcast would differ/,
    )
  })

  test('a stream reader whose result depends on the chunks', () => {
    const input = parseInputs('stream plain 010203')[0] as Input
    let read = 0
    const stream = () => ({
      bufferedBytes: 0,
      push(): undefined {
        if (++read > 1) throw new DecodeError('only sometimes')
      },
    })
    assert.throws(
      () => feedDecoders(input, new Random(1), { ...DECODERS, stream }),
      /unfinished in one chunk, only sometimes in 3 chunks/,
    )
  })

  test('tags that change a prototype', () => {
    const input = parseInputs('tags plain ff')[0] as Input
    const tags = () => Object.freeze(Object.create({ role: 'x' }))
    assert.throws(() => feedDecoders(input, new Random(1), { ...DECODERS, tags }), /a tag became a prototype/)
  })

  test('a payload decoder that changes its input, and one whose result is not plain data', () => {
    const input = parseInputs('payload plain 9101')[0] as Input
    const greedy = (bytes: Uint8Array): unknown => bytes.fill(0)
    assert.throws(() => feedDecoders(input, new Random(1), { ...DECODERS, payload: greedy }), /the bytes were changed/)
    const odd = (): unknown => new Map()
    const other = parseInputs('payload plain 9101')[0] as Input
    assert.throws(() => feedDecoders(other, new Random(1), { ...DECODERS, payload: odd }), /not plain data/)
  })

  test('a member that does not ack, one that sends too much, and one that sends malformed packets', async () => {
    const run = async (spoil: (fuzzed: FuzzedMember) => void, inputs: number): Promise<void> => {
      const fuzzed = await FuzzedMember.start('plain', 1, noTotals())
      spoil(fuzzed)
      for (let left = inputs; left > 0; left--) fuzzed.feed(ping, new Random(left))
    }
    await assert.rejects(
      run((fuzzed) => void fuzzed.membership.destroy(), 1),
      /is closed/,
    )
    const ignoresPackets = (fuzzed: FuzzedMember): void => {
      const { handlers } = fuzzed.host
      fuzzed.host.handlers = handlers && { ...handlers, packet() {} }
    }
    await assert.rejects(run(ignoresPackets, 40), /no ack after/)
    const responding =
      (...packets: Uint8Array[]) =>
      (fuzzed: FuzzedMember): void => {
        const { handlers } = fuzzed.host
        fuzzed.host.handlers = handlers && {
          ...handlers,
          packet: (_, from) => void fuzzed.host.sent.push(...packets.map((bytes) => ({ bytes, to: from }))),
        }
      }
    const nack = Uint8Array.of(11, 0x81, 0xa5, 0x53, 0x65, 0x71, 0x4e, 0x6f, 1)
    await assert.rejects(run(responding(nack, nack, nack, nack), 1), /one packet has caused 4 packets, the limit is 2/)
    await assert.rejects(
      run(responding(Uint8Array.of(99)), 1),
      /sent a malformed packet: message of type 99 in a packet: 63/,
    )
    await assert.rejects(run(responding(new Uint8Array(1401).fill(8)), 1), /sent a packet of 1401 bytes/)
  })

  test('the violation contains the input', () => {
    assert.equal(new Violation('wrong', ping).message, 'wrong\n  input: packet plain 0082a5536571')
  })
})
