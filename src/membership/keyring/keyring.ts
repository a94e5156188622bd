// `membership.keyring`: changes and lists the encryption keys of all members (serf-behaviour §33). Each call sends
// queries to all members and summarizes their responses. What a member does when it receives such a query is in
// serf/query/keyring-queries.ts.

import { checkBoolean, optional, readOptions, wholeNumber } from '../../base/check.ts'
import { BaseError, messageOf, OptionsError } from '../../base/errors.ts'
import type { Driver } from '../../driver/driver.ts'
import { isStaying } from '../../serf/members.ts'
import {
  KEY_QUERIES,
  type KeyOperation,
  RECENTLY_DEAD,
  recentlyDead,
  TRUNCATED_LIST,
} from '../../serf/query/keyring-queries.ts'
import type { KeyChange } from '../../serf/query/state.ts'
import { formatKey, parseKey } from '../../wire/layers/keyring.ts'
import { decodeSerfMessage, encodeSerfMessage } from '../../wire/messages/serf-messages.ts'
import type { SerfKeyResponse } from '../../wire/types.ts'
import type { Context } from '../context.ts'

/** Every key request has a field for a secret key. A `list` request leaves that field empty. */
const NO_KEY: Uint8Array = new Uint8Array(0)

/** The maximum number of times that a key request is sent, if some members don't respond. */
const MAX_ATTEMPTS = 2

/** The maximum number of members that an error message lists by name. */
const MAX_LISTED = 10

/** The `readOptions` rules for `KeyringOptions`. */
const OPTION_RULES = { relayFactor: optional(wholeNumber(0, 255), 0) }

const BUSY_ADVICE = "A member that doesn't respond in time may only be busy, so retry once it has caught up"

const DEAD_ADVICE =
  'If a peer is dead, wait for it, or call forceLeave(name) if it has stopped for good. After 10 minutes, a dead member is skipped, and then needs the new key by hand'

/** Part of the error message if we've sent a keyring change, and a member hasn't responded. */
const PARTLY_CHANGED = 'The others have made the change'

/**
 * Part of the error message if we refuse a `use` or `remove`. Before such a change, we ask all members for their
 * keys (`#checkNoLockout`). This text is used if a member doesn't respond, or reports a recently dead member.
 */
const NOTHING_CHANGED = 'Nothing was changed, because it could lock a member out'

/** The options for the methods of `cluster.keyring`. */
export interface KeyringOptions {
  /**
   * How many other members relay a copy of each response, in case of packet loss. Accepts 0 to 255, but no more than
   * 16 are used, and none if you ask for more than there are peers. Default: 0.
   */
  readonly relayFactor?: number | undefined
}

/** The options for `cluster.keyring.use`. */
export interface KeyringUseOptions extends KeyringOptions {
  /**
   * Switches even if some members don't have the key, which leaves them unable to decrypt their peers' traffic.
   * Default: false.
   */
  readonly force?: boolean | undefined
}

/**
 * How the cluster responded to a keyring operation. Members are identified by name, and secret keys by their
 * base64. `keys` and `primaryKeys` are getters, so a key doesn't show if you log, spread or serialize the result.
 */
export interface KeyringResult {
  /**
   * How many members were expected to respond: all that are alive or suspect, including this one. Except for `list`,
   * that also includes those that died in the last ten minutes.
   */
  readonly members: number
  /** How many members responded. */
  readonly responded: number
  /** The members that refused or sent an invalid response, each with the reason. */
  readonly errors: ReadonlyMap<string, string>
  /** The members that didn't respond, even after one retry. */
  readonly missing: readonly string[]
  /**
   * Any message that a member attached to its response, for example that its key list is truncated. Includes those in
   * `errors`.
   */
  readonly messages: ReadonlyMap<string, string>
  /** For `list`: how many members have each key installed. */
  readonly keys: ReadonlyMap<string, number>
  /** For `list`: how many members encrypt with each key. */
  readonly primaryKeys: ReadonlyMap<string, number>
}

/**
 * A keyring operation didn't succeed on every member (`ERR_KEYRING`). `remove`, and `use` without `force`, first check
 * that the change is safe. If that check failed, nothing was changed. Otherwise, the members that didn't fail have
 * applied the change. The operations are idempotent, so fix the cause and retry.
 */
