// No secret key appears in what an application is likely to log: errors, warnings, log lines and debug traces.
import assert from 'node:assert/strict'
import { afterEach, it } from 'node:test'
import { format, inspect } from 'node:util'
import createDebug from 'debug'
import type { KeyringError, MembershipError, MembershipOptions } from '../../src/index.ts'

const lines: string[] = []
const log = (...values: unknown[]): void => void lines.push(format(...values))
const logger = { debug: log, info: log, warn: log, error: log }

// rollcall checks which traces are on while it's being imported. So this file needs a process of its own, which the files
// in test/sim don't get.
createDebug.log = log
createDebug.enable('rollcall:*')
const rollcall = await import('../../src/index.ts')
const { Cluster } = await import('../../src/sim/cluster.ts')
const { run } = await import('../../src/cli/run.ts')
const { Membership } = rollcall

const KEY_16 = 'q7Lm0ZxT4vRb+1sKd8WyHg=='
const KEY_24 = 'Xc3Vn9Jp2QeA/t6UfB5oMz8rLw1GhYk4'
const KEY_32 = 'T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s='

afterEach(() => assertNoKey(lines.splice(0).join('\n')))

it('the trace says why a member is dead', async () => {
  await using cluster = new Cluster({ seed: 1, options: { secretKey: KEY_32 } })
  await cluster.start(['web', 'other', 'killed', 'unplugged'])
  await cluster.run(5000)

  cluster.crash('killed')
  cluster.crash('unplugged', { how: 'unplugged' })
  await cluster.until(() => cluster.allSee('killed', 'dead') && cluster.allSee('unplugged', 'dead'))
  assert.match(lines.join('\n'), /killed: process-ended/)
  assert.match(lines.join('\n'), /unplugged: machine-unreachable/)
})

it('no error class, warning or trace shows a secret key', async () => {
  const cluster = new Cluster({
    seed: 1,
    options: { secretKey: [KEY_32, KEY_16], keyringPath: 'keys', logger },
    expectedErrors: (error) => String(error) === 'Error: no',
  })
  await cluster.start(3)
  await cluster.settle()
  const member = cluster.member('m-1')
  const { keyring } = member

  const errors: MembershipError[] = []
  const fails = async (call: Promise<unknown>) => void errors.push(await cluster.finish(errorOf(() => call)))

  const newcomers: InstanceType<typeof Membership>[] = []
  async function joinWith(options: MembershipOptions, keyringFile = ''): Promise<void> {
    const ip = `10.0.9.${newcomers.length + 1}`
    const host = cluster.simulation.host(cluster.simulation.machine(`new-${newcomers.length}`, ip))
    await host.storage.replaceFile('keys', Buffer.from(keyringFile), true)
    const newcomer = new Membership({ ...options, bind: ip, host, logger })
    newcomers.push(newcomer)
    await newcomer.join(cluster.address('m-1'), { required: true })
  }

  await fails(joinWith({ secretKey: KEY_32, keyringPath: 'keys' }, `["${KEY_24}"]`))
  await fails(joinWith({ secretKey: KEY_32, name: 'm-2' }))
  for (const file of [KEY_32, `["${KEY_32}",]`, `["${KEY_32}x"]`, `{"key":"${KEY_32}"}`]) {
    await fails(joinWith({ keyringPath: 'keys' }, file))
  }
  await fails(joinWith({ snapshotPath: 'keys' }, `["${KEY_32}"]\n`))

  const config = { secretKey: KEY_32 }
  cluster.member('m-2').onMessage('throws', () => Promise.reject(new Error('no')))
  cluster.member('m-2').onMessage('hangs', () => new Promise(() => {}))
  for (const name of ['throws', 'hangs', 'unknown']) await fails(member.send('m-2', name, config, { timeoutMs: 500 }))
  await fails(member.send('nobody', 'config', config))
  await fails(member.sendEvent('config', KEY_32.repeat(20)))
  await fails(member.join(config as never))

  await fails(keyring.use(KEY_24))
  await fails(keyring.use(KEY_24, { force: true }))
  await fails(keyring.remove(KEY_32))
  cluster.host('m-2').machine.disk.fill()
  await fails(keyring.install(KEY_24))
  logEveryWay(errors.map((error) => (error as KeyringError).result))

  // This member refuses to list its keys, so `list` fails with the keys of the other members in its result.
  await cluster.finish(joinWith({ secretKey: KEY_32, verifyIncoming: false }))
  await fails(keyring.list())

  for (const value of [member, keyring, member.serf, member.stats(), member.explain('m-3')]) logEveryWay(value)
  log(cluster.transcript)
  await cluster.finish(Promise.all(newcomers.map((newcomer) => newcomer.destroy())))
  await cluster.close()
  errors.push(await errorOf(() => keyring.install(KEY_24)))
  errors.forEach(logEveryWay)

  const classes = Object.keys(rollcall).filter((name) => name.endsWith('Error') && name !== 'MembershipError')
  assert.deepEqual(new Set(errors.map(({ name }) => name)), new Set(classes))
  for (const expected of ['decrypt-failed', 'keyring-differs', 'storage-failed', 'rollcall:serf:keys']) {
    assert.ok(lines.join().includes(expected), expected)
  }
})

