// `new Membership<Messages>()` checks names and payloads when the program is compiled. `npm run check` fails if one of the
// lines below `@ts-expect-error` compiles.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MemberEvent, Membership, MembershipError, SizeError } from '../../../../src/index.ts'

interface User {
  readonly name: string
}
interface Messages {
  user(id: number): User
  ping(): number
  changed(key: string): void
}

async function typed(cluster: Membership<Messages>): Promise<void> {
  const user: User = await cluster.send('web-2', 'user', 42, { timeoutMs: 100 })
  const [first] = await cluster.sendToAll('ping')
  const response: number | undefined = first?.response
  void [user, response]
  cluster.onMessage('user', async (id, { from }) => ({ name: id.toFixed() + from }))
  cluster.onEvent('changed', (key) => key.trim())
  void cluster.sendEvent('changed', 'user:42', { coalesce: false })
  // @ts-expect-error a wrong name
  void cluster.send('web-2', 'users', 42)
  // @ts-expect-error a wrong payload
  void cluster.send('web-2', 'user', '42')
  // @ts-expect-error a wrong payload for a member
  void cluster.send(cluster.local, 'user', '42')
  // @ts-expect-error a missing payload
  void cluster.sendToAll('user')
  // @ts-expect-error a wrong response
  cluster.onMessage('user', (id) => id)
  // @ts-expect-error a wrong payload
  void cluster.sendEvent('changed', 42)
  // @ts-expect-error a wrong name
  cluster.onEvent('change', () => {})
}

async function untyped(cluster: Membership): Promise<void> {
  const count: number = await cluster.send('web-2', 'count', { any: 'payload' })
  count.toFixed()
  cluster.onMessage('count', ({ any }) => any)
  cluster.onEvent('changed', (key: string) => key.trim())
  void cluster.sendToAll('count')
  void cluster.sendEvent('changed')
}

test('a typed instance is an ordinary one', () => {
  const cluster: Membership = new Membership<Messages>({ bind: '127.0.0.1:0' })
  assert.deepEqual([cluster.size, typeof typed, typeof untyped], [0, 'function', 'function'])
})

test('comparing the code narrows an error, and the name narrows a member event', () => {
  const error: unknown = new SizeError('data', 2, 1)
  assert.equal(error instanceof MembershipError && error.code === 'ERR_SIZE' && error.usedBytes, 2)
  // @ts-expect-error only a JoinError has failures
  assert.equal(error instanceof MembershipError && error.code === 'ERR_SIZE' && error.failures, undefined)
  assert.equal(new Error() instanceof MembershipError, false)
  const onJoin = (_event: MemberEvent<'member-join'>): void => {}
  const onAny = (_event: MemberEvent): void => {}
  // @ts-expect-error another event
  new Membership({ bind: '127.0.0.1:0' }).on('member-join', onJoin).on('member-left', onAny).on('member-left', onJoin)
})
