// Builds the package if it's older than its sources. The examples import `rollcall`, which is `dist`, so the demo and
// the tests would otherwise run code from before your last edit.
import { globSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './built.ts'
import { run } from './run.ts'

/** `src/**` also matches the folders, whose times show that a file was deleted or renamed. */
const SOURCES = ['src/**', 'examples/socket.io/adapter.ts', 'package*.json', 'tsconfig*.json', 'rolldown.config.js']
/** The build writes this file last, so it's missing if the build was interrupted. */
const LAST_OUTPUT = 'examples/socket.io/dist/index.d.cts'

export async function rebuildIfStale(): Promise<void> {
  const builtAt = changedAt(LAST_OUTPUT)
  const hasEntryPoint = changedAt('dist/index.mjs') > 0
  if (hasEntryPoint && globSync(SOURCES, { cwd: ROOT }).every((path) => changedAt(path) < builtAt)) return

  const { code, output } = await run('npm', ['run', 'build'], ROOT)
  if (code !== 0) throw new Error(`the package doesn't build:\n${output}`)
}

/** Returns 0 for a file that doesn't exist. */
function changedAt(path: string): number {
  return statSync(join(ROOT, path), { throwIfNoEntry: false })?.mtimeMs ?? 0
}

if (import.meta.main) await rebuildIfStale()