export class KeyringError extends BaseError<'ERR_KEYRING'> {
  readonly #result: KeyringResult

  /** @hidden */
  constructor(message: string, result: KeyringResult) {
    super('ERR_KEYRING', message)
    this.#result = result
  }

  /** Who responded and how. `errors` lists the members that refused, and `missing` those that didn't respond. */
  get result(): KeyringResult {
    return this.#result
  }
}

/**
 * Rotates the cluster's secret key without downtime, on Serf agents too. You get it from `cluster.keyring`. `install`
 * the new key, `use` it, then `remove` the old one.
 *
 * Each call resolves once every member has responded. That usually takes about a second, or about 6 in a small cluster
 * if a member stays silent. Calls on one `Membership` run in order, but changes from different members can undo each
 * other, so rotate from one place.
 *
 * Set `keyringPath`, or a restarted process goes back to the keys in its options. Also update `secretKey` right after
 * the rotation, for instances that don't have the file yet.
 *
 * A member that died in the last ten minutes may only be cut off, so changes reject until it's back or you've called
 * `forceLeave`. A member that died earlier misses the change, and so does one that has left, however recently. Its
 * keyring file then locks it out, so don't rotate during a deploy.
 *
 * You can't turn encryption on this way, or replace a leaked key, since the new key travels encrypted with the old one.
 * If someone may be recording the network, rotate by changing `secretKey` instead, without `keyringPath`
 * (docs/deployment/security.md).
 *
 * Every method also rejects with an `OptionsError` if an argument is invalid or if `verifyIncoming` or
 * `verifyOutgoing` is off, with a `ClosedError` if this member isn't running, and with a `TransportError` if too many
 * queries are open.
 * @example
 * await cluster.keyring.install(newKey)
 * await cluster.keyring.use(newKey)
 * await cluster.keyring.remove(oldKey)
 */
export class Keyring {
  readonly #requests: KeyRequests
  /** Resolves when the most recent keyring call has succeeded or failed. The next call waits for this. */
  #lastCall: Promise<unknown> = Promise.resolve()

  /** @internal */
  constructor(requests: KeyRequests) {
    this.#requests = requests
  }

  /**
   * Adds a secret key to every member's keyring, so that they can all decrypt with it. They keep encrypting with their
   * current key until you call `use`.
   * @param key 16, 24 or 32 bytes, raw or in base64
   * @throws `KeyringError` if a member refuses or doesn't respond. The rest have installed the key
   */
  async install(key: string | Uint8Array, options: KeyringOptions = {}): Promise<KeyringResult> {
    const { relayFactor } = readOptions(options, OPTION_RULES)
    return this.#change('install', key, { relayFactor, checkFirst: false })
  }

  /**
   * Makes every member encrypt with an installed key. Unless you set `force`, it first checks that all members
   * have it.
   * @param key 16, 24 or 32 bytes, raw or in base64
   * @throws `KeyringError` in two cases:
   * - A member lacks the key or doesn't respond to the check. No member switches.
   * - A member refuses the switch or doesn't respond to it. The rest have switched.
   */
  async use(key: string | Uint8Array, options: KeyringUseOptions = {}): Promise<KeyringResult> {
    const { force, relayFactor } = readOptions(options, { force: optional(checkBoolean, false), ...OPTION_RULES })
    return this.#change('use', key, { relayFactor, checkFirst: !force })
  }

  /**
   * Removes a secret key from every member's keyring. It first checks that no member still encrypts with it.
   * @param key 16, 24 or 32 bytes, raw or in base64
   * @throws `KeyringError` in two cases:
   * - A member encrypts with the key or doesn't respond to the check. No member removes it.
   * - A member refuses the removal or doesn't respond to it. The rest have removed the key.
   */
  async remove(key: string | Uint8Array, options: KeyringOptions = {}): Promise<KeyringResult> {
    const { relayFactor } = readOptions(options, OPTION_RULES)
    return this.#change('remove', key, { relayFactor, checkFirst: true })
  }

