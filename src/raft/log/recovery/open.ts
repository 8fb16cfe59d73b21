import type { RaftLog } from '../diskLog.ts'
import { DiskLog } from '../diskLog.ts'
import {
  ENTRY_HEADER_BYTES,
  entryIndex,
  entryPosition,
  entryTimeMs,
  isHeaderValid
} from '../entry.ts'
import { UnusableLogError } from '../errors.ts'
import { IndexFile } from '../indexFile.ts'
import { Journal } from '../journal.ts'
import type { LogFiles } from '../logParts.ts'
import { AcknowledgedMark } from '../metadata/acknowledgedMark.ts'
import { ConfigurationFile } from '../metadata/configurationFile.ts'
import { restoreConfigurations } from '../metadata/configurations.ts'
import { HARD_STATE_NAME, HardStateFile, type StoredState } from '../metadata/hardState.ts'
import { fileName, fileNumber, joinPath } from '../names.ts'
import { RUN_FAULTS_MAX } from '../repair/verify.ts'
import { Segment, Segments, SPARE_NAME } from '../segments.ts'
import { removeCopy } from '../snapshots/copy.ts'
import { MOVED_NAME } from '../snapshots/movedCopy.ts'
import { installCopy, removeDiscarded, removeStaleCopy } from '../snapshots/switchLog.ts'
import type { LogOptions, Recovery } from '../types.ts'
import { isOnlyMember } from './estimates.ts'
import { isOtherFile } from './fileIdentity.ts'
import { findLeftovers, wipe } from './leftovers.ts'
import { Scanner } from './scanner.ts'
import { ignoreUnreadable } from './unreadable.ts'

const SEGMENT_BYTES_MIN = 4096
const CHUNK_BYTES = 1024 * 1024
/** A clean start verifies at least this much of the last segment's committed entries. */
const VERIFIED_TAIL_BYTES = 32 * 1024 * 1024
export const UNITS_PER_INDEX_FILE = 1_048_576

/**
 * Opens or creates the log in `options.directory`: verifies and repairs what it finds
 * (docs/internals/raft-design.md, Recovery of a log), makes everything durable (R-D2), and saves
 * the hard state with the next incarnation. Rejects with UnusableLogError if this node must not
 * participate, otherwise with the disk's error.
 */
export async function openLog(options: LogOptions): Promise<RaftLog> {
  if (!(options.segmentBytes >= SEGMENT_BYTES_MIN)) {
    throw new UnusableLogError(`segments of ${options.segmentBytes} bytes are too small`)
  }
  const dataDirectory = joinPath(options.directory, 'data')
  const indexDirectory = joinPath(options.directory, 'index')
  await options.disk.makeDirectory(options.directory)
  const hardState = await HardStateFile.open(options.disk, options.clock, options.directory)
  try {
    if (hardState.state === null) await throwIfHasMoved(options)
    const { install = '', commit = 0 } = hardState.state ?? {}
    if (install === '') await removeStaleCopy(options.disk, options.directory, commit)
    else if (!(await removeDiscarded(options.disk, options.directory, hardState.state)))
      await installCopy(options.disk, options.directory)
  } catch (error) {
    await hardState.close()
    throw error
  }
  await options.disk.makeDirectory(dataDirectory)
  await options.disk.makeDirectory(indexDirectory)
  await options.disk.syncDirectory(options.directory)
  if (hardState.damagedSlots > 0) {
    options.logger.warn('LMQ1030: Hard state damaged; using its copy', {
      directory: options.directory,
      damagedSlots: hardState.damagedSlots
    })
  }
  const segments = new Segments(options.disk, dataDirectory, options.segmentBytes)
  const units = new IndexFile({
    disk: options.disk,
    clock: options.clock,
    directory: indexDirectory,
    unitsPerFile: options.unitsPerIndexFile ?? UNITS_PER_INDEX_FILE,
    delayMs: options.indexDelayMs ?? 50
  })
  const opened: { close(): Promise<void> }[] = [hardState, units]
  try {
    const configurations = await ConfigurationFile.open(options.disk, options.directory)
    opened.push(configurations)
    const fresh = hardState.state === null
    const acknowledged = await AcknowledgedMark.open(options.disk, options.directory, fresh)
    opened.push(acknowledged, { close: () => segments.closeAll() })
    const journal = await Journal.open(options.disk, options.directory)
    opened.push(journal)
    const files = { hardState, segments, units, configurations, acknowledged, journal }
    return await recover(options, files)
  } catch (error) {
    for (const file of opened) await file.close().catch(() => {})
    throw error
  }
}

/** A new log would mistake the files of an earlier one for its own (R-S5). */
async function throwIfHasMoved({ disk, directory }: LogOptions): Promise<void> {
  const path = joinPath(directory, MOVED_NAME)
  if ((await disk.list(path)).length === 0) return
  throw new UnusableLogError(
    `${path} contains messages, but the hard state next to it is missing. Move the whole directory ${directory} away and let the node rejoin as a new member`
  )
}

