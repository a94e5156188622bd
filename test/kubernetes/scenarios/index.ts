// All scenarios, in the order in which they run.
import type { Scenario } from '../support/app.ts'
import { badReleases } from './bad-releases.ts'
import { network } from './network.ts'
import { shutdowns } from './shutdowns.ts'
import { workloads } from './workloads.ts'

const SCENARIOS = [...shutdowns, ...badReleases, ...network, ...workloads]

/** Returns the scenarios with these names, or all if there are no names. Exits with the list if a name is unknown. */
export function select(names: readonly string[]): Scenario[] {
  const unknown = names.find((name) => !SCENARIOS.some((scenario) => scenario.name === name))
  if (unknown !== undefined) {
    console.error(`There's no scenario "${unknown}". Choose from:`)
    for (const { name, title } of SCENARIOS) console.error(`  ${name.padEnd(17)}${title}`)
    process.exit(2)
  }
  return SCENARIOS.filter(({ name }) => names.length === 0 || names.includes(name))
}
