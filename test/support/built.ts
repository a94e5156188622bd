// Programs for tests: they use the built package under its public name, and cannot import the sources.
import { spawn } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export const ROOT: string = join(import.meta.dirname, '../../')
/** The script of the compiler, which needs no shell on any system. */
export const TSC: string = join(ROOT, 'node_modules/typescript/bin/tsc')
const { name, version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
/** The package's name, which `npm run rename` can change. It may have a scope. */
export const PACKAGE: string = name
/** The file that `npm pack` writes. */
export const TARBALL: string = `${name.replace(/^@(.*)\//, '$1-')}-${version}.tgz`

export type Finished = { readonly code: number | null; readonly output: string }

/** Creates a temporary folder. `remove` deletes it. */
export function temporaryFolder(name: string): { path: string; remove: () => void } {
  const path = realpathSync(mkdtempSync(join(tmpdir(), `rollcall-${name}-`)))
  return { path, remove: () => rmSync(path, { recursive: true, force: true, maxRetries: 3 }) }
}

/**
 * Copies what a user gets into `place/node_modules`, from the build that test/run.ts has made. Links its dependencies
 * and the types of Node beside it.
 */
export async function installBuilt(place: string): Promise<void> {
  mkdirSync(join(place, 'node_modules/@types'), { recursive: true })
  const packed = await run('npm', ['pack', '--dry-run', '--json', '--silent', '--ignore-scripts'], ROOT)
  // npm 11 prints an array of packages, and npm 12 an object.
  const [tarball] = Object.values<{ files: { path: string }[] }>(JSON.parse(packed.output))
  for (const { path } of tarball!.files) {
    cpSync(join(ROOT, path), join(place, 'node_modules', PACKAGE, path))
  }
  for (const name of ['@types/node', 'debug', 'eventemitter3']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(place, 'node_modules', name), 'junction')
  }
}

/**
 * Runs a program and returns its exit code and its output, stdout and stderr together. If it takes longer than ten
 * minutes, it is killed, and `code` is `null`.
 */
export function run(program: string, args: readonly string[], cwd: string): Promise<Finished> {
  const { NODE_TEST_CONTEXT: _, NODE_OPTIONS: __, ...env } = process.env
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      cwd,
      env,
      shell: program === 'npm' && process.platform === 'win32', // there, npm is a .cmd script
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: 600_000,
      killSignal: 'SIGKILL',
    })
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
    child.once('error', reject)
    child.once('close', (code) => resolve({ code, output }))
  })
}
