// Gossip takes a few hundred milliseconds to spread a user event. So the sender also sends each peer a "preview": a
// marked copy, which the peer delivers but doesn't forward. The peer forwards the event when gossip brings it. So gossip
// runs as it would without previews, and a preview that's lost or skipped costs only time.
//
// Most rules here preserve the order that gossip nearly always keeps, because it carries related messages together:
//
//   a preview mustn't overtake         so
//   an event whose preview was lost    the packet has all recent events, whoever has sent them. If they don't fit, we
//                                      send none
//   an older event that's missing      the receiver ignores the preview (`applyPreview` in events.ts)
//   tags, joins, leaves or queries     we send none while we gossip those, or just after we've changed our tags
//   its own gossip, for some peers     all peers get the packet, or none does. Otherwise, one that has the preview
//                                      could reply with an event, which the rest would often get before its cause
//
// Gossip also packs the events of many senders together, and previews can't. An overloaded member would read its pings
// late, behind a packet from each sender. So nobody sends previews while the cluster is busy with events.
//
// Differs (D-98): Serf spreads events by gossip alone.
// Before you let receivers forward a preview, read docs/internals/decisions/0010-event-previews.md.
import { MAX_NOTIFICATIONS } from '../../swim/dissemination/direct-notify.ts'
import { encodeSerfMessage } from '../../wire/messages/serf-messages.ts'
import { acceptsPreviews } from '../../wire/messages/tags.ts'
import type { SerfUserEvent } from '../../wire/types.ts'
import { MAX_TIMES } from '../lamport/recent-times.ts'
import type { CoreState } from '../state.ts'
import { isEvent } from './event-store.ts'

/** With more events than this in a probe interval, from all members together, the cluster is busy. */
const EVENTS_PER_INTERVAL = 5
/** After a quiet period, this many events can come at once without making the cluster busy. */
const BURST_EVENTS = 8
/** The cluster counts as busy for at most this many probe intervals after its last event. */
const MAX_BUSY_INTERVALS = 10

/** An event is recent for this many gossip intervals. By then, gossip has brought it to nearly all members. */
const RECENT_INTERVALS = 4
/** With the timing of any profile, a cluster that has more recent events than this is busy. */
const MAX_RECENT_EVENTS = 16

/** We wait this long before we send, so that the events of one turn of the event loop share a packet. */
const GATHER_MS = 1
/**
 * We also wait a random time, up to this long for each member. If all members send an event at the same moment, most
 * of them then get the first previews in time to see that the cluster is busy.
 */
const JITTER_MS_PER_MEMBER = 0.25

type Dependencies = Pick<CoreState, 'swim' | 'members' | 'broadcasts' | 'timers' | 'options' | 'random'>

/** Sends the previews of this member's events, and remembers the previews that it has received. */
export class Previews {
  readonly #serf: Dependencies
  /** The latest events that we've gossiped or got by a preview, each with the time of that. Oldest first. */
  readonly #latest: { readonly event: SerfUserEvent; readonly at: number }[] = []
  /** The events that we've delivered from a preview, and that gossip hasn't brought yet. Oldest first. */
  readonly #awaitingGossip: SerfUserEvent[] = []
  /** The cluster is busy until this time. Each event moves it later. */
  #busyUntil = Number.NEGATIVE_INFINITY
  /** Until this time, our latest tags may still be on their way to some peer. */
  #tagsSpreadUntil = Number.NEGATIVE_INFINITY

  constructor(serf: Dependencies) {
    this.#serf = serf
  }

  /** Call this after queueing our own event for gossip. */
  eventSent(event: SerfUserEvent): void {
    const { swim, members, timers, random } = this.#serf
    this.#add(event)
    if (timers.has('previews') || this.#isClusterBusy()) return

    const jitterMs = random.fraction() * members.presentCount * JITTER_MS_PER_MEMBER
    timers.set('previews', swim.now + GATHER_MS + jitterMs, () => this.#send())
  }

  /** Call this for a new event that gossip has brought. */
  gossipDelivered(event: SerfUserEvent): void {
    this.#add(event)
  }

  /** Call this for a new event that a preview has brought. */
  previewDelivered(event: SerfUserEvent): void {
    this.#add(event)
    this.#awaitingGossip.push(event)
    if (this.#awaitingGossip.length > MAX_TIMES) this.#awaitingGossip.shift()
  }

  /**
   * Call this when gossip brings an event that isn't new. Returns true, but only the first time, if we have the event
   * from a preview, and so still have to forward it.
   */
  takeAwaited({ lamportTime, source, name, payload }: SerfUserEvent): boolean {
    const index = this.#awaitingGossip.findIndex(
      (awaited) => awaited.lamportTime === lamportTime && awaited.source === source && isEvent(awaited, name, payload),
    )
    if (index === -1) return false

    this.#awaitingGossip.splice(index, 1)
    return true
  }

  /** Call this when we've finished gossiping our new tags. Peers are still forwarding them to each other then. */
  tagsGossiped(): void {
    const { swim, options } = this.#serf
    this.#tagsSpreadUntil = swim.now + options.probeIntervalMs
  }

  #add(event: SerfUserEvent): void {
    const { now } = this.#serf.swim
    const { probeIntervalMs } = this.#serf.options

    this.#latest.push({ event, at: now })
    if (this.#latest.length > MAX_RECENT_EVENTS) this.#latest.shift()

    // Each event keeps the cluster busy for `costMs`. A quiet period gives credit, but only for one burst.
    const costMs = probeIntervalMs / EVENTS_PER_INTERVAL
    const busyFrom = Math.max(this.#busyUntil, now - BURST_EVENTS * costMs)
    this.#busyUntil = Math.min(busyFrom + costMs, now + MAX_BUSY_INTERVALS * probeIntervalMs)
  }

  #isClusterBusy(): boolean {
    return this.#serf.swim.now < this.#busyUntil
  }

  /** A Serf agent or an older member would take a preview for gossip, and forward it with its mark. */
  #canReachAllPeers(): boolean {
    const { members } = this.#serf
    const peerCount = members.presentCount - 1
    return peerCount <= MAX_NOTIFICATIONS && [...members.present()].every(({ swim }) => acceptsPreviews(swim.meta))
  }

  #send(): void {
    const { swim, options } = this.#serf
    if (this.#isClusterBusy() || this.#isOtherGossipSpreading() || !this.#canReachAllPeers()) return

    const recentSince = swim.now - RECENT_INTERVALS * options.gossipIntervalMs
    const recent = this.#latest.filter(({ at }) => at > recentSince)
    const messages = recent.map(({ event }) => encodeSerfMessage({ ...event, isPreview: true }))
    if (messages.length > 0) swim.notifyPeersIfAllFit(messages)
  }

  #isOtherGossipSpreading(): boolean {
    const { swim, broadcasts } = this.#serf
    const queued = swim.queued + broadcasts.intents.size + broadcasts.queries.size
    return queued > 0 || swim.now < this.#tagsSpreadUntil
  }
}
