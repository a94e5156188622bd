// The demo's fourth member. Runs `serf agent` as a child process, polls `serf members` and reports each change to
// main.ts. The agent is killed when this process exits.
// Arguments: name, role, address, RPC address.
import { execFile, spawn } from 'node:child_process'
import { promisify } from 'node:util'
import type { Command, MemberView, Report } from './demo-member.ts'

const POLL_INTERVAL_MS = 100
/** How many lines of the agent's log to show if it exits unexpectedly. */
const LOG_LINES = 10

/** An entry of `serf members -format=json`. */
interface SerfMember {
  readonly name: string
  readonly addr: string
  readonly status: 'alive' | 'leaving' | 'left' | 'failed'
  readonly tags: { readonly role?: string }
}

const [name = '', role = '', address = '', rpcAddress = ''] = process.argv.slice(2)
const states = new Map<string, MemberView['state']>()
const log: string[] = []

const options = [`-node=${name}`, `-bind=${address}`, `-rpc-addr=${rpcAddress}`, '-profile=local', `-tag=role=${role}`]
const agent = spawn('serf', ['agent', ...options], { stdio: ['ignore', 'pipe', 'ignore'] })
agent.stdout.setEncoding('utf8').on('data', (text: string) => {
  log.push(...text.split('\n').filter((line) => line.trim() !== ''))
  log.splice(0, log.length - LOG_LINES)
})
agent.once('error', (error) => fail(error.message))
agent.once('exit', (code, signal) => fail(`the Serf agent exited with ${code ?? signal}\n${log.join('\n')}`))

process.on('exit', () => agent.kill('SIGKILL'))
process.on('SIGTERM', () => process.exit(1))
// Ctrl+C sends SIGINT to the whole process group. Let main.ts handle it.
process.on('SIGINT', () => {})
process.on('message', (command: Command) => {
  if (command.action !== 'join') process.exit(0)
  serf('join', command.seed).catch((error: unknown) => report({ kind: 'warning', text: String(error) }))
})
// The IPC channel disconnects when main.ts exits.
process.once('disconnect', () => process.exit(1))
if (!process.connected) process.exit(1)

let isListening = false
while (true) {
  // `serf members` fails until the agent is listening.
  const members = await listMembers().catch(() => [])
  if (members.length > 0 && !isListening) {
    isListening = true
    report({ kind: 'listening', address, pid: agent.pid ?? 0 })
  }
  for (const member of members) if (member.name !== name) reportChange(member)
  await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
}

async function listMembers(): Promise<SerfMember[]> {
  const { members } = JSON.parse(await serf('members', '-format=json')) as { members: SerfMember[] | null }
  return members ?? []
}

function reportChange({ name, addr, status, tags }: SerfMember): void {
  const state: MemberView['state'] = status === 'failed' ? 'dead' : status
  const previousState = states.get(name)
  if (previousState === state) return
  states.set(name, state)
  const member = { name, state, role: tags.role ?? '', address: addr }
  report({ kind: 'change', text: `lists ${name} as ${status}`, member, previousState })
}

async function serf(command: string, ...args: string[]): Promise<string> {
  const limits = { timeout: 5000, killSignal: 'SIGKILL' } as const
  const { stdout } = await promisify(execFile)('serf', [command, `-rpc-addr=${rpcAddress}`, ...args], limits)
  return stdout
}

function report(message: Report): void {
  if (process.connected) process.send?.(message)
}

function fail(reason: string): void {
  console.error(reason)
  process.exit(1)
}
