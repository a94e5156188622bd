// A seed that has left still responds to joins until it stops, but its peers no longer gossip to it. So it can list a
// peer that the cluster has since declared dead. A joining member would add that peer without a ping, and would have to
// detect the crash again on its own. To prevent that, we let the list of a running seed overrule the outdated one.
//
// The running seed has to know of the other's leave. If it doesn't, it may be cut off, and list running peers as dead.
// Differs (D-52): memberlist forgets the death of an unknown member.
import { Address, sameEndpoint } from '../../wire/address.ts'
import { processIdOf } from '../../wire/messages/tags.ts'
import { type PushPull, type PushPullMember, WireState } from '../../wire/types.ts'
import type { Departures, PushPullState } from './state.ts'

/** Remembers which processes a running seed lists as dead and as left, if it lists both kinds. */
export function rememberDepartures(state: PushPullState, seed: Address, response: PushPull): void {
  if (leaveRecordOf(seed, response) !== undefined) return

  const dead = processesIn(response, WireState.dead)
  const left = processesIn(response, WireState.left)
  if (dead.size > 0 && left.size > 0) state.departures = { dead, left }
}

/** Returns a seed's response. If that seed has left, drops the records that a running seed has overruled. */
export function withoutOutdatedRecords({ departures }: PushPullState, seed: Address, response: PushPull): PushPull {
  const leave = leaveRecordOf(seed, response)
  if (leave === undefined || departures === undefined) return response
  if (!departures.left.has(processIdOf(leave.meta))) return response

  return { ...response, members: response.members.filter((record) => !isOutdated(departures, record)) }
}

function isOutdated({ dead }: Departures, { state, meta, incarnation }: PushPullMember): boolean {
  const deadIncarnation = dead.get(processIdOf(meta))
  const isListedAsRunning = state === WireState.alive || state === WireState.suspect
  return isListedAsRunning && deadIncarnation !== undefined && incarnation <= deadIncarnation
}

/** Returns the incarnation of each process that's listed with this status, by process ID. */
function processesIn({ members }: PushPull, status: number): Map<number, number> {
  const records = members.filter(({ state }) => state === status)
  const processes = new Map(records.map(({ meta, incarnation }) => [processIdOf(meta), incarnation]))

  // `processIdOf` returns 0 for all Serf agents, so we can't tell them apart.
  processes.delete(0)
  return processes
}

/** Returns the seed's record about itself, if that says that the seed has left. */
function leaveRecordOf(seed: Address, { members: [first] }: PushPull): PushPullMember | undefined {
  // A rollcall member puts its own record first. We check the address too, because a Serf agent uses a random order.
  const isOwnLeave = first?.state === WireState.left && sameEndpoint(new Address(first.addr, first.port), seed)
  return isOwnLeave ? first : undefined
}
