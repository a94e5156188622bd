// Creates the corpus. Runs many inputs and keeps one for each outcome: the result of a decoder, or the warnings of a
// member. Each kept input is shortened as long as its outcome stays the same. Numbers in an outcome do not count.
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { Random } from '../../src/base/random.ts'
import { feedDecoders } from './decoders.ts'
import { formatInput, type Input } from './input.ts'
import { FuzzedMember, noTotals } from './member.ts'
import { runTarget, TARGETS, turn } from './targets.ts'

/** Larger inputs are not kept. */
const MAX_BYTES = 1500
/** How many outcomes are kept per target. The shortest are kept, because the others are combinations of them. */
const MAX_KEPT = 80

export const CORPUS: string = fileURLToPath(new URL('corpus/', import.meta.url))

/** Names and addresses in the texts of warnings, which the inputs have chosen. */
const CHOSEN_NAMES = /\b(about|of|for|that|from|to|with|came to) .+?(?=:|,| at | came | in | is |$)/g

/** Runs `inputs` inputs for each target, or only for the target `only`, and writes `corpus/<target>.txt`. */
export async function collect(inputs: number, seed: number, only?: string): Promise<void> {
  for (const target of TARGETS.filter((one) => only === undefined || one === only)) {
    const found = new Map<string, Input>()
    await runTarget({
      target,
      seed,
      from: 0,
      inputs,
      finished(input, to) {
        if (to === '' || to.includes('; ') || input.bytes.length > MAX_BYTES) return
        const key = target === 'member' ? `${input.channel} ${to.replaceAll(CHOSEN_NAMES, '$1 ...')}` : to
        const known = found.get(key)
        if (known === undefined || input.bytes.length < known.bytes.length) found.set(key, input)
      },
    })
    const kept = [...found].sort(([left], [right]) => left.length - right.length).slice(0, MAX_KEPT)
    const lines: string[] = []
    for (const [outcome, input] of kept) {
      const small = await shortened(input, target === 'member' ? memberOutcome : decoderOutcome)
      if (small === undefined) continue
      lines.push(`# ${outcome.trim().replaceAll(/[^\x20-\x7e]/g, '?')}`, formatInput(small))
    }
    const path = `${CORPUS}${target}.txt`
    writeFileSync(path, `${lines.join('\n')}\n`)
    console.log(`${lines.length / 2} of ${found.size} outcomes: ${readFileSync(path).length} bytes in ${target}.txt`)
  }
}

type OutcomeOf = (input: Input) => Promise<string>

const decoderOutcome: OutcomeOf = async (input) => feedDecoders(input, new Random(1))

/** Returns the warnings of a new member. */
const memberOutcome: OutcomeOf = async (input) => {
  const member = await FuzzedMember.start(input.cluster, 1, noTotals())
  member.feed(input, new Random(1))
  const words = member.takeWarned().join('; ')
  await member.close()
  await turn()
  return words
}

/**
 * Removes parts of the input, large ones first, as long as the outcome stays the same. Returns `undefined` if the
 * input alone has no outcome, because it depends on earlier inputs.
 */
async function shortened(input: Input, outcome: OutcomeOf): Promise<Input | undefined> {
  const expected = await outcome(input)
  if (expected === '') return undefined
  let best = input
  for (let step = best.bytes.length >> 1; step >= 1; step >>= 1) {
    for (let at = 0; at < best.bytes.length;) {
      const bytes = Uint8Array.from([...best.bytes.subarray(0, at), ...best.bytes.subarray(at + step)])
      if ((await outcome({ ...best, bytes })) === expected) best = { ...best, bytes }
      else at += step
    }
  }
  return best
}
