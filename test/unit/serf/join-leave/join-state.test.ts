import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { alive, joinThroughGhost, leaveMessage, type MachineOptions, Mesh, withPeer } from '../support.ts'

const SEARCHING: MachineOptions = { setup: { joinState: 'searching' } }

describe('a member that searches for its cluster', () => {
  it('starts a push/pull every 500 ms, from when it has a peer', () => {
    const mesh = new Mesh()
    const us = mesh.add('us', 1, SEARCHING)
    mesh.run(1200)

    mesh.feed(us, alive(2))
    mesh.run(499)
    assert.equal(mesh.requests.length, 0)
    mesh.run(501)
    assert.equal(mesh.requests.length, 2)
  })

  it('starts no more push/pulls once the search has ended', () => {
    const { mesh, us } = withPeer(SEARCHING)
    mesh.call(us, (serf) => serf.endSearch())
    mesh.run(2000)
    assert.deepEqual(mesh.requests, [])
  })

  it('starts no more push/pulls once it has begun to leave', () => {
    const { mesh, us } = withPeer(SEARCHING)
    mesh.call(us, (serf) => serf.leave())
    mesh.run(2000)
    assert.deepEqual(mesh.requests, [])
  })
})

describe('after its search, a member that no peer has listed', () => {
  it('has joined if its peers came to it', () => {
    const { mesh, us } = withPeer(SEARCHING)
    mesh.call(us, (serf) => serf.endSearch())
    assert.deepEqual(us.takeSummaries(), ['joined'])
  })

  it("stays joined if it later joins through a seed that doesn't list it yet", () => {
    const { mesh, us } = withPeer(SEARCHING)
    mesh.call(us, (serf) => serf.endSearch())

    joinThroughGhost(mesh, us, [alive(2)])
    assert.equal(us.serf.joinState, 'joined')
  })

  it('waits for its seed to list it, until it has no peers left', () => {
    const { mesh, us } = withPeer(SEARCHING)
    joinThroughGhost(mesh, us, [alive(2)])
    assert.equal(us.serf.joinState, 'unlisted')

    mesh.feed(us, leaveMessage(2))
    assert.equal(us.serf.joinState, 'joined')
  })

  it("hasn't joined while another process has its name, even with no peers left", () => {
    const { mesh, us } = withPeer(SEARCHING)
    joinThroughGhost(mesh, us, [alive(2), alive(3, 1, { node: 'us' })])

    mesh.feed(us, leaveMessage(2))
    assert.deepEqual([us.serf.hasPeers(), us.serf.joinState], [false, 'unlisted'])
  })
})
