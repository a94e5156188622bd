import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Host } from '../../../../src/driver/host.ts'
import { HostRandom } from '../../../../src/membership/start/host-random.ts'

it('the same entropy gives the same numbers on any CPU, so that a simulation can be replayed there', (t) => {
  // A typed array reads numbers in the CPU's byte order, which a test can't change. So we take that reader away.
  t.mock.method(globalThis, 'Uint32Array', () => {
    assert.fail("a Uint32Array depends on the CPU's byte order")
  })
  const entropy = (bytes: Uint8Array): void => bytes.set([5, 6, 7, 8, 1, 2, 3, 4], bytes.length - 8)

  const random = new HostRandom({ entropy } as Host)
  assert.deepEqual([random.uint32(), random.uint32()], [0x04030201, 0x08070605])
})
