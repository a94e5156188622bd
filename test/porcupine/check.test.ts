// Tiny histories that show what the checker accepts and rejects.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { goMissing } from '../interop/support/build.ts'
import { nonLinearizableRooms, type Operation } from './check.ts'

type Step = Omit<Operation, 'room'>

const add = (line: string, start: number, end: number): Step => ({ add: line, start, end })
const failedAdd = (line: string, start: number, end: number): Step => ({ ...add(line, start, end), failed: true })
const read = (lines: string, start: number, end: number): Step => ({ read: [...lines], start, end })

const LINEARIZABLE = {
  'concurrent adds in either order': [add('a', 1, 4), add('b', 2, 3), read('ba', 5, 6)],
  'a read that misses a concurrent add': [add('a', 1, 4), read('', 2, 3), read('a', 5, 6)],
  'a failed add without effect': [failedAdd('a', 1, 2), read('', 3, 4)],
  'a failed add that takes effect later': [failedAdd('a', 1, 2), read('', 3, 4), read('a', 5, 6)],
}
const NOT_LINEARIZABLE = {
  'a lost add': [add('a', 1, 2), add('b', 3, 4), read('b', 5, 6)],
  'a stale read': [add('a', 1, 2), read('', 3, 4), read('a', 5, 6)],
  'adds in the wrong order': [add('a', 1, 2), add('b', 3, 4), read('ba', 5, 6)],
  'an add that takes effect twice': [add('a', 1, 2), read('aa', 3, 4)],
  'a failed add that is read and then lost': [failedAdd('a', 1, 2), read('a', 3, 4), read('', 5, 6)],
}

test('the checker rejects exactly the histories that are not linearizable', {
  skip: goMissing() ?? false,
}, async () => {
  const rooms = Object.entries({ ...LINEARIZABLE, ...NOT_LINEARIZABLE })
  const history = rooms.flatMap(([room, steps]) => steps.map((step) => ({ room, ...step })))
  assert.deepEqual(await nonLinearizableRooms(history), Object.keys(NOT_LINEARIZABLE).sort())
})
