// Members with a snapshot on simulated disks: they are killed or leave, rejoin from the snapshot, and their disks fail.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { textOf, utf8 } from '../../../../src/base/bytes.ts'
import type { Cluster, SimMemberOptions } from '../../../../src/sim/cluster.ts'
import type { SimDisk } from '../../../../src/sim/machine/disk.ts'
import { itForEachSeed } from '../../../support/sim/seeds.ts'

const PATH = 'snapshot'
/** Without reconnect attempts, a restarted member rejoins only through its snapshot. */
const OPTIONS: SimMemberOptions = { snapshotPath: PATH, internal: { reconnectIntervalMs: 0 } }
/** Changes are written within a quarter of a second. */
const WRITTEN_MS = 300
/** After a disk error, the next attempt follows after five seconds. */
const RETRIED_MS = 5_000
/** For this time after a member has left, the others ping it. */
const PINGED_MS = 30_000

function diskOf(cluster: Cluster, name: string): SimDisk {
  return cluster.host(name).machine.disk
}

function fileOf(cluster: Cluster, name: string): string {
  const bytes = diskOf(cluster, name).content(PATH)
  return (bytes && textOf(bytes)) ?? ''
}

function aliveIn(file: string): string[] {
  const alive = new Set<string>()
  for (const line of file.split('\n')) {
    const [, isRemoval, name = ''] = /^(not-)?alive: (\S+)/.exec(line) ?? []
    if (line === 'leave') alive.clear()
    else if (isRemoval !== undefined) alive.delete(name)
    else if (name !== '') alive.add(name)
  }
  return [...alive].sort()
}

function codesOf(cluster: Cluster, name: string): string[] {
  return Object.keys(cluster.member(name).stats().warnings)
}

function scenario(title: string, options: SimMemberOptions, run: (cluster: Cluster) => Promise<void>): void {
  itForEachSeed(title, { file: import.meta.url, seeds: 3, options }, run)
}

async function startMembers(cluster: Cluster, count: number): Promise<void> {
  await cluster.start(count)
  await cluster.settle()
  await cluster.run(WRITTEN_MS)
}

