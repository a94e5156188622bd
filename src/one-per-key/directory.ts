// Decides which member may open a key. An object stays where it was opened, and a new one opens on the ready member
// that ranks highest for its key (rendezvous hashing).
//
// Each pair of members exchanges one list (lists.ts), after which opening a key takes no message:
//
//   X ──"your list?"──► Y
//     ◄──the keys open on Y for which X outranks Y──    and Y's promise to open no more of those
//
// 1. X opens a key only if it has the list of every peer, and no list names the key.
// 2. If peers outrank X but aren't ready, X first asks each of them to release that key. A member that has released a
//    key reads X's list again before it opens anything.
// 3. Two members exchange lists only while they know the same members. So if two join at the same time, a member that
//    they both know makes one of them wait for the other. The first members of a cluster may have none in common, so
//    they wait `FIRST_MS` for gossip about each other.
//
// That's enough until a running member is declared dead, and its peers go on without its list. One rule covers that:
//
// 4. A member that learns that a peer has served without it drops all its objects, without saving them. doubt.ts stops
//    a member from serving and saving until it has had the chance to learn.
//
// In a split brain each side has served without the other, and neither knows whose data is newer. Both then keep their
// objects, and lists.ts drops the older copy of any key that's open twice.
// Source: docs/decisions/0006-one-rule-for-outdated-objects.md.
import type { Member } from '../serf/members.ts'
import { Doubt } from './doubt.ts'
import type { Kind } from './kind.ts'
import { type Holder, type ListRequest, Lists, POLL_MS } from './lists.ts'

const FIRST_MS = 2000
/** The timeout of a request to a peer, other than a long poll. */
const CALL_MS = 4000
/** How often an idle member checks whether it's cut off. */
const WATCH_MS = 1000

/** Part of every request and response between two peers. */
interface Greeting {
  /** See `Peer`. */
  readonly token: number
  /** The receiver's token, as the sender has last heard it. Without it, a request only gets a greeting back. */
  readonly yourToken: number | undefined
  readonly servedWithout: boolean
}

type Request = ListRequest | { readonly type: 'hello' } | { readonly type: 'release'; readonly key: string }

/** Another running member with objects of this kind. If it's declared dead and returns, it's a new `Peer`. */
interface Peer {
  member: Member
  readonly lists: Lists
  /** Random, so the peer can tell when this member has restarted, or has declared it dead and met it again. */
  readonly token: number
  /** The peer's token for this member. */
  theirToken?: number
  /** Whether this member was serving without the peer when they met. Cleared once the peer has heard it. */
  servedWithout: boolean
  /** Whether this member has released a key to the peer since it last read its list. */
  hasReleased: boolean
}

export class Directory {
  readonly doubt: Doubt
  readonly #kind: Kind
  readonly #holder: Holder
  readonly #peers = new Map<string, Peer>()
  /** The sorted names of this member and its peers. */
  #roster: readonly string[] = []
  /** The roster when this member was last able to open keys. */
  #servedWith: readonly string[] | undefined
  /** When the wait of rule 3 ends. Starts once this member knows its cluster, and ends early with the first list. */
  #waitsUntil = Number.POSITIVE_INFINITY
  /** Counts the lists that this member has begun to read or send. A release is void if the count has changed. */
  #listCount = 0

