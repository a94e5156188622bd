// Settings in the forms that `.env` files and templates deliver act like clean ones, and a missing one never gives an
// open cluster or a lone one.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { JoinError, Membership, type MembershipOptions } from '../../../src/index.ts'
import { seedFailure } from '../../../src/membership/join/results.ts'
import { OPTIONS, resolveOptions } from '../../../src/membership/options.ts'
import { ips, scenario } from '../../support/sim/world.ts'

const KEY = Buffer.alloc(32, 0xfb).toString('base64')
const OTHER_KEY = Buffer.alloc(16, 2).toString('base64')
const JOBS = Array.from({ length: 50 }, (_, at) => `job-${at}`)

describe('a member on a real network', () => {
  const REACHABLE: MembershipOptions[] = [
    {},
    { bind: '' },
    { bind: 7946 },
    { bind: '0.0.0.0' },
    { bind: '10.0.0.1:7946-7977' },
    { bind: '169.254.0.1' },
    { bind: '127.0.0.1', advertise: '10.0.0.1' },
    { advertise: '127.0.0.1' },
    { keyringPath: ' ', label: 'web', allowedCidrs: '10.0.0.0/8' },
  ]

  it('is refused without a key if other machines could reach it, with the three ways out', () => {
    const message = /openssl rand -base64 32.*bind: '127\.0\.0\.1.*secretKey: false/
    for (const options of REACHABLE) {
      assert.throws(() => new Membership(options), { code: 'ERR_OPTIONS', option: 'secretKey', message })
    }
  })

  it('is allowed with a key, a keyring file or secretKey: false', () => {
    for (const options of REACHABLE) {
      for (const wayOut of [{ secretKey: KEY }, { keyringPath: 'keys.json' }, { secretKey: false }] as const) {
        assert.equal(new Membership({ ...options, ...wayOut }).status, 'idle')
      }
    }
  })

  it('needs no key on loopback', () => {
    for (const bind of ['127.0.0.1', '127.1.2.3:7946-7977', '[::1]:0', '::ffff:127.0.0.1', 'localhost:0']) {
      assert.equal(new Membership({ bind }).status, 'idle')
      assert.equal(new Membership({ bind, advertise: 'localhost' }).status, 'idle')
    }
  })

  it('takes no blank key and no other value for false, even on loopback or with a keyring file', () => {
    for (const secretKey of [undefined, '', ' \r\n', ',', [''], [], null, 0, 'false', [false]]) {
      for (const options of [{}, { bind: '127.0.0.1' }, { keyringPath: 'keys.json' }]) {
        const create = () => new Membership({ ...options, secretKey: secretKey as never })
        assert.throws(create, { option: /^secretKey/ }, inspect(secretKey))
      }
    }
  })
})

