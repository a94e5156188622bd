// Measures how a key's task moves from one run to the next. A run counts until it has exited, even after its abort.

export interface TaskRun {
  readonly key: string
  readonly startedAt: number
  /** When the task or its process exited. */
  exitedAt?: number
}

export interface Handover<Run extends TaskRun> {
  /** Of the key's earlier runs, the one that exited last. */
  readonly from: Run
  readonly to: Run
  /** From the exit of `from` to the start of `to`. An overlap is negative: `-Infinity` while `from` still runs. */
  readonly gapMs: number
}

/** Returns a handover for each run but the first of its key, in the order of their starts. */
export function handoversOf<Run extends TaskRun>(runs: readonly Run[]): Handover<Run>[] {
  const handovers: Handover<Run>[] = []
  const lastToExit = new Map<string, Run>()

  for (const to of runs.toSorted((one, other) => one.startedAt - other.startedAt)) {
    const from = lastToExit.get(to.key)
    if (from !== undefined) handovers.push({ from, to, gapMs: to.startedAt - exitTimeOf(from) })
    if (from === undefined || exitTimeOf(to) >= exitTimeOf(from)) lastToExit.set(to.key, to)
  }
  return handovers
}

function exitTimeOf({ exitedAt }: TaskRun): number {
  return exitedAt ?? Number.POSITIVE_INFINITY
}
