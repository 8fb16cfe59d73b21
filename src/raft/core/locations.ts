/** An entry of the log, without its bytes. */
export interface EntryLocation {
  readonly index: number
  readonly term: number
  readonly position: number
  readonly sizeBytes: number
  readonly headerCrc: number
}

/** Numbers for each entry: position, size, header CRC. */
const WIDTH = 3

/**
 * Positions, sizes and header CRCs of the newest entries:
 *
 *      first            recentFrom        last
 *   …  |  known         |  in memory      |
 *
 * All uncommitted entries are known, and the last committed one: the log ends with that if they are
 * truncated. The driver has the recent ones in memory, so frames can be planned without the bytes;
 * older ones are read by `readEntries`.
 */
export class EntryLocations {
  readonly #numbers: number[] = []
  /** Elements before it are unused; they are removed together once there are many. */
  #head = 0
  #first: number
  #last: number
  #recentFrom: number
  #recentBytes = 0
  #bytesLimit = 0
  #entriesLimit = 0

  /** `base` is an entry that is never truncated, or the log's start. No entry is in memory yet. */
  constructor(base: Omit<EntryLocation, 'term'>) {
    this.#first = base.index
    this.#last = base.index
    this.#recentFrom = base.index + 1
    this.#numbers.push(base.position, base.sizeBytes, base.headerCrc)
  }

  /** Adds an entry that recovery found. */
  addRecovered(position: number, sizeBytes: number, headerCrc: number): void {
    this.#numbers.push(position, sizeBytes, headerCrc)
    this.#last++
    this.#recentFrom = this.#last + 1
  }

  add(position: number, sizeBytes: number, headerCrc: number): void {
    this.#numbers.push(position, sizeBytes, headerCrc)
    this.#last++
    this.#recentBytes += sizeBytes
    while (this.#recentFrom < this.#last && this.#isOverLimit()) {
      this.#recentBytes -= this.sizeAt(this.#recentFrom)
      this.#recentFrom++
    }
  }

  #isOverLimit(): boolean {
    const count = this.#last - this.#recentFrom + 1
    return this.#recentBytes > this.#bytesLimit || count > this.#entriesLimit
  }

  /** Limits the recent entries. The newest one is always among them. */
  limitRecent(bytes: number, entries: number): void {
    this.#bytesLimit = bytes
    this.#entriesLimit = entries
  }

  /** Records that the entries before `index` have left the memory before the limits required it. */
  setRecentFrom(index: number): void {
    for (; this.#recentFrom < Math.min(index, this.#last); this.#recentFrom++)
      this.#recentBytes -= this.sizeAt(this.#recentFrom)
  }

  get recentFrom(): number {
    return this.#recentFrom
  }

  isRecent(index: number): boolean {
    return index >= this.#recentFrom && index <= this.#last
  }

  #at(index: number): number {
    return (this.#head + index - this.#first) * WIDTH
  }

  positionAt(index: number): number {
    return this.#numbers[this.#at(index)] as number
  }

  sizeAt(index: number): number {
    return this.#numbers[this.#at(index) + 1] as number
  }

  /** Returns the position of the first byte after the entry. */
  endAt(index: number): number {
    return this.positionAt(index) + this.sizeAt(index)
  }

  headerCrcAt(index: number): number {
    return this.#numbers[this.#at(index) + 2] as number
  }

  seal(index: number, headerCrc: number): void {
    this.#numbers[this.#at(index) + 2] = headerCrc
  }

  /** Replaces the estimates for a damaged entry. */
  correct(index: number, position: number, sizeBytes: number, headerCrc: number): void {
    if (index < this.#first || index > this.#last) return
    const at = this.#at(index)
    this.#numbers[at] = position
    this.#numbers[at + 1] = sizeBytes
    this.#numbers[at + 2] = headerCrc
  }

  /** Removes `index` and everything after it. Returns the positions of what it removed. */
  truncateFrom(index: number): number[] {
    const positions: number[] = []
    for (; this.#last >= index && this.#last > this.#first; this.#last--) {
      positions.push(this.positionAt(this.#last))
      if (this.#last >= this.#recentFrom) this.#recentBytes -= this.sizeAt(this.#last)
      this.#numbers.length -= WIDTH
    }
    this.#recentFrom = Math.min(this.#recentFrom, index)
    return positions.reverse()
  }

  /** Evicts entries before `index`, unless they are recent. */
  evictBefore(index: number): void {
    const first = Math.min(index, this.#recentFrom)
    if (first <= this.#first) return
    this.#head += first - this.#first
    this.#first = first
    if (this.#head > 1024 && this.#head * 2 * WIDTH > this.#numbers.length) {
      this.#numbers.splice(0, this.#head * WIDTH)
      this.#head = 0
    }
  }
}
