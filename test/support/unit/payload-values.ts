// Random payloads for property tests.
import * as fc from 'fast-check'
import * as payloads from '../../../src/membership/payloads.ts'
import { plainCopy } from '../../../src/membership/values/plain-copy.ts'

const NO_LIMIT = { what: 'the payload', maxBytes: Number.POSITIVE_INFINITY }

export const encodePayload = (payload: unknown, raw = false) => payloads.encodePayload(NO_LIMIT, payload, raw)
export const packFields = (fields: object) => payloads.packFields(fields, NO_LIMIT)

/** Returns the MessagePack of any value, without its type hints. */
export function packPayload(value: unknown): Uint8Array {
  const { copy } = plainCopy(value, 'payload', NO_LIMIT)
  // The first byte is the header of the list.
  return new Uint8Array(payloads.packList([copy]).subarray(1))
}

/** Values that are unchanged after packing and unpacking. */
export const values = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 6, withCrossShrink: true },
    fc.constantFrom(null, true, false),
    fc.double().map((number) => (Object.is(number, -0) ? 0 : number)),
    fc.maxSafeInteger(),
    fc.bigInt({ min: 2n ** 53n + 1n, max: 2n ** 64n - 1n }),
    fc.bigInt({ min: -(2n ** 63n), max: -(2n ** 53n) - 1n }),
    fc.string({ unit: 'binary', maxLength: 80 }),
    fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
    fc.array(tie('value'), { maxLength: 20 }),
    fc.dictionary(fc.string({ unit: 'binary' }), tie('value'), { maxKeys: 20, noNullPrototype: true }),
  ),
})).value

/** Values that arrive unchanged, some only with type hints. Numeric keys change the order of properties. */
export const typedValues = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    values,
    fc.date({ noInvalidDate: true }),
    fc.date({ noInvalidDate: true }).map((date) => date.toISOString()),
    fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
    fc.constantFrom(0n, 5n, 0, -0),
    fc.array(fc.option(tie('value'), { nil: undefined }), { maxLength: 6 }),
    fc.dictionary(fc.constantFrom('a', 'types', '__proto__', '10', '2', '4294967294'), tie('value'), {
      noNullPrototype: true,
    }),
  ),
})).value
