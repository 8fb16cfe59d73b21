const PAGE_BITS = 10
const PAGE_RECORDS = 1 << PAGE_BITS
const PAGE_MASK = PAGE_RECORDS - 1

/** Ends a list of records. */
export const NO_RECORD = -1

/**
 * Numeric records packed in typed arrays. As objects, a million would take several times as much
 * memory, and V8 would visit all of them in every garbage collection. Each field has 64 bits, or
 * consists of two 32-bit integer halves.
 */
export class Records {
  readonly #width: number
  readonly #pages: Float64Array[] = []
  /** The same memory as `#pages`. */
  readonly #halves: Int32Array[] = []
  /** Freed records, linked by their last fields. */
  #free = NO_RECORD
  /** One past the last record that was ever used. */
  end = 0
  /** Number of records in use. */
  size = 0

  /** `width`: number of fields. */
  constructor(width: number) {
    this.#width = width
  }

  /** Returns a record of zeros. */
  add(): number {
    this.size += 1
    if (this.#free !== NO_RECORD) {
      const record = this.#free
      const last = this.#width - 1
      this.#free = this.get(record, last)
      this.set(record, last, 0)
      return record
    }
    if (this.end === this.#pages.length * PAGE_RECORDS) {
      const page = new Float64Array(PAGE_RECORDS * this.#width)
      this.#pages.push(page)
      this.#halves.push(new Int32Array(page.buffer))
    }
    return this.end++
  }

  remove(record: number): void {
    for (let field = 0; field < this.#width; field++) this.set(record, field, 0)
    this.set(record, this.#width - 1, this.#free)
    this.#free = record
    this.size -= 1
  }

  get(record: number, field: number): number {
    return this.pageOf(record)[this.indexOf(record) + field]!
  }

  set(record: number, field: number, value: number): void {
    this.pageOf(record)[this.indexOf(record) + field] = value
  }

  getHalf(record: number, half: number): number {
    return this.halvesOf(record)[2 * this.indexOf(record) + half]!
  }

  setHalf(record: number, half: number, value: number): void {
    this.halvesOf(record)[2 * this.indexOf(record) + half] = value
  }

  /** Returns the array that holds the record. A record never moves to another array. */
  pageOf(record: number): Float64Array {
    return this.#pages[record >>> PAGE_BITS]!
  }

  /** Returns the halves of that array's fields: those of field `n` are `2 * n` and `2 * n + 1`. */
  halvesOf(record: number): Int32Array {
    return this.#halves[record >>> PAGE_BITS]!
  }

  /** Returns the index of the record's first field in its array. */
  indexOf(record: number): number {
    return (record & PAGE_MASK) * this.#width
  }
}
