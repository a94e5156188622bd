import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { OptionsError } from '../../../../src/base/errors.ts'
import { eventCommand, userEventOf } from '../../../../src/membership/user-events/user-events.ts'
import type { Serf } from '../../../../src/serf/serf.ts'
import { encodePayload } from '../../../support/unit/payload-values.ts'

describe('eventCommand', () => {
  it('sends the option coalesce, by default false', () => {
    const sent: unknown[][] = []
    const serf = { sendEvent: (...given: unknown[]) => void sent.push(given) } as unknown as Serf
    const done = (): void => {}
    eventCommand('deploy', 'x', {})(serf, done)
    eventCommand('deploy', 'x', { coalesce: true })(serf, done)
    assert.deepEqual(sent, [
      ['deploy', utf8('x'), false, done],
      ['deploy', utf8('x'), true, done],
    ])
  })

  it('rejects an invalid name, payload or option', () => {
    for (const [option, call] of [
      ['name', () => eventCommand(7 as unknown as string, 'x', {})],
      ['name', () => eventCommand('half \ud800', 'x', {})],
      ['payload', () => eventCommand('deploy', (() => 1) as unknown as string, {})],
      ['payload', () => eventCommand('deploy', new Map(), {})],
      ['payload', () => eventCommand('deploy', 2n ** 64n, {})],
      ['payload', () => eventCommand('deploy', { a: 1 }, { raw: true })],
      ['raw', () => eventCommand('deploy', 'x', { raw: 1 as unknown as boolean })],
      ['options', () => eventCommand('deploy', 'x', true as unknown as object)],
      ['coalesce', () => eventCommand('deploy', 'x', { coalesce: 1 as unknown as boolean })],
      ['colaesce', () => eventCommand('deploy', 'x', { colaesce: true } as object)],
    ] as const) {
      assert.throws(call, (error) => error instanceof OptionsError && error.option === option, option)
    }
  })
})

describe('the event', () => {
  const notice = { type: 'user-event', name: 'deploy', lamportTime: 3, coalesce: true } as const

  it('has the payload as it was sent, and its bytes', () => {
    const event = userEventOf({ ...notice, payload: encodePayload([1, 2]) })
    assert.deepEqual(event, { ...notice, payload: [1, 2], bytes: Buffer.of(0xc1, 0x92, 1, 2) })
  })
})
