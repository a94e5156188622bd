// Decides which member may open a key. An object stays where it was opened, and a new one opens on the ready member
// that ranks highest for its key (rendezvous hashing).
//
// Each pair of members exchanges one list (lists.ts), after which opening a key takes no message:
//
//   X ──"your list?"──► Y
//     ◄──the keys open on Y for which X outranks Y──    and Y's promise to open no more of those
//
// 1. X opens a key only if it has the list of every peer, and no list names the key.
// 2. A peer that outranks X but isn't ready opens nothing, so X asks it to release the key instead. The peer agrees
//    unless it has the key open. X's list then no longer tells it everything, so it reads that again once it's ready.
// 3. Two members exchange lists only if they know the same members. If two join at the same time, an older member hears
//    of one first, and then gives the other no list until that one knows the first too. The very first members have no
//    older one, so they wait `FIRST_MS` for gossip about each other.
//
// That's enough until a running member is declared dead. Once a second member agrees that it's dead, its peers go on
// without its list. If it was only a false positive, its objects may be outdated, and one rule covers that:
//
// 4. A member drops all its objects, without saving them, when a peer says that it has served without it, meaning that
//    it was free to open keys without that member's list. doubt.ts keeps a member from serving and saving until it has
//    had the chance to hear that.
//
// In a split brain each side has served without the other, and neither knows whose data is newer. Both then keep their
// objects, and lists.ts drops the older copy of any key that's open twice.
// Source: docs/internals/decisions/0006-one-rule-for-outdated-objects.md.
import { isAliveOrSuspect, type Member } from '../serf/members.ts'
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
  /** Random, and the same for as long as the sender's process runs. */
  readonly run: number
  /** See `Peer`. */
  readonly token: number
  /** The receiver's token, as the sender has last heard it. Without it, a request only gets a greeting back. */
  readonly yourToken: number | undefined
  readonly servedWithout: boolean
}

type Request =
  | ListRequest
  | { readonly type: 'hello' }
  | { readonly type: 'release'; readonly key: string }
  | { readonly type: 'is-running'; readonly name: string }

/** Another running member with objects of this kind. If it's declared dead and returns, it's a new `Peer`. */
interface Peer {
  /** As it was when they met, so only its name is current. */
  readonly member: Member
  readonly lists: Lists
  /** Random, so the peer can tell when this member has restarted, or has declared it dead and met it again. */
  readonly token: number
  /** What the peer has sent last. */
  heard?: Pick<Greeting, 'run' | 'token'>
  /** Whether this member was serving without the peer when they met. Cleared once the peer has heard it. */
  servedWithout: boolean
  /** Whether this member has released a key to the peer since it last read its list. */
  hasReleased: boolean
  /** True while this member has declared it dead, but no other has agreed. */
  isDisputed: boolean
}

export class Directory {
  readonly doubt: Doubt
  readonly #kind: Kind
  readonly #holder: Holder
  readonly #run: number
  readonly #peers = new Map<string, Peer>()
  /** The sorted names of this member and its peers. */
  #roster: readonly string[] = []
  /** The roster when this member was last able to open keys. Absent again once it has been replaced. */
  #servedWith: readonly string[] | undefined
  /** When the wait of rule 3 ends. Starts once this member knows its cluster, and ends early with the first list. */
  #waitsUntil = Number.POSITIVE_INFINITY
  /** Counts the lists that this member has begun to read or send. A release is void if the count has changed. */
  #listCount = 0

