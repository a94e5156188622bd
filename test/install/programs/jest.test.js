const { once } = require('node:events')
const { existsSync, mkdtempSync, rmSync } = require('node:fs')
const { tmpdir } = require('node:os')
const { join } = require('node:path')
const { Membership } = require('rollcall')
const { Cluster } = require('rollcall/sim')
const { testAssertions } = require('./assertions.cjs')
const { smoke } = require('./smoke.cjs')

test('smoke', () => smoke(Membership, Cluster))
testAssertions(Cluster, test, (actual, expected) => expect(actual).toBe(expected))

// Jest runs a test in its own context, in which the errors of Node.js aren't instances of `Error`. Each of these tests
// needs rollcall to read the code of such an error.
describe('with the errors of Node.js, a member', () => {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-jest-'))
  const members = []
  afterAll(async () => {
    await Promise.all(members.map((member) => member.destroy()))
    rmSync(folder, { recursive: true })
  })

  async function start(options, seeds = []) {
    const member = new Membership({ bind: '127.0.0.1:0', ...options })
    members.push(member)
    await member.join(seeds)
    return member
  }

  test('creates its snapshot file', async () => {
    const snapshotPath = join(folder, 'snapshot')
    await start({ snapshotPath })
    expect(existsSync(snapshotPath)).toBe(true)
  })

  test('says that its port is taken', async () => {
    const { address } = (await start()).local
    await expect(start({ bind: address })).rejects.toThrow(/the port is in use/)
  })

  test("reports a crashed peer as dead, and doesn't wait for maxPauseMs", async () => {
    const survivor = await start({ maxPauseMs: 60_000, maxOutageMs: 60_000 })
    const peer = await start({}, [survivor.local.address])
    await peer.serf.ping(survivor.local.name)
    await survivor.serf.ping(peer.local.name)

    const [[{ member }]] = await Promise.all([once(survivor, 'member-dead'), peer.destroy()])
    expect(String(survivor.explain(member.name))).toMatch(/its process exited/)
  }, 15_000)
})