describe('an option', () => {
  const resolved = (options: object) => {
    const { keyring, bind, ...rest } = resolveOptions(options)
    return { ...rest, bind: bind.key, keys: keyring?.keys }
  }

  it('is unset if it is blank, except for the key', () => {
    for (const option of Object.keys(OPTIONS).filter((name) => name !== 'secretKey' && name !== 'internal')) {
      for (const blank of ['', ' \r\n']) assert.deepEqual(resolved({ [option]: blank }), resolved({}), option)
    }
  })

  for (const [option, clean, ...forms] of [
    ['name', 'web 1', ' web 1\r\n'],
    ['label', 'prod', '\ufeffprod\n'],
    ['profile', 'wan', 'wan\r'],
    ['advertise', '10.0.0.1:7000', '10.0.0.1:7000 ', '[10.0.0.1]:7000'],
    ['bind', '[::]:7000', 7000, '7000', ':7000', ' :7000\n'],
    ['bind', '[::]:7000-7003', '7000-7003', ':7000-7003\n'],
    ['bind', '127.0.0.1:7000-7003', 'localhost:7000-7003', '[127.0.0.1]:7000-7003'],
    ['bind', '127.0.0.1:7946', 'localhost', 'LOCALHOST:7946'],
    ['expectedMembers', 3, '3', ' 3\r'],
    ['maxOutageMs', 10_000, '10000'],
    [
      'allowedCidrs',
      ['10.0.0.0/8', 'fd00::1/128'],
      '10.0.0.0/8, fd00::1,',
      '10.0.0.0/8\r\nfd00::1',
      [' 10.0.0.0/8', '', 'fd00::1'],
    ],
    ['allowedCidrs', undefined, ',', ['']],
    ['secretKey', [KEY, OTHER_KEY], `${KEY}, ${OTHER_KEY},`, `${KEY}\r\n${OTHER_KEY}\r\n`, [KEY, '', OTHER_KEY]],
    ['tags', { role: 'web', port: '3000' }, { role: ' web\r\n', port: 3000, zone: undefined }],
    ['tags', {}, { role: '' }, { role: ' ' }],
  ] as const) {
    it(`${option} gives the same for ${inspect(clean, { maxStringLength: 20 })} in each form`, () => {
      for (const form of forms) assert.deepEqual(resolved({ [option]: form }), resolved({ [option]: clean }))
    })
  }

  const QUOTES = ['""', "''", '``', '\u201c\u201d', '\u2018\u2019']
  const inQuotes = (text: string) => QUOTES.map(([open, close]) => `${open}${text}${close}`)
  const REMOVE_QUOTES = /Remove the quotes/

  it('is refused if it is a name, a label or a role in quotes', () => {
    for (const text of [...inQuotes('web'), '""', ' "web"\r\n']) {
      assert.throws(() => resolveOptions({ name: text }), { option: 'name', message: REMOVE_QUOTES })
      assert.throws(() => resolveOptions({ label: text }), { option: 'label', message: REMOVE_QUOTES })
      assert.throws(() => resolveOptions({ tags: { role: text } }), { option: 'tags.role', message: REMOVE_QUOTES })
    }
  })

  it('keeps quotes that are not a pair around the value, and those of other tags', () => {
    for (const text of ['"', "o'clock", '19"', 'the "new" one', `'web"`]) {
      const { name, tags } = resolveOptions({ name: text, label: text, tags: { role: text, note: '"a"' } })
      assert.deepEqual([name, tags], [text, { role: text, note: '"a"' }])
    }
  })

  scenario('refuses a role in quotes in setTags too, but not in a filter', async (world) => {
    const pod = world.add('10.0.0.1', { tags: { role: 'web' } })
    await world.finish(pod.join([]))
    await assert.rejects(world.finish(pod.setTags({ role: '"web"' })), { option: 'tags.role', message: REMOVE_QUOTES })
    assert.equal(pod.local.tags.role, 'web')
    assert.deepEqual(pod.members({ tags: { role: '"web"' } }), [])
  })

  it('has an error that says to remove the quotes, whichever option they spoil', () => {
    for (const [option, value] of Object.entries({
      bind: '[::]:7946-7977',
      advertise: '10.0.0.1',
      profile: 'wan',
      expectedMembers: '3',
      maxPauseMs: '10000',
      allowedCidrs: '10.0.0.0/8,fd00::/8',
      secretKey: `${KEY},${OTHER_KEY}`,
    })) {
      for (const text of inQuotes(value)) {
        assert.throws(() => resolveOptions({ [option]: text }), { message: REMOVE_QUOTES }, `${option}: ${text}`)
      }
    }
    assert.throws(() => resolveOptions({ maxPauseMs: -1 }), { message: /from 0 to \d+$/ })
  })

  scenario('has such an error for seeds and for a path too', async (world) => {
    const pod = world.add('10.0.0.1')
    for (const seeds of ['10.0.0.2:7946', 'web', 'web-1,web-2', 'http://web:7946'].flatMap(inQuotes)) {
      await assert.rejects(world.finish(pod.join(seeds)), { option: 'seeds', message: REMOVE_QUOTES }, seeds)
    }

    const starting = world.add('10.0.0.2', { keyringPath: '"keys.json"' }).start()
    await assert.rejects(world.finish(starting), { code: 'ERR_STORAGE', message: REMOVE_QUOTES })
  })

  it('is refused with advice if it advertises an IPv6 address and a port without brackets', () => {
    for (const [bind, ip, port] of [
      [undefined, 'fd00:10:244::5', 7946],
      ['[::]:8301', 'fd00::5', 8301],
      ['[::]:8301', 'fd00::5', 7946],
      ['[::]:7946-7977', 'fd00::5', 7946],
      [undefined, 'fd00::5', 30_946],
      [undefined, 'fd00:1:2:3:4:5:6:7', 7946],
    ] as const) {
      const hasAdvice = ({ message }: Error) => message.includes(`[${ip}]:${port}`)
      assert.throws(() => resolveOptions({ bind, advertise: `${ip}:${port}\n` }), hasAdvice)
    }
  })

  it('can advertise an IPv6 address that only looks as if it had a port', () => {
    for (const advertise of ['fd00::7946', 'fd00:1:2:3:4:5:6:7946', '[fd00::5:7946]', 'fd00::5:1234', 'fd00::5:0']) {
      assert.equal(resolveOptions({ bind: 0, advertise }).advertise?.port, undefined)
    }
  })

  it('compiles with an environment variable for each number, but not for the profile', () => {
    const env: NodeJS.ProcessEnv = { SMALL: '500', LARGE: '5000', PROFILE: 'wan' }
    const { expectedMembers, settings } = resolveOptions({
      expectedMembers: env.SMALL,
      seedIntervalMs: env.SMALL,
      probeIntervalMs: env.LARGE,
      probeTimeoutMs: env.SMALL,
      maxPauseMs: env.LARGE,
      maxOutageMs: env.UNSET,
      maxPacketBytes: env.LARGE,
      reapAfterMs: env.LARGE,
    })
    assert.deepEqual([expectedMembers, settings.maxPauseMs, settings.maxOutageMs], [500, 5000, 0])

    // @ts-expect-error If any string compiled, a typo would too.
    resolveOptions({ profile: env.PROFILE })
    resolveOptions({ profile: env.PROFILE as MembershipOptions['profile'] })
  })

  it('keeps the text of every tag but role', () => {
    assert.deepEqual(resolveOptions({ tags: { note: ' a\n', zone: '' } }).tags, { note: ' a\n', zone: '' })
  })

  it('is refused by name if it is a path with whitespace around it', () => {
    for (const option of ['keyringPath', 'snapshotPath']) {
      for (const path of ['file\n', 'file\r', ' file']) {
        assert.throws(() => resolveOptions({ [option]: path }), { option, message: /whitespace/ })
      }
    }
  })

  it('takes up to 1,000 keys', () => {
    assert.ok(resolveOptions({ secretKey: new Array(1000).fill(KEY) }).keyring)
    assert.throws(() => resolveOptions({ secretKey: new Array(1001).fill(KEY) }), /at most 1000 keys/)
  })
})

