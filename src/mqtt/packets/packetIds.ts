import { partitionPoint } from '../../platform/index.ts'

/** A set of packet identifiers, kept as ranges because clients assign them sequentially. */
export class IdRanges {
  /** In ascending order, with gaps between them. */
  readonly #ranges: { first: number; last: number }[] = []

  get rangeCount(): number {
    return this.#ranges.length
  }

  /** The ranges, such as `7,9-12`; empty if there are none. */
  get text(): string {
    return this.#ranges
      .map(({ first, last }) => (first === last ? first : `${first}-${last}`))
      .join()
  }

  /** Adds an identifier that is not in the set. */
  add(id: number): void {
    const at = this.#indexOf(id)
    const [before, after] = [this.#ranges[at - 1], this.#ranges[at]]
    if (before?.last === id - 1 && after?.first === id + 1) {
      before.last = after.last
      this.#ranges.splice(at, 1)
    } else if (before?.last === id - 1) before.last = id
    else if (after?.first === id + 1) after.first = id
    else this.#ranges.splice(at, 0, { first: id, last: id })
  }

  /** Removes an identifier that is in the set. */
  delete(id: number): void {
    const at = this.#indexOf(id)
    const { first, last } = this.#ranges[at]!
    const rest = [
      { first, last: id - 1 },
      { first: id + 1, last }
    ]
    this.#ranges.splice(at, 1, ...rest.filter(range => range.first <= range.last))
  }

  /** Returns the index of the first range that does not end before `id`. */
  #indexOf(id: number): number {
    return partitionPoint(this.#ranges.length, at => this.#ranges[at]!.last < id)
  }
}

/** Packet identifiers have 16 bits. */
const ID_MAX = 65_535

/** Reads the text of `IdRanges`. Whatever the text is, it yields at most one full set. */
export function* readIds(text: string): Iterable<number> {
  let left = ID_MAX
  for (const part of text.split(',', ID_MAX)) {
    const [first = 0, last = first] = part.split('-', 2).map(Number)
    for (let id = first; id <= last && left > 0; id++, left--) yield id
  }
}
