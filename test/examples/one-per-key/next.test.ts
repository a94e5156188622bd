// examples/one-per-key/next, with `next build` and `next start`.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deployment, install, keysOf, LIMIT, until } from './harness.ts'

const START = 'NEXT_MANUAL_SIG_HANDLE=true node_modules/.bin/next start -H 127.0.0.1'
const application = await install('next')

test('Next.js: no request fails in a rolling restart, and each counter is saved', LIMIT, async (t) => {
  await application.shell(application.documented('npx next build'))
  const deployment = await Deployment.start(t, application, START)
  const add = (id: string, headers = {}) =>
    fetch(`${deployment.url}/counters/${id}`, { method: 'POST', headers, body: '{"by":1}' })
  for (const _ of deployment.ports) assert.equal((await add('private')).status, 401)

  const ids = keysOf('counter', 12)
  const values = new Map(ids.map((id) => [id, 0]))
  let hasCrashed = false
  const step = async (id: string): Promise<void> => {
    const { value, user } = await until(`${id} responds`, async () => {
      // A crash can also cut a response off in the middle of its body.
      const response = await add(id, { authorization: 'Bearer secret' }).catch(() => undefined)
      const body = response?.ok ? await response.json().catch(() => undefined) : undefined
      assert.ok(body !== undefined || hasCrashed, `${id}: status ${response?.status}`)
      return body as { value: number; user: string } | undefined
    })
    assert.equal(user, 'demo')
    // A crash loses what hasn't been saved.
    if (!hasCrashed) assert.equal(value, values.get(id)! + 1, id)
    values.set(id, value)
  }
  const load = deployment.load(ids, step)
  await load.progress()
  await deployment.scaleUp()
  await deployment.rollingRestart()
  await load.progress()
  t.diagnostic(`${[...values.values()].reduce((sum, value) => sum + value)} requests, none failed`)

  hasCrashed = true
  await deployment.kill(await deployment.holderOf(ids[0]!))
  await load.progress()
  await load.stop()
  // Each counter is on one instance again.
  hasCrashed = false
  for (const id of ids) for (const _ of deployment.ports) await step(id)
  assert.ok(!deployment.opens.some(({ key }) => key === 'private'))
})