describe('a member with a snapshot', () => {
  scenario('rejoins by itself after it was killed, and the others report the restart', OPTIONS, async (cluster) => {
    await startMembers(cluster, 5)
    const { incarnation } = cluster.member('m-3').local
    cluster.crash('m-3')
    const from = cluster.events.length
    await cluster.restart('m-3', { joins: false })
    await cluster.settle()
    assert.ok(cluster.member('m-3').local.incarnation > incarnation)
    const seen = cluster.events.slice(from).filter(({ about, type }) => about === 'm-3' && type !== 'member-suspect')
    for (const name of ['m-1', 'm-2', 'm-4', 'm-5']) {
      const types = seen.filter(({ observer }) => observer === name).map(({ type }) => type)
      assert.deepEqual(types, ['member-dead', 'member-join'])
    }
    await cluster.run(10_000)
    assert.deepEqual(aliveIn(fileOf(cluster, 'm-3')), ['m-1', 'm-2', 'm-3', 'm-4', 'm-5'])
  })

  scenario('stores the times of key queries', { ...OPTIONS, secretKey: new Uint8Array(16) }, async (cluster) => {
    await startMembers(cluster, 3)
    await cluster.finish(cluster.member('m-1').keyring.list())
    await cluster.run(WRITTEN_MS)
    assert.match(fileOf(cluster, 'm-2'), /^query-clock: 1$/m)
  })

  scenario('keeps the addresses of members that it has not found again', OPTIONS, async (cluster) => {
    await startMembers(cluster, 6)
    const [first = '', second = '', ...others] = cluster.names
    for (const name of cluster.names) cluster.crash(name)
    for (let count = 0; count < 2; count++) {
      for (const name of [first, second]) await cluster.restart(name, { joins: false })
      await cluster.run(5000)
      assert.deepEqual(aliveIn(fileOf(cluster, first)), [first, second])
      for (const name of [first, second]) cluster.crash(name)
    }
    for (const name of others) await cluster.restart(name, { joins: false, disk: 'lost' })
    await cluster.restart(first, { joins: false })
    await cluster.restart(second, { joins: false })
    await cluster.settle({ withinMs: 20_000 })
  })

  scenario('rejoins by itself after it was declared dead', OPTIONS, async (cluster) => {
    await startMembers(cluster, 5)
    cluster.crash('m-3')
    await cluster.until(() => cluster.member('m-1').member('m-3')?.state === 'dead')
    await cluster.restart('m-3', { joins: false })
    await cluster.settle()
  })

  scenario('rejoins within seconds although most members have died since', OPTIONS, async (cluster) => {
    await startMembers(cluster, 25)
    cluster.crash('m-3')
    for (const name of cluster.names.slice(2)) cluster.crash(name, { how: 'unplugged' })
    await cluster.restart('m-3', { joins: false })
    await cluster.until(() => cluster.member('m-3').size > 1, { withinMs: 2500 })
  })

  scenario('stays alone if it left more than half a minute ago', OPTIONS, async (cluster) => {
    await startMembers(cluster, 3)
    await cluster.leave('m-3')
    assert.deepEqual(aliveIn(fileOf(cluster, 'm-3')), [])
    await cluster.run(PINGED_MS)
    await cluster.restart('m-3', { joins: false })
    await cluster.run(120_000)
    assert.equal(cluster.member('m-3').size, 1)
  })

  const rejoins = { ...OPTIONS, rejoinAfterLeave: true }
  scenario('with rejoinAfterLeave, rejoins by itself after it has left', rejoins, async (cluster) => {
    await startMembers(cluster, 3)
    await cluster.leave('m-3')
    assert.match(fileOf(cluster, 'm-3'), /^leave$/m)
    await cluster.restart('m-3', { joins: false })
    await cluster.settle()
  })

  scenario('that starts while all others are down rejoins them after they have restarted', OPTIONS, async (cluster) => {
    await startMembers(cluster, 3)
    for (const name of ['m-1', 'm-2', 'm-3']) cluster.crash(name)
    await cluster.restart('m-3', { joins: false })
    await cluster.run(60_000)
    assert.equal(cluster.member('m-3').size, 1)
    assert.ok(codesOf(cluster, 'm-3').includes('join-failed'))
    // Without its disk, it does not rejoin m-3 by itself.
    await cluster.restart('m-2', { joins: false, disk: 'lost' })
    await cluster.settle()
    assert.equal(cluster.member('m-3').size, 2)
  })

  scenario('forms one cluster again if all members restart at once', OPTIONS, async (cluster) => {
    await startMembers(cluster, 8)
    const names = [...cluster.names]
    for (const name of names) cluster.crash(name)
    for (const name of names) await cluster.restart(name, { joins: false })
    await cluster.settle({ withinMs: 20_000 })
  })

  scenario('rejoins members that were dead before it was killed', OPTIONS, async (cluster) => {
    await startMembers(cluster, 3)
    for (const name of ['m-1', 'm-2']) cluster.crash(name)
    await cluster.until(() => ['m-1', 'm-2'].every((name) => cluster.member('m-3').member(name)?.state === 'dead'))
    await cluster.run(WRITTEN_MS)
    assert.deepEqual(aliveIn(fileOf(cluster, 'm-3')), ['m-3'])
    cluster.crash('m-3')
    await cluster.restart('m-3', { joins: false })
    await cluster.restart('m-1', { joins: false, disk: 'lost' })
    await cluster.settle()
    assert.equal(cluster.member('m-3').size, 2)
  })

  scenario('after it was killed, emits only events that it has not emitted before', OPTIONS, async (cluster) => {
    const names: string[] = []
    const listen = (): void => {
      cluster.member('m-3').on('user-event', ({ name }) => names.push(name))
    }
    await startMembers(cluster, 4)
    listen()
    for (let count = 1; count <= 5; count++) cluster.member('m-1').sendEvent(`old-${count}`)
    await cluster.run(2000)
    assert.equal(names.length, 5)
    cluster.crash('m-3')
    cluster.member('m-1').sendEvent('meanwhile')
    await cluster.run(1000)
    names.length = 0
    const restarted = cluster.restart('m-3', { joins: false })
    listen()
    await restarted
    await cluster.settle()
    await cluster.run(2000)
    assert.deepEqual(names, ['meanwhile'])
    cluster.member('m-2').sendEvent('new')
    await cluster.run(2000)
    assert.deepEqual(names, ['meanwhile', 'new'])
  })

  scenario('emits an event at most twice if its listener ends the process', OPTIONS, async (cluster) => {
    let count = 0
    const listen = (): void => {
      cluster.member('m-3').on('user-event', ({ name }) => {
        if (name !== 'fatal') return
        count++
        cluster.crash('m-3')
      })
    }
    await startMembers(cluster, 3)
    listen()
    for (const name of ['harmless', 'fatal']) {
      cluster.member('m-1').sendEvent(name)
      await cluster.run(2000)
    }
    for (let restarts = 0; restarts < 2; restarts++) {
      const restarted = cluster.restart('m-3', { joins: false })
      listen()
      const member = cluster.member('m-3')
      void member.start().then(() => member.sendEvent('started'))
      await restarted
      await cluster.run(5000)
    }
    assert.deepEqual([count, cluster.member('m-3').status], [2, 'running'])
  })

  scenario('has left, even if the process ends before the leave does', OPTIONS, async (cluster) => {
    await startMembers(cluster, 3)
    void cluster.member('m-3').leave()
    await cluster.run(1)
    assert.equal(cluster.member('m-3').status, 'leaving')
    cluster.crash('m-3')
    assert.match(fileOf(cluster, 'm-3'), /^leave$/m)
  })

  scenario('D-90: neither uses nor changes the snapshot of a member with another name', OPTIONS, async (cluster) => {
    await startMembers(cluster, 3)
    await cluster.leave('m-3')
    await cluster.run(PINGED_MS)
    const copy = fileOf(cluster, 'm-2')
    diskOf(cluster, 'm-3').put(PATH, utf8(copy))
    await cluster.restart('m-3', { joins: false })
    await cluster.run(60_000)
    assert.equal(cluster.member('m-3').size, 1)
    assert.deepEqual(codesOf(cluster, 'm-3'), ['storage-failed'])
    cluster.crash('m-3')
    assert.equal(fileOf(cluster, 'm-3'), copy)
  })

  scenario('ignores lines of an unknown kind, with a warning', OPTIONS, async (cluster) => {
    await startMembers(cluster, 2)
    cluster.crash('m-2')
    diskOf(cluster, 'm-2').put(PATH, utf8(`nonsense\n${fileOf(cluster, 'm-2')}alive: half 10.`))
    await cluster.restart('m-2', { joins: false })
    await cluster.settle()
    assert.ok(codesOf(cluster, 'm-2').includes('message-invalid'))
  })
})

