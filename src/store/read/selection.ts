/** Messages selected by a pull, as runs of adjacent ones. */
export class Selection {
  readonly positions: number[] = []
  readonly lengths: number[] = []
  /** For each run: number of messages up to its end, and the queue offset after its last. */
  readonly counts: number[] = []
  readonly nexts: number[] = []
  messages = 0
  bytes = 0
  readonly first: number
  next: number
  /** Number of units that were added or skipped. */
  units = 0
  lastPosition = 0
  /** Position of the last message that did not match. */
  passedPosition = Number.POSITIVE_INFINITY
  /** `Visibility.start` if the next message is before it, otherwise 0. */
  skipsTo = 0
  done = false
  /** Some units were read from the disk. */
  cold = false
  /** Work of the filter for this pull, see `MessageFilter`. */
  work = 0
  diskReads = 0
  /** Position and size of the message that the filter needs from the disk; size 0 if none. */
  lackedPosition = 0
  lackedSize = 0
  /** The message at `lackedPosition` after it was read. */
  read: Buffer | null = null

  constructor(offset: number) {
    this.first = offset
    this.next = offset
  }

  /** Adds the message of the next unit. */
  add(position: number, size: number): void {
    const run = this.positions.length - 1
    this.next += 1
    this.units += 1
    this.messages += 1
    this.bytes += size
    this.lastPosition = position
    if (run >= 0 && this.positions[run]! + this.lengths[run]! === position) {
      this.lengths[run]! += size
      this.counts[run] = this.messages
      this.nexts[run] = this.next
    } else {
      this.positions.push(position)
      this.lengths.push(size)
      this.counts.push(this.messages)
      this.nexts.push(this.next)
    }
  }

  /** Skips the message of the next unit, which does not match. */
  skip(position: number): void {
    this.next += 1
    this.units += 1
    this.passedPosition = position
  }
}
