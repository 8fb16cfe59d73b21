/** Finds a substring with the Knuth-Morris-Pratt algorithm, in linear time for any input. */
export class Searcher {
  readonly #pattern: Uint8Array
  /** The failure function: for each matched length, the next shorter one that may continue. */
  readonly #shorter: Uint32Array

  /** `pattern` must contain at least one byte. */
  constructor(pattern: Uint8Array) {
    this.#pattern = pattern
    this.#shorter = new Uint32Array(pattern.length)
    let length = 0
    for (let i = 1; i < pattern.length; i++) {
      while (length > 0 && pattern[i] !== pattern[length]) length = this.#shorter[length - 1]!
      if (pattern[i] === pattern[length]) length += 1
      this.#shorter[i] = length
    }
  }

  isIn(bytes: Uint8Array, start: number, end: number): boolean {
    const pattern = this.#pattern
    let length = 0
    for (let at = start; at < end; at++) {
      while (length > 0 && bytes[at] !== pattern[length]) length = this.#shorter[length - 1]!
      if (bytes[at] === pattern[length]) length += 1
      if (length === pattern.length) return true
    }
    return false
  }
}