  constructor(kind: Kind, holder: Holder) {
    this.#kind = kind
    this.#holder = holder
    this.doubt = new Doubt(kind, holder, {
      roster: () => this.#roster,
      servedWith: () => this.#servedWith,
      tokens: () => Array.from(this.#peers.values(), ({ theirToken }) => theirToken),
      greetAll: () => this.#callEach([...this.#peers.values()], { type: 'hello' }),
    })
    kind.cluster.onMessage(`directory:${kind.name}`, (request: Request & Greeting, { from }) =>
      this.#respond(request, from),
    )
    kind.watchPeers((peers) => this.#update(peers))
  }

  /** Returns the peer whose list names a key. */
  listedOn(key: string): string | undefined {
    for (const [name, { lists }] of this.#peers) if (lists.theirs?.has(key)) return name
    return undefined
  }

  /** Calls `open` if no member has a key, and no other one can open it. That's only true until `open` returns.
   *  @returns otherwise the peer that has the key or won't release it, if there is one */
  async claim(key: string, open: () => void): Promise<string | undefined> {
    const listed = this.listedOn(key)
    if (listed !== undefined || !this.#mayOpen()) return listed
    const [listCount, isReady] = [this.#listCount, this.#kind.cluster.isReady]
    // If no member is ready, the key could be on any of them.
    const asked = [...this.#peers.values()].filter(({ member }) => !isReady || this.#outranks(member, key))
    if (asked.length > 0) {
      const answers = await this.#callEach(asked, { type: 'release', key })
      if (!answers.every((answer) => answer === true)) return asked[answers.indexOf(false)]?.member.name
      if (!this.#mayOpen() || this.#listCount !== listCount || this.#holder.entries.has(key)) return undefined
    }
    open()
    return undefined
  }

  /** Tells the peers that were sent this key that its object has closed. */
  closed(key: string): void {
    for (const { lists } of this.#peers.values()) lists.closed(key)
  }

  #mayOpen(): boolean {
    const peers = [...this.#peers.values()]
    if (this.#kind.cluster.isReady) for (const peer of peers) if (peer.hasReleased) this.#read(peer)
    if (!this.doubt.mayServe() || !this.#hasWaited() || peers.some(({ lists }) => !lists.theirs)) return false
    this.#servedWith = this.#roster
    return true
  }

  /** Whether this member can rule out a peer that it hasn't heard of. See rule 3. */
  #hasWaited(): boolean {
    const now = this.#kind.now()
    if (now >= this.#waitsUntil) return true
    if (this.#kind.points.knowsOwners(this.#kind.tags)) this.#waitsUntil = Math.min(this.#waitsUntil, now + FIRST_MS)
    return this.#kind.cluster.members().every(({ isSelf, name }) => isSelf || this.#peers.has(name))
  }

  #outranks(peer: Member, key: string): boolean {
    return this.#kind.ownerOf(key, [peer, this.#kind.cluster.local]) === peer
  }

  #update(members: readonly Member[]): void {
    const running = new Map(members.map((member) => [member.name, member]))
    const roster = [this.#kind.cluster.local.name, ...running.keys()].sort()
    if (`${roster}` !== `${this.#roster}`) this.#roster = roster
    for (const [name, peer] of this.#peers) {
      peer.member = running.get(name) ?? peer.member
      if (running.delete(name)) continue
      peer.lists.stop()
      this.#peers.delete(name)
    }
    for (const member of running.values()) this.#meet(member)
    this.#watch()
  }

  #meet(member: Member): void {
    const lists = new Lists(this.#kind, member.name, this.#holder, {
      roster: () => this.#roster,
      theyOutrank: (key) => this.#outranks(member, key),
      call: (request) => this.#call(peer, request),
      received: () => {
        this.#waitsUntil = Number.NEGATIVE_INFINITY
      },
    })
    const servedWithout = this.#servedWith?.includes(member.name) === false
    const peer: Peer = { member, lists, token: this.#kind.points.random(), servedWithout, hasReleased: false }
    this.#peers.set(member.name, peer)
    this.#read(peer)
  }

  /** Keeps `#servedWith` and the doubt up to date without requests, because this member may be the only one left that
   *  can tell a returning peer that it was replaced. A member that has only ever been alone has nothing to tell. */
  #watch(): void {
    if (this.#peers.size > 0 || this.#servedWith !== undefined) this.#mayOpen()
    else this.#hasWaited()
    this.#kind.points.schedule(`directory:${this.#kind.name}`, WATCH_MS, () => this.#watch())
  }

  #read(peer: Peer): void {
    this.#listCount++
    peer.hasReleased = false
    void peer.lists.read()
  }

  /** Rule 4. A new token also means that the peer no longer remembers the promise that came with its list. */
  #greeted(peer: Peer, { token, servedWithout }: Greeting): void {
    const { theirToken } = peer
    if (token === theirToken) return
    peer.theirToken = token
    const isSplitBrain = peer.servedWithout && !this.doubt.mayBeReplaced()
    if (servedWithout && !isSplitBrain && this.#holder.entries.size > 0) {
      this.#holder.dropAll(`${peer.member.name} had taken over while this member was unreachable`)
      for (const each of this.#peers.values()) this.#read(each)
    } else if (theirToken !== undefined) this.#read(peer)
  }

  #callEach(peers: readonly Peer[], request: Request): Promise<unknown[]> {
    return Promise.all(peers.map((peer) => this.#call(peer, request)))
  }

  /** Resolves to the peer's answer, to `null` if it can't answer yet, or to `undefined` if it wasn't reached. */
  async #call(peer: Peer, request: Request): Promise<unknown> {
    const { name } = peer.member
    const timeoutMs = request.type === 'more' ? 2 * POLL_MS : CALL_MS
    const sent = this.#kind.points.sendControl(
      name,
      `directory:${this.#kind.name}`,
      { ...request, ...greetingOf(peer) },
      timeoutMs,
    )
    const response = (await sent.catch(() => undefined)) as (Greeting & { answer: unknown }) | null | undefined
    if (!response || this.#peers.get(name) !== peer) return response && null
    this.#greeted(peer, response)
    if (response.yourToken === peer.token) peer.servedWithout = false
    return response.answer
  }

  async #respond(request: Request & Greeting, from: string): Promise<(Greeting & { answer: unknown }) | null> {
    const peer = this.#peers.get(from)
    if (peer === undefined) return null
    // A request can wait for a connection while this member is declared dead and restarts, and is then out of date.
    if (request.yourToken !== peer.token) return { answer: null, ...greetingOf(peer) }
    this.#greeted(peer, request)
    const answer = await this.#answer(peer, request)
    return this.#peers.get(from) === peer ? { answer, ...greetingOf(peer) } : null
  }

  #answer(peer: Peer, request: Request): unknown {
    switch (request.type) {
      case 'hello':
        return peer.token
      case 'release':
        if (this.#kind.cluster.isReady || this.#holder.entries.has(request.key)) return false
        peer.hasReleased = true
        return true
      case 'list':
        if (`${request.roster}` !== `${this.#roster}` || !this.#hasWaited()) return null
        this.#listCount++
        return peer.lists.firstPage(request)
      default:
        return peer.lists.nextPage(request)
    }
  }
}

function greetingOf({ token, theirToken, servedWithout }: Peer): Greeting {
  return { token, yourToken: theirToken, servedWithout }
}
