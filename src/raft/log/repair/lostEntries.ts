import { type EntryLocation, isBlocking, type LogIndex } from '../../core/index.ts'
import { decodeEntry, type Entry, entryHeaderCrc, isEntryValid, placeholderFor } from '../entry.ts'
import { LogBytes } from '../recovery/logBytes.ts'
import type { Fault } from '../types.ts'
import type { Repairer, RepairHost } from './repairer.ts'

/** Bytes after which entries are written and synced. */
const WRITE_BYTES = 1024 * 1024

/** Consecutive entries of one term and one segment, at the positions [`from`, `to`). */
export interface LostRange {
  readonly firstIndex: number
  readonly lastIndex: number
  readonly term: number
  readonly from: number
  readonly to: number
}

interface Host extends RepairHost {
  readonly index: LogIndex
  locate(index: number): Promise<EntryLocation>
  entryAt(index: number): Entry | null
  termAt(index: number): number | null
}

/**
 * Finds and replaces applied entries that this log cannot read (R-D15). It reads the files itself,
 * because not every damaged entry is listed as a fault. Calls reject with the disk's error, or if
 * the log is closed or trimmed meanwhile.
 */
export class LostEntries {
  readonly #log: Host
  readonly #repairer: Repairer

  constructor(log: Host, repairer: Repairer) {
    this.#log = log
    this.#repairer = repairer
  }

  /** The listed faults of applied entries. */
  get faults(): Fault[] {
    const { faults } = this.#log
    return faults.values().filter(fault => !isBlocking(fault, faults.appliedIndex))
  }

  /**
   * Resolves to the unreadable applied entries of all segments with a fault. Repairs those that are
   * still in memory, or readable again.
   */
  async find(): Promise<LostRange[]> {
    const { segmentFiles: segments, faults, units } = this.#log
    const ranges: LostRange[] = []
    for (const segment of new Set(this.faults.map(({ index }) => segments.ofIndex(index)))) {
      const end = segments.next(segment)?.firstIndex || Number.POSITIVE_INFINITY
      const lastIndex = Math.min(end - 1, faults.appliedIndex, units.writtenIndex)
      await this.#repair(segment.firstIndex, lastIndex, async location => {
        extend(ranges, location)
        return null
      })
    }
    return ranges
  }

  /** Resolves to the parts of another member's ranges that this log cannot supply. */
  async lacking(ranges: readonly LostRange[]): Promise<LostRange[]> {
    const log = this.#log
    const lacking: LostRange[] = []
    for (const range of ranges) {
      let { firstIndex, from } = range
      if (firstIndex >= log.firstIndex && log.termAt(firstIndex) === null)
        throw new Error(`the term of entry ${firstIndex} is unknown`)
      // A lagging log may end within the range, or continue with entries that were never committed.
      if (firstIndex >= log.firstIndex && log.termAt(firstIndex) === range.term) {
        const lastIndex = log.index.terms.findAtMost(range.lastIndex, range.term)
        for await (const [location, bytes] of this.#scan(firstIndex, lastIndex)) {
          if (bytes === null && log.entryAt(location.index) === null) extend(lacking, location)
          firstIndex = location.index + 1
          from = location.position + location.sizeBytes
        }
      }
      if (from < range.to) lacking.push({ ...range, firstIndex, from })
    }
    return lacking
  }

  /** Repairs a range with those of `copies` that are its entries. They come in the log's order. */
  async restore(range: LostRange, copies: AsyncIterator<Entry, void>): Promise<void> {
    let next = await copies.next()
    if (next.done) return
    if (this.#log.units.estimateOf(range.firstIndex) !== null)
      throw new Error(
        `the bucket has entry ${next.value.index}, but raft/index has lost its location: restore the store from the bucket`
      )
    await this.#repair(range.firstIndex, range.lastIndex, async ({ index, headerCrc }) => {
      while (!next.done && next.value.index < index) next = await copies.next()
      return !next.done && entryHeaderCrc(next.value.bytes) === headerCrc ? next.value : null
    })
  }

  /** Makes a leader send snapshots instead of the entries up to `index`. */
  markWrittenOff(index: number): void {
    this.#log.index.writtenOffIndex = Math.max(this.#log.index.writtenOffIndex, index)
  }

  /** Replaces the unreadable entries of a range with placeholders of this log time, ms. */
  async replace({ firstIndex, lastIndex }: LostRange, timeMs: number): Promise<void> {
    await this.#repair(firstIndex, lastIndex, async location => {
      const prevCrc = await this.#log.headerCrcAt(location.index - 1)
      if (prevCrc === null) throw new Error(`the header of entry ${location.index - 1} is lost`)
      return placeholderFor(location, prevCrc, timeMs)
    })
  }

  async #repair(
    firstIndex: number,
    lastIndex: number,
    substitute: (lost: EntryLocation) => Promise<Entry | null>
  ): Promise<void> {
    const run: Entry[] = []
    for await (const [location, stored] of this.#scan(firstIndex, lastIndex)) {
      const { index, position } = location
      let entry: Entry | null = null
      if (stored === null || this.#log.faults.has(index)) {
        const bytes = stored ?? this.#log.entryAt(index)?.bytes
        entry = bytes ? decodeEntry(Buffer.from(bytes)) : await substitute(location)
      }
      // After a restart, new estimates may continue a range in the next segment.
      const endsRun = entry === null || position % this.#log.segmentFiles.segmentBytes === 0
      if (run.length > 0 && (endsRun || position - run[0]!.position >= WRITE_BYTES))
        await this.#repairer.overwrite(run.splice(0))
      if (entry !== null) run.push(entry)
    }
    await this.#repairer.overwrite(run)
  }

  /** Yields entries of one segment with their bytes on the disk, or null if those are damaged. */
  async *#scan(
    firstIndex: number,
    lastIndex: number
  ): AsyncGenerator<[EntryLocation, Buffer | null]> {
    const log = this.#log
    const file = new LogBytes(log.segmentFiles)
    let hasEnded = false
    for (let index = Math.max(firstIndex, log.firstIndex); index <= lastIndex; index++) {
      log.assertWritable()
      const location = locationOfFault(log.faults.get(index)) ?? (await log.locate(index))
      const bytes: Buffer | null = hasEnded
        ? null
        : await file.view(location.position, location.sizeBytes)
      hasEnded = bytes === null || bytes.length === 0
      const isIntact =
        bytes !== null && isEntryValid(bytes) && entryHeaderCrc(bytes) === location.headerCrc
      yield [location, isIntact ? bytes : null]
    }
  }
}

/** Returns null unless the fault's header is known. */
export function locationOfFault(fault: Fault | null): EntryLocation | null {
  if (fault === null) return null
  const { term, sizeBytes, headerCrc } = fault
  if (term === null || sizeBytes === null || headerCrc === null) return null
  return { ...fault, term, sizeBytes, headerCrc }
}

/** Adds an entry. A blank record ends each segment, so no range continues into the next. */
function extend(ranges: LostRange[], { index, term, position, sizeBytes }: EntryLocation): void {
  const last = ranges.at(-1)
  const continues = last?.to === position && last.term === term
  const start = continues ? ranges.pop()! : { firstIndex: index, term, from: position }
  ranges.push({ ...start, lastIndex: index, to: position + sizeBytes })
}
