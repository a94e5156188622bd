// A binary min-heap: a priority queue whose first entry is the one with the earliest time. Entries with the same time
// keep the order in which they were added, so that a simulation can be repeated exactly.
//
// The tree is stored in an array. The children of index i are at 2i + 1 and 2i + 2, and no child is earlier than its
// parent. Each entry knows its own index, so `remove` doesn't have to search for it.

export interface HeapEntry {
  /** The time that the heap sorts by. Must not change while the entry is in the heap. */
  readonly at: number
  /** A sequence number, which breaks ties between equal times. `Heap.add` sets it. */
  order: number
  /** The entry's position in the heap's array. The heap keeps it up to date, and `Heap.remove` sets it to -1. */
  index: number
}

export class Heap<Entry extends HeapEntry> {
  readonly #entries: Entry[] = []
  #nextOrder = 0

  /** The earliest entry. */
  get first(): Entry | undefined {
    return this.#entries[0]
  }

  inInsertionOrder(): Entry[] {
    return this.#entries.toSorted((left, right) => left.order - right.order)
  }

  add(entry: Entry): void {
    entry.order = this.#nextOrder++
    entry.index = this.#entries.length
    this.#entries.push(entry)
    this.#moveUp(entry)
  }

  /** Removes an entry, which must be in the heap. */
  remove(entry: Entry): void {
    const last = this.#entries.pop() as Entry
    if (last !== entry) {
      // Fill the gap with the last entry, which may belong higher or lower in the tree.
      last.index = entry.index
      this.#entries[last.index] = last
      this.#moveUp(last)
      this.#moveDown(last)
    }
    entry.index = -1
  }

  clear(): void {
    this.#entries.length = 0
  }

  /**
   * Moves an entry toward the root, past every parent that's later. Instead of swapping at each level, the loop shifts
   * the parents down, and the entry is written once at the end.
   */
  #moveUp(entry: Entry): void {
    const entries = this.#entries
    let index = entry.index

    while (index > 0) {
      const parentIndex = (index - 1) >> 1
      const parent = entries[parentIndex] as Entry
      if (!isBefore(entry, parent)) break

      entries[index] = parent
      parent.index = index
      index = parentIndex
    }

    entries[index] = entry
    entry.index = index
  }

  /** Moves an entry away from the root, until neither of its children is earlier. */
  #moveDown(entry: Entry): void {
    const entries = this.#entries
    let index = entry.index

    for (;;) {
      const left = 2 * index + 1
      const right = left + 1
      if (left >= entries.length) break

      const isRightEarlier = right < entries.length && isBefore(entries[right] as Entry, entries[left] as Entry)
      const childIndex = isRightEarlier ? right : left
      const child = entries[childIndex] as Entry
      if (!isBefore(child, entry)) break

      entries[index] = child
      child.index = index
      index = childIndex
    }

    entries[index] = entry
    entry.index = index
  }
}

function isBefore(left: HeapEntry, right: HeapEntry): boolean {
  return left.at < right.at || (left.at === right.at && left.order < right.order)
}
