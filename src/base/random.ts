// The random number generator of simulations and tests: xoshiro128** (Blackman and Vigna, "Scrambled Linear
// Pseudorandom Number Generators", 2018). We turn the seed into the initial state with SplitMix32, so that similar
// seeds give unrelated numbers. An observer can predict these numbers, so a real member gets its random numbers from
// its `Host` instead (membership/start/host-random.ts).

/** A seeded pseudorandom number generator: the same seed gives the same sequence. Not cryptographically secure. */
export class Random {
  // The generator's 128 bits of state, as four 32-bit words.
  #a: number
  #b: number
  #c: number
  #d: number

  /** @param seed any 32-bit integer */
  constructor(seed: number) {
    let state = seed >>> 0
    const splitMix32 = (): number => {
      state = (state + 0x9e3779b9) >>> 0
      let mixed = state
      mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b)
      mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
      return (mixed ^ (mixed >>> 16)) >>> 0
    }

    this.#a = splitMix32()
    this.#b = splitMix32()
    this.#c = splitMix32()
    this.#d = splitMix32() | 1 // Set one bit, because a state of all zeros would only ever give zeros.
  }

  /** Returns an integer from 0 to 2^32 - 1. */
  uint32(): number {
    const scrambled = Math.imul(rotateLeft(Math.imul(this.#b, 5), 7), 9) >>> 0

    // Advance the state. The steps and constants are those of xoshiro128**.
    const shifted = this.#b << 9
    this.#c ^= this.#a
    this.#d ^= this.#b
    this.#b ^= this.#c
    this.#a ^= this.#d
    this.#c ^= shifted
    this.#d = rotateLeft(this.#d, 11)

    return scrambled
  }

  /** Returns a number from 0 up to but not including 1, like `Math.random()`, with 32 random bits. */
  fraction(): number {
    return this.uint32() / 0x1_0000_0000
  }

  /**
   * Returns an integer from 0 up to but not including `bound`. The bias is less than `bound / 2^32`.
   * @param bound at least 1
   */
  below(bound: number): number {
    return Math.floor(this.fraction() * bound)
  }

  /** Shuffles an array in place (Fisher-Yates), and returns it. */
  shuffle<Item>(items: Item[]): Item[] {
    for (let last = items.length - 1; last > 0; last--) {
      const other = this.below(last + 1)
      const held = items[last] as Item
      items[last] = items[other] as Item
      items[other] = held
    }
    return items
  }
}

function rotateLeft(value: number, by: number): number {
  return (value << by) | (value >>> (32 - by))
}
