// Runs the code of the README and of the shutdown guide beside an open server. Only its addresses are changed. A stop
// signal has to end the process after the member has left, and closing the member without an error mustn't end it.
//
// readme.test.ts runs these tests, because it has the built package.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { run } from './built.ts'
import { codeIn } from './documented.ts'

interface Documented {
  readonly name: string
  readonly program: string
  /** The signals that the program handles. */
  readonly signals: string[]
  /** The steps that the program reports between its leave and its exit. */
  readonly cleanup: string[]
  readonly exitsOnError: boolean
}

/** The service around the pasted code. Its server keeps the process running, as a database connection would. */
const SERVICE = `
import { writeSync } from 'node:fs'
import * as http from 'node:http'
const report = (step) => writeSync(1, 'step: ' + step + '\\n')
const pause = () => new Promise((resolve) => setTimeout(resolve, 100))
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

/** @param folder has the built package in its `node_modules` */
export async function testShutdownInService(t: TestContext, folder: string): Promise<void> {
  for (const documented of documentedPrograms()) {
    await t.test(documented.name, { concurrency: true }, (t) => testProgram(t, folder, documented))
  }
}

async function testProgram(t: TestContext, folder: string, documented: Documented): Promise<void> {
  const { program, signals, cleanup, exitsOnError } = documented
  const tests: Promise<void>[] = []
  const expect = (title: string, ending: string, expected: { code: number; steps: string[] }): void => {
    const skip = process.platform === 'win32' && ending.includes('.kill(') && 'on Windows, kill() runs no handler'
    const args = ['--input-type=module', '--eval', SERVICE + program + ending]
    const check = async (): Promise<void> => {
      const { code, output } = await run(process.execPath, args, folder)
      const reported = output.match(/(?<=^step: ).*/gm) ?? []
      assert.deepEqual({ code, steps: reported }, expected, `exit code ${code}:\n${output}`)
    }
    tests.push(t.test(title, { skip }, check))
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
  await Promise.all(tests)
}

function documentedPrograms(): Documented[] {
  const readme = codeIn('../README.md', 'ts', { '7946-7977': '0', "['127.0.0.1']": '[seed]' })
  const guide = codeIn('guide/graceful-shutdown.md', 'ts', {
    'Membership({': "Membership({ bind: '127.0.0.1:0',",
    "['10.0.0.2', '10.0.0.3']": '[seed]',
    'listen(3000)': "listen(0, '127.0.0.1')",
  })

  // As the guide says, this block replaces the signal handlers and the `closed` listener.
  const shutDown = codeIn('guide/graceful-shutdown.md#Add your own cleanup', 'ts', {
    '// Await a running job and close your database here.':
      "report('cleaning up'); await pause(); report('cleaned up')",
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
