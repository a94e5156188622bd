import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ListedMember } from '../../../src/cli/client.ts'
import { type Contacted, problemsOf } from '../../../src/cli/diagnosis.ts'
import { textOf } from '../../../src/cli/print.ts'
import { Address, parseIp } from '../../../src/wire/address.ts'
import { podIp, podName, podTags } from '../../support/production-values.ts'

/** A member that has acked a ping, and lists `known` as alive. */
function contacted(one: ListedMember, known: readonly ListedMember[]): Contacted {
  const list = new Map([one, ...known].map((member) => [member.name, member]))
  return {
    member: one,
    udpMs: 1,
    tcp: Object.assign(list, { longDead: [], agents: new Set<string>(), isSearching: false }),
  }
}

function listed(name: string, ip: string): ListedMember {
  return { name, address: new Address(parseIp(ip) as Uint8Array, 7946), state: 'alive', isReady: true, tags: {} }
}

it('names the IP versions if a member does not see another one as alive, and only one of them has IPv4', () => {
  const [one, two, six] = [listed('one', '10.0.0.1'), listed('two', '10.0.0.2'), listed('six', 'fd00::6')]
  const members = [contacted(one, []), contacted(two, [one, six]), contacted(six, [one])]
  const [ofOne, ofTwo, ofSix] = members.map((member) => problemsOf(member, members, true))
  assert.deepEqual(ofOne, [
    { code: 'not-listed', others: ['two'] },
    { code: 'other-ip-version', others: ['six'] },
  ])
  assert.deepEqual(ofTwo, [])
  assert.deepEqual(ofSix, [{ code: 'other-ip-version', others: ['two'] }])
})

it('names `bind` before `advertise` for a member at a loopback address', () => {
  const local = contacted(listed('web-1', '127.0.0.1'), [])
  const text = textOf([{ ...local.member, problems: problemsOf(local, [local], false) }])
  assert.match(text, /^web-1: .*`bind`.*`advertise`/m)
})

it("names `advertise` before `allowedCidrs` if a member doesn't list a running one", () => {
  const [seed, container] = [listed('seed', '10.0.0.1'), listed('container', '172.17.0.2')]
  const ofSeed = contacted(seed, [])
  const text = textOf([{ ...seed, problems: problemsOf(ofSeed, [ofSeed, contacted(container, [seed])], true) }])
  assert.match(text, /^seed: .*`advertise`.*`allowedCidrs`/m)
})

it("mentions forwarded ports if a listed member doesn't respond at the address that it advertises", () => {
  const member = listed('web-1', '10.42.0.2')
  const unreachable: Contacted = { member, udpMs: undefined, tcp: 'no-connection' }
  const text = textOf([{ ...member, problems: problemsOf(unreachable, [unreachable], true) }])
  assert.match(text, /^web-1: .*forwarded port, run this command inside/m)
})

it('has a column for problems before the tags, but only if a member has a problem', () => {
  const healthy = { ...listed(podName(1), podIp(1)), tags: podTags(1), problems: [] }
  const problems = [{ code: 'udp-blocked', others: [] }] as const
  const blocked = { ...listed(podName(2), podIp(2)), tags: podTags(2), problems }
  assert.match(textOf([healthy]), /^name .* sees alive +tags$/m)

  const [headings = '', healthyRow = '', blockedRow = ''] = textOf([healthy, blocked]).split('\n')
  assert.match(headings, /sees alive +problem +tags$/)
  assert.match(healthyRow.slice(headings.indexOf('problem')), /^ +app\S+version=2\.14\.1$/)
  assert.match(blockedRow.slice(headings.indexOf('problem')), /^TCP works, UDP is blocked +app\S+version=2\.14\.2$/)
  assert.equal(healthyRow.indexOf('app.'), headings.indexOf('tags'))
})

it('prints valid tags whole even if they need escapes, and marks the cut of an oversized name or tag', () => {
  const rowOf = (name: string, note: string) =>
    textOf([{ ...listed(name, podIp(1)), tags: { note }, problems: [] }]).split('\n')[1] ?? ''
  assert.match(rowOf(podName(1), '\n'.repeat(430)), / note=(\\u\{a\}){430}$/)
  assert.match(rowOf('n'.repeat(60_000), 't'.repeat(60_000)), /^n{299}… .* note=t{994}…$/)
})