  /**
   * Reports how many members have each secret key installed, and how many encrypt with it. You can log the result,
   * but not its `keys` and `primaryKeys`, which contain the secret keys.
   * @throws `KeyringError` if a member refuses or doesn't respond
   */
  async list(options: KeyringOptions = {}): Promise<KeyringResult> {
    const { relayFactor } = readOptions(options, OPTION_RULES)
    return this.#inOrder(async () => {
      const { result } = await this.#requestAll('list', NO_KEY, { relayFactor, withDead: false })
      this.#throwUnlessAllConfirmed(result)
      return result
    })
  }

  /** Makes a change on all members. With `checkFirst`, we first make sure that the change won't lock any member out. */
  #change(
    change: KeyChange,
    key: string | Uint8Array,
    { relayFactor, checkFirst }: { readonly relayFactor: number; readonly checkFirst: boolean },
  ): Promise<KeyringResult> {
    const bytes = parseKey(key, 'key')
    return this.#inOrder(async () => {
      if (checkFirst) await this.#checkNoLockout(change, bytes, relayFactor)

      const { result } = await this.#requestAll(change, bytes, { relayFactor, withDead: true })
      this.#throwUnlessAllConfirmed(result, PARTLY_CHANGED)
      return result
    })
  }

  /** Runs `call` once the previous keyring call has finished, even if that one failed. */
  #inOrder(call: () => Promise<KeyringResult>): Promise<KeyringResult> {
    const result = this.#lastCall.then(call)
    this.#lastCall = result.catch(() => {})
    return result
  }

  /**
   * Lists every member's keys before a `use` or `remove`, because either can lock a member out. A member is locked out
   * if it lacks a key that it needs to talk to its peers.
   * @throws KeyringError if a member doesn't respond, or if the responses don't show that the change is safe
   */
  async #checkNoLockout(change: KeyChange, bytes: Uint8Array, relayFactor: number): Promise<void> {
    // A long list is truncated. So before a `use`, the request names the key, and rollcall members list no other.
    const wanted = change === 'use' ? bytes : NO_KEY
    const { confirmations, result: listed } = await this.#requestAll('list', wanted, { relayFactor, withDead: true })
    // The caller hasn't asked for the secret keys, so the `result` of an error doesn't have them.
    const result = Object.assign(new KeyringResponses(), listed)
    this.#throwUnlessAllConfirmed(result, NOTHING_CHANGED)

    const key = formatKey(bytes)
    for (const lockout of change === 'use' ? [LOCKOUT_BY_USE, POSSIBLE_LOCKOUT_BY_USE] : [LOCKOUT_BY_REMOVE]) {
      const names = [...confirmations].filter(([, response]) => lockout.affects(response, key)).map(([name]) => name)
      if (names.length === 0) continue

      const problem = `${names.length}/${result.members} members ${lockout.problem}: ${listNames(names)}`
      throw new KeyringError(`${problem}. ${lockout.advice}. Nothing was changed`, result)
    }

    // A dead member may still be running behind a partition, where it would miss the change. If that member was
    // declared dead before we joined, only our peers know about it. So each rollcall member lists the recently dead
    // members in the `message` of its response. If any response lists a dead member, we refuse the change.
    for (const [name, message] of result.messages) {
      if (message.startsWith(RECENTLY_DEAD)) {
        throw new KeyringError(`${name} lists as ${message}. ${NOTHING_CHANGED}. ${DEAD_ADVICE}`, result)
      }
    }
  }

  /**
   * Sends a request to all members, and summarizes their responses. Gossip can miss a member, so if a response is
   * missing, we send the request again. That's safe, because changes are idempotent.
   * Differs (D-68): Serf sends each request only once, while we send it up to `MAX_ATTEMPTS` times.
   */
  async #requestAll(
    operation: KeyOperation,
    key: Uint8Array,
    { relayFactor, withDead }: { readonly relayFactor: number; readonly withDead: boolean },
  ): Promise<Summary> {
    let expected = this.#requests.expected(withDead)
    const payload = encodeSerfMessage({ type: 'key-request', key })
    const responses = new Map<string, Uint8Array>()

    for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
      const received = await this.#requests.request(operation, payload, relayFactor)
      for (const response of received) responses.set(response.from, response.payload)

      // Members that have left since the first request are no longer expected to respond.
      const stillExpected = new Set(this.#requests.expected(withDead))
      expected = expected.filter((name) => stillExpected.has(name) || responses.has(name))
      if (expected.every((name) => responses.has(name))) break
    }

    return summarize(expected, responses)
  }

  /**
   * @param outcome for the message about missing members: whether the others have made a change. Absent for a `list`
   * @throws KeyringError if a member has refused or hasn't responded
   */
  #throwUnlessAllConfirmed(result: KeyringResult, outcome?: string): void {
    const { members, responded, errors, missing } = result
    if (errors.size > 0) {
      const reasons = [...errors].map(([name, message]) => `${name}: ${message || 'no reason given'}`)
      throw new KeyringError(`${errors.size}/${members} members refused: ${listNames(reasons)}`, result)
    }
    if (missing.length === 0) return

    // This member can be too late itself, because writing its keyring file takes several turns of the event loop.
    const localName = this.#requests.localName()
    const names = missing.map((name) => (name === localName ? `${name} (this member)` : name))
    const isPeerMissing = missing.some((name) => name !== localName)

    const sentences = [`${responded}/${members} members responded, but not ${listNames(names)}`]
    if (outcome !== undefined) sentences.push(outcome)
    sentences.push(BUSY_ADVICE)
    if (outcome !== undefined && isPeerMissing) sentences.push(DEAD_ADVICE)
    throw new KeyringError(sentences.join('. '), result)
  }
}

