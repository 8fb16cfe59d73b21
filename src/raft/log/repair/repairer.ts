import { type Clock, type Logger, Mutex, pause } from '../../../platform/index.ts'
import type { EntryLocation, Faults } from '../../core/index.ts'
import {
  decodeEntry,
  ENTRY_HEADER_BYTES,
  type Entry,
  encodeBlank,
  entryHeaderCrc,
  entryIndex,
  entryPosition,
  entryPrevCrc,
  isEntryValid,
  locationOf
} from '../entry.ts'
import { RepairError } from '../errors.ts'
import { type IndexFile, putUnit, UNIT_BYTES, unitOf } from '../indexFile.ts'
import type { Segment, Segments } from '../segments.ts'
import { isShortage, RETRY_SHORTAGE_MS } from '../shortage.ts'
import type { Fault } from '../types.ts'
import { RUN_FAULTS_MAX } from './verify.ts'

/** The parts of the log that the repairer changes. */
export interface RepairHost {
  readonly segmentFiles: Segments
  readonly units: IndexFile
  readonly faults: Faults
  readonly firstIndex: number
  readonly commitIndex: number
  headerCrcAt(index: number): Promise<number | null>
  verify(fromIndex: number, maxBytes: number): Promise<unknown>
  assertWritable(): void
  fail(operation: 'write', error: Error): void
  /** Called when the entry is repaired. */
  repaired(location: EntryLocation, prevCrc: number): void
}

/** Writes damaged entries back in place, one at a time. */
export class Repairer {
  readonly #host: RepairHost
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #writes = new Mutex()

  constructor(host: RepairHost, clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
    this.#host = host
  }

  write(index: number, bytes: Buffer): Promise<void> {
    // The entry was trimmed while the bytes were in flight.
    if (index < this.#host.firstIndex) return Promise.resolve()
    if (!this.#host.faults.has(index))
      return Promise.reject(new RepairError(index, 'it is not damaged'))
    return this.#writes.run(() => this.#repair(index, bytes))
  }

  idle(): Promise<void> {
    return this.#writes.settled()
  }

  async #repair(index: number, bytes: Buffer): Promise<void> {
    this.#host.assertWritable()
    const fault = this.#host.faults.get(index)
    if (fault === null) return // It was truncated or trimmed while this repair was queued.
    try {
      await this.#assertMatchesFault(fault, bytes)
    } catch (error) {
      if (!this.#wasRemoved(fault)) throw error
    }
    let isLogged = false
    while (!this.#wasRemoved(fault)) {
      this.#host.assertWritable()
      try {
        await this.#put(fault, bytes)
        return
      } catch (error) {
        if (!isShortage(error)) throw error
      }
      if (!isLogged)
        this.#logger.error('LMQ1035: A repair is waiting for disk space or a file descriptor', {
          index
        })
      isLogged = true
      await pause(this.#clock, RETRY_SHORTAGE_MS)
    }
  }

  async #put(fault: Fault, bytes: Buffer): Promise<void> {
    const { index } = fault
    const { faults, units } = this.#host
    const entry = decodeEntry(bytes)
    await this.#writeToSegment([entry])
    if (this.#wasRemoved(fault)) return
    await units.rewrite(index, unitOf(entry))
    const segment = this.#host.segmentFiles.at(entry.position)
    if (segment?.firstPosition === entry.position) segment.firstIndex = index
    // Only the start of a long run of damaged entries is listed.
    if (!faults.has(index + 1))
      await this.#host.verify(index + 1, RUN_FAULTS_MAX * ENTRY_HEADER_BYTES).catch(() => {})
    if (this.#wasRemoved(fault)) return
    this.#host.repaired(locationOf(entry), entryPrevCrc(bytes))
    this.#logger.info('Repaired a damaged entry', { index, left: faults.size })
  }

  /** Overwrites consecutive applied entries of one segment, whether or not they are listed. */
  overwrite(entries: readonly Entry[]): Promise<void> {
    return this.#writes.run(async () => {
      this.#host.assertWritable()
      if (entries.length === 0 || entries[0]!.index < this.#host.firstIndex) return
      await this.#writeToSegment(entries)
      const units = Buffer.alloc(entries.length * UNIT_BYTES)
      for (const [i, entry] of entries.entries())
        putUnit(units, i * UNIT_BYTES, entry.index, unitOf(entry))
      await this.#host.units.writeRaw(entries[0]!.index, units)
      for (const entry of entries)
        if (this.#host.faults.has(entry.index))
          this.#host.repaired(locationOf(entry), entryPrevCrc(entry.bytes))
    })
  }

  async #writeToSegment(entries: readonly Entry[]): Promise<void> {
    const { segmentFiles: segments } = this.#host
    const segment = segments.at(entries[0]!.position) as Segment
    const at = entries[0]!.position - segment.firstPosition
    let bytes = Buffer.concat(entries.map(entry => entry.bytes))
    // A deleted file has also lost its blank record, which snapshots copy.
    if (
      segments.next(segment)?.firstIndex === entries.at(-1)!.index + 1 &&
      entries.at(-1)!.index < this.#host.commitIndex
    )
      bytes = Buffer.concat([bytes, encodeBlank(segments.segmentBytes - at - bytes.length)])
    const file = await segments.acquire(segment)
    try {
      await file.write([bytes], at)
      await file.datasync()
      segment.preparedBytes = Math.max(segment.preparedBytes, at + bytes.length)
    } catch (error) {
      if (!isShortage(error)) this.#host.fail('write', error as Error)
      throw error
    } finally {
      segments.release(segment)
    }
  }

  /**
   * Whether the entry was truncated or trimmed in the meantime, so that checks against the log
   * prove nothing.
   */
  #wasRemoved(fault: Fault): boolean {
    const { faults, firstIndex } = this.#host
    return faults.get(fault.index) !== fault || fault.index < firstIndex
  }

  /** Throws unless `bytes` are the damaged entry. */
  async #assertMatchesFault({ index, headerCrc }: Fault, bytes: Buffer): Promise<void> {
    if (!isEntryValid(bytes) || entryIndex(bytes) !== index)
      throw new RepairError(index, 'they are not a valid entry of that index')
    if (this.#host.segmentFiles.at(entryPosition(bytes)) === null)
      throw new RepairError(index, `they belong to ${entryPosition(bytes)}, outside of this log`)
    if (headerCrc !== null) {
      const theirs = entryHeaderCrc(bytes)
      if (theirs === headerCrc) return
      throw new RepairError(index, `its header has CRC ${headerCrc}, theirs ${theirs}`)
    }
    if (this.#host.faults.has(index - 1)) return
    const prevCrc = await this.#host.headerCrcAt(index - 1)
    if (prevCrc !== null && prevCrc !== entryPrevCrc(bytes))
      throw new RepairError(index, `they do not continue entry ${index - 1}`)
  }
}
