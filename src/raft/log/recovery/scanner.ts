import { type EntryLocation, EntryLocations, Faults, LogIndex, TermMap } from '../../core/index.ts'
import {
  BLANK_HEADER_BYTES,
  BLANK_MAGIC,
  ENTRY_HEADER_BYTES,
  type Entry,
  entryBodyCrc,
  entryHeaderCrc,
  entryIndex,
  entryPosition,
  entryPrevCrc,
  entrySize,
  entryTerm,
  entryTimeMs,
  findHeader,
  getUint64,
  isBodyValid,
  isHeaderValid,
  positionAfter
} from '../entry.ts'
import { UnusableLogError } from '../errors.ts'
import { estimatedUnit, getUnit, type IndexFile, UNIT_BYTES, type Unit } from '../indexFile.ts'
import type { StoredConfiguration } from '../metadata/configurationFile.ts'
import type { Segments } from '../segments.ts'
import type { Fault } from '../types.ts'
import { estimateRuns, findSuccessor } from './estimates.ts'
import { LogBytes } from './logBytes.ts'
import { ScannedUnits, UNITS_PER_READ } from './scannedUnits.ts'

/**
 * Distance within which a valid record is searched after a bad one: more than the largest write.
 */
export const SEARCH_BYTES = 32 * 1024 * 1024
/** With more damaged entries the disk counts as lost, and the node must rejoin as a new member. */
const FAULTS_MAX = 65_536

/** An entry as it was found. */
export interface ScannedEntry extends EntryLocation {
  /** 0 if unknown. */
  readonly timeMs: number
}

export interface ScanOptions {
  readonly segments: Segments
  readonly index: IndexFile
  /** The journal's entries by index. The scan removes those that it restores. */
  readonly journaled: Map<number, Entry>
  /** The entry before the log's first one. */
  readonly start: ScannedEntry
  readonly watermark: number
  readonly powerLoss: boolean
  readonly weakestMode: 'sync' | 'async'
  /** Positions of entries after this index are remembered. */
  readonly keepFrom: number
  /** Last entry whose location may be estimated (R-D17); 0 if a peer may supply entries. */
  readonly estimableIndex: number
  readonly configurations: readonly StoredConfiguration[]
}

interface Record {
  readonly kind: 'good' | 'bodyBad' | 'chainBroken' | 'bad'
  readonly position: number
  /** The header, if it is valid and names this index and position. */
  readonly meta: ScannedEntry | null
  readonly bodyCrc: number
}

/**
 * Scans the log from its start to its end: by index units where the log is trusted (`walk`),
 * otherwise by the entries themselves (`scan`). Classifies bad records by the table in
 * docs/internals/raft-design.md, Recovery of a log.
 */
export class Scanner {
  readonly bytes: LogBytes
  readonly faults = new Faults()
  readonly #terms: TermMap
  /** Index of the next record. */
  nextIndex: number
  /** End of the previous record. */
  end: number
  /** Position of the first entry above the watermark; null if there is none. */
  aboveWatermark: number | null = null
  /** Whether unidentified faults at the end were dropped. */
  droppedUnknown = false
  readonly #o: ScanOptions
  #last: ScannedEntry
  #locations: EntryLocations | null = null
  /** null if unknown; then the chain is not checked. */
  #prevCrc: number | null
  #prevTerm: number
  /**
   * After an unexplained break in the chain, entries count only if their index units confirm them.
   */
  #requiresUnitMatch = false
  /** Unidentified faults that await a valid entry after them. */
  #unknown: { index: number; position: number }[] = []
  readonly #units: ScannedUnits

  constructor(options: ScanOptions) {
    this.#o = options
    this.bytes = new LogBytes(options.segments)
    this.#units = new ScannedUnits(options.index)
    this.nextIndex = options.start.index + 1
    this.end = options.start.position
    this.#last = options.start
    this.#terms = new TermMap(options.start.index, options.start.term)
    this.#prevCrc = options.start.headerCrc
    this.#prevTerm = options.start.term
  }