describe('a cluster', () => {
  scenario('runs each job once, however its members were given their role and label', async (world) => {
    const pods = [
      world.add('10.0.0.1', { tags: { role: 'web' }, label: 'prod' }),
      world.add('10.0.0.2', { tags: { role: 'web\n' }, label: 'prod\r\n' }),
      world.add('10.0.0.3', { label: ' prod' }),
    ] as const
    await pods[2].setTags({ role: ' web' })
    await world.finish(Promise.all(pods.map((pod) => pod.join('10.0.0.1, 10.0.0.2\r\n10.0.0.3\r\n'))))
    await world.run(5000)

    for (const filter of [{}, { tags: { role: 'web\r' } }]) {
      for (const job of JOBS) assert.equal(pods.filter((pod) => pod.isOwner(job, filter)).length, 1, job)
    }
  })

  scenario('runs a task for members without a tag only on those, beside a task for all members', async (world) => {
    const pods = [world.add('10.0.0.1', { tags: { zone: 'a' } }), world.add('10.0.0.2')] as const
    const started: string[] = []
    for (const pod of pods) {
      pod.whileOwner('everywhere', () => new Promise(() => {}), { tags: {} })
      for (const job of JOBS) {
        const task = () => new Promise(() => started.push(pod.local.host))
        pod.whileOwner(job, task, { tags: { zone: undefined } })
      }
    }
    await world.finish(Promise.all(pods.map((pod) => pod.join('10.0.0.1,10.0.0.2'))))
    await world.run(5000)
    assert.deepEqual(started, new Array(JOBS.length).fill('10.0.0.2'))
  })

  scenario('responds to a query whose pattern for role has a newline', async (world) => {
    const [one] = await world.deploy('web', ips(0, 2), { tags: { role: 'web\n' } })
    const query = one!.serf.query('uptime', '', { ack: true, tagPatterns: { role: 'web\n' } })
    assert.equal((await world.finish(query.acks.collect())).length, 2)
  })

  scenario('sees a number in setTags as text, and an unset tag as removed', async (world) => {
    const [one, two] = await world.deploy('web', ips(0, 2), { tags: { role: 'web', zone: 'a', rack: 'b' } })
    await world.finish(one!.setTags({ port: 3000, zone: undefined, role: '' }))
    await world.run(1000)
    assert.deepEqual(two!.member(one!.local.name)?.tags, { rack: 'b', port: '3000' })
  })

  scenario("isn't started by seeds that are unset or blank", async (world) => {
    const pod = world.add('10.0.0.1')
    for (const seeds of [undefined, '', ''.split(','), ' ,\r\n']) {
      await assert.rejects(world.finish(pod.join(seeds)), { code: 'ERR_OPTIONS', option: 'seeds' })
    }
    assert.equal(pod.status, 'idle')
  })

  scenario("isn't started by a seeds function that returns only blanks, until it returns []", async (world) => {
    for (const [at, blanks] of [[''], ' ,'].entries()) {
      let result = blanks
      const pod = world.add(`10.0.0.${at + 1}`)
      const { failed } = await world.finish(pod.join(() => result))
      assert.equal(failed[0]?.reason, 'unresolved')

      await world.run(60_000)
      assert.deepEqual([pod.isReady, pod.isOwner('job')], [false, false])
      assert.match(pod.warnings.join(), /only blank seeds/)

      result = []
      await world.until(() => pod.isReady && pod.isOwner('job'))
    }
  })
})

