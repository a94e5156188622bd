// Inputs for an accepted connection for messages (wire-protocol §12.2). Random bytes never get past the handshake and
// the tokens, so an input is only a list of items, and the fuzzer writes a valid header before them.
import { DecodeError } from '../../src/base/errors.ts'
import type { Random } from '../../src/base/random.ts'
import { CLOSING, MessageConnection, STOPPING } from '../../src/membership/connections/message-frames.ts'
import { hashOfKey } from '../../src/membership/ownership/key-owner.ts'
import { packList, unpackList } from '../../src/membership/payloads.ts'
import type { FuzzHost, FuzzStream } from './host.ts'
import { PEER_NAME, VICTIM } from './hostile.ts'
import { type Input, SECURITIES } from './input.ts'
import { mutated, pick, randomBytes } from './mutate.ts'
import { structuredPayload } from './structured.ts'
import { must } from './violation.ts'

/** The key of the fuzzed member's `whileOwner` task. */
export const TASK_KEY = 'job'

const ODD_HASHES = ['', ' ', '-1', '1e999', '0x10', 'NaN', '__proto__', '4294967296', '9'.repeat(50_000)]

export function hostileItems(random: Random): Uint8Array {
  const list = (): Uint8Array => {
    const items = Array.from({ length: random.below(random.below(50) === 0 ? 500 : 4) }, () => hostileItem(random))
    return new Uint8Array(packList(items))
  }
  return random.below(3) === 0 ? mutated(list(), random, list) : list()
}

function hostileItem(random: Random): unknown {
  const makers = [
    () => `${STOPPING}${hashOfKey(TASK_KEY) >>> 0}`,
    () => `${STOPPING}${random.uint32()}`,
    () => `${STOPPING}${pick(ODD_HASHES, random)}`,
    () => pick([CLOSING, STOPPING.trim(), null, true, random.uint32()], random),
    () => (random.below(2) === 0 ? randomBytes(random.below(40), random) : structuredPayload(random).slice(0, 2000)),
  ]
  return pick(makers, random)()
}

/**
 * Completes the handshake as the member's peer, and sends the input's items in one frame.
 * @throws Violation if the member closes the connection, although no item was a message
 */
export function sendItems(host: FuzzHost, stream: FuzzStream, input: Input): void {
  const items = itemsOf(input)
  const toMember = Object({ write: (bytes: Uint8Array) => stream.handlers?.data(bytes) })
  const connection = new MessageConnection({ host, security: SECURITIES[input.cluster] }, VICTIM, toMember)

  connection.writeFrame(VICTIM, PEER_NAME, host.timeOfDay())
  for (const bytes of stream.written.splice(0)) connection.read(bytes).toArray()
  // An earlier input may have made the member forget its peer.
  if (!connection.isAccepted) return

  connection.writeFrame(...items)
  const hasMessages = items.some((item) => item instanceof Uint8Array)
  must(hasMessages || stream.isOpen, 'items that are no messages have closed the connection', input)
}

/** Bytes that aren't a list are sent as one message. */
export function itemsOf({ bytes }: Input): (Uint8Array | string | number)[] {
  try {
    return unpackList(bytes) as (Uint8Array | string | number)[]
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return [bytes]
  }
}
