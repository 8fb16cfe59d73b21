import { panic } from './panic.ts'

/** The first entry of a term in the log. */
export interface TermStart {
  readonly term: number
  readonly firstIndex: number
}

/**
 * The term of every entry, stored as the sorted first indexes of the terms: a few elements for
 * millions of entries. Invariant: both arrays increase strictly; the first element covers the index
 * before the log's start.
 */
export class TermMap {
  readonly #terms: number[] = []
  readonly #firstIndexes: number[] = []
  #startIndex: number
  #lastIndex: number

  /**
   * `startIndex` is the index before the first entry (0 for an untrimmed log), `startTerm` its term
   * (0 if there is none).
   */
  constructor(startIndex: number, startTerm: number) {
    this.#startIndex = startIndex
    this.#lastIndex = startIndex
    this.#terms.push(startTerm)
    this.#firstIndexes.push(startIndex)
  }

  /** The terms in the log. The first one starts where the log does, not where the term began. */
  get starts(): readonly TermStart[] {
    const starts: TermStart[] = []
    this.#terms.forEach((term, slot) => {
      const firstIndex = Math.max(this.#firstIndexes[slot] as number, this.#startIndex + 1)
      const end = this.#firstIndexes[slot + 1] ?? this.#lastIndex + 1
      if (firstIndex < end) starts.push({ term, firstIndex })
    })
    return starts
  }

  get startIndex(): number {
    return this.#startIndex
  }

  get lastIndex(): number {
    return this.#lastIndex
  }

  get lastTerm(): number {
    return this.#terms[this.#terms.length - 1] as number
  }

  /** Appends entries of `term` up to `lastIndex`. */
  append(lastIndex: number, term: number): void {
    if (term < this.lastTerm) panic(`term ${term} after an entry of term ${this.lastTerm}`)
    if (lastIndex <= this.#lastIndex) panic(`append up to ${lastIndex} after ${this.#lastIndex}`)
    if (term > this.lastTerm) {
      this.#terms.push(term)
      this.#firstIndexes.push(this.#lastIndex + 1)
    }
    this.#lastIndex = lastIndex
  }

  /** Returns the term of `index`; 0 if it is outside of the log. */
  termAt(index: number): number {
    if (index < this.#startIndex || index > this.#lastIndex) return 0
    return this.#terms[this.#slot(index)] as number
  }

  /**
   * Corrects an entry whose term was assumed to be that of the one before. The entries after it, up
   * to the next known term, were assumed likewise and cannot be of an older term.
   */
  correct(index: number, term: number): void {
    if (index <= this.#startIndex || index > this.#lastIndex) return
    const slot = this.#slot(index)
    if (term <= (this.#terms[slot] as number)) return
    const next = this.#terms[slot + 1]
    if (next !== undefined && term > next)
      panic(`entry ${index} of term ${term} before one of ${next}`)
    const isFirst = this.#firstIndexes[slot] === index
    const from = isFirst ? slot : slot + 1
    const replaced = (isFirst ? 1 : 0) + (next === term ? 1 : 0)
    this.#terms.splice(from, replaced, term)
    this.#firstIndexes.splice(from, replaced, index)
  }

  /** Removes `fromIndex` and everything after it. */
  truncateFrom(fromIndex: number): void {
    if (fromIndex <= this.#startIndex)
      panic(`truncation at ${fromIndex}, the log starts after ${this.#startIndex}`)
    if (fromIndex > this.#lastIndex) return
    const keep = this.#slot(fromIndex - 1) + 1
    this.#terms.length = keep
    this.#firstIndexes.length = keep
    this.#lastIndex = fromIndex - 1
  }

  /** Removes everything before `startIndex`, whose own term is kept. */
  trimTo(startIndex: number): void {
    if (startIndex <= this.#startIndex) return
    if (startIndex > this.#lastIndex)
      panic(`trim to ${startIndex}, the log ends at ${this.#lastIndex}`)
    const slot = this.#slot(startIndex)
    this.#terms.splice(0, slot)
    this.#firstIndexes.splice(0, slot)
    this.#firstIndexes[0] = startIndex
    this.#startIndex = startIndex
  }

  /**
   * Returns the highest index <= `index` whose term is <= `term` (R-L3); the log's start if there
   * is none.
   */
  findAtMost(index: number, term: number): number {
    let slot = this.#slot(Math.min(Math.max(index, this.#startIndex), this.#lastIndex))
    if ((this.#terms[slot] as number) <= term) {
      return Math.min(Math.max(index, this.#startIndex), this.#lastIndex)
    }
    while (slot > 0 && (this.#terms[slot] as number) > term) slot--
    if ((this.#terms[slot] as number) > term) return this.#startIndex
    return (this.#firstIndexes[slot + 1] as number) - 1
  }

  /** Returns the slot that covers `index`, by binary search. */
  #slot(index: number): number {
    let low = 0
    let high = this.#firstIndexes.length - 1
    if (index >= (this.#firstIndexes[high] as number)) return high
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if ((this.#firstIndexes[middle] as number) <= index) low = middle
      else high = middle - 1
    }
    return low
  }
}
