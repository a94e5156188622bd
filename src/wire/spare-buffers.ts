// Reuses the large buffers that a message only needs for a moment. A new buffer costs several times as much as filling
// it, because the system has to map its pages, and V8 runs a full collection for every few dozen megabytes of them.
//
// `ArrayBuffer.transfer` could free a buffer right away. But once any buffer is detached, V8 checks for that in every
// access to a typed array, which makes the application's own loops up to twice as slow.

/** A smaller buffer is cheap, and a larger one is too rare to keep. So the spares take at most 4 MiB together. */
const MIN_BYTES = 8192
const MAX_BYTES = 2_097_152

/** One spare for each power of two, so that a small message never holds on to a large buffer. */
const spares = new Map<number, ArrayBufferLike>()

/** Returns an array of this length, which may have an earlier message's bytes, and a buffer up to twice as large. */
export function takeBuffer(length: number): Uint8Array {
  const sizeClass = Math.clz32(length)
  const spare = spares.get(sizeClass)
  if (spare === undefined || spare.byteLength < length) return new Uint8Array(length)

  spares.delete(sizeClass)
  return new Uint8Array(spare, 0, length)
}

/** Offers the result of `takeBuffer` for reuse. Nobody may read its bytes afterwards. Calling this is optional. */
export function giveBack(bytes: Uint8Array): void {
  const { length } = bytes
  if (length >= MIN_BYTES && length < MAX_BYTES) spares.set(Math.clz32(length), bytes.buffer)
}