describe('a failed join', () => {
  scenario('suggests brackets for an IPv6 seed that seems to end in a port', async (world) => {
    const pod = world.add('fd00::2', { bind: '[fd00::2]:7946' })
    await world.finish(pod.join('fd00::1:7946, [fd00::5:1234]:7000'))
    await world.run(30_000)
    assert.match(pod.warnings.join(), /add brackets: \[fd00::1\]:7946/)
    assert.doesNotMatch(pod.warnings.join(), /If 1234 is the port/)
  })

  scenario('names ten seeds in its message, and has them all in failures', async (world) => {
    const seeds = ips(1, 250)
    for (const ip of seeds) world.machineAt(ip)
    const error = await world.finish(
      world
        .add('10.0.0.1')
        .join(seeds, { required: true })
        .catch((error) => error),
    )
    assert.equal(error.failures.length, 250)
    assert.equal(error.message.match(/10\.1\.0\./g).length, 10)
    assert.match(error.message, /and 240 more$/)
  })

  it('names a seed that rejected it, however many others failed first', () => {
    const down = ips(1, 20).map((ip) => seedFailure(ip, 'port-closed', new Error('refused')))
    const { message } = new JoinError([...down, seedFailure('10.2.0.1', 'rejected', new Error('wrong key'))])
    assert.match(message, /10\.2\.0\.1: wrong key.*and 11 more$/)
  })
})

describe('a name', () => {
  scenario('with a bidi mark is escaped in the fields of the log and in console.log', async (world) => {
    const fields: object[] = []
    const quiet = { debug() {}, info() {}, warn() {}, error() {} }
    const child = (added: object) => {
      fields.push(added)
      return quiet
    }
    const pod = world.add('10.0.0.1', { name: 'web\u202e1', logger: { ...quiet, child } })
    await world.finish(pod.join([]))
    assert.deepEqual(fields[0], { member: 'web\\u{202e}1' })
    assert.match(inspect(pod), /^Membership web\\u\{202e\}1 at /)
  })

  scenario('with whitespace around it is refused by the simulator, which finds members by name', async (world) => {
    await assert.rejects(world.start(['web ']), { option: 'name', message: /whitespace/ })
  })
})

scenario('a snapshot whose last line has no newline causes a warning that says so', async (world) => {
  const pod = world.add('10.0.0.1', { snapshotPath: 'state' })
  await pod.host.storage.replaceFile('state', Buffer.from('clock: 1\nalive: peer 10.0.0.2:79'), false)
  await world.finish(pod.join([]))
  assert.match(pod.warnings.join(), /last line of the snapshot, because it doesn't end in a newline/)
  assert.deepEqual(pod.dialled, [])
})
