import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeQueryFilter } from '../../../src/wire/messages/query-filter.ts'
import { decodeSerfMessage } from '../../../src/wire/messages/serf-messages.ts'
import { decodePacket } from '../../../src/wire/packet.ts'
import { StreamReader } from '../../../src/wire/stream.ts'
import { layersOf } from '../../support/layers.ts'
import type { Fields } from '../../support/unit/vectors.ts'
import {
  filterOf,
  fromHex,
  memberOf,
  securityOf,
  serfMessageOf,
  swimMessageOf,
  Tally,
  vectorsOf,
} from '../../support/unit/vectors.ts'

/** The name of a layer in the captures. */
/** Compares the Serf message in a user message. The captures have a relay's inner message in decoded form. */
function checkSerf(bytes: Uint8Array, stated: Fields, name: string): void {
  const found = decodeSerfMessage(bytes)
  if (found.type !== 'relay') {
    const filters = (stated.Filters ?? null) as Fields[] | null
    const wanted = {
      ...stated,
      Filters: filters === null ? null : filters.map((filter) => encodeQueryFilter(filterOf(filter))),
    }
    assert.deepEqual(found, serfMessageOf(wanted), name)
    return
  }
  assert.deepEqual(found, serfMessageOf({ ...stated, inner: found.message }), name)
  assert.deepEqual(decodeSerfMessage(found.message), serfMessageOf(stated.inner as Fields), name)
}

test('each captured packet and TCP message of real Serf agents is decoded to the recorded value', (t) => {
  const tally = new Tally()
  for (const { name, layer, bytes, decoded, params } of vectorsOf('captures')) {
    const security = securityOf(params)
    if (layer === 'udp-packet') {
      const { layers, messages } = decoded as { layers: string[]; messages: Fields[] }
      const found = decodePacket(bytes, security)
      assert.deepEqual(found.problems, [], name)
      assert.deepEqual(layersOf(bytes, security), layers, name)
      assert.equal(found.messages.length, messages.length, name)
      for (const [at, stated] of messages.entries()) {
        const message = found.messages[at]?.message
        if (stated.type === 'user') {
          assert.ok(message?.type === 'user', name)
          checkSerf(message.payload, stated.serf as Fields, name)
        } else {
          assert.deepEqual(message, swimMessageOf(stated), name)
        }
        tally.add('message')
      }
      tally.add('datagram')
      continue
    }
    for (const { dir, hex, message } of (decoded as Fields).conversation as Fields[]) {
      const { header, nodes, userState } = message as { header: Fields; nodes: Fields[]; userState: Fields }
      const role = dir === 'initiator->target' ? 'listener' : 'dialler'
      const found = new StreamReader({ security, role }).push(fromHex(hex as string))?.message
      assert.ok(found?.type === 'push-pull', name)
      assert.equal(found.join, header.Join, name)
      assert.deepEqual(found.members, nodes.map(memberOf), name)
      assert.equal(found.userState.length, header.UserStateLen, name)
      const state = decodeSerfMessage(found.userState)
      assert.ok(state.type === 'push-pull', name)
      // The captures do not list empty slots.
      const events = state.events.filter((slot) => slot.events.length > 0)
      assert.deepEqual({ ...state, events }, serfMessageOf(userState), name)
      tally.add('stream direction')
    }
  }
  t.diagnostic(JSON.stringify(tally.counts))
  assert.deepEqual(tally.counts, { datagram: 184, message: 357, 'stream direction': 32 })
})
