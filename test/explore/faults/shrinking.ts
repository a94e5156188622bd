// Shrinks a failing trial as long as it still fails in the same way: first removes faults by delta debugging (Zeller,
// Hildebrandt: "Simplifying and Isolating Failure-Inducing Input", 2002), then members and single options. Repeats this
// until nothing more can be removed.
import { type Fault, membersIn } from './faults.ts'
import type { Trial } from './plans.ts'

const MAX_RUNS = 400

/**
 * Returns the smallest failing trial that was found.
 * @param trial a failing trial
 * @param fails runs a trial and returns true if it fails in the same way
 */
export async function shrinkTrial(trial: Trial, fails: (smaller: Trial) => Promise<boolean>): Promise<Trial> {
  let smallest = trial
  let runs = 0
  const attempt = async (smaller: Trial | undefined): Promise<boolean> => {
    if (smaller === undefined || runs >= MAX_RUNS) return false
    runs++
    if (!(await fails(smaller))) return false
    smallest = smaller
    return true
  }
  for (let before: Trial | undefined; before !== smallest && runs < MAX_RUNS;) {
    before = smallest
    await shrinkFaults(() => smallest, attempt)
    for (let member = smallest.members; member >= 1; member--) await attempt(withoutMember(smallest, member))
    for (const option of Object.keys(smallest.options)) await attempt(withoutOption(smallest, option))
    for (const option of Object.keys(smallest.machines ?? {})) await attempt(withDefaultMachine(smallest, option))
    await attempt(withShorterFaults(smallest))
  }
  return smallest
}

type Attempt = (smaller: Trial) => Promise<boolean>

/** Removes ever smaller parts of the list of faults (the algorithm ddmin). */
async function shrinkFaults(smallest: () => Trial, attempt: Attempt): Promise<void> {
  let pieces = 2
  while (smallest().faults.length > 0) {
    const { faults } = smallest()
    const size = Math.ceil(faults.length / pieces)
    let isSmaller = false
    for (let at = 0; at < faults.length && !isSmaller; at += size) {
      const left = [...faults.slice(0, at), ...faults.slice(at + size)]
      isSmaller = await attempt({ ...smallest(), faults: left })
    }
    if (isSmaller) pieces = Math.max(2, pieces - 1)
    else if (size === 1) return
    else pieces = Math.min(2 * pieces, faults.length)
  }
}

/**
 * Removes a member and the faults that refer to it, and renumbers the members after it. Returns `undefined` if too few
 * members are left.
 */
function withoutMember(trial: Trial, removed: number): Trial | undefined {
  if (trial.members <= 2 || removed > trial.members) return undefined
  const faults = trial.faults.flatMap((fault): Fault[] => {
    if (fault.kind === 'partition') {
      const groups = fault.groups.map((group) => group.filter((member) => member !== removed).map(renumber(removed)))
      return [{ ...fault, groups: groups.filter((group) => group.length > 0) }]
    }
    return membersIn(fault).includes(removed) ? [] : [renumbered(fault, renumber(removed))]
  })
  return { ...trial, members: trial.members - 1, faults }
}

function renumber(removed: number): (member: number) => number {
  return (member) => (member > removed ? member - 1 : member)
}

function renumbered(fault: Fault, to: (member: number) => number): Fault {
  const change: Record<string, number> = {}
  for (const key of ['member', 'about', 'from', 'to', 'towards']) {
    const number: unknown = Reflect.get(fault, key)
    if (typeof number === 'number') change[key] = to(number)
  }
  return { ...fault, ...change }
}

function withoutOption(trial: Trial, option: string): Trial | undefined {
  // `rejoinAfterLeave` is invalid without `snapshotPath`.
  const dependent = option === 'snapshotPath' ? 'rejoinAfterLeave' : undefined
  const options = Object.entries(trial.options).filter(([key]) => key !== option && key !== dependent)
  if (options.length === Object.keys(trial.options).length) return undefined
  return { ...trial, options: Object.fromEntries(options) }
}

/** Sets one option of the machines to its default. */
function withDefaultMachine({ machines, ...trial }: Trial, option: string): Trial {
  const left = Object.entries(machines ?? {}).filter(([key]) => key !== option)
  return left.length === 0 ? trial : { ...trial, machines: Object.fromEntries(left) }
}

/** Ends the phase with faults at the end of the last fault. */
function withShorterFaults(trial: Trial): Trial | undefined {
  const ends = trial.faults.map((fault) => fault.atMs + ('forMs' in fault ? fault.forMs : 0))
  const faultsMs = Math.max(0, ...ends)
  return faultsMs < trial.faultsMs ? { ...trial, faultsMs } : undefined
}
