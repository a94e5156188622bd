// The field `Senders` of a push/pull: who has sent each listed user event, and when (wire-protocol §12.1).
//
// It's one byte string, because a member rejects a push/pull with over `MAX_SKIPPED_VALUES` values in fields that it
// doesn't know. Each sender takes three big-endian 32-bit numbers, in the order of `EventSender`.

/** The position of an event among all that the push/pull lists, one process that has sent it, and how long ago. */
export type EventSender = readonly [eventIndex: number, source: number, ageMs: number]

const SENDER_BYTES = 12

export function encodeSenders(senders: readonly EventSender[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(senders.length * SENDER_BYTES))
  for (let at = 0; at < 3 * senders.length; at++) view.setUint32(4 * at, senders[Math.floor(at / 3)]?.[at % 3] ?? 0)
  return new Uint8Array(view.buffer)
}

/** Never throws. Ignores what comes after `maxCount` senders, or after the last complete one. */
export function* decodeSenders(bytes: Uint8Array, maxCount: number): Generator<EventSender> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, Math.min(bytes.length, maxCount * SENDER_BYTES))
  for (let at = 0; at + SENDER_BYTES <= view.byteLength; at += SENDER_BYTES) {
    yield [view.getUint32(at), view.getUint32(at + 4), view.getUint32(at + 8)]
  }
}