describe('a disk that fails', () => {
  for (const fault of ['read-only', 'full', 'sync', 'stuck'] as const) {
    const title = `${fault}: the member keeps running with a warning, and writes everything after the disk recovers`
    scenario(title, OPTIONS, async (cluster) => {
      await startMembers(cluster, 3)
      const disk = diskOf(cluster, 'm-2')
      disk.fault = fault
      const from = cluster.events.length
      await cluster.start(1)
      await cluster.settle()
      for (let count = 0; count < 40; count++) {
        for (let event = 0; event < 4; event++) cluster.member('m-2').sendEvent(`load-${count}`, 'x'.repeat(200))
        await cluster.run(1000)
      }
      assert.deepEqual(codesOf(cluster, 'm-2'), ['storage-failed'])
      const expected = ['member-join', 'user-event', 'warning']
      const others = cluster.events.slice(from).filter(({ type }) => !expected.includes(type))
      assert.deepEqual(others, [])
      disk.fault = undefined
      await cluster.run(RETRIED_MS + WRITTEN_MS)
      assert.deepEqual(aliveIn(fileOf(cluster, 'm-2')), ['m-1', 'm-2', 'm-3', 'm-4'])
      cluster.crash('m-2')
      await cluster.restart('m-2', { joins: false })
      await cluster.settle()
    })
  }

  for (const fault of ['read-only', 'full', 'sync'] as const) {
    const title = `${fault}: a restarted member rejoins with a warning, and writes the snapshot after the disk recovers`
    scenario(title, OPTIONS, async (cluster) => {
      await startMembers(cluster, 3)
      cluster.crash('m-2')
      const disk = diskOf(cluster, 'm-2')
      disk.put(PATH, utf8(`${fileOf(cluster, 'm-2')}alive: incompl`))
      disk.fault = fault
      await cluster.restart('m-2', { joins: false })
      await cluster.settle()
      await cluster.run(WRITTEN_MS)
      assert.deepEqual(codesOf(cluster, 'm-2'), ['message-invalid', 'no-leave', 'storage-failed'])
      disk.fault = undefined
      await cluster.run(RETRIED_MS + WRITTEN_MS)
      assert.deepEqual(aliveIn(fileOf(cluster, 'm-2')), ['m-1', 'm-2', 'm-3'])
    })
  }

  scenario('does not delay close() by more than five seconds if it is stuck', OPTIONS, async (cluster) => {
    await startMembers(cluster, 2)
    diskOf(cluster, 'm-2').fault = 'stuck'
    const from = cluster.now
    await cluster.leave('m-2', { withinMs: 20_000 })
    assert.equal(cluster.member('m-2').status, 'closed')
    assert.ok(cluster.now - from < 10_000)
    diskOf(cluster, 'm-2').fault = undefined
    await cluster.run(1)
    assert.match(fileOf(cluster, 'm-2'), /^leave$/m)
    assert.equal(cluster.host('m-2').leftovers, '')
  })
})
