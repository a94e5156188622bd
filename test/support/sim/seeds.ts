// Runs one scenario with many seeds. If a seed fails, the error contains the seed, the command that runs it alone, and
// the end of its transcript. `SEED=17` in the environment runs only that seed; with `CI=true` this is an error.
import { relative } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Cluster, type ClusterOptions } from '../../../src/sim/cluster.ts'
import { checkedCluster } from '../../checkers/checked-cluster.ts'

const LAST_LINES = 30
const CHECKED_SEEDS = 1

export interface Scenario {
  /** `import.meta.url` of the test file. */
  readonly file: string
  /** The title of the test, or a part of it that identifies it. */
  readonly test: string
  /**
   * How many seeds run with the invariant checks. Default 1, because the checks look at each member after each step.
   *
   */
  readonly checked?: number
}

/** The scenario of a test and, next to it, the options of its cluster, such as `lossRatio`. */
export interface Setup extends Omit<Scenario, 'test'>, Omit<ClusterOptions, 'seed'> {
  /** How many seeds run. */
  readonly seeds: number
}

/**
 * Declares a test that consists of one call of `forEachSeed`. A test that does more, such as asserting on a total over
 * all seeds, uses `it` and calls `forEachSeed` itself.
 */
export function itForEachSeed(title: string, setup: Setup, run: (cluster: Cluster) => Promise<void>): void {
  const { file, seeds: count, checked = CHECKED_SEEDS, ...options } = setup
  it(title, () => forEachSeed({ file, test: title, checked }, count, options, run))
}

/** Returns 1 to `count`, or the seed in the environment. */
export function seeds(count: number): readonly number[] {
  const { SEED, CI } = process.env
  if (SEED === undefined) return Array.from({ length: count }, (_, index) => index + 1)
  if (CI === 'true') throw new Error(`SEED is ${SEED}, but with CI=true all seeds must run`)
  const seed = Number(SEED)
  if (!Number.isInteger(seed)) throw new Error(`SEED is ${SEED}: it must be a whole number`)
  return [seed]
}

/** Calls `run` with a new cluster for each seed, with the invariant checks, and closes the cluster afterwards. */
export async function forEachSeed(
  scenario: Scenario,
  count: number,
  options: Omit<ClusterOptions, 'seed'>,
  run: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const { checked = CHECKED_SEEDS } = scenario
  for (const seed of seeds(count)) {
    const cluster = seed <= checked ? checkedCluster({ ...options, seed }) : new Cluster({ ...options, seed })
    try {
      await run(cluster)
      await cluster.close()
    } catch (error) {
      throw new Error(describeFailure(scenario, cluster, error), { cause: error })
    }
  }
}

function describeFailure(scenario: Scenario, cluster: Cluster, error: unknown): string {
  const file = relative(process.cwd(), fileURLToPath(scenario.file))
  const pattern = scenario.test.replaceAll(/[^\w ]/g, '.')
  const lines = cluster.transcript.trimEnd().split('\n').slice(-LAST_LINES)
  return [
    `seed ${cluster.seed}: ${error instanceof Error ? error.message : String(error)}`,
    `replay: SEED=${cluster.seed} node test/run.ts ${file} -- --test-name-pattern="${pattern}"`,
    'the end of the transcript:',
    ...lines,
  ].join('\n')
}
