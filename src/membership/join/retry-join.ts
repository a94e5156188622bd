// Contacts the seeds, and contacts them again in the background. One attempt to contact all seeds is a round
// (seeds.ts). The next round begins:
//
//   still looking (bootstrap.ts)        after about 2 s
//   no other member is present       after 1 s, then with growing pauses of at most 45 s
//   no seed is present               after about a minute, because the cluster may be split
//   otherwise                        2 s after the join, then about every 5 minutes
//
// A member is present if it is alive or suspect. If `bind` has a range of ports, other processes on this machine do not
// count as present seeds, because they do not show that this member can reach other machines.
//
// A round does not contact present members, so it usually sends nothing. Rounds are needed even if all seeds are
// present, because a host name or a function can lead to a different member in each round. With a single round, members
// that start together could stay split into several clusters.
//
// After a restart, the members in the snapshot are seeds too, but only while no other member is present.
//
// Source: serf-behaviour §31. Differs (D-10): Serf contacts its seeds only once.
// Differs (D-77): `join` resolves when the first seed has answered, and another member lists this member. In Serf, a
// join ends when all seeds have been contacted.
import { untilAborted } from '../../base/abort.ts'
import { ClosedError, JoinError, type SeedFailure, TimeoutError, TransportError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { tracer } from '../../base/trace.ts'
import type { Driver } from '../../driver/driver.ts'
import { type Host, throwLater } from '../../driver/host.ts'
import { isAliveOrSuspect } from '../../serf/members.ts'
import type { Serf } from '../../serf/serf.ts'
import { localCauseOf, tcpAdvice } from '../../swim/network-advice.ts'
import type { RequestFailure } from '../../swim/state.ts'
import { Address, type Cidr, isIpv4, isWildcard, parseAddress } from '../../wire/address.ts'
import { Bootstrap, type BootstrapSetup, whyKeepLooking } from './bootstrap.ts'
import { contactSeeds, type JoinResult, leadOnlyHere, type Seeds, type SeedsRound, type SeedsSetup } from './seeds.ts'

const trace = tracer('join')

// All pauses between rounds or checks vary randomly by up to half their length.

/** If no seed is present, this member contacts the seeds again after this pause. The pause doubles each time. */
const FIRST_RETRY_MS = 1000
/** The longest pause between rounds while no other member is present. */
const LAST_RETRY_MS = 30_000
/** The longest pause between rounds while other members are present, but no seed. It is longer than `LAST_RETRY_MS`,
 *  because all members of the cluster contact these seeds, which may have been removed for good. */
const SPLIT_RETRY_MS = 60_000
/** The pause between rounds while the cluster is probably not split. It is long, because a seed that is still not
 *  present may have been removed, or may be the address of a load balancer. */
const RETRY_MS = 300_000
/** The pause between the first two rounds of a join. If many members start at the same time, the first round misses
 *  those that do not listen yet, and gossip can miss others. */
const SECOND_ROUND_MS = 2000
/** If another member is present, a round contacts at most this many seeds that are not present. Most of these seeds are
 *  dead, or are listed at another address. The limit is above one, because members that start together could otherwise
 *  form pairs that do not know each other. */
const MAX_MISSING = 8
/** Maximum number of failed seeds that a warning describes. To describe a seed, this member may have to ping it. */
const MAX_REPORTED = 4
/** This member checks at this interval whether a round is due, because the member list can change. A check sends
 *  nothing. */
const CHECK_MS = 30_000

/** The time limit for resolving a name. Without time limits, a round could last forever. */
const RESOLVE_TIMEOUT_MS = 10_000
/** The time limit for resolving a name in a join with `required`, which resolves each name only once. It is longer,
 *  because names are resolved one after the other. If a name server does not answer, all later names wait. */
const REQUIRED_RESOLVE_TIMEOUT_MS = 60_000
const FUNCTION_TIMEOUT_MS = 30_000

/** The longest pause between rounds while this member is still looking for its cluster. */
const SEARCH_RETRY_MS = 2000

/** What is wrong with the keys, if a push/pull fails because of encryption. */
const KEY_ADVICE: ReadonlyMap<SeedFailure['detail'], string> = new Map([
  ['wrong-key', 'this member and the seed have different secret keys'],
  ['no-local-key', 'the cluster is encrypted, so set secretKey'],
  ['no-remote-key', "this member has a secretKey, but the seed doesn't"],
])

export interface RetryJoinSetup extends BootstrapSetup {
  readonly host: Pick<Host, 'resolve' | 'ownAddresses' | 'defer'>
  readonly driver: Pick<Driver, 'ask' | 'command' | 'schedule' | 'after' | 'warn' | 'now'>
  readonly serf: Pick<Serf, 'hasPeers' | 'hasMetCluster' | 'member' | 'nameAt' | 'address'>
  readonly random: Random
  /** The address that this member listens on. */
  readonly bound: Address
  /** See `SeedsSetup.defaultPorts`. */
  readonly defaultPorts: readonly number[]
  /** The ranges that seeds must be in. `undefined` allows all addresses. */
  readonly allowedCidrs?: readonly Cidr[] | undefined
  /** Called when this member has joined in the background, with the seeds that have answered. */
  onJoined(seeds: readonly string[]): void
  /** Returns false if the instance is leaving or closed. */
  isRunning(): boolean
}

/** Seeds that are contacted again in the background. */
interface SeedGroup {
  readonly seeds: Seeds
  /** The addresses to which the seeds were last resolved. A round that resolves none keeps the earlier addresses. */
  found: readonly Address[]
  /** The next pause between rounds while no seed is present. */
  retryMs: number
  /** When the last round ended. */
  contactedAt: number
  /** The next pause is multiplied by this random factor, 0.5 to 1.5. */
  jitter: number
  /** True if seeds answered in the last round, although no present member has one of their addresses. Such a seed is
   *  probably a load balancer, so the cluster is probably not split. */
  answersElsewhere: boolean
  /** True if the last round kept this member from starting a cluster. */
  hadObjection?: boolean
}

/** What `#contactSeeds` needs for one round. */
interface Round {
  readonly group: SeedGroup
  /** Ends the round if the signal is aborted before a seed has answered. */
  readonly signal?: AbortSignal | undefined
  /** Default: `RESOLVE_TIMEOUT_MS`. */
  readonly resolveTimeoutMs?: number
  /** Called when the first seed has answered. */
  onJoined?(soFar: SeedsRound): void
}

export class RetryJoin {
  readonly bootstrap: Bootstrap
  readonly #setup: RetryJoinSetup
  /** The rounds in progress. `close` aborts them. */
  readonly #rounds = new Set<AbortController>()
  /** The seeds of the latest join. */
  #joinSeeds: SeedGroup | undefined
  /** The members in the snapshot. */
  readonly #snapshotSeeds: SeedGroup

  constructor(setup: RetryJoinSetup) {
    this.#setup = setup
    this.#snapshotSeeds = newGroup([...setup.knownPeers.keys()])
    this.bootstrap = new Bootstrap(setup)
  }

  /** Contacts the members in the snapshot in the background. */
  rejoin(): void {
    if (this.#setup.knownPeers.size > 0) this.#retry(this.#snapshotSeeds)
  }

  /** Contacts the seeds, and later contacts them again. These seeds replace those of an earlier join. Resolves when the
   *  first seed has answered; the round continues in the background. If the join rejects, or if there are no seeds, the
   *  seeds of the earlier join stay in use.
   *  @throws ClosedError, the signal's reason, or JoinError if `isRequired` is set and no seed answers */
  join(seeds: Seeds, isRequired: boolean, signal?: AbortSignal): Promise<JoinResult> {
    const { host, driver, random, isRunning } = this.#setup
    if (hasSeeds(seeds)) this.bootstrap.seedsAdded()
    return new Promise((resolve, reject) => {
      let hasResolved = false
      const group = newGroup(seeds)
      const onJoined = (soFar: SeedsRound): void => {
        this.#replaceSeeds(group, soFar)
        hasResolved = true
        resolve({ joined: soFar.joined, failed: soFar.failed })
      }
      const end = async (round: SeedsRound): Promise<void> => {
        const { joined, failed, found } = round
        // If a seed is invalid or outside `allowedCidrs`, and no other address was found, the join rejects even if
        // `isRequired` is false.
        const invalid = joined.length + found.length === 0 && failed.find(({ reason }) => reason === 'invalid')
        if (invalid) throw invalid.error
        const error = isRequired && joined.length === 0 ? await this.#joinError(failed) : undefined
        if (!isRunning()) throw new ClosedError('this Membership was closed while joining')
        if (error !== undefined) throw error
        if (joined.length > 0) {
          if (group !== this.#joinSeeds) return
          this.#roundEnded(group, round)
          driver.schedule('join', SECOND_ROUND_MS * (0.5 + random.fraction()), () => this.#retry(group))
          return
        }
        // Keeps the seeds even if they lead only to this member, because a host name or a function can lead to others
        // later.
        if (hasSeeds(seeds)) {
          this.#joinSeeds = group
          this.#roundEnded(group, round)
        }
        resolve({ joined, failed })
      }
      const resolveTimeoutMs = isRequired ? REQUIRED_RESOLVE_TIMEOUT_MS : RESOLVE_TIMEOUT_MS
      this.#contactSeeds({ group, signal, resolveTimeoutMs, onJoined })
        .then(end)
        .catch((error: unknown) => {
          // After `join` has resolved, any error while this member is running is a bug in rollcall, and becomes an
          // uncaught exception.
          if (hasResolved && isRunning()) throwLater(host, error)
          else reject(error)
        })
    })
  }

  /** Aborts the rounds in progress, and forgets the seeds. */
  close(): void {
    this.#joinSeeds = undefined
    for (const round of this.#rounds) round.abort(new ClosedError('this Membership was closed while joining'))
  }

  /** Makes a push/pull with an address. Resolves to the failure, if there is one.
   *  @param name the name of the member to contact. Default: any process at this address
   *  @throws ClosedError */
  async contact(to: Address, name?: string): Promise<RequestFailure | undefined> {
    if (!this.#setup.isRunning()) throw new ClosedError()
    return this.#setup.driver.ask((serf, done) => serf.contact(to, name, done))
  }

  /** Returns the error message for a failed push/pull. If there was no answer in time, pings the address over UDP, so
   *  that the message shows whether only TCP fails. */
  async #describeFailure(to: Address, { reason, detail, message, seed }: SeedFailure): Promise<string> {
    const advice = KEY_ADVICE.get(detail)
    if (advice !== undefined) return `${message}: ${advice}`
    const isConnected = reason !== 'unreachable' && reason !== 'port-closed'
    const localCause = localCauseOf(detail)
    if (localCause !== undefined) return `${message}: ${localCause}`
    const isClosed = detail === 'closed'
    if (isConnected && !isClosed && detail !== 'timeout') return message
    const ping = this.#setup.driver.ask((serf, done) => serf.ping('', done, to))
    if ((await ping.catch(() => {})) !== undefined) return `${message}, but it responds over UDP: ${tcpAdvice(detail)}`
    if (isClosed)
      return `${message}, and no response over UDP: check that secretKey and label match, and that its allowedCidrs includes this machine`
    if (isConnected)
      return `${message}, and no response over UDP: its process is hung, or a proxy is accepting the connections`
    const { host } = this.#setup.bound
    const isLocal = host.startsWith('127.') && !to.host.startsWith('127.')
    const hint = isLocal ? `. Other machines can't reach this member, because bind is '${host}'` : ''
    const start =
      seed === undefined
        ? 'start it, or'
        : 'check that the name resolves to a running member, not to a load balancer, and'
    return `${message}, and no response over UDP: ${start} open its port for TCP and UDP${hint}`
  }

  #replaceSeeds(group: SeedGroup, soFar: SeedsRound): void {
    this.#joinSeeds = group
    this.#storeResult(group, soFar)
  }

  #roundEnded(group: SeedGroup, round: SeedsRound): void {
    if (group === this.#joinSeeds) this.bootstrap.roundEnded(round)
    // An address from the snapshot may belong to another cluster by now, so a rejection there doesn't count.
    else if (!this.bootstrap.hasOtherSeeds)
      this.bootstrap.roundEnded({ ...round, failed: round.failed.filter(isNoRejection) })
    this.#storeResult(group, round)
  }

  /** Stores the result of a round, which determines when the next round begins. Schedules the next check. */
  #storeResult(group: SeedGroup, { joined, found }: SeedsRound): void {
    const { driver, random } = this.#setup
    if (found.length > 0) group.found = found
    group.answersElsewhere = found.some(({ key }) => joined.includes(key)) && !this.#isAnyPresent(found)
    group.contactedAt = driver.now()
    group.jitter = 0.5 + random.fraction()
    this.#scheduleCheck(group)
  }

  /** Returns when to contact the seeds again. The result depends on the current member list. */
  #nextRoundAt(group: SeedGroup): number {
    const { found, retryMs, contactedAt, jitter, answersElsewhere } = group
    if (!this.#setup.serf.hasPeers() || this.bootstrap.isLooking) return contactedAt + jitter * retryMs
    // If other members are present, the members in the snapshot are not contacted, because they may have been removed
    // since.
    if (group === this.#snapshotSeeds) return Number.POSITIVE_INFINITY
    const isSplit = found.length > 0 && !answersElsewhere && !this.#isAnyPresent(found)
    return contactedAt + jitter * (isSplit ? retryMs : RETRY_MS)
  }

  #scheduleCheck(group: SeedGroup): void {
    const { driver, random } = this.#setup
    // The interval is random. Otherwise, all members would reconnect at the same moment after a partition.
    const checkMs = CHECK_MS * (0.5 + random.fraction())
    const key = group === this.#snapshotSeeds ? 'rejoin' : 'join'
    driver.schedule(key, Math.min(checkMs, this.#nextRoundAt(group) - driver.now()), () => {
      if (driver.now() >= this.#nextRoundAt(group)) this.#retry(group)
      else this.#scheduleCheck(group)
    })
  }

  #retry(group: SeedGroup): void {
    const { defaultPorts, driver, host, serf, onJoined, isRunning } = this.#setup
    const isCurrent = (): boolean => (group === this.#joinSeeds || group === this.#snapshotSeeds) && isRunning()
    if (!isCurrent()) return
    const wasAlone = !serf.hasPeers()
    trace('contacting the seeds: %s', wasAlone ? 'no other member is present' : 'they may lead to others')
    this.#contactSeeds({ group }).then(
      (round) => {
        if (!isCurrent()) return
        // In a cluster, a seed that fails may have been restarted or removed on purpose, so that's no reason to warn.
        const isOutside = () => this.bootstrap.isLooking || !serf.hasPeers()
        const objection = this.bootstrap.isLooking && group === this.#joinSeeds ? whyKeepLooking(round) : undefined
        if (objection !== undefined || (wasAlone && round.joined.length === 0 && round.failed.length > 0)) {
          const failures = round.failed.toSorted((one, other) => +isNoRejection(one) - +isNoRejection(other))
          void this.#joinError(failures.slice(0, MAX_REPORTED)).then(({ message }) => {
            const result =
              objection === undefined ? '' : `. This member won't start a new cluster, because ${objection}`
            if (isCurrent() && isOutside()) driver.warn('join-failed', message + result)
          })
        }
        if (group.hadObjection && objection === undefined && serf.hasPeers() && !serf.hasMetCluster) {
          const result = 'so this member formed a new cluster with the other new members, and they now own every key'
          driver.warn('join-failed', `the seeds no longer point to a running cluster, ${result}`)
        }
        group.hadObjection = objection !== undefined
        const { seeds, retryMs } = group
        if (
          !serf.hasPeers() &&
          retryMs > 4 * FIRST_RETRY_MS &&
          round.failed.length === 0 &&
          leadOnlyHere(seeds, defaultPorts)
        ) {
          const advice = "Add another process's address and port, or set 'bind' to a port range"
          driver.warn('join-failed', `no seed points to another process: ${seeds.join(', ')}. ${advice}`)
        }
        if (wasAlone && serf.hasPeers()) onJoined(round.joined)
        const longestMs = this.bootstrap.isLooking ? SEARCH_RETRY_MS : serf.hasPeers() ? SPLIT_RETRY_MS : LAST_RETRY_MS
        const isInCluster = !this.bootstrap.isLooking && this.#isAnyPresent(round.found)
        group.retryMs = isInCluster ? FIRST_RETRY_MS : Math.min(2 * group.retryMs, longestMs)
        this.#roundEnded(group, round)
      },
      (error: unknown) => {
        // Any error here is a bug in rollcall, and becomes an uncaught exception.
        if (isCurrent()) throwLater(host, error)
      },
    )
  }

  async #joinError(failures: readonly SeedFailure[]): Promise<JoinError> {
    const described = failures.map(async (failure) => {
      const to = parseAddress(failure.address)
      const message = to === undefined ? failure.message : await this.#describeFailure(to, failure)
      return message === failure.message ? failure : { ...failure, message, error: new TransportError(message) }
    })
    return new JoinError(await Promise.all(described))
  }

  #isAnyPresent(addresses: readonly Address[]): boolean {
    const { serf } = this.#setup
    return addresses.some((address) => {
      const member = serf.member(serf.nameAt(address) ?? '')
      return member?.isSelf === false && isAliveOrSuspect(member)
    })
  }

  async #contactSeeds({ group, signal, resolveTimeoutMs = RESOLVE_TIMEOUT_MS, onJoined }: Round): Promise<SeedsRound> {
    const { seeds } = group
    const { host, driver, serf, defaultPorts, allowedCidrs, knownPeers, random, isRunning } = this.#setup
    const controller = new AbortController()
    const abort = (): void => controller.abort(signal?.reason)
    signal?.addEventListener('abort', abort, { once: true })
    this.#rounds.add(controller)
    this.bootstrap.roundStarted()
    // Announces a join if the application has called `join`, or if no other member is present. Like Serf, announces
    // nothing to members from the snapshot (serf-behaviour §24, §28).
    const announce = group !== this.#snapshotSeeds && (onJoined !== undefined || !serf.hasPeers())
    let hasAnswered = false
    let missing = 0
    const setup: SeedsSetup = {
      random,
      defaultPorts,
      ownAddresses: this.#ownAddresses(),
      allowedCidrs,
      contact: async (to) => {
        const failure = await this.contact(to, group === this.#snapshotSeeds ? knownPeers.get(to.key) : undefined)
        hasAnswered ||= failure === undefined
        return failure
      },
      isNeeded: (addresses) => {
        // `join` contacts seeds until one answers, even if this member already knows other members.
        if (!hasAnswered && (onJoined !== undefined || !serf.hasPeers())) return true
        // Any seed that's skipped could be the one that rejects this member.
        if (this.bootstrap.isLooking) return !addresses.every((address) => this.#isAnyPresent([address]))
        return !this.#isAnyPresent(addresses) && ++missing <= MAX_MISSING
      },
      isLooking: () => this.bootstrap.isLooking,
      onJoined: (soFar) => {
        if (!isRunning()) return
        signal?.removeEventListener('abort', abort)
        if (announce) driver.command((running) => running.announceJoin())
        if (!controller.signal.aborted) onJoined?.(soFar)
        // A seed has answered although the round was aborted, and now lists this member. So this member keeps the
        // seeds.
        else if (this.#joinSeeds === undefined) this.#replaceSeeds(group, soFar)
      },
      after: (delayMs, task) => driver.after(delayMs, task),
      resolve: (name) =>
        this.#withTimeout(`resolving ${name}`, resolveTimeoutMs, (limit) =>
          host.resolve(name, AbortSignal.any([limit, controller.signal])),
        ),
      limitFunction: (work) => this.#withTimeout('the seeds function', FUNCTION_TIMEOUT_MS, () => work),
    }
    try {
      const round = await contactSeeds(seeds, setup, controller.signal)
      trace('%d seeds answered, %d failed', round.joined.length, round.failed.length)
      const leadsNowhere = round.joined.length === 0 && round.failed.every(({ reason }) => reason === 'no-members')
      if (leadsNowhere && group !== this.#snapshotSeeds && hasSeeds(seeds)) this.bootstrap.seedsLeadNowhere()
      return round
    } finally {
      this.#rounds.delete(controller)
      signal?.removeEventListener('abort', abort)
    }
  }

  /** Returns the addresses at which this member can be contacted. */
  #ownAddresses(): Address[] {
    const { host, serf, bound } = this.#setup
    const own = [bound, serf.address]
    if (!isWildcard(bound.ip)) return own
    const ips = host.ownAddresses().filter((ip) => isIpv4(ip) || !isIpv4(bound.ip))
    return [...own, ...ips.map((ip) => new Address(ip, bound.port))]
  }

  /** @param work gets a signal that is aborted when `timeoutMs` is over */
  async #withTimeout<Value>(
    what: string,
    timeoutMs: number,
    work: (limit: AbortSignal) => Promise<Value>,
  ): Promise<Value> {
    const limit = new AbortController()
    const abort = (): void => limit.abort(new TimeoutError(`${what} timed out after ${timeoutMs} ms`))
    const cancel = this.#setup.driver.after(timeoutMs, abort)
    return untilAborted(work(limit.signal), limit.signal).finally(cancel)
  }
}

function hasSeeds(seeds: Seeds): boolean {
  return typeof seeds === 'function' || seeds.length > 0
}

function isNoRejection({ reason }: SeedFailure): boolean {
  return reason !== 'rejected'
}

function newGroup(seeds: Seeds): SeedGroup {
  return { seeds, found: [], retryMs: FIRST_RETRY_MS, contactedAt: 0, jitter: 1, answersElsewhere: false }
}
