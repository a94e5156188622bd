// The simulated disk: files, faults and the journal.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { textOf, utf8 } from '../../../../src/base/bytes.ts'
import { SimDisk } from '../../../../src/sim/machine/disk.ts'

const PATH = 'file'

function contentOf(disk: SimDisk): string | undefined {
  const bytes = disk.content(PATH)
  return bytes && textOf(bytes)
}

describe('sim/machine/disk.ts', () => {
  it('readFile rejects a file that is too long', async () => {
    const disk = new SimDisk()
    assert.equal(await disk.readFile(PATH, 3), undefined)
    await disk.replaceFile(PATH, utf8('abcd'))
    assert.equal(textOf((await disk.readFile(PATH, 4)) as Uint8Array), 'abcd')
    await assert.rejects(disk.readFile(PATH, 3))
    assert.equal(await disk.realPath(PATH), PATH)
  })

  it('operations on a stuck disk complete after the fault; those of an ended process never do', async () => {
    const disk = new SimDisk()
    const process = { hasEnded: false }
    const mounted = disk.mount(process)
    disk.fault = 'stuck'
    const written = disk.replaceFile(PATH, utf8('a'))
    assert.equal(contentOf(disk), undefined)
    disk.fault = undefined
    await written
    disk.fault = 'stuck'
    void mounted.replaceFile(PATH, utf8('c'), false)
    process.hasEnded = true
    disk.fault = undefined
    void mounted.replaceFile(PATH, utf8('c'), false)
    for (let turn = 0; turn < 10; turn++) await Promise.resolve()
    assert.equal(contentOf(disk), 'a')
  })

  it('each fault is reported, and counts the operations that it affects', async () => {
    const disk = new SimDisk()
    const changes: string[] = []
    disk.onChange = (what) => changes.push(what)
    const write = (): Promise<void> => disk.replaceFile(PATH, utf8('abc'))
    disk.fill(2)
    await assert.rejects(write(), /ENOSPC/)
    disk.fault = 'read-only'
    await assert.rejects(write(), /EROFS/)
    disk.fault = 'sync'
    await assert.rejects(write(), /EIO/)
    disk.fault = 'stuck'
    const waiting = write()
    disk.fault = undefined
    disk.fault = undefined
    await waiting
    assert.deepEqual(disk.effects, { full: 1, 'read-only': 1, sync: 1, stuck: 1 })
    disk.erase()
    assert.equal(disk.content(PATH), undefined)
    assert.deepEqual(changes, [
      'disk is full',
      'disk is read-only',
      'disk fails to sync',
      'disk is stuck',
      'disk works again',
      'disk is replaced with an empty one',
    ])
  })

  it('fill rejects an invalid size', () => {
    assert.throws(() => new SimDisk().fill(Number.NaN), { code: 'ERR_OPTIONS', option: 'roomBytes' })
  })
})
