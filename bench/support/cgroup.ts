// CPU limits like those of a container, with cgroup v1.
import { mkdtempSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'

/** The kernel's default for `cpu.cfs_period_us`. */
const PERIOD_US = 100_000

/** Creates a cgroup below that of this process, and returns its folder. Remove it once its processes have exited. */
export function createCgroup(): string {
  const own = /[:,]cpu(?:,\w+)*:(.*)/.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
  if (own === undefined) throw new Error('no v1 cpu controller is mounted')
  return mkdtempSync(`/sys/fs/cgroup/cpu${own}/rollcall-overload-`)
}

export function limitCpu(cgroup: string, pid: number, cores: number): void {
  writeFileSync(`${cgroup}/cpu.cfs_quota_us`, `${cores * PERIOD_US}`)
  writeFileSync(`${cgroup}/cgroup.procs`, `${pid}`)
}

/** Returns the reason why this process can't set CPU limits, if there is one. */
export function cgroupProblem(): string | undefined {
  try {
    rmdirSync(createCgroup())
    return undefined
  } catch (error) {
    return `a CPU limit needs root and cgroup v1 (${(error as Error).message})`
  }
}