async function recover(options: LogOptions, files: LogFiles): Promise<RaftLog> {
  const { hardState, segments, units, configurations, acknowledged, journal } = files
  const startedMs = options.clock.monotonicMs()
  const fresh = hardState.state === null
  const fileIdentity = await options.disk.identity(joinPath(options.directory, HARD_STATE_NAME))
  const found = hardState.state ?? freshState(options)
  const isCopy = isOtherFile(found.fileIdentity, fileIdentity)
  // A copy or backup is of unknown age, and its files may be from different points in time. It
  // starts as after a power loss (R-D7).
  const state = isCopy ? { ...found, clean: false, bootId: '' } : found
  if (state.segmentBytes !== options.segmentBytes) {
    throw new UnusableLogError(
      `the log in ${options.directory} has segments of ${state.segmentBytes} bytes, but ${options.segmentBytes} are configured: the size cannot be changed`
    )
  }
  await loadSegments(segments, state, fresh)
  const powerLoss =
    !fresh && !state.clean && (state.bootId === '' || state.bootId !== options.bootId)
  const start = { ...state.start, sizeBytes: 0, timeMs: 0 }
  const { appliedIndex = 0, isLastMember = isOnlyMember(configurations.items) } = options
  const scanner = new Scanner({
    segments,
    index: units,
    journaled: fresh ? new Map() : journal.found,
    start,
    watermark: state.watermark,
    powerLoss,
    weakestMode: state.weakestMode,
    keepFrom: Math.max(state.commit, start.index),
    estimableIndex: isLastMember ? Math.max(state.commit, appliedIndex) : 0,
    configurations: configurations.items
  })
  // No binary search: the first index of a deleted segment is not known yet.
  const scanFrom =
    segments.list.findLast(({ firstIndex }) => firstIndex > 0 && firstIndex <= state.watermark) ??
    segments.list[0]!
  const tailIndex = state.clean ? await tailStart(scanFrom, units, state.commit) : 0
  await scanLog(scanner, segments, scanFrom, tailIndex)
  await listDeleted(scanner, segments, units)

  const lastIndex = scanner.nextIndex - 1
  const remains = state.clean ? null : await findLeftovers(segments, scanner.end, powerLoss)
  const isJournalAhead = [...journal.found.keys()].some(index => index > lastIndex)
  const leftovers = remains !== null && (remains.found || journal.isTorn || isJournalAhead)
  const { droppedUnknown } = scanner
  const torn = leftovers || droppedUnknown
  // The configuration file is written and synced before the first entry.
  const neverAppended = lastIndex === 0 && configurations.found === 'nothing'
  const endDamaged = !state.clean && scanner.faults.has(lastIndex)
  const recovering = recoveryReason(
    state,
    {
      isCopy,
      endDamaged,
      acknowledged: state.clean ? 0 : acknowledged.index,
      mayHaveLost: powerLoss && !neverAppended,
      leftovers,
      droppedUnknown
    },
    lastIndex
  )
  // The evidence is removed next, and this start may be interrupted.
  if (recovering !== null && torn && !fresh)
    await hardState.update({ recovering: true, bootId: '' })
  if (remains !== null) await wipe(segments, scanner.end, remains)
  await units.zeroFrom(scanner.nextIndex)
  units.writtenIndex = lastIndex
  if (!state.clean && scanner.aboveWatermark !== null) {
    await rewrite(segments, scanner.aboveWatermark, scanner.end)
  }
  if (!state.clean) await syncFrom(segments, scanFrom)
  await scanner.writeDeferredUnits()
  await fillLastTimes(segments, units)

  const damaged = scanner.faults.size > 0
  await hardState.update({
    ...state,
    incarnation: state.incarnation + 1,
    clean: false,
    recovering: recovering !== null,
    bootId: recovering !== null || damaged ? '' : options.bootId,
    watermark: lastIndex,
    weakestMode: options.flushMode,
    commit: Math.min(state.commit, lastIndex),
    install: '',
    fileIdentity
  })
  // Only now, because the hard state has recorded the conclusion drawn from the mark.
  await acknowledged.set(lastIndex)
  await journal.clear()
  if (state.install !== '') await removeCopy(options.disk, options.directory)
  const recovery: Recovery = {
    fresh,
    powerLoss,
    recovering,
    faults: [...scanner.faults.values()],
    cutFrom: torn ? lastIndex + 1 : 0,
    commit: Math.min(state.commit, lastIndex),
    scannedBytes: scanner.bytes.bytesRead,
    durationMs: options.clock.monotonicMs() - startedMs
  }
  report(options, recovery, lastIndex)
  const log = new DiskLog(options, {
    ...files,
    recovery,
    index: scanner.index(),
    lastTimeMs: scanner.lastTimeMs
  })
  try {
    log.known = await restoreConfigurations(configurations, log, fresh, options)
  } catch (error) {
    await log.close({ orderly: false })
    throw error
  }
  return log
}

