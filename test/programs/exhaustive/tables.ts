/** Tables that number the values of a search. Both compare whole values, so none can be missed. */

/** Numbers values from 0, by a key. */
export class Interned<T> {
  readonly values: T[] = []
  readonly #byKey = new Map<string, T>()

  /** Returns the value of this key. A new one is created with the next number. */
  get(key: string, create: (id: number) => T): T {
    let value = this.#byKey.get(key)
    if (value === undefined) {
      value = create(this.values.length)
      this.values.push(value)
      this.#byKey.set(key, value)
    }
    return value
  }
}

const INITIAL_ROWS = 1 << 12

/** A hash set of rows of integers, in the order of their insertion. */
export class RowSet {
  size = 0
  readonly #width: number
  #rows: Int32Array
  /** Open addressing; each slot holds a row's number plus 1, or 0. */
  #slots = new Int32Array(2 * INITIAL_ROWS)

  constructor(width: number) {
    this.#width = width
    this.#rows = new Int32Array(width * INITIAL_ROWS)
  }

  has(row: Int32Array): boolean {
    return this.#slots[this.#slotOf(row, 0)] !== 0
  }

  /** Returns false if the set already has the row. */
  add(row: Int32Array): boolean {
    const slot = this.#slotOf(row, 0)
    if (this.#slots[slot] !== 0) return false
    this.#rows.set(row, this.size * this.#width)
    this.#slots[slot] = ++this.size
    if (2 * this.size === this.#slots.length) this.#grow()
    return true
  }

  /** Copies the row of this number to `row`. */
  read(number: number, row: Int32Array): void {
    for (let at = 0; at < this.#width; at++) row[at] = this.#rows[number * this.#width + at]!
  }

  #slotOf(source: Int32Array, offset: number): number {
    const width = this.#width
    const mask = this.#slots.length - 1
    let hash = 0
    for (let at = 0; at < width; at++) {
      hash = Math.imul(hash ^ source[offset + at]!, 0x9e3779b1)
      hash ^= hash >>> 15
    }
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const start = (this.#slots[slot]! - 1) * width
      if (start < 0) return slot
      let at = 0
      while (at < width && this.#rows[start + at] === source[offset + at]) at++
      if (at === width) return slot
    }
  }

  #grow(): void {
    const rows = new Int32Array(2 * this.#rows.length)
    rows.set(this.#rows)
    this.#rows = rows
    this.#slots = new Int32Array(2 * this.#slots.length)
    for (let number = 0; number < this.size; number++)
      this.#slots[this.#slotOf(rows, number * this.#width)] = number + 1
  }
}
