import type { MemoryPool, MemoryReservation } from '../../platform/index.ts'
import type { LogRanges } from '../pages/pageReader.ts'
import { LARGE_MESSAGE_BYTES } from './deliveryPools.ts'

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
  /** Work of the filter for this pull, see `MessageFilter`. */
  work = 0
  diskReads = 0
  /** The next messages, which the filter needs from the disk; null if it needs none. */
  lacked: LogRanges | null = null
  /** The messages that were read for the filter and not rejected by it, by position. */
  loaded: Map<number, Buffer> | null = null
  readonly #memory: MemoryReservation | undefined
  /** Bytes of earlier pulls in the same reservation. */
  readonly #earlierBytes: number

  constructor(offset: number, memory: MemoryReservation | undefined) {
    this.#memory = memory
    this.#earlierBytes = memory?.bytes ?? 0
    this.first = offset
    this.next = offset
  }

  /** Returns whether there is memory for the selected messages, and those that the filter needs. */
  tryReserve(pool: MemoryPool): boolean {
    let bytes = this.#earlierBytes + this.bytes
    if (this.lacked !== null) for (const length of this.lacked.lengths) bytes += length
    return this.#memory?.tryResize(bytes, pool) ?? true
  }

  /** Returns the size of a smaller selection if memory is scarce; null if this one is fair. */
  smallerBytes(pool: MemoryPool): number | null {
    const memory = this.#memory
    if (this.messages < 2 || !memory?.exceedsFairSize(this.#earlierBytes + this.bytes, pool))
      return null
    return memory.fairBytes(pool) - this.#earlierBytes
  }

  /** Returns the selected messages, joined, if the filter has read them all; otherwise null. */
  loadedChunk(): Buffer | null {
    const messages: Buffer[] = []
    for (const [run, first] of this.positions.entries())
      for (let at = first; at < first + this.lengths[run]!; at += messages.at(-1)!.length) {
        const message = this.loaded?.get(at)
        if (!message?.length) return null
        messages.push(message)
      }
    const isLarge = messages.length === 1 && this.bytes > LARGE_MESSAGE_BYTES
    return isLarge ? messages[0]! : Buffer.concat(messages)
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
    this.loaded?.delete(position)
  }
}
