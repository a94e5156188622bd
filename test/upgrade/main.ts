// Replaces a cluster of real processes, one at a time, from an earlier version to the working tree and back. Meanwhile,
// the members send messages and user events, and run jobs (member.mjs). Needs the npm registry.
//
//   npm run test:upgrade -- v0.1.0                 a git ref
//   npm run test:upgrade -- old.tgz                a tarball, such as one that `npm pack` has downloaded
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { PACKAGE, ROOT } from '../support/built.ts'
import { temporaryFolder } from '../support/folders.ts'
import { runOrFail } from '../support/run.ts'
import { until } from '../support/until.ts'
import { problemsOf, type Report, type TextType, type View } from './reports.ts'

type Version = 'old' | 'new'

interface Instance {
  readonly name: string
  /** The name and the version. */
  readonly label: string
  readonly child: ChildProcess
  readonly reports: Report[]
  /** The member events that it should have emitted by now. */
  readonly expected: string[]
  /** When the cluster first settled with it. It has to get all user events from then on. */
  settledAt?: number
  latest?: { readonly at: number; readonly view: View }
}

const NAMES = ['web-1', 'web-2', 'web-3']
const JOBS = Array.from({ length: 20 }, (_, index) => `job-${index}`)

const from = process.argv[2] ?? assert.fail('usage: npm run test:upgrade -- <tarball or git ref>')
const place = temporaryFolder('upgrade')
const running = new Set<Instance>()
const reports: Report[] = []
process.once('exit', () => {
  for (const { child } of running) child.kill('SIGKILL')
  place.remove()
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

const given = resolve(process.env.INIT_CWD ?? '.', from)
await install('old', from.endsWith('.tgz') ? given : await pack(await checkOut(from)))
await install('new', await pack(ROOT))

const secretKey = newSecretKey()
for (const name of NAMES) {
  const seeds = [...running].map(({ latest }) => latest!.view.address)
  start(name, 'old', { secretKey }, seeds)
  await settle()
}
for (const version of ['new', 'old'] as const) {
  for (const instance of [...running]) {
    await rotate([...running].at(-1)!)
    await leave(instance)
    await settle()
    // It gets neither seeds nor a secret key, so it can only join if it can read the other version's files.
    start(instance.name, version, {})
    await settle()
  }
}
const endedAt = now()
await waitUntil('all members have reported', () => [...running].every(({ latest }) => latest!.at > endedAt))
const { excused } = problemsOf(reports, endedAt)
const count = (type: Report['type']): number => reports.filter((report) => report.type === type).length
console.log(`The upgrade from ${from} and the rollback work.`)
console.log(`${count('response')} messages, ${count('event-sent')} user events, ${count('start')} starts of jobs.`)
if (excused > 0) console.log(`This machine stalled ${count('stall')} times, so ${excused} late results didn't count.`)
await Promise.all([...running].map(({ child }) => child.kill('SIGKILL') && once(child, 'exit')))

function shell(folder: string, program: string, ...args: string[]): Promise<string> {
  return runOrFail(program, args, folder)
}

async function checkOut(ref: string): Promise<string> {
  const folder = join(place.path, 'source')
  mkdirSync(folder)
  await shell(ROOT, 'git', 'archive', '--output', `${folder}.tar`, ref)
  await shell(folder, 'tar', 'xf', `${folder}.tar`)
  await shell(folder, 'npm', 'ci')
  return folder
}

/** Returns the path of the tarball. Two versions can have the same number, so install one before you pack the next. */
async function pack(folder: string): Promise<string> {
  const output = await shell(folder, 'npm', 'pack', '--silent', '--pack-destination', place.path)
  return join(place.path, /^\S+\.tgz$/m.exec(output)?.[0] ?? assert.fail(output))
}

async function install(version: Version, tarball: string): Promise<void> {
  const folder = join(place.path, version)
  cpSync(join(ROOT, 'test/upgrade/member.mjs'), join(folder, 'member.mjs'))
  // The old version may have had another name, so we install it under today's.
  await shell(folder, 'npm', 'install', '--prefix', '.', `${PACKAGE}@file:${tarball}`)
}

function start(name: string, version: Version, more: object, seeds?: readonly string[]): void {
  const options = {
    name,
    bind: '127.0.0.1:0',
    tags: { role: 'web' },
    snapshotPath: join(place.path, `${name}.snapshot`),
    keyringPath: join(place.path, `${name}.keyring`),
    rejoinAfterLeave: true,
    maxOutageMs: 100_000, // so that a slow member isn't declared dead
    ...more,
  }
  const program = join(place.path, version, 'member.mjs')
  const child = fork(program, [JSON.stringify({ options, seeds, jobs: JOBS })], { execArgv: [] })
  const expected = [...running].map((peer) => `member-join ${peer.name}`)
  const instance: Instance = { name, label: `${name} (${version})`, child, reports: [], expected }
  child.on('message', (message: Report) => {
    const report = { ...message, by: instance.label }
    if (report.type === 'view') instance.latest = report
    else for (const list of [reports, instance.reports]) list.push(report)
  })
  for (const peer of running) peer.expected.push(`member-join ${name}`)
  running.add(instance)
  console.log([...running].map(({ label }) => label).join(', '))
}

async function leave(instance: Instance): Promise<void> {
  instance.child.send({})
  await waitUntil(`${instance.label} has left`, () => instance.reports.some(({ type }) => type === 'left'))
  running.delete(instance)
  for (const peer of running) peer.expected.push(`member-left ${instance.name}`)
}

/** Makes all members write their keyring files, with a secret key that's nowhere else. */
async function rotate(instance: Instance): Promise<void> {
  const secretKey = newSecretKey()
  instance.child.send({ secretKey })
  await waitUntil(`${instance.label} has rotated the secret key`, () => texts(instance, 'rotated').includes(secretKey))
}

/** Waits until all members list each other, and then checks that the cluster works. */
async function settle(): Promise<void> {
  const since = now()
  const all = [...running]
  const views = await waitUntil('all members list each other', () => {
    const views = all.flatMap(({ latest }) => (latest !== undefined && latest.at > since ? latest.view : []))
    const isComplete = ({ peers, owners }: View): boolean =>
      peers.length === all.length - 1 && Object.values(owners).every(({ length }) => length === all.length)
    return views.length === all.length && views.every(isComplete) ? views : undefined
  })
  const { owners } = views[0]!
  for (const key of Object.keys(owners)) {
    const answers = views.map((view) => view.owners[key]!.join(' '))
    const text = all.map(({ label }, index) => `${label} says ${answers[index]}`).join(', ')
    assert.equal(new Set(answers).size, 1, `the members disagree about the owners of ${key}: ${text}`)
  }
  for (const instance of all) {
    const { name, label, expected, settledAt = Number.POSITIVE_INFINITY } = instance
    const own = JOBS.filter((key) => owners[key]![0] === name).flatMap((key) => [`isOwner ${key}`, `whileOwner ${key}`])
    const runsOwn = () => String(instance.latest!.view.running.toSorted()) === String(own.toSorted())
    await waitUntil(`${label} runs its jobs, and no others`, runsOwn)
    for (const peer of all.filter((other) => other !== instance))
      await waitUntil(`${peer.label} responds to ${label}`, () =>
        texts(instance, 'response', since).includes(peer.name),
      )
    const received = texts(instance, 'event-received')
    assert.equal(new Set(received).size, received.length, `${label} got a user event twice`)
    for (const event of texts({ reports }, 'event-sent', settledAt).filter((event) => !received.includes(event)))
      await waitUntil(`${label} gets ${event}`, () => texts(instance, 'event-received').includes(event))
    await waitUntil(`${label} emits ${expected.at(-1)}`, () => texts(instance, 'member').length >= expected.length)
    // Sorted, because a new member can learn of its peers in any order.
    assert.deepEqual({ [label]: texts(instance, 'member').sort() }, { [label]: expected.toSorted() })
  }
  for (const instance of all) instance.settledAt ??= now()
}

/** Waits for a truthy result, but fails as soon as a process crashes or there's a problem. */
function waitUntil<Value>(what: string, check: () => Value): Promise<Value & {}> {
  return until(what, () => {
    for (const { label, child } of running) assert.ok(!child.exitCode && !child.signalCode, `${label} has crashed`)
    // A process reports a stall only afterwards, so later problems can't be judged yet.
    const { problems } = problemsOf(reports, Math.min(...[...running].map(({ latest }) => latest?.at ?? 0)))
    if (problems.length > 0) assert.fail(`while waiting until ${what}:\n${problems.join('\n')}`)
    return check()
  })
}

function texts({ reports }: Pick<Instance, 'reports'>, type: TextType, since = 0): string[] {
  return reports.flatMap((report) => (report.type === type && report.at > since ? report.text : []))
}

function newSecretKey(): string {
  return randomBytes(32).toString('base64')
}

function now(): number {
  return Number(process.hrtime.bigint()) / 1e6
}
