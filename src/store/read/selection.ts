/** Mean distance between a queue's messages from which read-ahead is wasted, in bytes. */
const SCATTERED_GAP_BYTES = 64 * 1024
/** A single run below this size is no sign of a sequential reader. */
const SHORT_RUN_BYTES = 4 * 1024

/** Messages selected by a pull, as runs of adjacent ones. */
export class Selection {
  positions: number[] = []
  lengths: number[] = []
  /** For each run: number of messages up to its end, and the queue offset after its last. */
  counts: number[] = []
  nexts: number[] = []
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

  /** Whether the messages lie far apart in the log, as when many queues are written in turn. */
  get isScattered(): boolean {
    if (this.positions.length === 1) return this.bytes < SHORT_RUN_BYTES
    const gapBytes = this.lastPosition - this.positions[0]! - this.bytes
    return gapBytes > SCATTERED_GAP_BYTES * (this.messages - 1)
  }

  /** The same for the message that the filter needs, by its distance from the one before. */
  get isLackedScattered(): boolean {
    const passed = Number.isFinite(this.passedPosition) ? this.passedPosition : 0
    return this.lackedPosition - Math.max(passed, this.lastPosition) > SCATTERED_GAP_BYTES
  }

  /** Adds the message of the next unit. */
  add(position: number, size: number): void {
    const run = this.positions.length - 1
    this.next += 1
    this.units += 1
    this.messages += 1
    this.bytes += size
    this.lastPosition = position
    if (run < 0) {
      // Most pulls have one run, and a first `push` allocates space for seventeen.
      this.positions = [position]
      this.lengths = [size]
      this.counts = [1]
      this.nexts = [this.next]
    } else if (this.positions[run]! + this.lengths[run]! === position) {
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
