// A binary heap, which finds the entry with the earliest time. Entries with the same time keep the order in which they
// were added, so that a simulation can be repeated exactly.

export interface HeapEntry {
  /** The time of the entry. Must not change while the entry is in the heap. */
  readonly at: number
  /** Set by the heap: the number of entries that were added before this entry. */
  order: number
  /** Set by the heap: the index of the entry, or -1 if it is not in the heap. */
  index: number
}

export class Heap<Entry extends HeapEntry> {
  readonly #entries: Entry[] = []
  #order = 0

  get first(): Entry | undefined {
    return this.#entries[0]
  }

  /** Returns all entries in the order in which they were added. */
  inOrder(): Entry[] {
    return this.#entries.toSorted((left, right) => left.order - right.order)
  }

  add(entry: Entry): void {
    entry.order = this.#order++
    entry.index = this.#entries.length
    this.#entries.push(entry)
    this.#moveUp(entry)
  }

  /** Removes an entry, which must be in the heap. */
  remove(entry: Entry): void {
    const last = this.#entries.pop() as Entry
    if (last !== entry) {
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

  #moveUp(entry: Entry): void {
    const entries = this.#entries
    let index = entry.index
    while (index > 0) {
      const parent = entries[(index - 1) >> 1] as Entry
      if (!isBefore(entry, parent)) break
      entries[index] = parent
      parent.index = index
      index = (index - 1) >> 1
    }
    entries[index] = entry
    entry.index = index
  }

  #moveDown(entry: Entry): void {
    const entries = this.#entries
    let index = entry.index
    for (;;) {
      let child = 2 * index + 1
      if (child >= entries.length) break
      if (child + 1 < entries.length && isBefore(entries[child + 1] as Entry, entries[child] as Entry)) child++
      const earliest = entries[child] as Entry
      if (!isBefore(earliest, entry)) break
      entries[index] = earliest
      earliest.index = index
      index = child
    }

    entries[index] = entry
    entry.index = index
  }
}

function isBefore(left: HeapEntry, right: HeapEntry): boolean {
  return left.at < right.at || (left.at === right.at && left.order < right.order)
}
