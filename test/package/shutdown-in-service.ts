// Runs the code of the README, the shutdown guide and the frameworks page beside an open server. Only its addresses are
// changed. A stop signal has to end the process after the member has left, and closing the member without an error
// mustn't end it.
//
// readme.test.ts runs these tests, because it has the built package.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { codeIn } from '../support/documented.ts'
import { run } from '../support/run.ts'

interface Documented {
  readonly name: string
  readonly program: string
  /** The signals that the program handles. */
  readonly signals: string[]
  /** The steps that the program reports between its leave and its exit. */
  readonly cleanup: string[]
  readonly exitsOnError: boolean
}

interface Outcome {
  /** `null` if a signal killed the process. */
  readonly code: number | null
  readonly steps: string[]
}

/** The service around the pasted code. Its server keeps the process running, as a database connection would. */
const SERVICE = `
import { writeSync } from 'node:fs'
import * as http from 'node:http'
const report = (step) => writeSync(1, 'step: ' + step + '\\n')
const pause = () => new Promise((resolve) => setTimeout(resolve, 100))
const database = { close: pause }
http.createServer().listen(0, '127.0.0.1')
setTimeout(() => { report('still running'); process.exit(2) }, 90_000).unref()

const peer = new Membership({ bind: '127.0.0.1:0' })
peer.on('member-left', () => report('peer saw the leave'))
await peer.join([])
const seed = peer.local.address
`

/** The second signal arrives during the leave. */
const signalTwice = (signal: string): string => `
process.kill(process.pid, '${signal}')
await pause()
process.kill(process.pid, '${signal}')`

/** A test runner that has seen a failure, and sets its exit code only after the teardown. */
const tearDown = (method: string): string => `
await peer.destroy()
await cluster.${method}()
await pause()
await pause()
report('teardown finished')
process.exit(7)`

/** A real name conflict would take up to 15 seconds. test/examples/name-conflict.test.ts has one. */
const FAIL = `
await cluster.destroy()
cluster.emit('closed', { type: 'closed', reason: 'failed', error: new Error('the sockets failed') })`

/** With this listener, an unhandled rejection no longer ends the process. */
const LOGS_REJECTIONS = `
process.on('unhandledRejection', () => report('unhandled rejection'))
console.error = (error) => report('logged ' + error.name)
`

/** A framework that runs its shutdown hook after the drain. Here, the drain lasts until the peer stops calling. */
const frameworkHandling = (signal: string): string => `
process.once('${signal}', async () => {
  while (peer.member(cluster.local.name).isReady) await pause()
  report('drained')
  await cluster.leave()
  process.exit()
})`

const signalWhenReady = (signal: string): string => `
await joinCluster()
while (!peer.member(cluster.local.name)?.isReady) await pause()
process.kill(process.pid, '${signal}')`

/** @param folder has the built package in its `node_modules` */
export async function testShutdownInService(t: TestContext, folder: string): Promise<void> {
  for (const documented of documentedPrograms()) {
    await t.test(documented.name, { concurrency: true }, (t) => testProgram(t, folder, documented))
  }
  await t.test('in a framework that starts the server', { concurrency: true }, (t) => testInFramework(t, folder))
}

async function testProgram(t: TestContext, folder: string, documented: Documented): Promise<void> {
  const { program, signals, cleanup, exitsOnError } = documented
  const tests: Promise<void>[] = []
  const expect = (title: string, ending: string, expected: Outcome): void => {
    tests.push(testOutcome(t, folder, title, program + ending, expected))
  }

  const steps = ['peer saw the leave', ...cleanup]
  for (const signal of signals) {
    expect(`${signal} leaves, then exits`, signalTwice(signal), { code: 0, steps })
  }
  expect("a signal keeps the service's exit code", `process.exitCode = 3${signalTwice('SIGINT')}`, { code: 3, steps })

  for (const method of ['leave', 'destroy']) {
    expect(`${method}() in a teardown doesn't exit`, tearDown(method), { code: 7, steps: ['teardown finished'] })
  }
  if (exitsOnError) expect('an error exits with 1', FAIL, { code: 1, steps: cleanup })
  if (cleanup.length > 0) {
    const ending = `${LOGS_REJECTIONS}database.close = () => Promise.reject(new RangeError())${signalTwice('SIGTERM')}`
    const expected = { code: 1, steps: ['peer saw the leave', 'cleaning up', 'logged RangeError'] }
    expect('a cleanup that rejects is logged, and exits with 1', ending, expected)
  }
  await Promise.all(tests)
}