/** A way in which a key change can lock a member out, with the texts for the error message. */
interface Lockout {
  /** Returns true if changing `key` would lock out the member that sent this `list` response. */
  affects(response: SerfKeyResponse, key: string): boolean
  readonly problem: string
  readonly advice: string
}

const LOCKOUT_BY_USE: Lockout = {
  affects: ({ keys, message }, key) => !keys.includes(key) && !message.includes(TRUNCATED_LIST),
  problem: "don't have the secret key",
  advice: 'Call keyring.install() first, or pass force: true',
}

/** Serf agents and older rollcall members list their first keys, whichever key the request names. */
const POSSIBLE_LOCKOUT_BY_USE: Lockout = {
  affects: ({ keys, message }, key) => !keys.includes(key) && message.includes(TRUNCATED_LIST),
  problem: 'have too many secret keys to list, so they may lack this one',
  advice: 'Remove old keys with keyring.remove(), or pass force: true',
}

const LOCKOUT_BY_REMOVE: Lockout = {
  affects: ({ primaryKey }, key) => primaryKey === key,
  problem: 'still encrypt with the secret key',
  advice: 'Call keyring.use() with another key first',
}

/** What `Keyring` needs from the running member. `keyringOf` implements it, and the unit tests use a fake. */
interface KeyRequests {
  /**
   * Sends a request to all members. Resolves with the responses when all members have responded or the query times
   * out.
   * @throws ClosedError, SizeError, TransportError
   */
  request(operation: KeyOperation, payload: Uint8Array, relayFactor: number): Promise<readonly KeyResponse[]>
  /**
   * Returns the names of the members that should respond, including this one.
   * @param withDead whether to include the members that died in the last ten minutes. See `recentlyDead`
   * @throws ClosedError or OptionsError if keys can't be listed or changed
   */
  expected(withDead: boolean): readonly string[]
  localName(): string
}

/** One member's response to a key query, still encoded. */
export interface KeyResponse {
  readonly from: string
  readonly payload: Uint8Array
}

/** Creates the `Keyring` that the application gets as `membership.keyring`. */
export function keyringOf(context: Context): Keyring {
  return new Keyring({
    request: (operation, payload, relayFactor) => sendKeyQuery(context.driver, operation, payload, relayFactor),
    localName: () => context.started().local.name,
    expected(withDead) {
      const serf = context.started()
      const present = serf.presentMembers()
      const aliveOrSuspect = present.filter(isStaying).map(({ name }) => name)
      const dead = withDead ? recentlyDead(serf.view.members, context.driver.now()) : []

      checkEncryptionEnforced(context.security)
      return [...aliveOrSuspect, ...dead]
    },
  })
}

