// Runs a layout (plans.ts) on real sockets, in network namespaces of its own, and checks it (checks.ts).
import { setTimeout as sleep } from 'node:timers/promises'
import type { TranscriptDetail } from '../../../src/sim/transcript.ts'
import { Deploy, type DeploySetup } from '../../support/machines/deploy.ts'
import { type Machine, type MachineSetup, type Machines, startMachines } from '../../support/machines/machines.ts'
import { lacksNamespaces } from '../../support/netns.ts'
import type { Problem } from '../operations/problems.ts'
import { checkCluster, findMoves } from './checks.ts'
import { extraCommands, sharedNetworkSetup, uplinkCommands } from './networks.ts'
import type { Layout } from './plans.ts'

/** Twice as many ports as a machine has members at most, as docs/deployment/process-managers.md says. */
const PORT_RANGE = '[::]:7946-7951'
const RELOAD_OVERLAP_MS = 1500
const CRASH_DOWNTIME_MS = 500

/** A process that pauses for this long can miss a probe's timeout, so a failure may be the test machine's fault. */
const STARVED_MS = 400
const MAX_ATTEMPTS = 3

/** The entry of `limits` for a run with a move. */
export const MOVED = 'a member moved'

interface Outcome {
  readonly problems: readonly Problem[]
  readonly limits: readonly string[]
  readonly transcript: string
}

interface Attempt {
  readonly problems: readonly string[]
  readonly hasMove: boolean
  readonly wasStarved: boolean
}

type Log = (line: string) => void

let latestStart: Promise<unknown> = Promise.resolve()

/** Throws if this machine can't run layouts. */
export async function prepareLayouts(): Promise<void> {
  const reason = await lacksNamespaces()
  if (reason !== undefined) throw new Error(`--layouts needs Linux and root, so no layout was tried: ${reason}`)

  // The namespaces are removed on `exit`, which Node.js doesn't emit if a signal kills the process.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
}

export async function runLayout(layout: Layout, detail: TranscriptDetail): Promise<Outcome> {
  const lines = [JSON.stringify(layout)]
  const log: Log = (line) => lines.push(`  ${line}`)
  const limits: string[] = []

  let attempt = await attemptLayout(layout, log)
  for (let count = 1; count < MAX_ATTEMPTS && attempt.problems.length > 0 && attempt.wasStarved; count++) {
    if (count === 1) limits.push('a process was starved of CPU, so a failed attempt was repeated')
    log(`repeating after: ${attempt.problems.join('; ')}`)
    attempt = await attemptLayout(layout, log)
  }
  if (attempt.hasMove) limits.push(MOVED)

  return {
    problems: attempt.problems.map((text) => ({ category: 'other broken promises', text })),
    limits,
    transcript: detail === 'off' ? '' : `${lines.join('\n')}\n`,
  }
}

/** An error, such as a machine's process that exits, counts as a problem, so that the seed gets printed. */
async function attemptLayout(layout: Layout, log: Log): Promise<Attempt> {
  try {
    await using machines = await startInTurn(machineSetups(layout))
    return await deployOn(machines.all, layout, log)
  } catch (error) {
    return { problems: [`the trial threw ${error}`], hasMove: false, wasStarved: false }
  }
}

/** A machine's process needs a second of CPU to start, so several trials that start together would starve the rest. */
function startInTurn(setups: readonly MachineSetup[]): Promise<Machines> {
  const start = latestStart.then(() => startMachines(setups))
  latestStart = Promise.allSettled([start])
  return start
}

function machineSetups({ network, machines, hasLoopbackNames }: Layout): MachineSetup[] {
  return machines.map(({ uplink, extra }, index) => {
    const number = index + 1
    const shared = sharedNetworkSetup(network, number)
    const commands = [...(shared.commands ?? []), ...uplinkCommands(uplink, number), ...extraCommands(extra, number)]
    return { ...shared, commands, hasLoopbackName: hasLoopbackNames }
  })
}

/** The members need no cleanup, because they stop with their machines. */
async function deployOn(machines: readonly Machine[], layout: Layout, log: Log): Promise<Attempt> {
  const inStartOrder = layout.firstMachineStartsLast ? machines.toReversed() : machines
  const deploy = await Deploy.start(inStartOrder, deploySetup(layout, machines), { machineGapMs: layout.machineGapMs })

  const checkAfter = async (step: string): Promise<string[]> => {
    const problems = await checkCluster(deploy, (line) => log(`${step}: ${line}`))
    return problems.map((problem) => `after the ${step}, ${problem}`)
  }

  const problems = await checkAfter('start')
  if (problems.length === 0) {
    await applyChange(deploy, layout.change, machines[layout.changedMachine]!)
    problems.push(...(await checkAfter(layout.change)))
  }

  const reports = await deploy.reportsSinceStart()
  for (const { name, host, deaths, warnings } of reports) {
    log(`${name} at ${host}`)
    if (deaths.length > 0) log(`  reported as dead: ${deaths.join(', ')}`)
    for (const warning of warnings) log(`  ${warning}`)
  }

  const moves = findMoves(reports)
  for (const move of moves) {
    log(move)
    if (layout.seeds === 'all names') problems.push(`${move}, although every machine's name is among the seeds`)
  }

  const longestPauseMs = Math.max(...(await Promise.all(machines.map((machine) => machine.ask('longestPauseMs')))))
  log(`the longest pause of a process was ${longestPauseMs} ms`)
  return { problems, hasMove: moves.length > 0, wasStarved: longestPauseMs >= STARVED_MS }
}

/** A layout has its machines to itself, so its members use the default name and ports, and seeds without a port. */
function deploySetup(layout: Layout, machines: readonly Machine[]): DeploySetup {
  const needsRange = layout.membersEach > 1 || layout.change === 'reload'
  return {
    membersEach: layout.membersEach,
    seeds: () => seedsOf(layout, machines),
    options: () => ({ name: undefined, bind: needsRange ? PORT_RANGE : undefined }),
  }
}

function seedsOf(layout: Layout, machines: readonly Machine[]): string[] {
  const names = machines.map(({ name }) => name)
  const addresses = machines.map(({ ipv4, ipv6 }) => ipv4 ?? `[${ipv6}]`)

  switch (layout.seeds) {
    case 'all names':
      return names
    case 'first name':
      return names.slice(0, 1)
    case 'one name for all':
      return ['both.test']
    case 'all addresses':
      return addresses
    case 'first address':
      return addresses.slice(0, 1)
  }
}

/** A reload or restart replaces each of the machine's members in turn. A crash hits only the first. */
async function applyChange(deploy: Deploy, change: Layout['change'], machine: Machine): Promise<void> {
  const members = deploy.membersOn(machine)

  switch (change) {
    case 'reload':
      for (const member of members) await member.reload(RELOAD_OVERLAP_MS)
      return
    case 'restart':
      for (const member of members) {
        await member.stop('leave')
        await member.start()
      }
      return
    case 'crash':
      await members[0]!.stop('destroy')
      await sleep(CRASH_DOWNTIME_MS)
      await members[0]!.start()
      return
  }
}
