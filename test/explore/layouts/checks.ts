// What a deploy has to do in every layout. A member "moves" if it changes its address after a peer has listed it.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Deploy } from '../../support/machines/deploy.ts'
import type { Report } from '../../support/machines/machine-child.ts'

/** Leaves room for a busy machine, but is well below the 30 s after which a member notices that no pings arrive. */
const SETTLE_MS = 15_000
/** A cluster with a wrong address looks whole at first, until probes fail. */
const STABLE_MS = 10_000
const POLL_MS = 250
const SEND_TIMEOUT_MS = 5000

const KEYS = Array.from({ length: 24 }, (_, index) => `key-${index}`)

/** Returns what's wrong if the cluster doesn't become whole and stay so, or if a member then can't send to a peer. */
export async function checkCluster(deploy: Deploy, log: (line: string) => void): Promise<string[]> {
  const startedAt = performance.now()
  let wrongAt = startedAt

  while (performance.now() - wrongAt < STABLE_MS) {
    const polledAt = performance.now()
    const problems = [...(await checkMemberLists(deploy)), ...(await checkOwners(deploy))]
    if (problems.length > 0) {
      if (polledAt - startedAt > SETTLE_MS) return problems
      wrongAt = polledAt
    }
    await sleep(POLL_MS)
  }
  log(`whole after ${Math.round(wrongAt - startedAt)} ms`)

  return checkSends(deploy)
}

async function checkMemberLists(deploy: Deploy): Promise<string[]> {
  const reports = await deploy.reports()
  const problems: string[] = []
  for (const { name, host, isReady, size } of reports) {
    if (!isReady) problems.push(`${name} at ${host} isn't ready`)
    if (size !== reports.length) problems.push(`${name} at ${host} lists ${size} of ${reports.length} members`)
  }
  return problems
}

async function checkOwners(deploy: Deploy): Promise<string[]> {
  const ownedKeys = await Promise.all(deploy.members.map((member) => member.ownedKeys(KEYS)))
  const ownerCount = (key: string): number => ownedKeys.filter((keys) => keys.includes(key)).length

  const wrongKeys = KEYS.filter((key) => ownerCount(key) !== 1)
  return wrongKeys.length === 0 ? [] : [`${wrongKeys.length} of ${KEYS.length} keys have no owner, or several`]
}

async function checkSends(deploy: Deploy): Promise<string[]> {
  const reports = await deploy.reports()
  const responders = await Promise.all(deploy.members.map((member) => member.sendToAll(SEND_TIMEOUT_MS)))

  const problems: string[] = []
  for (const [index, sender] of reports.entries()) {
    const silent = reports.filter(({ name }) => !responders[index]!.includes(name))
    if (silent.length === 0) continue
    problems.push(`${sender.name} can't send to ${silent.map(({ name, host }) => `${name} at ${host}`).join(', ')}`)
  }
  return problems
}

/** Returns a line for each member that has moved. */
export function findMoves(reports: readonly Report[]): string[] {
  const listings = reports.flatMap((report) => report.listings)

  const moves: string[] = []
  for (const { id, name, host } of reports) {
    const elsewhere = listings.find((listing) => listing.id === id && listing.host !== host)
    if (elsewhere !== undefined) moves.push(`${name} has moved from ${elsewhere.host} to ${host}`)
  }
  return moves
}
