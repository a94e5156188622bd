// Runs before the cluster starts: checks the names of the scenarios, and builds the top layer of the service's image
// the way the documented Dockerfile would. Writes app.tar, app.json and app.name into the folder in the first argument.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGE, ROOT, TARBALL } from '../support/built.ts'
import { select } from './scenarios/index.ts'
import { documented, instructions } from './support/documented.ts'

const [work = '', ...names] = process.argv.slice(2)
select(names)

const [workdir = '/'] = instructions('WORKDIR')
const app = join(work, 'layer', workdir)
mkdirSync(app, { recursive: true })
installPackages()
writePrograms()
run(work, 'tar', '-C', 'layer', '-cf', 'app.tar', '.')

const config = {
  Env: ['PATH=/usr/bin', ...instructions('ENV').flatMap((line) => line.split(/\s+/))],
  WorkingDir: workdir,
  User: instructions('USER').at(-1),
  Cmd: JSON.parse(instructions('CMD').at(-1) ?? '[]'),
}
writeFileSync(join(work, 'app.json'), JSON.stringify(config))
writeFileSync(join(work, 'app.name'), /image: (\S+)/.exec(documented.manifests)?.[1] ?? '')

function installPackages(): void {
  run(ROOT, 'npm', 'run', 'build')
  run(ROOT, 'npm', 'pack', '--ignore-scripts', '--pack-destination', app)
  writeFileSync(join(app, 'package.json'), '{ "private": true }')
  run(app, 'npm', 'install', '--no-audit', '--no-fund', `${PACKAGE}@file:${TARBALL}`)
}

function writePrograms(): void {
  const service = insertBefore(documented.service, 'await cluster.join(', 'instrument(cluster, server)')
  writeFileSync(join(app, 'service.mjs'), `import { instrument } from './pod.mjs'\n${service}`)
  writeFileSync(join(app, 'task.mjs'), documented.oneOffTask)
  const pause = 'await new Promise((resolve) => setTimeout(resolve, 3000))'
  writeFileSync(join(app, 'slow-task.mjs'), insertBefore(documented.oneOffTask, 'await cluster.leave(', pause))
  copyFileSync(new URL('pod.mjs', import.meta.url), join(app, 'pod.mjs'))
}

function insertBefore(program: string, start: string, line: string): string {
  assert.ok(program.includes(start), `a program in docs/deployment no longer contains "${start}":\n${program}`)
  return program.replace(start, `${line}\n${start}`)
}

/** Shows the program's output only if it fails. */
function run(cwd: string, program: string, ...args: string[]): void {
  execFileSync(program, args, { cwd, stdio: 'pipe', encoding: 'utf8' })
}