function freshState(options: LogOptions): StoredState {
  return {
    segmentBytes: options.segmentBytes,
    term: 0,
    vote: '',
    incarnation: 0,
    uid: options.random.bytes(16).toString('hex'),
    clusterId: '',
    founders: [],
    bootId: options.bootId,
    clean: false,
    recovering: false,
    watermark: 0,
    weakestMode: options.flushMode,
    start: { index: 0, term: 0, headerCrc: 0, position: options.firstPosition ?? 0 },
    commit: 0,
    install: '',
    fileIdentity: ''
  }
}

/**
 * Lists the segments from the log's start on. Creates missing ones: their entries are damaged, the
 * log does not end there.
 */
async function loadSegments(segments: Segments, state: StoredState, fresh: boolean): Promise<void> {
  const { disk, directory, segmentBytes } = segments
  let end = state.start.position
  for (const file of await disk.list(directory)) {
    const position = fileNumber(file.name)
    const path = joinPath(directory, file.name)
    if (file.name.startsWith(`${SPARE_NAME}.`)) await disk.remove(path)
    if (position === null) continue
    if (position % segmentBytes !== 0 || file.bytes > segmentBytes) {
      throw new UnusableLogError(
        `${path} of ${file.bytes} bytes is not a segment of a log with segments of ${segmentBytes} bytes`
      )
    }
    if (position < state.start.position) await disk.remove(path)
    else end = Math.max(end, position + segmentBytes)
  }
  for (let position = state.start.position; position < end; position += segmentBytes) {
    const segment = new Segment(position, joinPath(directory, fileName(position)))
    segments.list.push(segment)
    segment.preparedBytes = await segments.using(segment, file => file.size())
    const header = await readHeader(segments, segment, 0)
    if (header !== null) segment.firstIndex = entryIndex(header)
    if (fresh && header !== null) {
      throw new UnusableLogError(
        `${segment.path} contains entries, but the hard state next to it is missing: term and vote are lost, so this node must not vote. Move the whole directory away and let the node rejoin as a new member`
      )
    }
  }
  if (segments.list.length === 0) {
    const first = new Segment(state.start.position, segments.pathOf(state.start.position))
    segments.list.push(first)
    await segments.acquire(first)
    segments.release(first)
  }
  await disk.syncDirectory(directory)
}

/** Returns a valid header that names this position, or null. */
async function readHeader(
  segments: Segments,
  segment: Segment,
  at: number
): Promise<Buffer | null> {
  const header = Buffer.alloc(ENTRY_HEADER_BYTES)
  try {
    await segments.read(segment, header, ENTRY_HEADER_BYTES, at)
  } catch (error) {
    ignoreUnreadable(error)
    return null
  }
  return isHeaderValid(header) && entryPosition(header) === segment.firstPosition + at
    ? header
    : null
}

/**
 * Returns an entry of the segment that is at least VERIFIED_TAIL_BYTES before `commit`, or 0 if the
 * whole segment must be verified: it is shorter, its file was truncated, or units are damaged.
 */
async function tailStart(segment: Segment, units: IndexFile, commit: number): Promise<number> {
  if (segment.preparedBytes <= VERIFIED_TAIL_BYTES) return 0
  const last = await units.unit(commit)
  if (last === null || last.position >= segment.firstPosition + segment.preparedBytes) return 0
  for (let count = 1; commit - count > segment.firstIndex; count *= 2) {
    const unit = await units.unit(commit - count)
    if (unit === null) break
    if (last.position - unit.position >= VERIFIED_TAIL_BYTES) return commit - count
  }
  return 0
}

/**
 * Scans the log: by index units up to the segment of the watermark, or to `tailIndex` within it; by
 * the entries themselves from there on, and where units are damaged.
 */
async function scanLog(
  scanner: Scanner,
  segments: Segments,
  scanFrom: Segment,
  tailIndex: number
): Promise<void> {
  while (scanner.nextIndex < scanFrom.firstIndex) {
    await scanner.walk(scanFrom.firstIndex)
    if (scanner.nextIndex >= scanFrom.firstIndex) break
    const bad = scanner.nextIndex
    const known = segments.list.find(segment => segment.firstIndex > bad)
    if (!(await scanner.scan(known?.firstIndex ?? scanFrom.firstIndex))) return
  }
  await scanner.walk(tailIndex)
  await scanner.scan(Number.MAX_SAFE_INTEGER)
}

/**
 * R-D2: after a failed fsync, pages may count as clean without being on disk. Writing them
 * again makes them dirty.
 */
