// A simulated service whose objects are lists of items, with a stand-in for its database.
import { type OnePerKey, type OnePerKeyOptions, onePerKey } from '../../../src/one-per-key/index.ts'
import { Cluster } from '../../../src/sim/cluster.ts'

export interface Copy {
  readonly key: string
  /** The member that has opened it. */
  readonly at: string
  readonly signal: AbortSignal
  readonly items: unknown[]
  isClosed?: true
  /** Uses the clock of the member, which stops while it's paused. */
  sleep(ms: number): Promise<void>
}

type Messages = {
  /** Returns the member that has handled it. */
  add(copy: Copy, item: unknown): string
  read(copy: Copy): unknown[]
  /** Calls `Lab.work`. */
  work(copy: Copy, payload: unknown): unknown
}

type Options = { readonly expectedMembers?: number }

export const LONG = { withinMs: 200_000 }

export function keys(count: number, prefix = 'k'): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`)
}

export class Lab {
  readonly cluster: Cluster<OnePerKey<Copy, undefined, Messages>>
  readonly rows = new Map<string, unknown[]>()
  readonly copies: Copy[] = []
  /** The keys that were opened while another copy was still open. */
  readonly twice = new Set<string>()
  /** The steps of all objects, such as `save k0 a`. */
  readonly steps: string[] = []
  readonly warnings: string[] = []
  /** By member: the only seed that it joins through. */
  readonly seeds = new Map<string, string>()
  // A test replaces these to make the application slow, or make it fail.
  open = (_copy: Copy): unknown => undefined
  save = (_copy: Copy): unknown => undefined
  close = (_copy: Copy): unknown => undefined
  isIdle = (_copy: Copy): boolean => true
  work = (copy: Copy, ms: unknown): unknown => copy.sleep(ms as number)

  /** Starts the members one after another. Those whose names start with `gate` hold no objects. */
  static async start(names: readonly string[], options: Options = {}, seed = 1): Promise<Lab> {
    const lab = new Lab(options, seed)
    for (const name of names) await lab.cluster.start([name])
    await lab.cluster.settle()
    await lab.cluster.run(3000)
    return lab
  }

  private constructor(options: Options, seed: number) {
    this.cluster = new Cluster({
      seed,
      options,
      spreadMs: 0,
      service: ({ name, membership, clock }) => {
        const seed = this.seeds.get(name)
        const join = membership.join.bind(membership)
        // Waits until the simulator has wrapped the member's methods.
        if (seed !== undefined)
          queueMicrotask(() => Object.assign(membership, { join: () => join([this.cluster.address(seed)]) }))
        membership.on('warning', ({ code, message }) => this.warnings.push(`${name} ${code}: ${message}`))
        return onePerKey(
          membership,
          'list',
          name.startsWith('gate') ? undefined : this.#optionsOf(name, (ms) => clock.sleep(ms)),
        )
      },
    })
  }

  from(name: string): OnePerKey<Copy, undefined, Messages> {
    return this.cluster.service(name)
  }

  finish<Result>(work: Promise<Result>): Promise<Result> {
    return this.cluster.finish(work, LONG)
  }

  /** Adds an item to each key. Resolves to the members that have handled them. */
  add(from: string, wanted: readonly string[], item: unknown = 'item'): Promise<string[]> {
    return this.finish(Promise.all(wanted.map((key) => this.from(from).send(key, 'add', item, { timeoutMs: 60_000 }))))
  }

  read(from: string, wanted: readonly string[]): Promise<unknown[][]> {
    return this.finish(Promise.all(wanted.map((key) => this.from(from).send(key, 'read'))))
  }

  /** Adds an item to 30 keys, and returns those that have opened on a member. */
  async keysOn(name: string, item: unknown = 'item'): Promise<[string, ...string[]]> {
    const holders = await this.add(name, keys(30), item)
    const [first, ...others] = keys(30).filter((_, index) => holders[index] === name)
    if (first === undefined) throw new Error(`no key has opened on ${name}`)
    return [first, ...others]
  }

  leave(name: string, timeoutMs?: number): Promise<void> {
    return this.cluster.member(name).leave({ timeoutMs })
  }

  /** Returns the copies of a key that are open on a running member. */
  openCopies(key: string): Copy[] {
    return this.copies.filter((copy) => copy.key === key && !copy.isClosed && this.cluster.names.includes(copy.at))
  }

  stepsOf(key: string): string[] {
    return this.steps.filter((step) => step.includes(` ${key} `)).map((step) => step.replace(` ${key} `, ' '))
  }

  #optionsOf(at: string, sleep: Copy['sleep']): OnePerKeyOptions<Copy, undefined, Messages> {
    return {
      open: async (key, signal) => {
        if (this.openCopies(key).length > 0) this.twice.add(key)
        const copy: Copy = { key, at, signal, sleep, items: [...(this.rows.get(key) ?? [])] }
        this.copies.push(copy)
        this.steps.push(`open ${key} ${at}`)
        signal.addEventListener('abort', () => this.steps.push(`abort ${key} ${at}`))
        await this.open(copy)
        return copy
      },
      save: async (copy, key) => {
        await this.save(copy)
        this.rows.set(key, [...copy.items])
        this.steps.push(`save ${key} ${at}`)
      },
      close: async (copy, key) => {
        copy.isClosed = true
        this.steps.push(`close ${key} ${at}`)
        await this.close(copy)
      },
      isIdle: (copy) => this.isIdle(copy),
      messages: {
        add: (copy, item) => {
          copy.items.push(item)
          return at
        },
        read: ({ items }) => items,
        work: (copy, payload) => this.work(copy, payload),
      },
    }
  }
}
