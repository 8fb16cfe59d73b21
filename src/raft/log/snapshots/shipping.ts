import type { EntryLocation } from '../../core/index.ts'
import type { EntryReader } from '../reader.ts'
import type { Segments } from '../segments.ts'

/** Access to a running log for snapshots: entry locations, and the raw bytes of its segments. */
export class SnapshotAccess {
  readonly #segments: Segments
  readonly #reader: EntryReader

  constructor(segments: Segments, reader: EntryReader) {
    this.#segments = segments
    this.#reader = reader
  }

  /** Rejects with DamagedEntryError or TrimmedError. */
  locate(index: number): Promise<EntryLocation> {
    return this.#reader.locate(index)
  }

  /**
   * Reads `length` unchecked bytes of one segment from `position` on: fewer at the end of its file,
   * null if it is trimmed.
   */
  async read(position: number, length: number): Promise<Buffer | null> {
    const segment = this.#segments.at(position)
    if (segment === null || segment.retired) return null
    const target = Buffer.allocUnsafeSlow(length)
    const inSegment = position - segment.firstPosition
    const bytesRead = await this.#segments.read(segment, target, length, inSegment)
    return target.subarray(0, bytesRead)
  }
}
