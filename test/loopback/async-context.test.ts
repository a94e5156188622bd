// No callback sees the `AsyncLocalStorage` context of a request that has called rollcall.
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { it } from 'node:test'
import { type Logger, Membership } from '../../src/index.ts'
import { Inbox, LIMIT } from '../support/loopback.ts'

const tenant = new AsyncLocalStorage<string>()

it('callbacks run outside of every request, and the caller keeps its own context', LIMIT, async (test) => {
  const seen = new Map<string, Set<string | undefined>>()
  const see = (what: string) => (): void => {
    seen.set(what, (seen.get(what) ?? new Set()).add(tenant.getStore()))
    tenant.enterWith(`left behind by ${what}`)
  }
  const logger: Logger = {
    debug: see('logger'),
    info: see('logger'),
    warn: see('logger'),
    error: see('logger'),
    child: () => see('logger')() ?? logger,
  }
  const [one, other] = tenant.run('constructor', () =>
    ['one', 'other'].map((name) => new Membership({ name, bind: '127.0.0.1:0', logger })),
  ) as [Membership, Membership]
  test.after(() => Promise.all([one.destroy(), other.destroy()]), LIMIT)
  const started = new Inbox<true>()
  tenant.run('setup', () => {
    for (const member of [one, other]) {
      member.onMessage('read', see('handler'))
      member.onEvent('changed', see('onEvent'))
      member.serf.onQuery('load', see('query'))
      member.watch({}, see('watch'))
      for (const type of ['member-join', 'owners-changed', 'closed'] as const) member.on(type, see(type))
    }
    one.whileOwner('job', async (signal) => {
      see('task')()
      signal.addEventListener('abort', see('abort'))
      started.put(true)
      await once(signal, 'abort')
    })
  })

  await tenant.run('join', async () => {
    await one.join([])
    await started.take()
    tenant.run('setReady', () => one.setReady(false))
    one.setReady(true)
    await other.join(() => [see('seeds')() ?? one.local.address])
  })
  const request = (name: string) =>
    tenant.run(name, async () => {
      await Promise.all([one.send('other', 'read'), one.send('one', 'read'), one.sendEvent('changed')])
      one.serf.query('load').cancel()
      assert.equal(tenant.getStore(), name)
    })
  await Promise.all(['first', 'second'].map(request))
  await tenant.run('close', () => one.destroy())

  const kinds = 'abort closed handler logger member-join onEvent owners-changed query seeds task watch'.split(' ')
  assert.deepEqual(seen, new Map(kinds.map((what) => [what, new Set([undefined])])))
})
