// Jobs that fall due while the event loop is blocked. The result depends on the order in which Node.js runs overdue
// timers and immediates, so this needs the real event loop.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { Membership } from '../../src/index.ts'
import { highestScores } from '../../src/membership/ownership/key-owner.ts'
import { LIMIT } from '../support/loopback.ts'

it(
  'after a block that began in an immediate, only a job that no peer can have run is still owned',
  LIMIT,
  async (t) => {
    // With this probe interval, a pause is long from 500 ms on.
    const [owner, peer] = ['owner', 'peer'].map((name) => {
      const member = new Membership({ name, bind: '127.0.0.1:0', probeIntervalMs: 250, probeTimeoutMs: 100 })
      t.after(() => member.destroy())
      return member.on('warning', () => {})
    }) as [Membership, Membership]
    await peer.join([])
    await owner.join([peer.local.address])
    const key = Array.from({ length: 99 }, (_, at) => `job-${at}`).find(
      (one) => highestScores(one, [owner.local, peer.local], 1)[0]?.name === 'owner',
    )!
    const jobIn = (ms: number) => sleep(ms).then(() => owner.isOwner(key))

    let early: Promise<boolean>
    do {
      await sleep(10)
      await setImmediate()
      early = jobIn(100)
    } while (!owner.isOwner(key))
    const late = jobIn(900)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1200)

    assert.equal(owner.isOwner(key), true, 'the answer changed in synchronous code')
    assert.deepEqual({ early: await early, late: await late }, { early: true, late: false })
  },
)
