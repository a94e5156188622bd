// The links between machines. A link is the path from one machine to another, in that direction only. It can be slow or
// lossy, or be cut, which blocks it until it's healed. latency-option.ts draws the latencies, and traffic.ts counts
// what happened to the traffic.
//
// A transmission is a UDP packet or a piece of a TCP stream. As soon as a transmission is sent, the link decides
// whether and when it will arrive. So a cut doesn't affect data in flight. Streams retransmit lost data, as real TCP
// does, so a loss or a brief cut only delays them. Duplicates, reordering and the size limit don't apply to streams.
import { checkKeys, checkObject } from '../../base/check.ts'
import { OptionsError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { checkLatency, drawLatency, type Latency, latencyInWords } from './latency-option.ts'

/** The properties of a simulated network link, in one direction. */
export interface LinkOptions {
  /**
   * The one-way latency. It's drawn for each packet, so packets can overtake each other, but TCP data stays in order.
   * Default: 0.2 to 1 ms.
   */
  readonly latencyMs?: Latency
  /**
   * The packet loss rate, from 0 to 1. On a TCP connection, loss only delays the data, because it's retransmitted.
   * Default: 0.
   */
  readonly lossRatio?: number
  /** The fraction of packets that arrive twice, from 0 to 1. Each copy has its own latency. Default: 0. */
  readonly duplicateRatio?: number
  /**
   * The fraction of packets that are held back by `reorderMs`, so that later ones overtake them. From 0 to 1. Default:
   * 0.
   */
  readonly reorderRatio?: number
  /** The extra latency of a reordered packet. Default: 10 ms. */
  readonly reorderMs?: Latency
  /**
   * The largest packet that gets through, from 1 to 65,507 bytes. Use it to simulate a low MTU on a network that drops
   * fragments. Default: 65,507, the UDP limit.
   */
  readonly maxPacketBytes?: number
}

/** A UDP packet or a chunk of TCP data, as a `Rule` sees it. */
export interface Transmission {
  /** The name of the sender. */
  readonly from: string
  /** The name of the recipient. */
  readonly to: string
  /** `packet` for UDP, `stream` for TCP. */
  readonly carries: 'packet' | 'stream'
  /** The size in bytes. */
  readonly bytes: number
}

/**
 * What a `Rule` does with a transmission: let it through, drop it, or delay it on top of the link's latency. With
 * several rules, any `drop` wins.
 */
export type LinkDecision = 'pass' | 'drop' | { readonly delayMs: number }

/**
 * A custom network fault that can drop or delay each transmission. Add it with
 * `sim.simulation.network.links.addRule`. Use `random` rather than `Math.random`, so that the run stays
 * reproducible.
 */
export type Rule = (transmission: Transmission, random: Random) => LinkDecision

/**
 * Why a link drops a transmission: it's cut, a rule returned `drop`, random loss, or the packet is too large.
 * @inline
 */
export type LinkDrop = 'cut' | 'rule' | 'loss' | 'too-big'

/** What a cut blocks: `all` is UDP and TCP, and `packets` is only UDP. */
export type CutKind = 'all' | 'packets'

/** The largest payload of a UDP packet. */
export const MAX_UDP_BYTES = 65_507
/** The latency from a machine to itself. */
const LOOPBACK_MS = 0.02

type Link = Required<LinkOptions>

/** Maps links to values. The outer key is the sending machine's name, and the inner key is the receiving machine's. */
type ByLink<Value> = Map<string, Map<string, Value>>

/** The defaults of `LinkOptions`: a fast local network with no faults. */
const LAN: Link = {
  latencyMs: { minMs: 0.2, maxMs: 1 },
  lossRatio: 0,
  duplicateRatio: 0,
  reorderRatio: 0,
  reorderMs: 10,
  maxPacketBytes: MAX_UDP_BYTES,
}

export const LINK_OPTIONS: readonly (keyof LinkOptions)[] = Object.keys(LAN) as (keyof LinkOptions)[]

/**
 * The links of the simulated network, available as `sim.simulation.network.links`. A machine can always reach
 * itself.
 */
export class Links {
  readonly #random: Random
  #default: Link
  /** The links that were configured individually with `set`. Later changes to `#default` don't affect them. */
  readonly #overrides: ByLink<Link> = new Map()
  readonly #cuts: ByLink<CutKind> = new Map()
  readonly #rules = new Set<Rule>()

  /** @internal */
  constructor(random: Random, options: LinkOptions = {}) {
    this.#random = random
    this.#default = applyOptions(options, LAN)
  }

  /**
   * Changes the given properties of every link, except the links that were configured individually with `set`.
   * @throws OptionsError
   * @internal
   */
  setDefault(options: LinkOptions): void {
    checkFields(options)
    this.#default = applyOptions(options, this.#default)
  }

  /**
   * Changes the given properties of the link from one machine to another, in this direction only.
   * @throws OptionsError
   * @internal
   */
  set(from: string, to: string, options: LinkOptions): void {
    checkFields(options)
    put(this.#overrides, from, to, applyOptions(options, this.#linkBetween(from, to)))
  }

  /**
   * Cuts the link from one machine to another, in this direction only.
   * @internal
   */
  cut(from: string, to: string, kind: CutKind = 'all'): void {
    put(this.#cuts, from, to, kind)
  }

  /**
   * Restores cut links: `heal()` all of them, `heal(a)` those from and to machine `a`, and `heal(a, b)` only the one
   * from `a` to `b`.
   * @internal
   */
  heal(from?: string, to?: string): void {
    if (from === undefined) {
      this.#cuts.clear()
    } else if (to === undefined) {
      this.#cuts.delete(from)
      for (const row of this.#cuts.values()) row.delete(from)
    } else {
      this.#cuts.get(from)?.delete(to)
    }
  }

  /** Returns true if TCP works between two machines, which takes both directions. */
  isConnected(one: string, other: string): boolean {
    return this.#cuts.get(one)?.get(other) !== 'all' && this.#cuts.get(other)?.get(one) !== 'all'
  }

  /**
   * Adds a custom network fault, and returns a function that removes it. Rules run in the order you added them. Don't
   * assert in a rule, because it runs inside the sender's code, which may catch the error.
   */
  addRule(rule: Rule): () => void {
    this.#rules.add(rule)
    return () => this.#rules.delete(rule)
  }

  /**
   * Returns the latency of a transmission in milliseconds, or why it's dropped.
   * @internal
   */
  latencyOrDrop(from: string, to: string, carries: Transmission['carries'], bytes: number): number | LinkDrop {
    if (from === to) return LOOPBACK_MS

    if (this.#cuts.size > 0) {
      const cut = this.#cuts.get(from)?.get(to)
      if (cut === 'all' || (cut === 'packets' && carries === 'packet')) return 'cut'
    }

    const link = this.#linkBetween(from, to)
    if (carries === 'packet' && bytes > link.maxPacketBytes) return 'too-big'

    let ms = drawLatency(link.latencyMs, this.#random)
    if (this.#rules.size > 0) {
      const transmission: Transmission = { from, to, carries, bytes }
      for (const rule of this.#rules) {
        const decision = rule(transmission, this.#random)
        if (decision === 'drop') return 'rule'
        if (decision !== 'pass') ms += decision.delayMs
      }
    }

    return this.#drawChance(link.lossRatio) ? 'loss' : ms
  }

  /**
   * Draws whether a packet is reordered. Returns its extra latency if so, and otherwise 0.
   * @internal
   */
  reorderDelay(from: string, to: string): number {
    const { reorderRatio, reorderMs } = this.#linkBetween(from, to)
    const isReordered = from !== to && this.#drawChance(reorderRatio)
    return isReordered ? drawLatency(reorderMs, this.#random) : 0
  }

  /**
   * Draws whether a packet is duplicated. Returns the duplicate's latency if so, and otherwise `undefined`.
   * @internal
   */
  duplicateLatency(from: string, to: string): number | undefined {
    const { duplicateRatio, latencyMs } = this.#linkBetween(from, to)
    const isDuplicated = from !== to && this.#drawChance(duplicateRatio)
    return isDuplicated ? drawLatency(latencyMs, this.#random) : undefined
  }

  #linkBetween(from: string, to: string): Link {
    if (this.#overrides.size === 0) return this.#default
    return this.#overrides.get(from)?.get(to) ?? this.#default
  }

  /** Returns true with the probability `ratio`. A ratio of 0 doesn't use up a random number. */
  #drawChance(ratio: number): boolean {
    return ratio > 0 && this.#random.fraction() < ratio
  }
}

/** Describes the given properties for the transcript. */
export function linkInWords(options: LinkOptions): string {
  const parts: string[] = []
  if (options.latencyMs !== undefined) parts.push(`latency ${latencyInWords(options.latencyMs)}`)
  if (options.lossRatio !== undefined) parts.push(`loses ${options.lossRatio}`)
  if (options.duplicateRatio !== undefined) parts.push(`duplicates ${options.duplicateRatio}`)
  if (options.reorderRatio !== undefined) parts.push(`reorders ${options.reorderRatio}`)
  if (options.reorderMs !== undefined) parts.push(`reorders by ${latencyInWords(options.reorderMs)}`)
  if (options.maxPacketBytes !== undefined) parts.push(`at most ${options.maxPacketBytes} B`)
  return parts.join(', ')
}

function checkFields(options: LinkOptions): void {
  checkObject(options, 'options')
  checkKeys(options, LINK_OPTIONS)
}

/**
 * Returns a copy of `base`, overridden with the values in `options`.
 * @throws OptionsError if a value is invalid
 */
function applyOptions(options: LinkOptions, base: Link): Link {
  const link = Object.fromEntries(LINK_OPTIONS.map((name) => [name, options[name] ?? base[name]])) as unknown as Link

  checkLatency('latencyMs', link.latencyMs)
  checkLatency('reorderMs', link.reorderMs)

  for (const option of ['lossRatio', 'duplicateRatio', 'reorderRatio'] as const) {
    const ratio = link[option]
    if (!(ratio >= 0 && ratio <= 1)) throw new OptionsError(option, ratio, 'must be from 0 to 1')
  }

  const { maxPacketBytes } = link
  if (!Number.isInteger(maxPacketBytes) || maxPacketBytes < 1 || maxPacketBytes > MAX_UDP_BYTES) {
    throw new OptionsError('maxPacketBytes', maxPacketBytes, `must be a whole number from 1 to ${MAX_UDP_BYTES}`)
  }
  return link
}

function put<Value>(table: ByLink<Value>, from: string, to: string, value: Value): void {
  const row = table.get(from)
  if (row === undefined) table.set(from, new Map([[to, value]]))
  else row.set(to, value)
}