async function testInFramework(t: TestContext, folder: string): Promise<void> {
  const program = codeIn('recipes/frameworks.md#If the framework starts the server', 'ts', {
    'secretKey: process.env.CLUSTER_KEY': "bind: '127.0.0.1:0'",
    "['10.0.0.2', '10.0.0.3']": '[seed]',
  })
  const tests: Promise<void>[] = []

  for (const signal of ['SIGINT', 'SIGTERM']) {
    const handled = program + frameworkHandling(signal) + signalWhenReady(signal)
    const expected = { code: 0, steps: ['drained', 'peer saw the leave'] }
    tests.push(testOutcome(t, folder, `${signal} stops the peer's calls before the hook runs`, handled, expected))
  }

  const unhandled = program + frameworkHandling('SIGTERM') + signalWhenReady('SIGINT')
  tests.push(testOutcome(t, folder, 'Ctrl+C works if the framework ignores it', unhandled, { code: null, steps: [] }))

  const badSeed = `${program.replace('[seed]', "['a:b']")}${LOGS_REJECTIONS}joinCluster()`
  tests.push(testOutcome(t, folder, 'a failed join exits with 1', badSeed, { code: 1, steps: ['logged OptionsError'] }))
  await Promise.all(tests)
}

/** Adds a subtest that runs a program inside the service. */
function testOutcome(t: TestContext, folder: string, title: string, program: string, expected: Outcome): Promise<void> {
  const sendsSignal = program.includes("process.kill(process.pid, 'SIG")
  const skip = process.platform === 'win32' && sendsSignal && 'on Windows, kill() runs no handler'
  return t.test(title, { skip }, async () => {
    const args = ['--input-type=module-typescript', '--eval', SERVICE + program]
    const { code, output } = await run(process.execPath, args, folder)
    const steps = output.match(/(?<=^step: ).*/gm) ?? []
    assert.deepEqual({ code, steps }, expected, `exit code ${code}:\n${output}`)
  })
}

function documentedPrograms(): Documented[] {
  const readme = codeIn('../README.md', 'ts', { '7946-7977': '0', "['127.0.0.1']": '[seed]' })
  const guide = codeIn('guide/graceful-shutdown.md', 'ts', {
    'secretKey: process.env.CLUSTER_KEY': "bind: '127.0.0.1:0'",
    "['10.0.0.2', '10.0.0.3']": '[seed]',
    'listen(3000)': "listen(0, '127.0.0.1')",
  })

  // As the guide says, this block replaces the signal handlers and the `closed` listener.
  const shutDown = codeIn('guide/graceful-shutdown.md#Add your own cleanup', 'ts', {
    '// Await a running job and close your database here.':
      "report('cleaning up'); await database.close(); report('cleaned up')",
  })
  const withCleanup = guide.replace(/^for \(const signal.*^cluster\.on\('closed'.*?$/ms, shutDown)
  const cleanup = ['cleaning up', 'cleaned up']

  const signals = ['SIGINT', 'SIGTERM']
  return [
    { name: 'README', program: readme, signals: ['SIGINT'], cleanup: [], exitsOnError: false },
    { name: 'guide', program: guide, signals, cleanup: [], exitsOnError: true },
    { name: 'guide with cleanup', program: withCleanup, signals, cleanup, exitsOnError: true },
  ]
}