  /** Returns the index of the log, with the locations of all entries after `keepFrom`. */
  index(): LogIndex {
    return new LogIndex(this.#terms, this.#locations ?? new EntryLocations(this.#last), this.faults)
  }

  get lastTimeMs(): number {
    return this.#last.timeMs
  }

  /** Takes entries below `untilIndex` from the index units. Stops early at an untrustworthy one. */
  async walk(untilIndex: number): Promise<void> {
    const { segmentBytes } = this.#o.segments
    while (this.nextIndex < untilIndex) {
      const first = this.nextIndex
      const count = Math.min(UNITS_PER_READ * 8, untilIndex - first)
      const raw = await this.#o.index.readRaw(first, count)
      for (let i = 0; i < count; i++) {
        const at = i * UNIT_BYTES
        const position = getUint64(raw, at)
        const sizeBytes = raw.readUInt32BE(at + 16)
        const term = getUint64(raw, at + 8)
        const fits =
          sizeBytes >= ENTRY_HEADER_BYTES &&
          position === positionAfter(this.end, sizeBytes, segmentBytes) &&
          term >= this.#prevTerm
        if (!fits) return
        // The next unit confirms position and size. A term needs both neighbours, because damage
        // may turn a new term into the previous one. Otherwise check the CRC.
        const proved =
          i + 1 < count &&
          term === this.#prevTerm &&
          term === getUint64(raw, at + UNIT_BYTES + 8) &&
          first + i < this.#o.keepFrom &&
          follows(raw, at + UNIT_BYTES, position + sizeBytes, segmentBytes)
        if (!proved && getUnit(raw, at, first + i) === null) return
        const headerCrc = raw.readUInt32BE(at + 20)
        this.#accept({ index: first + i, term, position, sizeBytes, headerCrc, timeMs: 0 })
      }
    }
  }

  /** Takes entries below `untilIndex` from the segments. Returns false if the log ends before. */
  async scan(untilIndex: number): Promise<boolean> {
    while (this.nextIndex < untilIndex) {
      if (this.#acceptBuffered()) continue
      const record = await this.#record()
      if (record.kind !== 'good' && (await this.#restoreFromJournal())) continue
      const unit = await this.#unitAt(this.nextIndex)
      if (
        record.kind === 'good' &&
        (!this.#requiresUnitMatch || unit?.headerCrc === record.meta?.headerCrc)
      ) {
        await this.#acceptValid(record, unit)
        continue
      }
      if (record.kind === 'chainBroken' && (await this.#markPreviousDamaged(record, unit))) continue
      if (!(await this.#mayBeAcknowledged(record, unit))) break
      if (unit === null && record.kind === 'bad' && (await this.#estimate(record))) {
        // More segments may be deleted than faults can be listed.
        if (untilIndex <= this.#o.watermark) await this.walk(untilIndex)
        continue
      }
      if (!(await this.#markFault(record, unit))) break
    }
    await this.#units.flush()
    if (this.nextIndex >= untilIndex) {
      const next = { index: this.nextIndex, position: this.end }
      if (this.#unknown.length > 0) await this.#resolveUnknown(next)
      return true
    }
    this.droppedUnknown ||= this.#unknown.length > 0
    const dropped = this.#unknown[0]
    if (dropped !== undefined) {
      this.nextIndex = dropped.index
      this.end = this.#last.position + this.#last.sizeBytes
      this.#unknown = []
    }
    return false
  }

  /**
   * Takes the next entry without a promise if it and its unit are in memory and valid: the usual
   * case.
   */
  #acceptBuffered(): boolean {
    const header = this.bytes.peek(this.end, ENTRY_HEADER_BYTES)
    if (header === null || this.#requiresUnitMatch || this.#unknown.length > 0) return false
    if (!isHeaderValid(header) || entryPosition(header) !== this.end) return false
    if (entryIndex(header) !== this.nextIndex || entryPrevCrc(header) !== this.#prevCrc)
      return false
    const sizeBytes = entrySize(header)
    const term = entryTerm(header)
    const { segments } = this.#o
    if (positionAfter(this.end, sizeBytes, segments.segmentBytes) !== this.end) return false
    const whole = this.bytes.peek(this.end, sizeBytes)
    if (term < this.#prevTerm || whole === null || !isBodyValid(whole)) return false
    const unit = this.#units.peek(this.nextIndex)
    const headerCrc = entryHeaderCrc(header)
    if (unit?.headerCrc !== headerCrc || unit.position !== this.end) return false
    if (unit.bodyCrc !== entryBodyCrc(header)) return false
    const timeMs = entryTimeMs(header)
    const segment = segments.at(this.end)
    if (segment !== null) segment.lastTimeMs = timeMs
    this.#accept({ index: this.nextIndex, term, position: this.end, sizeBytes, headerCrc, timeMs })
    return true
  }

  /**
   * Writes the next entry into its segment if the journal has it (R-D18), and returns true. Rejects
   * with the disk's error: the journal may have the only copy.
   */
  async #restoreFromJournal(): Promise<boolean> {
    const { journaled, segments, watermark } = this.#o
    const entry = journaled.get(this.nextIndex)
    const segment = segments.at(this.end)
    if (entry === undefined || segment === null || entry.index <= watermark) return false
    if (entry.position !== this.end || entryPrevCrc(entry.bytes) !== this.#prevCrc) return false
    const at = entry.position - segment.firstPosition
    await segments.using(segment, file => file.writeDurably([entry.bytes], at))
    segment.preparedBytes = Math.max(segment.preparedBytes, at + entry.bytes.length)
    journaled.delete(entry.index)
    this.bytes.clear()
    return true
  }

  async #record(): Promise<Record> {
    const { segmentBytes } = this.#o.segments
    const span = segmentBytes - (this.end % segmentBytes)
    if (span < ENTRY_HEADER_BYTES + BLANK_HEADER_BYTES) return this.#recordAt(this.end + span)
    const here = await this.bytes.view(this.end, ENTRY_HEADER_BYTES)
    const isBlank =
      here.length >= BLANK_HEADER_BYTES &&
      here.readUInt32BE(0) === BLANK_MAGIC &&
      here.readUInt32BE(4) === span
    if (isBlank) return this.#recordAt(this.end + span)
    const record = await this.#recordAt(this.end)
    if (record.kind !== 'bad') return record
    // The damage may be in the blank record itself.
    const inNextSegment = await this.#recordAt(this.end + span)
    return inNextSegment.kind === 'good' ? inNextSegment : record
  }

  async #recordAt(position: number): Promise<Record> {
    const { segmentBytes } = this.#o.segments
    const header = await this.bytes.view(position, ENTRY_HEADER_BYTES)
    const bad: Record = { kind: 'bad', position, meta: null, bodyCrc: 0 }
    if (!isHeaderValid(header) || entryPosition(header) !== position) return bad
    if (entryIndex(header) !== this.nextIndex) return bad
    const sizeBytes = entrySize(header)
    if ((position % segmentBytes) + sizeBytes + BLANK_HEADER_BYTES > segmentBytes) return bad
    const meta: ScannedEntry = {
      index: this.nextIndex,
      term: entryTerm(header),
      position,
      sizeBytes,
      headerCrc: entryHeaderCrc(header),
      timeMs: entryTimeMs(header)
    }
    const bodyCrc = entryBodyCrc(header)
    const prevCrc = entryPrevCrc(header)
    const chained = this.#prevCrc === null || prevCrc === this.#prevCrc
    if (!chained || meta.term < this.#prevTerm)
      return { kind: 'chainBroken', position, meta, bodyCrc }
    const whole = await this.bytes.view(position, sizeBytes)
    return { kind: isBodyValid(whole) ? 'good' : 'bodyBad', position, meta, bodyCrc }
  }

  async #acceptValid(record: Record, unit: Unit | null): Promise<void> {
    const meta = record.meta as ScannedEntry
    this.#requiresUnitMatch = false
    if (this.#unknown.length > 0) await this.#resolveUnknown(meta)
    this.#accept(meta)
    const segment = this.#o.segments.at(meta.position)
    if (segment !== null) segment.lastTimeMs = meta.timeMs
    const known =
      unit !== null && unit.position === meta.position && unit.headerCrc === meta.headerCrc
    if (!known || unit.bodyCrc !== record.bodyCrc) {
      const found = { ...meta, bodyCrc: record.bodyCrc }
      // After a power loss, a unit proves that its entry was on disk. After a kill, the entry
      // may be in the page cache only.
      if (meta.index > this.#o.watermark) this.#units.deferRewrite(meta.index, found)
      else await this.#units.rewrite(meta.index, found)
    }
  }

  /**
   * A valid entry follows the unidentified faults, so they belong to the log. The chain identifies
   * the last of them.
   */
  async #resolveUnknown(next: { index: number; position: number }): Promise<void> {
    const header = await this.bytes.view(next.position, ENTRY_HEADER_BYTES)
    const named = isHeaderValid(header) && entryIndex(header) === next.index
    const prevCrc = named && entryPosition(header) === next.position ? entryPrevCrc(header) : null
    let first = true
    for (const { index, position } of this.#unknown) {
      const isLast = index === next.index - 1
      this.#addFault({
        index,
        position,
        sizeBytes: null,
        term: null,
        headerCrc: isLast ? prevCrc : null
      })
      // The first one is assigned the whole gap, so that positions stay in order.
      const span = first ? next.position - position : 0
      first = false
      this.#accept({
        index,
        term: this.#prevTerm,
        position: span > 0 ? position : next.position,
        sizeBytes: span,
        headerCrc: isLast ? (prevCrc ?? 0) : 0,
        timeMs: 0
      })
    }
    this.#unknown = []
    this.nextIndex = next.index
    this.end = next.position
  }

  #accept(accepted: ScannedEntry): void {
    // A damaged entry takes the time of the previous one, because time never goes backwards.
    const meta = accepted.timeMs > 0 ? accepted : { ...accepted, timeMs: this.#last.timeMs }
    const { segments, watermark, keepFrom } = this.#o
    if (meta.position % segments.segmentBytes === 0) {
      const segment = segments.at(meta.position)
      if (segment !== null) segment.firstIndex = meta.index
    }
    this.#terms.append(meta.index, Math.max(meta.term, this.#terms.lastTerm))
    if (meta.index > watermark && this.aboveWatermark === null) this.aboveWatermark = meta.position
    if (meta.index > keepFrom) {
      this.#locations ??= new EntryLocations(this.#last)
      this.#locations.addRecovered(meta.position, meta.sizeBytes, meta.headerCrc)
    }
    this.#last = meta
    this.nextIndex = meta.index + 1
    this.end = meta.position + meta.sizeBytes
    this.#prevTerm = meta.term
    this.#prevCrc = meta.headerCrc
  }

  /**
   * Marks the previous entry as damaged (stale) if both the chain and the unit of this entry
   * contradict it.
   */
  async #markPreviousDamaged(record: Record, unit: Unit | null): Promise<boolean> {
    const meta = record.meta as ScannedEntry
    const last = this.#last
    if (unit === null || unit.headerCrc !== meta.headerCrc) return false
    if (last.index === this.#o.start.index || this.faults.has(last.index)) return false
    const prevCrc = entryPrevCrc(await this.bytes.view(record.position, ENTRY_HEADER_BYTES))
    const before = await this.#unitAt(last.index)
    const identified =
      before !== null && before.headerCrc === prevCrc && before.position === last.position
    this.#addFault({
      index: last.index,
      position: last.position,
      sizeBytes: identified ? before.sizeBytes : null,
      term: identified ? before.term : null,
      headerCrc: prevCrc
    })
    this.#prevCrc = prevCrc
    this.#prevTerm = Math.min(this.#prevTerm, meta.term)
    this.#last = { ...last, term: identified ? before.term : this.#prevTerm, headerCrc: prevCrc }
    this.#locations?.correct(last.index, last.position, last.sizeBytes, prevCrc)
    this.#terms.truncateFrom(last.index)
    this.#terms.append(last.index, Math.max(this.#last.term, this.#terms.lastTerm))
    return true
  }

  /** Whether a bad record here may have been acknowledged, so that it must not be truncated. */
  async #mayBeAcknowledged(record: Record, unit: Unit | null): Promise<boolean> {
    if (this.nextIndex <= this.#o.watermark) return true
    const hasUnit = unit !== null || (await this.#units.lastIndex(this.nextIndex)) > this.nextIndex
    if (this.#o.powerLoss) return this.#o.weakestMode === 'sync' && hasUnit
    return hasUnit || (await this.#searchAfter(record)) !== null
  }

  /**
   * Adds a fault. Returns false if the log ends here: neither the entry nor anything after it can
   * be identified.
   */
  async #markFault(record: Record, unit: Unit | null): Promise<boolean> {
    const index = this.nextIndex
    const identity = unit ?? (record.kind === 'bodyBad' ? record.meta : null)
    if (identity !== null && identity.term >= this.#prevTerm) {
      // The last segments may be missing altogether; repaired entries need them.
      await this.#o.segments.growTo(identity.position)
      if (this.#unknown.length > 0)
        await this.#resolveUnknown({ index, position: identity.position })
      this.#addFault({
        index,
        position: identity.position,
        sizeBytes: identity.sizeBytes,
        term: identity.term,
        headerCrc: identity.headerCrc
      })
      this.#accept({ ...identity, index, timeMs: record.meta?.timeMs ?? 0 })
      return true
    }
    if (record.kind === 'chainBroken') this.#requiresUnitMatch = true
    const next = await this.#nextKnown(record)
    if (next === null) {
      this.#unknown.push({ index, position: record.position })
      return false
    }
    for (let lost = index; lost < next.index; lost++) {
      if (this.#unknown.length + this.faults.size > FAULTS_MAX) this.#throwTooManyFaults()
      this.#unknown.push({ index: lost, position: record.position })
    }
    if (next.index > index) this.#prevCrc = null
    this.nextIndex = next.index
    this.end = next.position
    return true
  }

  /** R-D17: accepts the entries up to the next known one, at estimated locations, if it may. */
  async #estimate(record: Record): Promise<boolean> {
    const { segments, estimableIndex, configurations } = this.#o
    const { segmentBytes } = segments
    const { nextIndex: index } = this
    if (index > estimableIndex || this.#unknown.length > 0) return false
    const known = await this.#nextKnown(record)
    if (known === null) return false
    const unit = await this.#unitAt(known.index)
    // Intact entries before that one may have lost their units too.
    const next =
      (await findSuccessor(this.bytes, record.position, known.position, segmentBytes)) ??
      (unit && { ...known, term: unit.term, prevCrc: 0 })
    if (next === null || next.index - 1 > estimableIndex || next.term < this.#prevTerm) return false
    // A configuration counts only while its entry has its term.
    const configured = configurations.findLast(item => item.index < next.index)?.term ?? 0
    const term = Math.min(Math.max(configured, this.#prevTerm, 1), next.term)
    const first = { index, term, position: record.position }
    const runs = estimateRuns(this.end, first, next, segmentBytes)
    for (const run of runs ?? []) {
      this.#o.index.estimates.push(run)
      this.#addFault({ index: run.index, ...estimatedUnit(run, run.index) })
      for (let at = run.index; at < run.index + run.count; at++)
        this.#accept({ index: at, timeMs: 0, ...estimatedUnit(run, at) })
    }
    return runs !== null
  }

  /** Finds the next entry of known position, by its unit or its bytes. */
  async #nextKnown(record: Record): Promise<{ index: number; position: number } | null> {
    if (record.meta !== null) {
      const { segmentBytes } = this.#o.segments
      const end = record.position + record.meta.sizeBytes
      const header = await this.bytes.view(end, ENTRY_HEADER_BYTES)
      const follows = isHeaderValid(header) && entryPosition(header) === end
      if (follows) return { index: this.nextIndex + 1, position: end }
      const boundary = end + segmentBytes - (end % segmentBytes)
      const inNextSegment = await this.bytes.view(boundary, ENTRY_HEADER_BYTES)
      if (isHeaderValid(inNextSegment) && entryIndex(inNextSegment) === this.nextIndex + 1) {
        return { index: this.nextIndex + 1, position: boundary }
      }
    }
    const lastUnit = await this.#units.lastIndex(this.nextIndex)
    for (let index = this.nextIndex + 1; index <= lastUnit; index++) {
      const unit = await this.#unitAt(index)
      if (unit !== null) return { index, position: unit.position }
    }
    return this.#searchAfter(record)
  }

  /** Finds a valid header after `end` that names its position, and this index or a later one. */
  async #searchAfter(record: Record): Promise<{ index: number; position: number } | null> {
    const { segments } = this.#o
    const { segmentBytes } = segments
    const segmentEnd = this.end + segmentBytes - (this.end % segmentBytes)
    const limit = Math.min(segmentEnd, this.end + SEARCH_BYTES)
    const step = 1024 * 1024
    for (let from = this.end; from < limit; from += step) {
      const view = await this.bytes.view(
        from,
        Math.min(step + ENTRY_HEADER_BYTES, segmentEnd - from)
      )
      const next = (at: number): number => findHeader(view, from, at)
      for (let at = next(0); at !== -1 && at < step; at = next(at + 1)) {
        if (from + at === record.position && entryIndex(view, at) === this.nextIndex) continue
        if (entryIndex(view, at) >= this.nextIndex) {
          return { index: entryIndex(view, at), position: from + at }
        }
      }
      if (view.length < step) break
    }
    for (const segment of segments.list) {
      if (segment.firstPosition < segmentEnd || segment.firstIndex < this.nextIndex) continue
      if (segment.firstPosition === record.position && segment.firstIndex === this.nextIndex)
        continue
      return { index: segment.firstIndex, position: segment.firstPosition }
    }
    return null
  }

  #addFault(fault: Fault): void {
    this.faults.add(fault)
    if (this.faults.size > FAULTS_MAX) this.#throwTooManyFaults()
  }

  #throwTooManyFaults(): never {
    throw new UnusableLogError(
      `more than ${FAULTS_MAX} entries of the log are damaged, beginning with entry ${this.faults.first?.index ?? this.nextIndex}: the disk has to be replaced, and this node rejoins as a new member. If no member has these entries, run mqadmin raftRestore`
    )
  }

  /** Returns the unit of an index, if it can belong to an entry after the last one. */
  async #unitAt(index: number): Promise<Unit | null> {
    const unit = await this.#units.at(index)
    if (unit === null) return null
    return index < this.nextIndex || unit.position >= this.end ? unit : null
  }

  /**
   * Writes the missing units of entries above the watermark. Must be called after those are synced.
   */
  writeDeferredUnits(): Promise<void> {
    return this.#units.writeDeferred(this.faults)
  }
}

/** Whether the unit at `at` belongs to an entry directly after `end`. */
function follows(units: Buffer, at: number, end: number, segmentBytes: number): boolean {
  return getUint64(units, at) === positionAfter(end, units.readUInt32BE(at + 16), segmentBytes)
}
