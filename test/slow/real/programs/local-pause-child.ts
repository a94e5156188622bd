// Three members in a separate process, for local-pause.test.ts. Sends the address of the first member, and on request
// the suspicions and member lists of all three. Exits when the parent disconnects.
//
//   node local-pause-child.ts <label>
import { Membership } from '../../../../src/index.ts'

/** What the three members have observed. */
export interface Seen {
  /** `second: member-suspect third` and the like. */
  readonly suspicions: readonly string[]
  /** By observer: the state of each member by name. */
  readonly states: Readonly<Record<string, Readonly<Record<string, string>>>>
}

const send = (message: object): void => void process.send?.(message)

const [, , label = ''] = process.argv
const members = ['one', 'two', 'three'].map(
  (name) =>
    new Membership({ name, bind: '127.0.0.1:0', profile: 'local', label, internal: { pushPullIntervalMs: 1000 } }),
)
const suspicions: string[] = []
for (const membership of members) {
  for (const type of ['member-suspect', 'member-dead'] as const) {
    membership.on(type, ({ member }) => suspicions.push(`${membership.local.name}: ${type} ${member.name}`))
  }
}
const [first, ...others] = members as [Membership, ...Membership[]]
await first.start()
for (const other of others) await other.join([first.local.address])
process.on('disconnect', () => void Promise.all(members.map((membership) => membership.destroy())))
process.on('message', () => send(observe()))
send({ address: first.local.address })

function observe(): Seen {
  const states = members.map((membership) => [
    membership.local.name,
    Object.fromEntries(membership.members({ state: 'all' }).map(({ name, state }) => [name, state])),
  ])
  return { suspicions, states: Object.fromEntries(states) }
}
