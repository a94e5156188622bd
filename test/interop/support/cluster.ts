// Runs a scenario with real processes. The scenario starts members with `Cluster` and waits for what they list and
// receive.
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { builtPrograms, goMissing } from './build.ts'
import {
  type DrivenMember,
  type Listed,
  type Member,
  type MemberOptions,
  type Program,
  type SerfAgent,
  startMember,
} from './members.ts'

/** Much longer than any condition takes on an idle machine, because the machine can be busy. */
const DEFAULT_TIMEOUT_MS = 120_000

type Started<P extends Program> = P extends 'agent' ? SerfAgent : DrivenMember

export class Cluster {
  /** The members that all members are expected to list, in the order of their start. */
  readonly members: Member[] = []
  readonly #started: Member[] = []

  async start<P extends Program>(program: P, options: MemberOptions): Promise<Started<P>> {
    const member = await this.startOutsider(program, options)
    // A member that restarts replaces its earlier run.
    const index = this.members.findIndex(({ name }) => name === member.name)
    if (index === -1) this.members.push(member)
    else this.members[index] = member
    return member
  }

  /** Starts a process that the members are not expected to list. */
  async startOutsider<P extends Program>(program: P, options: MemberOptions): Promise<Started<P>> {
    const member = await startMember(program, options)
    this.#started.push(member)
    if (options.join !== undefined) await member.join(options.join)
    return member as Started<P>
  }

  get running(): Member[] {
    return this.members.filter((member) => member.isRunning)
  }

  /** Runs a part of the scenario. If it fails, the error names it. */
  async step(title: string, run: () => Promise<void>): Promise<void> {
    try {
      await run()
    } catch (error) {
      throw new Error(`${title}: ${error instanceof Error ? error.message : error}`, { cause: error })
    }
  }

  /**
   * Waits for a condition. Fails after `withinMs`, or if a member crashes.
   * @param what the condition, for the error message
   * @param missing returns `undefined` if the condition is true, else a description of what is missing. It is called
   *   repeatedly, also after it has thrown.
   */
  async until(
    what: string,
    missing: () => Promise<string | undefined> | string | undefined,
    withinMs: number = DEFAULT_TIMEOUT_MS,
  ): Promise<void> {
    for (const endsAt = performance.now() + withinMs; ; await sleep(50)) {
      const crashed = this.#started.find((member) => member.hasCrashed)
      if (crashed !== undefined) throw new Error(`${crashed.name} crashed while waiting for: ${what}`)
      const reason = await Promise.resolve()
        .then(missing)
        .catch((error) => String(error))
      if (reason === undefined) return
      if (performance.now() > endsAt)
        throw new Error(`not true within ${withinMs / 1000} s: ${what}. Missing: ${reason}`)
    }
  }

  /** Waits until each running member lists exactly `members`, with the expected states, tags and addresses. */
  async agree(withinMs?: number): Promise<void> {
    await this.until(
      'all members agree on the member list',
      async () => {
        const expected = new Map<string, Listed>(
          this.members.map(({ name, state, tags, address }) => [name, { state, tags, address }]),
        )
        for (const member of this.running) {
          const view = await member.view()
          for (const name of new Set([...expected.keys(), ...view.keys()])) {
            const [listed, wanted] = [view.get(name), expected.get(name)]
            if (isDeepStrictEqual(listed, wanted)) continue
            return `${member.name} lists ${name} as ${JSON.stringify(listed)}, not as ${JSON.stringify(wanted)}`
          }
        }
        return undefined
      },
      withinMs,
    )
  }

  /** Waits until each of these members has received all of these user events. */
  async received(members: readonly Member[], names: readonly string[], withinMs?: number): Promise<void> {
    await this.until(
      `all receive ${names[0]} to ${names.at(-1)}`,
      () => {
        for (const { name, eventNames } of members) {
          const missing = names.filter((event) => !eventNames.includes(event))
          if (missing.length > 0) return `${name} has not received ${missing.join(', ')}`
        }
        return undefined
      },
      withinMs,
    )
  }

  /** The last events and log lines of each process. */
  logs(): string {
    return this.#started
      .map((member) => {
        const events = 'history' in member ? member.history.map(({ type, name }) => `${type} ${name}`).slice(-20) : []
        return `--- ${member.program} ${member.name} ${member.address}\n${[...events, ...member.log.slice(-30)].join('\n')}`
      })
      .join('\n')
  }

  async stop(): Promise<void> {
    await Promise.all(this.#started.map((member) => member.kill()))
  }
}

export interface InteropTestOptions {
  /** Time limit of one attempt. Default: 5 minutes. */
  readonly withinMs?: number
  /** Returns why this machine cannot run the scenario, or `undefined` if it can. `serf` and `go` are always checked. */
  readonly missing?: () => Promise<string | undefined>
}

/**
 * Defines a test with real processes. If it fails, it runs a second time, because timing on a busy machine can make it
 * fail. If a tool is missing, the test is skipped, or fails under CI. A run with only skipped tests fails too.
 */
export function interopTest(
  title: string,
  run: (cluster: Cluster) => Promise<void>,
  { withinMs = 300_000, missing: otherMissing }: InteropTestOptions = {},
): void {
  test(title, { timeout: 2 * withinMs + 60_000 }, async (t) => {
    const missing = toolMissing() ?? (await otherMissing?.())
    if (missing !== undefined) {
      if (process.env.CI === 'true') throw new Error(`this test must not be skipped under CI: ${missing}`)
      t.skip(missing)
      return
    }
    // The first build takes minutes, which must not count towards the time limit of the scenario.
    await builtPrograms()
    const first = await attempt(run, withinMs)
    if (first === undefined) return
    console.error(`FIRST ATTEMPT FAILED, trying again: ${title}\n${first.message}`)
    const second = await attempt(run, withinMs)
    if (second !== undefined) throw second
    console.error(`PASSED ON THE SECOND ATTEMPT: ${title}`)
  })
}

/** Runs the scenario once. Returns `undefined`, or an error with the logs of all processes. */
async function attempt(run: (cluster: Cluster) => Promise<void>, withinMs: number): Promise<Error | undefined> {
  const cluster = new Cluster()
  const timeout = new AbortController()
  try {
    const timedOut = sleep(withinMs, undefined, { signal: timeout.signal }).then(() => {
      throw new Error(`the scenario took longer than ${withinMs / 1000} s`)
    })
    await Promise.race([run(cluster), timedOut])
    return undefined
  } catch (error) {
    return new Error(`${error instanceof Error ? error.message : error}\n${cluster.logs()}`, { cause: error })
  } finally {
    timeout.abort()
    await cluster.stop()
  }
}

function toolMissing(): string | undefined {
  if (process.platform !== 'linux') return 'only Linux has all addresses of 127.0.0.0/8'
  if (spawnSync('serf', ['version']).error !== undefined) return 'no `serf` on the PATH (Debian: apt install serf)'
  return goMissing()
}
