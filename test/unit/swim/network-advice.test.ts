// The advice in warnings about a failed TCP connection.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { faultOf, tcpAdvice } from '../../../src/swim/network-advice.ts'

describe('the advice after a failed connection', () => {
  it('names the likely cause of the system error, instead of blaming a closed port', () => {
    for (const [code, advice] of [
      ['ECONNRESET', /`allowedCidrs` may exclude this machine/],
      ['ENETUNREACH', /no route to this address/],
      ['EADDRNOTAVAIL', /out of ephemeral ports/],
    ] as const) {
      assert.match(tcpAdvice(faultOf(new Error('any wording', { cause: { code } }))), advice)
    }
  })
})
