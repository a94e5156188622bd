// Messages to a member whose TCP port can't be reached, as behind a firewall that only allows outgoing connections.
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Stream } from '../../../src/driver/host.ts'
import { type Address, parseAddress } from '../../../src/wire/address.ts'
import { type Pod, scenario, type World } from '../../support/sim/world.ts'

const SENDER = '10.0.0.1'
const RECIPIENT = '10.0.0.2'
const ADVICE =
  "Check for a firewall (open this port for TCP and UDP), a network fault, or a machine that's down or overloaded"
/** Large enough that a timeout could be blamed on the MTU. */
const LARGE = new Uint8Array(5000)
/** A dial to this address gets no response, because no machine has it. */
const NOWHERE = parseAddress('10.9.9.9:7946') ?? assert.fail()

/** What a dial leads to: a connection, no response, or a socket error with this code. */
type DialResult = 'connects' | 'no-response' | `E${string}`

interface Pair {
  readonly sender: Pod
  readonly recipient: Pod
  /** The sender's `message-failed` warnings. */
  readonly warnings: readonly string[]
}

describe("if TCP doesn't connect to an alive member,", () => {
  for (const [result, problem] of [
    ['no-response', `TCP didn't connect to web at 10.0.0.2:7946. ${ADVICE}`],
    ['EHOSTUNREACH', `can't connect to web at 10.0.0.2:7946: EHOSTUNREACH. ${ADVICE}`],
    ['ENETUNREACH', "can't connect to web at 10.0.0.2:7946: ENETUNREACH (this machine has no route to this address)"],
  ] as const) {
    scenario(`dropped broadcasts cause one warning (${result})`, async (world) => {
      const { sender, warnings } = await startPair(world, result)
      for (const number of [1, 2, 3]) void sender.sendToAll('note', number)
      await world.run(14_000)
      assert.deepEqual(warnings, [`broadcasts were dropped: ${problem}`])
      assert.equal(sender.stats().warnings['message-failed'], 1)
    })

    scenario(`a send rejects with the same advice, and causes no warning (${result})`, async (world) => {
      const { sender, warnings } = await startPair(world, result)
      const sent = sender.send('web', 'note', LARGE, { timeoutMs: 30_000 })
      await world.finish(assert.rejects(sent, { code: 'ERR_TRANSPORT', message: problem, maybeHandled: false }))
      await world.run(5000)
      assert.deepEqual(warnings, [])
    })
  }

  scenario("a send that times out first has that advice too, and doesn't blame the MTU", async (world) => {
    const { sender } = await startPair(world, 'no-response')
    const message = `no response from web to "note" within 2000 ms: it was not sent. TCP hasn't connected yet. ${ADVICE}`
    await world.finish(assert.rejects(sender.send('web', 'note', LARGE, { timeoutMs: 2000 }), { message }))
  })

  for (const code of ['ECONNREFUSED', 'ECONNRESET'] as const)
    scenario(`${code} causes no warning and blames no firewall, because most exits cause it`, async (world) => {
      const { sender, warnings } = await startPair(world, code)
      const results = await world.finish(sender.sendToAll('note'))
      await world.run(30_000)
      assert.deepEqual(warnings, [])
      assert.match(results.find(({ error }) => error)?.error?.message ?? '', /^(?!.*firewall).*web/)
    })
})

describe('dropped broadcasts cause no warning if a member event explains them:', () => {
  scenario('the recipient is suspect', async (world) => {
    const { sender, recipient, warnings } = await startPair(world, 'EHOSTUNREACH')
    recipient.loop.pause()
    await world.until(() => sender.member('web')?.state === 'suspect')
    const results = await world.finish(sender.sendToAll('note'))
    assert.match(results.find(({ error }) => error)?.error?.message ?? '', /EHOSTUNREACH/)
    await world.run(5000)
    assert.deepEqual(warnings, [])
  })

  scenario('the recipient has left, and is back at another address', async (world) => {
    const { sender, recipient, warnings } = await startPair(world, 'no-response')
    void sender.sendToAll('note')
    const sent = assert.rejects(sender.send('web', 'note', 1, { timeoutMs: 30_000 }), /TCP didn't connect/)
    await world.finish(recipient.leave())
    await world.finish(world.add('10.0.0.3', { name: 'web' }).join([SENDER]))
    await world.finish(sent)
    await world.run(5000)
    assert.deepEqual(warnings, [])
  })
})

describe('a connection that TCP did open', () => {
  scenario("causes another warning if it's lost later", async (world) => {
    const { sender, warnings } = await startPair(world, 'connects')
    await world.finish(sender.sendToAll('note'))
    world.simulation.network.links.addRule(({ carries }) => (carries === 'stream' ? 'drop' : 'pass'))
    const results = await world.finish(sender.sendToAll('note', 1, { timeoutMs: 30_000 }))
    await world.run(5000)
    assert.match(results.find(({ error }) => error)?.error?.message ?? '', /^lost the connection to web/)
    assert.equal(warnings.length, 1)
    assert.match(warnings.join(), /^messages to web may have been lost, because nothing was received/)
  })

  scenario('causes no warning if it fails before the recipient has accepted it', async (world) => {
    const { sender, warnings } = await startPair(world, 'EPIPE')
    const results = await world.finish(sender.sendToAll('note'))
    await world.run(5000)
    assert.match(results.find(({ error }) => error)?.error?.message ?? '', /EPIPE/)
    assert.deepEqual(warnings, [])
  })
})

/** Starts two members. Once this resolves, the sender's next message needs a dial, which leads to `result`. */
async function startPair(world: World, result: DialResult): Promise<Pair> {
  const sender = world.add(SENDER)
  const recipient = world.add(RECIPIENT, { name: 'web' })
  const warnings: string[] = []
  sender.on('warning', ({ code, message }) => code === 'message-failed' && warnings.push(message))
  for (const member of [sender, recipient]) member.onMessage('note', () => {})

  let currentResult: DialResult = 'connects'
  interceptDials(sender, () => currentResult)
  await world.finish(sender.join([]))
  await world.finish(recipient.join([SENDER]))
  await world.run(25_000) // After this silence, a message opens a new connection.

  currentResult = result
  return { sender, recipient, warnings }
}

function interceptDials({ host }: Pod, resultNow: () => DialResult): void {
  const { bind } = host
  host.bind = async (address, handlers) => {
    const transport = await bind(address, handlers)
    const { dial } = transport
    transport.dial = (to, stream) => {
      const result = resultNow()
      if (result === 'connects' || to.host !== RECIPIENT) return dial(to, stream)

      const unanswered = withPeer(dial(NOWHERE, stream), to)
      if (result === 'no-response') return unanswered

      unanswered.destroy()
      if (result === 'EPIPE') host.defer(() => stream.opened?.()) // Only an open connection can fail like that.
      host.defer(() => stream.closed(Object.assign(new Error(result), { code: result })))
      return unanswered
    }
    return transport
  }
}

/** Returns a stream that seems to lead to `peer`. */
function withPeer(stream: Stream, peer: Address): Stream {
  return {
    peer,
    write: (bytes) => stream.write(bytes),
    setReading: (isReading) => stream.setReading(isReading),
    end: () => stream.end(),
    destroy: () => stream.destroy(),
  }
}