async function rewrite(segments: Segments, from: number, end: number): Promise<void> {
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
  let position = from
  while (position < end) {
    const segment = segments.at(position)
    if (segment === null) return
    const at = position - segment.firstPosition
    const length = Math.min(CHUNK_BYTES, segments.segmentBytes - at, end - position)
    const file = await segments.acquire(segment)
    try {
      const bytesRead = await file.read(chunk, 0, length, at)
      if (bytesRead > 0) await file.write([chunk.subarray(0, bytesRead)], at)
    } catch (error) {
      ignoreUnreadable(error)
    } finally {
      segments.release(segment)
    }
    position += length
  }
}

async function syncFrom(segments: Segments, first: Segment): Promise<void> {
  for (const segment of segments.list) {
    if (segment.firstPosition < first.firstPosition) continue
    await segments.using(segment, file => file.datasync())
  }
}

/** Lists the first entries of each deleted segment as faults, because the scan trusts old units. */
async function listDeleted(
  { faults }: Scanner,
  segments: Segments,
  units: IndexFile
): Promise<void> {
  for (const segment of segments.list) {
    if (segment.preparedBytes > 0 || segment.firstIndex === 0) continue
    const end = Math.min(
      segments.next(segment)?.firstIndex ?? 0,
      segment.firstIndex + RUN_FAULTS_MAX
    )
    for (let index = segment.firstIndex; index < end; index++) {
      const unit = await units.unit(index)
      if (unit === null || faults.has(index)) continue
      const { position, sizeBytes, term, headerCrc } = unit
      faults.add({ index, position, sizeBytes, term, headerCrc })
    }
  }
}

async function fillLastTimes(segments: Segments, units: IndexFile): Promise<void> {
  for (const segment of segments.list) {
    const next = segments.next(segment)
    if (segment.lastTimeMs !== 0 || next === null || next.firstIndex <= 1) continue
    const unit = await units.unit(next.firstIndex - 1)
    if (unit === null) continue
    const at = unit.position - segment.firstPosition
    if (at < 0 || at >= segments.segmentBytes) continue
    const header = await readHeader(segments, segment, at)
    if (header !== null) segment.lastTimeMs = entryTimeMs(header)
  }
  // Otherwise a segment whose last header is lost would count as expired.
  for (const segment of segments.list.toReversed())
    segment.lastTimeMs ||= segments.next(segment)?.lastTimeMs ?? 0
}

/** Returns why the node must recover (R-D6); null if it need not. */
function recoveryReason(
  state: StoredState,
  found: {
    isCopy: boolean
    endDamaged: boolean
    /** null if unknown. */
    acknowledged: number | null
    mayHaveLost: boolean
    leftovers: boolean
    droppedUnknown: boolean
  },
  lastIndex: number
): string | null {
  const { isCopy, endDamaged, acknowledged, mayHaveLost, leftovers, droppedUnknown } = found
  if (isCopy)
    return 'its directory is a copy or a backup, and may be older than what it acknowledged'
  if (state.recovering) return 'it was recovering when it stopped'
  if (state.commit > lastIndex) {
    return `the log ends at entry ${lastIndex}, and ${state.commit} was committed`
  }
  if (lastIndex < state.watermark) {
    return `the log ends at entry ${lastIndex}, and ${state.watermark} was on the disk`
  }
  if (acknowledged === null) {
    return 'the file that records how far the log was acknowledged is damaged or missing'
  }
  if (lastIndex < acknowledged) {
    return `the log ends at entry ${lastIndex}, and ${acknowledged} may have been acknowledged`
  }
  if (endDamaged) return 'the end of the log is damaged, and acknowledged entries may have followed'
  if (droppedUnknown) return 'the last entries were damaged beyond recognition'
  if (mayHaveLost && state.weakestMode === 'async') {
    return 'the machine went down while entries were acknowledged from the page cache'
  }
  if (mayHaveLost && leftovers) return 'the machine went down, and a torn record was truncated'
  return null
}

function report(options: LogOptions, recovery: Recovery, lastIndex: number): void {
  const fields = {
    directory: options.directory,
    lastIndex,
    commit: recovery.commit,
    cutFrom: recovery.cutFrom,
    faults: recovery.faults.length,
    scannedBytes: recovery.scannedBytes,
    durationMs: Math.round(recovery.durationMs)
  }
  if (recovery.faults.length > 0) {
    const first = recovery.faults[0]
    options.logger.error('LMQ1031: The log has damaged entries; fetching them from peers', {
      ...fields,
      first
    })
  }
  if (recovery.recovering !== null) {
    options.logger.warn(
      `LMQ1032: Recovering, neither votes nor campaigns: ${recovery.recovering}`,
      fields
    )
  } else {
    options.logger.info(recovery.fresh ? 'Created a new log' : 'Opened the log', fields)
  }
}
