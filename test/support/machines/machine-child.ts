// Runs in a machine's network namespace, and hosts that machine's members of many deploys (machines.ts). Each member
// has an ID, because it can have the same name as an earlier member. Its peers read that ID from a tag.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { Membership, type MembershipOptions } from '../../../src/index.ts'

/** A peer, and the address that a member has listed it at. */
export interface Listing {
  readonly id: string
  readonly host: string
}

export interface Report {
  readonly id: string
  readonly name: string
  readonly host: string
  readonly isReady: boolean
  readonly size: number
  /** Each warning as `code: message`. */
  readonly warnings: readonly string[]
  /** The peers that this member has reported as dead. */
  readonly deaths: readonly string[]
  /** All listings since this member's start. */
  readonly listings: readonly Listing[]
}

interface Hosted {
  readonly member: Membership
  readonly warnings: string[]
  readonly deaths: string[]
  readonly listings: Listing[]
}

const hosted = new Map<string, Hosted>()

const loopDelay = monitorEventLoopDelay({ resolution: 50 })
loopDelay.enable()

const commands = {
  /** Resolves once the member has started, and doesn't wait for the join. */
  async join(id: string, options: MembershipOptions, seeds: string[]): Promise<void> {
    const member = new Membership({ tags: { id }, secretKey: Buffer.alloc(32, 1), ...options })
    const warnings: string[] = []
    const deaths: string[] = []
    const listings: Listing[] = []
    hosted.set(id, { member, warnings, deaths, listings })

    member.on('warning', ({ code, message }) => warnings.push(`${code}: ${message}`))
    member.on('member-dead', (event) => deaths.push(event.member.name))
    for (const type of ['member-join', 'member-update'] as const) {
      member.on(type, ({ member: { tags, host } }) => {
        if (tags.id !== id) listings.push({ id: tags.id!, host })
      })
    }
    member.onMessage('echo', (payload) => payload)

    await member.start()
    member.join(seeds).catch((error) => warnings.push(`rejected: ${error.message}`))
  },

  report(id: string): Report {
    const { member, warnings, deaths, listings } = hosted.get(id)!
    const { name, host } = member.local
    return { id, name, host, isReady: member.isReady, size: member.size, warnings, deaths, listings }
  },

  ownedKeys(id: string, keys: string[]): string[] {
    const { member } = hosted.get(id)!
    return keys.filter((key) => member.isOwner(key))
  },

  /** Sends a request to every member, and returns the names of those that respond. */
  async sendToAll(id: string, timeoutMs: number): Promise<string[]> {
    const responses = await hosted.get(id)!.member.sendToAll('echo', id, { timeoutMs })
    return responses.filter(({ response }) => response === id).map(({ member }) => member.name)
  },

  /** Returns the longest time for which this process's event loop hasn't run. */
  longestPauseMs(): number {
    return Math.round(loopDelay.max / 1e6)
  },

  /** Returns the member's last report, or `undefined` if it isn't running. */
  async stop(id: string, how: 'leave' | 'destroy'): Promise<Report | undefined> {
    const member = hosted.get(id)?.member
    if (member === undefined) return undefined

    const report = commands.report(id)
    await member[how]()
    hosted.delete(id)
    return report
  },
}

export type Commands = typeof commands

process.on('message', async ({ id, command, args }: { id: number; command: keyof Commands; args: never[] }) => {
  process.send!({ id, result: await Reflect.apply(commands[command], commands, args) })
})
process.on('disconnect', () => process.exit())
process.send!({})
