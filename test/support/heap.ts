// Measures the memory of this process after garbage collection. It collects several times and returns the lowest value
// of each kind, because V8 releases array buffers some time after the collection, and other objects wait for their
// finalizers.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const COLLECTIONS = 6
const collect = runInNewContext('gc') as () => void

export interface HeapSize {
  /** The heap of V8. */
  readonly heapBytes: number
  /** Memory outside the heap that V8 knows of, such as array buffers. */
  readonly outsideBytes: number
}

export async function measureHeap(): Promise<HeapSize> {
  let heapBytes = Number.POSITIVE_INFINITY
  let outsideBytes = Number.POSITIVE_INFINITY
  for (let collection = 0; collection < COLLECTIONS; collection++) {
    for (let turn = 0; turn < 8; turn++) await new Promise((resolve) => setImmediate(resolve))
    collect()
    const { heapUsed, external } = process.memoryUsage()
    heapBytes = Math.min(heapBytes, heapUsed)
    outsideBytes = Math.min(outsideBytes, external)
  }
  return { heapBytes, outsideBytes }
}

export function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`
}
