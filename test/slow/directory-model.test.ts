// Runs the model checker spin on docs/internals/decisions/0006-directory.pml, the model of
// src/one-per-key/directory.ts.
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { ROOT, temporaryFolder } from '../package/built.ts'

const MODEL = join(ROOT, 'docs/internals/decisions/0006-directory.pml')
const MAX_MEGABYTES = 2000
const MAX_DEPTH = 3_000_000

/** The macros at the head of the model. */
type Bounds = Readonly<Record<string, number | string>>

const TWO: Bounds = { MEMBERS: 2 }
// Three members have too many states without bounds.
const THREE_EXITING: Bounds = { MEMBERS: 3, CALLS: 1, EXITS: 2, NOT_READY: 0 }
const THREE_JOINING: Bounds = { MEMBERS: 3, CALLS: 1, EXITS: 0, NOT_READY: 1 }
const THREE_NOT_READY: Bounds = { MEMBERS: 3, CALLS: 1, EXITS: 0, NOT_READY: 2, HAVE_MET: 1 }

/** Each fault, with bounds in which the correct model has no error. */
const FAULTS: Readonly<Record<string, Bounds>> = {
  OPENS_WITHOUT_LIST: TWO,
  OPENS_LISTED_KEY: TWO,
  OPENS_WITHOUT_RELEASE: TWO,
  RELEASES_OPEN_KEY: TWO,
  FORGETS_RELEASE: TWO,
  SENT_LIST_KEEPS_RELEASE: TWO,
  READ_LIST_KEEPS_RELEASE: TWO,
  IGNORES_ROSTER: THREE_EXITING,
  OPENS_WHEN_NOT_READY: TWO,
  ACCEPTS_OLD_PAGE: TWO,
  EMPTY_WITH_OBJECTS: TWO,
  EMPTY_WITH_LIST: TWO,
  ANSWERS_OLD_REQUEST: TWO,
}

const run = promisify(execFile)
const missing = ['spin', 'gcc'].find((tool) => spawnSync(tool, ['--version']).error !== undefined)
const skip = missing !== undefined && `no \`${missing}\` on the PATH (Debian: apt install spin gcc libc6-dev)`
if (skip && process.env.CI === 'true') throw new Error(`this test must not be skipped under CI: ${skip}`)

describe('the model of the directory', { skip }, () => {
  for (const bounds of [TWO, THREE_EXITING, THREE_JOINING, THREE_NOT_READY]) {
    it(`has no error in a complete search with ${flagsOf(bounds).join(' ')}`, async (context) => {
      const report = await search(bounds, ['-O2'])
      assert.match(report, /errors: 0\n/)
      assert.doesNotMatch(report, /Search not completed|max search depth too small|MEMLIM/)
      context.diagnostic(`${/(\S+) states, stored/.exec(report)?.[1]} states`)
    })
  }

  for (const [fault, bounds] of Object.entries(FAULTS)) {
    it(`opens a key twice with the fault ${fault}`, async () => {
      // A breadth-first search finds these so soon that an optimized build would take longer.
      assert.match(await search({ ...bounds, FAULT: fault }, ['-O0', '-DBFS']), /assertion violated .*hasKey/)
    })
  }

  it('has no fault that this test leaves out', () => {
    const used = Array.from(readFileSync(MODEL, 'utf8').matchAll(/FAULT [!=]= (\w+)/g), ([, name]) => name)
    assert.deepEqual(new Set(used), new Set(Object.keys(FAULTS)))
  })
})

/** Resolves to the report of spin's verifier, which stops at the first error. */
async function search(bounds: Bounds, compilerFlags: readonly string[]): Promise<string> {
  const { path: cwd, remove } = temporaryFolder('spin')
  try {
    copyFileSync(MODEL, join(cwd, 'model.pml'))
    await run('spin', ['-a', ...flagsOf(bounds), 'model.pml'], { cwd })
    const flags = ['-DSAFETY', '-DNOREDUCE', `-DMEMLIM=${MAX_MEGABYTES}`]
    await run('gcc', [...compilerFlags, '-w', ...flags, '-o', 'pan', 'pan.c'], { cwd })
    return (await run(join(cwd, 'pan'), [`-m${MAX_DEPTH}`, '-n'], { cwd })).stdout
  } finally {
    remove()
  }
}

function flagsOf(bounds: Bounds): string[] {
  return Object.entries(bounds).map(([name, value]) => `-D${name}=${value}`)
}