  constructor(kind: Kind, holder: Holder) {
    this.#kind = kind
    this.#holder = holder
    this.#run = kind.points.random()
    this.doubt = new Doubt(kind, holder, {
      roster: () => this.#roster,
      servedWith: () => this.#servedWith,
      tokens: () => Array.from(this.#peers.values(), ({ heard }) => heard?.token),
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

  /** Calls `open` if no member has a key. If this member is ready, no other one can open the key either, provided that
   *  `open` takes it before it returns.
   *  @returns the peer that has the key or won't release it, if there is one */
  async claim(key: string, open: () => void): Promise<string | undefined> {
    const listed = this.listedOn(key)
    if (listed !== undefined || !this.#mayOpen()) return listed
    const [listCount, isReady] = [this.#listCount, this.#kind.cluster.isReady]
    // If no member is ready, the key could be on any of them.
    const asked = [...this.#peers.values()].filter(({ member }) => !isReady || this.#outranks(member, key))
    if (asked.length > 0) {
      const answers = await this.#callEach(asked, { type: 'release', key })
      if (answers.some((answer) => answer !== true))
        return asked.find((_, index) => answers[index] === false)?.member.name
      if (!this.#mayOpen() || this.#listCount !== listCount || this.#holder.entries.has(key)) return undefined
    }
    open()
    return undefined
  }

  /** Tells the peers that were sent this key that its object has closed. */
  closed(key: string): void {
    for (const { lists } of this.#peers.values()) lists.closed(key)
  }

  /** Whether this member is free to open keys. If so, it has served with its current peers, and remembers that. */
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
    const running = new Set(members.map(({ name }) => name))
    for (const member of members) if (!this.#peers.has(member.name)) this.#meet(member)
    for (const [name, peer] of this.#peers) if (!running.has(name) && !peer.isDisputed) void this.#forget(peer)
    this.#peersChanged()
  }

  /** Removes a peer that has left or is dead. It first asks another peer about a death, because a member whose own
   *  network has a hiccup declares healthy members dead for a moment, and they would all drop their objects. */
  async #forget(peer: Peer): Promise<void> {
    const { cluster, points } = this.#kind
    const { name } = peer.member
    const stateOf = ({ member }: Peer): unknown => cluster.member(member.name)?.state
    const inState = (state: string): Peer[] => [...this.#peers.values()].filter((each) => stateOf(each) === state)
    peer.isDisputed = true
    for (let attempt = 0; stateOf(peer) === 'dead'; attempt++) {
      const others = inState('alive').length > 0 ? inState('alive') : inState('suspect')
      const other = others[points.random() % others.length]
      const isRunning = other && (await this.#call(other, { type: 'is-running', name }))
      if (isRunning === false || isRunning === undefined || !(await this.#kind.backOff(attempt))) break
    }
    peer.isDisputed = false
    if (this.#kind.isPeer(cluster.member(name))) return
    peer.lists.stop()
    this.#peers.delete(name)
    this.#peersChanged()
  }

  #peersChanged(): void {
    const roster = [this.#kind.cluster.local.name, ...this.#peers.keys()].sort()
    if (`${roster}` !== `${this.#roster}`) this.#roster = roster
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
    const peer: Peer = {
      member,
      lists,
      token: this.#kind.points.random(),
      servedWithout,
      hasReleased: false,
      isDisputed: false,
    }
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
  #greeted(peer: Peer, { run, token, servedWithout }: Greeting): void {
    const { heard } = peer
    if (token === heard?.token) return
    peer.heard = { run, token }
    // A peer that has restarted unnoticed is a new member too, which this one has served without.
    const isMutual = peer.servedWithout || (heard !== undefined && heard.run !== run)
    const isOutdated = servedWithout && (!isMutual || this.doubt.mayBeReplaced())
    if (isOutdated) {
      // The peer has served more recently, so it no longer matters whom this member once served without.
      this.#servedWith = undefined
      for (const each of this.#peers.values()) each.servedWithout = false
    }
    if (isOutdated && this.#holder.entries.size > 0) {
      this.#holder.dropAll(`${peer.member.name} took over from this instance, so it may have newer data`)
      for (const each of this.#peers.values()) this.#read(each)
    } else if (heard !== undefined) this.#read(peer)
  }

  #greeting({ token, heard, servedWithout }: Peer): Greeting {
    return { run: this.#run, token, yourToken: heard?.token, servedWithout }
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
      { ...request, ...this.#greeting(peer) },
      timeoutMs,
    )
    const response = (await sent.catch(() => undefined)) as (Greeting & { answer: unknown }) | null | undefined
    if (response === undefined) return undefined
    if (response === null || this.#peers.get(name) !== peer) return null
    this.#greeted(peer, response)
    if (response.yourToken === peer.token) peer.servedWithout = false
    return response.answer
  }

  async #respond(request: Request & Greeting, from: string): Promise<(Greeting & { answer: unknown }) | null> {
    const peer = this.#peers.get(from)
    // A peer whose death is still disputed gets no promise, because this member may be about to forget it.
    if (peer === undefined || !this.#kind.isPeer(this.#kind.cluster.member(from))) return null
    // A request can wait for a connection while this member is declared dead and restarts, and is then out of date.
    if (request.yourToken !== peer.token) return { answer: null, ...this.#greeting(peer) }
    this.#greeted(peer, request)
    const answer = await this.#answer(peer, request)
    return this.#peers.get(from) === peer ? { answer, ...this.#greeting(peer) } : null
  }

  #answer(peer: Peer, request: Request): unknown {
    switch (request.type) {
      case 'hello':
        return peer.token
      case 'is-running':
        return isAliveOrSuspect(this.#kind.cluster.member(request.name))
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
