// Runs a demo member (member.ts or serf-agent.ts) as a child process, sends it commands and receives its reports.
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/** A member as another member sees it. */
export interface MemberView {
  readonly name: string
  readonly state: 'alive' | 'suspect' | 'leaving' | 'left' | 'dead'
  readonly role: string
  readonly address: string
}

/** A message from a child process. */
export type Report =
  | { readonly kind: 'listening'; readonly address: string; readonly pid: number }
  /** A peer changed state, as described in `text`. */
  | {
      readonly kind: 'change'
      readonly text: string
      readonly member: MemberView
      readonly previousState: MemberView['state'] | undefined
    }
  | { readonly kind: 'warning'; readonly text: string }

/** A message to a child process. It exits after `leave` or `destroy`. */
export type Command = { readonly action: 'join'; readonly seed: string } | { readonly action: 'leave' | 'destroy' }

export class DemoMember {
  readonly name: string
  isListening = false
  /** This member's view of its peers, by name. */
  readonly views = new Map<string, MemberView>()
  /** The exit code, the signal that killed the process, or a process error. */
  exitCode: number | string | undefined
  /** Whether the process is expected to exit. */
  mayExit = false
  readonly #child: ChildProcess

  constructor(name: string, program: string, args: readonly string[], onReport: (report: Report) => void) {
    this.name = name
    const file = fileURLToPath(new URL(program, import.meta.url))
    this.#child = fork(file, [name, ...args], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    this.#child.on('message', (report: Report) => {
      if (report.kind === 'listening') this.isListening = true
      if (report.kind === 'change') this.views.set(report.member.name, report.member)
      onReport(report)
    })
    this.#child.once('error', (error) => {
      this.exitCode ??= error.message
    })
    this.#child.once('exit', (code, signal) => {
      this.exitCode ??= code ?? signal ?? 'unknown'
    })
  }

  send(command: Command): void {
    if (command.action !== 'join') this.mayExit = true
    // An error means the process has exited, and `exitCode` already reports that.
    this.#child.send(command, () => {})
  }

  kill(signal: NodeJS.Signals): void {
    this.mayExit = true
    this.#child.kill(signal)
  }
}
