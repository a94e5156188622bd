// Programs for tests: they use the built package under its public name, and cannot import the sources.
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { run } from './run.ts'

export const ROOT: string = join(import.meta.dirname, '../../')
/** The script of the compiler, which needs no shell on any system. */
export const TSC: string = join(ROOT, 'node_modules/typescript/bin/tsc')
const { name, version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
/** The package's name. It may have a scope. */
export const PACKAGE: string = name
/** The file that `npm pack` writes. */
export const TARBALL: string = `${name.replace(/^@(.*)\//, '$1-')}-${version}.tgz`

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
