import { FRAME_BYTES_MAX } from '../../../protocol/index.ts'
import type { RecordReader } from '../../files/records.ts'
import { SourceError } from '../../files/sourceLog.ts'

/** Twice the largest frame in which a client can send a message, or receive it. */
const RECORD_BYTES_MAX = 2 * FRAME_BYTES_MAX

/** Finds the messages in a log that arrives in parts, which may end anywhere. */
export class RecordBuffer {
  /** Log position of the first record that is not complete yet. */
  position: number
  /** Log position after the last byte that has arrived. */
  end: number
  readonly #recordAt: RecordReader
  #memory = Buffer.alloc(0)
  #bytes = this.#memory

  constructor(recordAt: RecordReader, position: number) {
    this.#recordAt = recordAt
    this.position = position
    this.end = position
  }

  /**
   * Adds the next part, and returns where the messages that it completes begin in `bytes`. Those
   * are valid until the next call. Throws SourceError at an invalid record.
   */
  add(part: Buffer): { bytes: Buffer; starts: number[] } {
    // The unused end of a file may reach beyond what has arrived.
    const added = part.subarray(Math.max(0, this.position - this.end))
    const rest = this.#bytes.subarray(this.#bytes.length - Math.max(0, this.end - this.position))
    const length = rest.length + added.length
    // A damaged length would otherwise make this wait for up to 2 GiB, and keep it all.
    if (rest.length > RECORD_BYTES_MAX) throw this.#invalid()
    if (length > this.#memory.length) this.#memory = Buffer.allocUnsafeSlow(2 * length)
    // The beginning of a long record stays in place, instead of being copied for each part.
    const isAtStart = rest.buffer === this.#memory.buffer && rest.byteOffset === 0
    if (!isAtStart) this.#memory.set(rest)
    this.#memory.set(added, rest.length)
    const bytes = this.#memory.subarray(0, length)
    this.#bytes = bytes
    this.end += part.length

    const starts: number[] = []
    for (let at = 0; ; ) {
      const record = this.#recordAt(bytes, at, this.position)
      if (record === null) return { bytes, starts }
      const next = record === 'end' ? at : 'blankEnd' in record ? record.blankEnd : record.next
      if (record === 'end' || next <= at) throw this.#invalid()
      if ('next' in record && record.messageAt !== null) starts.push(record.messageAt)
      this.position += next - at
      at = next
    }
  }

  #invalid(): SourceError {
    return new SourceError(`the master's log has no valid message at ${this.position}`)
  }
}