it("the result of keyring.list() doesn't show a secret key, but code can read them", async () => {
  await using cluster = new Cluster({ seed: 1, options: { secretKey: [KEY_32, KEY_16] } })
  await cluster.start(2)
  await cluster.settle()

  const result = await cluster.finish(cluster.member('m-1').keyring.list())
  logEveryWay(result)
  log('%o %j', result, { ...result })
  assert.match(lines.join(), /responded: 2/)
  assert.deepEqual(Object.fromEntries(result.keys), { [KEY_32]: 2, [KEY_16]: 2 })
  assert.deepEqual(Object.fromEntries(result.primaryKeys), { [KEY_32]: 2 })
})

it("a hash in a file name isn't taken for a secret key", () => {
  assert.doesNotThrow(
    () => new Membership({ secretKey: false, snapshotPath: '/data/node-1B2M2Y8AsgTpgAmY7PhCfg==.snap' }),
  )
})

it("an error doesn't show a secret key that's malformed, or in the wrong option or argument", async () => {
  const { keyring } = new Membership({ bind: '127.0.0.1:0' })
  const urlSafeKeys = [KEY_16, KEY_24, KEY_32].map((key) => Buffer.from(key, 'base64').toString('base64url'))
  for (const key of [KEY_16, KEY_24, KEY_32, ...urlSafeKeys]) {
    for (const options of [
      key,
      JSON.stringify({ secretKey: key }),
      [{ secretKey: key }],
      { secretkey: key },
      { secretKey: `${key};${key}` },
      { secretKey: [{ key }] },
      { secretKey: Buffer.from(key, 'base64').subarray(0, 15) },
      { verifyIncoming: key },
      { keyringPath: Buffer.from(key, 'base64') },
      { logger: { key } },
    ]) {
      logEveryWay(await errorOf(() => new Membership(options as never)))
    }
    logEveryWay(await errorOf(() => keyring.use(KEY_32, key as never)))
  }
})

it("a secret key isn't taken for a path or a seed", async () => {
  const cluster = new Cluster({ seed: 1 })
  await cluster.start(1)
  for (const key of [
    KEY_16,
    KEY_32,
    `["${KEY_32}"]`,
    KEY_16.replace('+', '-'),
    KEY_32.slice(0, -1),
    `${KEY_32.replace('+', '-')}:7946`,
  ]) {
    logEveryWay(await cluster.finish(errorOf(() => cluster.member('m-1').join(key))))
    logEveryWay(await errorOf(() => new Membership({ keyringPath: key })))
  }
  await cluster.close()
})

it('a path or a hostname as long as a key is still accepted, and shown in errors', async () => {
  assert.doesNotThrow(() => new Membership({ keyringPath: '/Users/JohnDoe/Projects/MyAPI/Data/Keyring1' }))
  for (const path of [
    '/Users/alice/keys/prod',
    '/Users/Alice/Library/Application_Support/db',
    'WEB-PRODUCTION-EU-0001',
  ]) {
    assert.doesNotThrow(() => new Membership({ keyringPath: path }))
    assert.ok((await errorOf(() => new Membership({ keyringPath: `${path} ` }))).message.includes(path))
  }
})

it("the command doesn't print a secret key that's malformed, or in the wrong argument", async () => {
  const output = { print: log, printError: log }
  const longList = JSON.stringify(new Array(8).fill(KEY_32))
  for (const args of [[KEY_32], [`--key=${KEY_32}`], ['--keyring', KEY_24], ['--keyring', longList]]) {
    assert.equal(await run(['members', ...args], { env: {}, ...output }), 2)
  }
  assert.equal(await run(['members'], { env: { CLUSTER_KEY: `${KEY_32} ${KEY_16}` }, ...output }), 2)
})

async function errorOf(call: () => unknown): Promise<MembershipError> {
  try {
    await call()
  } catch (error) {
    return error as MembershipError
  }
  assert.fail('the call succeeded')
}

/** Logs a value as `console` and JSON loggers do, and as serializers that copy its properties do, such as pino's. */
function logEveryWay(value: unknown): void {
  const object = Object(value)
  const names = Object.getOwnPropertyNames(object)
  for (const name in object) names.push(name)

  // A listener's `context` leads back to the `Membership`, and JSON can't have cycles.
  log(JSON.stringify(value, (name, item) => (name === 'context' && item === value ? undefined : item)))
  log(inspect([value, names.map((name) => object[name])], { depth: null, showHidden: true, customInspect: false }))
  log(value)
}

/** Looks for the beginning of each key in base64, in hex and as a list of numbers. */
function assertNoKey(text: string): void {
  const compact = text.replaceAll(/\s|"\d+":/g, '')
  for (const key of [KEY_16, KEY_24, KEY_32]) {
    const bytes = Buffer.from(key, 'base64').subarray(0, 6)
    for (const form of [bytes.toString('base64'), bytes.toString('hex'), bytes.join()]) {
      const at = compact.indexOf(form)
      assert.ok(at < 0, `a secret key is in: ${compact.slice(Math.max(0, at - 100), at + 50)}`)
    }
  }
}
