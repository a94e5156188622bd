// The work for one message must not depend on the length of the member list. The test does not measure time. It counts
// how often the properties of member records are read, because a loop over the list reads one of each record at least.
// It does not see a search with `indexOf`, which takes 50 µs in the longest list.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Membership } from '../../../../src/membership/membership.ts'
import { SerfMembers, type SerfRecord } from '../../../../src/serf/members.ts'
import type { MemberRecord } from '../../../../src/swim/members/member.ts'
import { MemberTable } from '../../../../src/swim/members/member-table.ts'
import { ATTACKER, aliveOf, hostilePackets, TARGET } from '../../../support/sim/attack-packets.ts'
import { FakeHost } from '../../../support/unit/driver.ts'
import { encodePacket } from '../../../support/wire.ts'

const SHORT_LIST = 100
const LONG_LIST = 1000
/** How often one packet may make the member go through its list. */
const MAX_LOOPS = 2

let reads = 0

/** Makes `reads` count each time that a property of the record is read. */
function countReads(record: object): void {
  for (const [name, initial] of Object.entries(record)) {
    let value = initial
    const get = (): unknown => {
      reads++
      return value
    }
    const set = (next: unknown): void => {
      value = next
    }
    Object.defineProperty(record, name, { get, set, enumerable: true })
  }
}

/** Returns a function that passes a packet to a member with `count` others, and returns the number of reads. */
async function startTarget(count: number): Promise<(packet: Uint8Array) => number> {
  const host = new FakeHost()
  const member = new Membership({
    name: 'local',
    bind: TARGET.key,
    host,
    // No timers run, and time passes only between two packets. That is not a local pause.
    internal: { extendOnPause: false },
  })
  await member.start()
  const receive = (packet: Uint8Array): void => host.handlers.packet(packet, ATTACKER, host.now)
  for (let index = 0; index < count; index++) receive(encodePacket([aliveOf(index)]))
  return (packet) => {
    // Long enough for all rate limits.
    host.now += 60_000
    reads = 0
    receive(packet)
    return reads
  }
}

test('no packet makes a member go through its member list for each message', async ({ mock }) => {
  const [addToSwim, addToSerf] = [MemberTable.prototype.add, SerfMembers.prototype.add]
  mock.method(MemberTable.prototype, 'add', function (this: MemberTable, member: MemberRecord) {
    countReads(member)
    addToSwim.call(this, member)
  })
  mock.method(SerfMembers.prototype, 'add', function (this: SerfMembers, record: SerfRecord) {
    addToSerf.call(this, record)
    countReads(this.get(record.name) as SerfRecord)
  })
  const [short, long] = [await startTarget(SHORT_LIST), await startTarget(LONG_LIST)]
  for (const [kind, create] of Object.entries(hostilePackets(SHORT_LIST))) {
    // These take the longest, and match only the tags of the member itself.
    if (kind.endsWith('patterns')) continue
    const packet = create()
    const more = long(packet) - short(packet)
    assert.ok(more < MAX_LOOPS * LONG_LIST, `${kind}: ${more} more reads in a list of ${LONG_LIST} members`)
  }
})
