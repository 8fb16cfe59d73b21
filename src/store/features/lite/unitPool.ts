/**
 * Queue units in memory, as linked lists in typed arrays: 20 bytes each. An array or buffer of its
 * own for each of a million queues would take ten times as much.
 */

const PAGE_BITS = 14
const PAGE_UNITS = 1 << PAGE_BITS
const PAGE_MASK = PAGE_UNITS - 1

/** Ends a list. */
export const NO_UNIT = -1

export class UnitPool {
  readonly #positions: Float64Array[] = []
  readonly #sizes: Uint32Array[] = []
  readonly #tags: Int32Array[] = []
  readonly #next: Int32Array[] = []
  #free = NO_UNIT
  #end = 0

  /** Stores a unit that ends its list. Returns its number. */
  add(position: number, size: number, tags: number): number {
    const unit = this.#free === NO_UNIT ? this.#end++ : this.#free
    if (unit === this.#free) this.#free = this.next(unit)
    const page = unit >>> PAGE_BITS
    if (page === this.#positions.length) this.#grow()
    const at = unit & PAGE_MASK
    this.#positions[page]![at] = position
    this.#sizes[page]![at] = size
    this.#tags[page]![at] = tags
    this.#next[page]![at] = NO_UNIT
    return unit
  }

  link(unit: number, next: number): void {
    this.#next[unit >>> PAGE_BITS]![unit & PAGE_MASK] = next
  }

  /** Frees a unit. Returns the next one of its list. */
  remove(unit: number): number {
    const next = this.next(unit)
    this.link(unit, this.#free)
    this.#free = unit
    return next
  }

  next(unit: number): number {
    return this.#next[unit >>> PAGE_BITS]![unit & PAGE_MASK]!
  }

  /** Position of its message in the log. */
  position(unit: number): number {
    return this.#positions[unit >>> PAGE_BITS]![unit & PAGE_MASK]!
  }

  /** Size of the stored message, bytes. */
  size(unit: number): number {
    return this.#sizes[unit >>> PAGE_BITS]![unit & PAGE_MASK]!
  }

  /** Java hash code of the message's tags; 0 without tags. */
  tags(unit: number): number {
    return this.#tags[unit >>> PAGE_BITS]![unit & PAGE_MASK]!
  }

  #grow(): void {
    this.#positions.push(new Float64Array(PAGE_UNITS))
    this.#sizes.push(new Uint32Array(PAGE_UNITS))
    this.#tags.push(new Int32Array(PAGE_UNITS))
    this.#next.push(new Int32Array(PAGE_UNITS))
  }
}
