/** Finds a substring with the Knuth-Morris-Pratt algorithm, in linear time for any input. */
export class Searcher {
  readonly #wanted: Uint8Array
  /** The failure function: for each matched length, the next shorter one that may continue. */
  readonly #shorter: Uint32Array

  /** `pattern` must contain at least one byte. */
  constructor(wanted: Uint8Array) {
    this.#wanted = wanted
    this.#shorter = new Uint32Array(wanted.length)
    let length = 0
    for (let i = 1; i < wanted.length; i++) {
      while (length > 0 && wanted[i] !== wanted[length]) length = this.#shorter[length - 1]!
      if (wanted[i] === wanted[length]) length += 1
      this.#shorter[i] = length
    }
  }

  isIn(bytes: Uint8Array, start: number, end: number): boolean {
    const wanted = this.#wanted
    let length = 0
    for (let at = start; at < end; at++) {
      while (length > 0 && bytes[at] !== wanted[length]) length = this.#shorter[length - 1]!
      if (bytes[at] === wanted[length]) length += 1
      if (length === wanted.length) return true
    }
    return false
  }
}
