// Checks a history with Porcupine, a linearizability checker in Go. The model is in checker/main.go.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { builtGoModule } from '../interop/support/build.ts'

/** One request of a client. */
export interface Operation {
  readonly room: string
  /** The line to add, which no other operation adds. Absent for a read. */
  readonly add?: string
  /** The result of a read. */
  readonly read?: readonly string[]
  /** Integers, from one clock. */
  readonly start: number
  readonly end: number
  /** True after an error or a timeout, so the client doesn't know whether its line was added. */
  readonly failed?: boolean
}

/** Resolves to the rooms whose history isn't linearizable.
 *  @param history for each room, it must end with a read that began after all other operations had ended */
export async function nonLinearizableRooms(history: readonly Operation[]): Promise<string[]> {
  const folder = await builtGoModule('porcupine', fileURLToPath(new URL('checker', import.meta.url)))
  const output = execFileSync(join(folder, 'checker'), { input: JSON.stringify(history), encoding: 'utf8' })
  return output.split('\n').filter(Boolean).sort()
}
