/**
 * Inspects the log of a stopped node: reads every byte, changes nothing, and reports what a start
 * would do.
 */
import {
  type Clock,
  type Disk,
  type Random,
  readOnlyDisk,
  silentLogger
} from '../../../platform/index.ts'
import type { RaftLog } from '../diskLog.ts'
import { type Entry, EntryKind, isPlaceholder } from '../entry.ts'
import { HardStateFile, type StoredState } from '../metadata/hardState.ts'
import { fileName, fileNumber } from '../names.ts'
import { RECYCLED_NAME, SPARE_NAME, SPARE_UNFINISHED_NAME } from '../segments.ts'
import type { Fault, LogOptions, Recovery } from '../types.ts'
import { openLog } from './open.ts'

const STEP_BYTES = 1024 * 1024
const SPARE_FILE_NAMES = [SPARE_NAME, SPARE_UNFINISHED_NAME, RECYCLED_NAME]

export interface InspectOptions extends Pick<LogOptions, 'isLastMember'> {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  /** The node's directory, with `data`, `index` and `hardstate`. */
  readonly directory: string
  /** Id of the machine's running boot. */
  readonly bootId: string
  /** Reports the bytes read so far and the size of the log. */
  progress?(doneBytes: number, allBytes: number): void
}

export interface SegmentReport {
  readonly name: string
  readonly firstPosition: number
  entries: number
  messages: number
  /** Entries that are written off (R-D15). */
  placeholders: number
  firstIndex: number
  lastIndex: number
  firstTerm: number
  lastTerm: number
  usedBytes: number
  readonly faults: Fault[]
}

export interface LogInspection {
  /** The node's hard state on disk; null if there is none. */
  readonly hardState: StoredState | null
  /** The state that startup finds, before the whole log is read. */
  readonly recovery: Recovery
  readonly segments: readonly SegmentReport[]
  readonly firstIndex: number
  readonly lastIndex: number
  readonly lastTerm: number
  readonly endPosition: number
  /** Index units that contradict their entries; readers correct them. */
  readonly badUnits: number
  /** Files that do not belong here. */
  readonly unexpectedFiles: readonly string[]
}

/** Rejects like `openLog` if the log cannot be opened at all; the message says what to do. */
export async function inspectLog(options: InspectOptions): Promise<LogInspection> {
  const { directory } = options
  const hardState = await readHardState(options)
  const log = await openForReading(options, hardState?.segmentBytes ?? STEP_BYTES)
  try {
    const reports = log.segments().map(segment => emptyReport(segment.firstPosition))
    const { badUnits, faults } = await readAll(log, reports, options)
    for (const fault of faults) reportAt(reports, fault.position)?.faults.push(fault)
    return {
      hardState,
      recovery: log.recovery,
      segments: reports,
      firstIndex: log.firstIndex,
      lastIndex: log.lastIndex,
      lastTerm: log.lastTerm,
      endPosition: log.endPosition,
      badUnits,
      unexpectedFiles: await unexpectedFiles(options.disk, directory)
    }
  } finally {
    await log.close({ orderly: false })
  }
}

/** Opens the log as a start would, without changing the disk. */
export async function openForReading(
  options: InspectOptions,
  segmentBytes: number
): Promise<RaftLog> {
  return openLog({
    disk: readOnlyDisk(options.disk),
    clock: options.clock,
    random: options.random,
    logger: silentLogger,
    directory: options.directory,
    segmentBytes,
    isLastMember: options.isLastMember,
    flushMode: 'sync',
    flushIntervalMs: 1000,
    tailCacheBytes: 1024 * 1024,
    bootId: options.bootId,
    prepare: { aheadBytes: 0, spare: false }
  })
}

/**
 * Returns null if there is none. Rejects with UnusableLogError if all slots are damaged or a newer
 * version wrote them.
 */
export async function readHardState(
  options: Pick<InspectOptions, 'disk' | 'clock' | 'directory'>
): Promise<StoredState | null> {
  const { disk, clock, directory } = options
  const file = await HardStateFile.open(readOnlyDisk(disk), clock, directory)
  await file.close()
  return file.state
}

async function readAll(
  log: RaftLog,
  reports: readonly SegmentReport[],
  { progress }: InspectOptions
): Promise<{ badUnits: number; faults: readonly Fault[] }> {
  const { startPosition } = log
  const allBytes = log.endPosition - startPosition
  let badUnits = 0
  let nextIndex = log.firstIndex
  let position = startPosition
  const visit = (entries: readonly Entry[]): void => {
    for (const entry of entries) {
      position = entry.position + entry.bytes.length
      count(reportAt(reports, entry.position), entry)
    }
  }
  while (nextIndex <= log.lastIndex) {
    const found = await log.verify(nextIndex, STEP_BYTES, visit)
    badUnits += found.repairedUnits
    if (found.nextIndex <= nextIndex) break
    nextIndex = found.nextIndex
    progress?.(position - startPosition, allBytes)
  }
  return { badUnits, faults: log.faults.values() }
}

function emptyReport(firstPosition: number): SegmentReport {
  return {
    name: fileName(firstPosition),
    firstPosition,
    entries: 0,
    messages: 0,
    placeholders: 0,
    firstIndex: 0,
    lastIndex: 0,
    firstTerm: 0,
    lastTerm: 0,
    usedBytes: 0,
    faults: []
  }
}

function reportAt(reports: readonly SegmentReport[], position: number): SegmentReport | undefined {
  return reports.findLast(report => report.firstPosition <= position)
}

function count(report: SegmentReport | undefined, entry: Entry): void {
  if (report === undefined) return
  const { index, term, bytes, position } = entry
  if (report.entries === 0) {
    report.firstIndex = index
    report.firstTerm = term
  }
  report.entries += 1
  if (entry.kind === EntryKind.messages) report.messages += entry.count
  if (isPlaceholder(entry)) report.placeholders += 1
  report.lastIndex = index
  report.lastTerm = term
  report.usedBytes = position + bytes.length - report.firstPosition
}

async function unexpectedFiles(disk: Disk, directory: string): Promise<string[]> {
  const unexpected: string[] = []
  for (const folder of ['data', 'index']) {
    for (const { name } of await disk.list(`${directory}/${folder}`)) {
      if (fileNumber(name) === null && !SPARE_FILE_NAMES.includes(name))
        unexpected.push(`${folder}/${name}`)
    }
  }
  return unexpected
}
