// `npm run soak` runs the fuzzer, the explorer and churn for about half an hour, before a release. Each part has its
// own process and time limit, and prints the command that repeats it. The part `layouts` needs Linux and root.
//
//   npm run soak -- --seed 7      with this seed instead of a new one
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'

interface Part {
  readonly name: string
  /** The arguments of `node`, without the seed. */
  readonly command: string
  readonly limitMinutes: number
}

/**
 * The lanes run side by side, and the parts of each in turn. `fuzz` and `churn` share a lane, because members keep
 * dialing the port of a killed peer, and the other part could have started a member there. `layouts` has networks of
 * its own. It comes first in its lane, so that you learn right away if it can't create them.
 */
const LANES: readonly (readonly Part[])[] = [
  [
    { name: 'fuzz', command: 'test/fuzz/main.ts --inputs 1000000', limitMinutes: 20 },
    { name: 'churn', command: 'test/explore/churn.ts --minutes 15', limitMinutes: 20 },
  ],
  [
    { name: 'operations', command: 'test/explore/main.ts --operations --seeds 1000', limitMinutes: 25 },
    { name: 'single-losses', command: 'test/explore/main.ts --single-losses --seeds 8', limitMinutes: 35 },
  ],
  [
    { name: 'layouts', command: 'test/explore/main.ts --layouts --minutes 4', limitMinutes: 10 },
    { name: 'explore', command: 'test/explore/main.ts --minutes 20', limitMinutes: 30 },
  ],
]

const { seed } = parseArgs({ options: { seed: { type: 'string', default: `${randomInt(1_000_000_000)}` } } }).values
const failed: string[] = []

await Promise.all(LANES.map(runInTurn))
console.log(`\nThe soak with seed ${seed} ${failed.length === 0 ? 'passed' : `FAILED in ${failed.join(', ')}`}`)
process.exitCode = failed.length === 0 ? 0 : 1

async function runInTurn(parts: readonly Part[]): Promise<void> {
  for (const part of parts) {
    const startedAt = performance.now()
    const hasPassed = await run(part)
    if (!hasPassed) failed.push(part.name)

    const minutes = ((performance.now() - startedAt) / 60_000).toFixed(1)
    console.log(
      `[${part.name}] ${hasPassed ? 'passed' : 'FAILED'} after ${minutes} of at most ${part.limitMinutes} minutes`,
    )
  }
}

async function run({ name, command, limitMinutes }: Part): Promise<boolean> {
  const print = (line: string): void => console.log(`[${name}] ${line}`)
  print(`node ${command} --seed ${seed}`)

  const child = spawn(process.execPath, [...command.split(' '), '--seed', seed], {
    cwd: new URL('../..', import.meta.url),
    timeout: limitMinutes * 60_000,
    killSignal: 'SIGKILL',
  })
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', print)

  // We don't wait for `close`, because a process that the part has left behind would keep its pipes open.
  const [code] = await once(child, 'exit')
  for (const pipe of [child.stdout, child.stderr]) (pipe as Socket).unref()
  if (child.killed) print('killed at its time limit')
  return code === 0
}
