import type { Clock, DiskFile } from '../../platform/index.ts'
import {
  assertOwnHeader,
  BLANK_HEADER_BYTES,
  ENTRY_HEADER_BYTES,
  type Entry,
  encodeBlank,
  positionAfter
} from './entry.ts'
import { Latency } from './latency.ts'
import type { Segment, Segments } from './segments.ts'
import type { FlushMode } from './types.ts'

const ZERO_CHUNK_BYTES = 1024 * 1024
const NO_HEADER = Buffer.alloc(ENTRY_HEADER_BYTES)

/** The part of a write that goes to one segment. */
interface Group {
  readonly segmentPosition: number
  readonly at: number
  readonly buffers: Buffer[]
  bytes: number
}

/** Writes entries at the end of the segments, and zeros over truncated ones. One call at a time. */
export class SegmentWriter {
  readonly writes: Latency
  readonly syncs: Latency
  bytesWritten = 0
  entriesWritten = 0
  readonly #segments: Segments
  readonly #flushMode: FlushMode
  #diskEnd: number
  /** No byte of an entry from here on was ever handed to the disk, not even by a failed write. */
  #touchedEnd: number
  /** Whether a segment was begun since the last `takeRolled`. */
  #rolled = false

  /** `end` is the end of the last entry on disk. */
  constructor(segments: Segments, clock: Clock, flushMode: FlushMode, end: number) {
    this.#segments = segments
    this.#flushMode = flushMode
    this.#diskEnd = end
    this.#touchedEnd = end
    this.writes = new Latency(clock)
    this.syncs = new Latency(clock)
  }

  /** Returns whether the entry continues a segment in blocks that are already allocated. */
  hasSpaceFor({ position, bytes }: Entry): boolean {
    const at = position % this.#segments.segmentBytes
    return at > 0 && at + bytes.length <= (this.#segments.at(position)?.preparedBytes ?? 0)
  }

  /** Returns whether a segment was begun since the last call. */
  takeRolled(): boolean {
    const rolled = this.#rolled
    this.#rolled = false
    return rolled
  }

  /**
   * Resolves when the entries are on disk with SYNC_FLUSH, in the page cache with ASYNC_FLUSH.
   */
  async append(entries: readonly Entry[]): Promise<void> {
    const segments = this.#segments
    const durably = this.#flushMode === 'sync'
    const groups = this.#groups(entries)
    const last = entries.at(-1) as Entry
    const end = last.position + last.bytes.length
    this.#touchedEnd = Math.max(this.#touchedEnd, end)
    for (const group of groups) {
      if (segments.at(group.segmentPosition) === null) {
        await segments.growTo(group.segmentPosition)
        this.#rolled = true
      }
      const segment = segments.at(group.segmentPosition) as Segment
      const groupEnd = group.at + group.bytes
      // Zeros that are being written ahead must not overwrite these bytes.
      if (segment.zeroingFrom !== null && segment.zeroingFrom < groupEnd) await segment.zeroing
      const file = await segments.acquire(segment)
      try {
        this.writes.begin()
        if (durably) this.syncs.begin()
        group.buffers.push(segments.zeroPadding(groupEnd))
        if (durably) await segments.append(file, group.buffers, group.at)
        else await file.write(group.buffers, group.at)
      } finally {
        this.writes.end()
        if (durably) this.syncs.end()
        segments.release(segment)
      }
      if (!durably) segment.dirty = true
      segment.preparedBytes = Math.max(segment.preparedBytes, groupEnd)
      this.bytesWritten += group.bytes
    }
    for (const entry of entries) {
      const segment = segments.at(entry.position) as Segment
      if (entry.position === segment.firstPosition) segment.firstIndex = entry.index
      segment.lastTimeMs = entry.timeMs
    }
    this.entriesWritten += entries.length
    this.#diskEnd = end
  }

  /** Groups the entries by segment. The blank record at a segment's end belongs to its group. */
  #groups(entries: readonly Entry[]): Group[] {
    const { segmentBytes } = this.#segments
    const groups: Group[] = []
    let end = this.#diskEnd
    let group: Group | null = null
    const open = (position: number): Group => {
      const at = position % segmentBytes
      const opened: Group = { segmentPosition: position - at, at, buffers: [], bytes: 0 }
      groups.push(opened)
      return opened
    }
    for (const entry of entries) {
      const { position, bytes } = entry
      assertOwnHeader(entry)
      // Anywhere else it would overwrite acknowledged entries, or leave a hole before it.
      if (position !== positionAfter(end, bytes.length, segmentBytes))
        throw new Error(`invariant violated: entry ${entry.index} is written at the end, ${end}`)
      if (position !== end) {
        group ??= open(end)
        group.buffers.push(encodeBlank(position - end))
        group.bytes += BLANK_HEADER_BYTES
        group = null
      }
      group ??= open(position)
      group.buffers.push(bytes)
      group.bytes += bytes.length
      end = position + bytes.length
    }
    return groups
  }

  /** Syncs all segments that were written since their last sync. */
  async sync(): Promise<void> {
    const segments = this.#segments
    const dirty = segments.list.filter(segment => segment.dirty)
    for (const segment of dirty) segment.dirty = false
    for (const segment of dirty) {
      const file = await segments.acquire(segment)
      try {
        this.syncs.begin()
        await file.datasync()
      } finally {
        this.syncs.end()
        segments.release(segment)
      }
    }
  }

  /** Continues at `end` once a truncation is on disk. */
  endsAt(end: number): void {
    this.#diskEnd = end
    this.#touchedEnd = end
  }

  /** Overwrites the entries at `positions`, all of them after `end`, with zeros (R-L5). */
  async zeroFrom(end: number, positions: readonly number[]): Promise<void> {
    const segments = this.#segments
    while (segments.last().firstPosition > end) await segments.retireLast()
    await segments.disk.syncDirectory(segments.directory)
    const segment = segments.last()
    if (segment.zeroing !== null) await segment.zeroing
    const file = await segments.acquire(segment)
    try {
      const used = Math.min(await file.size(), this.#touchedEnd - segment.firstPosition)
      // Headers first: if the process is killed midway, no valid entry may remain after a gap.
      for (let i = positions.length - 1; i >= 0; i--) {
        const at = positions[i]! - segment.firstPosition
        if (at + ENTRY_HEADER_BYTES <= used) await file.write([NO_HEADER], at)
      }
      await zeroRange(file, end - segment.firstPosition, used)
    } finally {
      segments.release(segment)
    }
  }
}

/** Overwrites a range with zeros, from its end backwards, and syncs the file. */
export async function zeroRange(file: DiskFile, from: number, to: number): Promise<void> {
  for (let end = to; end > from; end -= ZERO_CHUNK_BYTES) {
    const start = Math.max(from, end - ZERO_CHUNK_BYTES)
    await file.write([Buffer.alloc(end - start)], start)
  }
  await file.datasync()
}
