// Runs in a machine's network namespace, and hosts that machine's members of many deploys (support/machines.ts).
import { Membership, type MembershipOptions } from '../../../../src/index.ts'

export interface Report {
  readonly host: string
  readonly isReady: boolean
  readonly size: number
  /** Each warning as `code: message`. */
  readonly warnings: readonly string[]
  /** The peers that this member has reported as dead. */
  readonly deaths: readonly string[]
}

interface Hosted {
  readonly member: Membership
  readonly warnings: string[]
  readonly deaths: string[]
}

const hosted = new Map<string, Hosted>()

const commands = {
  /** Resolves once the member has started, and doesn't wait for the join. */
  async join(name: string, options: MembershipOptions, seeds: string[]): Promise<void> {
    const member = new Membership({ name, secretKey: Buffer.alloc(32, 1), ...options })
    const warnings: string[] = []
    const deaths: string[] = []
    hosted.set(name, { member, warnings, deaths })
    member.on('warning', ({ code, message }) => warnings.push(`${code}: ${message}`))
    member.on('member-dead', (event) => deaths.push(event.member.name))

    await member.start()
    member.join(seeds).catch((error) => warnings.push(`rejected: ${error.message}`))
  },

  report(name: string): Report {
    const { member, warnings, deaths } = hosted.get(name)!
    return { host: member.local.host, isReady: member.isReady, size: member.size, warnings, deaths }
  },

  async stop(name: string, how: 'leave' | 'destroy'): Promise<void> {
    await hosted.get(name)?.member[how]()
    hosted.delete(name)
  },
}

export type Commands = typeof commands

process.on('message', async ({ id, command, args }: { id: number; command: keyof Commands; args: never[] }) => {
  process.send!({ id, result: await Reflect.apply(commands[command], commands, args) })
})
process.on('disconnect', () => process.exit())
process.send!({})