/** @throws OptionsError if this member has a keyring, but also accepts or sends unencrypted messages */
function checkEncryptionEnforced({ keyring, verifyIncoming, verifyOutgoing }: Context['security']): void {
  if (keyring === undefined) return
  if (verifyIncoming && verifyOutgoing) return

  const option = verifyOutgoing ? 'verifyIncoming' : 'verifyOutgoing'
  throw new OptionsError(option, false, 'must be true to use the keyring, or secret keys could be sent unencrypted')
}

/**
 * Sends a key query to all members. Resolves with all responses when the query has ended.
 * @throws ClosedError, SizeError, TransportError
 */
function sendKeyQuery(
  driver: Pick<Driver, 'ask'>,
  operation: KeyOperation,
  payload: Uint8Array,
  relayFactor: number,
): Promise<readonly KeyResponse[]> {
  const name = KEY_QUERIES[operation]
  const request = { name, payload, filters: [], wantsAcks: false, relayFactor, endsEarly: true, isInternal: true }

  const responses: KeyResponse[] = []
  return driver.ask((serf, done) => {
    const responded = (from: string, response: Uint8Array) => void responses.push({ from, payload: response })
    serf.query(request, { acked: () => {}, responded, finish: () => done(responses) })
  })
}

/** What the members responded to one key request. */
interface Summary {
  readonly result: KeyringResult
  /** The decoded responses that report success, by member name. */
  readonly confirmations: ReadonlyMap<string, SerfKeyResponse>
}

/** Decodes and counts the responses. An invalid response counts as a refusal. */
function summarize(expected: readonly string[], responses: ReadonlyMap<string, Uint8Array>): Summary {
  const errors = new Map<string, string>()
  const messages = new Map<string, string>()
  const keys = new Map<string, number>()
  const primaryKeys = new Map<string, number>()
  const confirmations = new Map<string, SerfKeyResponse>()

  for (const [from, payload] of responses) {
    const response = decodeResponse(payload)
    if (response.message !== '') messages.set(from, response.message)
    if (!response.result) {
      errors.set(from, response.message)
      continue
    }

    confirmations.set(from, response)
    for (const key of new Set(response.keys)) increment(keys, key)
    // Older Serf agents don't report their primary key, so `primaryKeys` leaves those agents out.
    if (response.primaryKey !== '') increment(primaryKeys, response.primaryKey)
  }

  const missing = expected.filter((name) => !responses.has(name))
  const members = missing.length + responses.size
  const overview = { members, responded: responses.size, errors, missing, messages }
  return { result: Object.assign(new KeyringResponses(keys, primaryKeys), overview), confirmations }
}

/** Holds the secret keys of a `KeyringResult`. Loggers and `JSON.stringify` don't call a class's getters. */
class KeyringResponses {
  readonly #keys: KeyringResult['keys']
  readonly #primaryKeys: KeyringResult['primaryKeys']

  constructor(keys = new Map<string, number>(), primaryKeys = new Map<string, number>()) {
    this.#keys = keys
    this.#primaryKeys = primaryKeys
  }

  get keys(): KeyringResult['keys'] {
    return this.#keys
  }

  get primaryKeys(): KeyringResult['primaryKeys'] {
    return this.#primaryKeys
  }
}

/** Decodes a member's response. If the response is invalid, returns a refusal whose message says why. */
function decodeResponse(payload: Uint8Array): SerfKeyResponse {
  try {
    const message = decodeSerfMessage(payload)
    return message.type === 'key-response' ? message : refusal(`unexpected response: ${message.type}`)
  } catch (error) {
    return refusal(`malformed response: ${messageOf(error)}`)
  }
}

function refusal(message: string): SerfKeyResponse {
  return { type: 'key-response', result: false, message, keys: [], primaryKey: '' }
}

function increment(counts: Map<string, number>, key: string): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
}

function listNames(names: readonly string[]): string {
  const first = names.slice(0, MAX_LISTED).join(', ')
  return names.length > MAX_LISTED ? `${first} and ${names.length - MAX_LISTED} others` : first
}
