import { crc32 } from 'node:zlib'
import type { Configuration, SnapshotFacts } from '../../core/index.ts'
import type { RaftLog } from '../diskLog.ts'
import { BLANK_HEADER_BYTES, ENTRY_HEADER_BYTES } from '../entry.ts'
import type { LogStart } from '../types.ts'

/**
 * Describes a snapshot (R-S): the segments of the log from its start to entry `index`, as they are
 * on disk, the files of moved messages before that start, and one file with the derived state. On
 * the wire it follows the offer; on disk it lies beside the copy.
 *
 *    0  u32  crc   over the rest
 *    4       JSON
 */
export interface Manifest extends SnapshotFacts, Partial<MovedListing> {
  /** 2 if it has a `MovedListing`, which older members must not ignore. */
  readonly version: 1 | 2
  readonly segmentBytes: number
  /** The last entry before the copied log. */
  readonly start: LogStart
  /** End of the entry `index`. */
  readonly endPosition: number
  /** Consecutive segments from `start.position` on. */
  readonly segments: readonly CopiedSegment[]
  /**
   * In tiered storage: the segments from the previous restore point up to `start`, which are also
   * in the bucket.
   */
  readonly earlier?: readonly CopiedSegment[]
  readonly stateBytes: number
  readonly stateCrc: number
  /**
   * Last entry in the derived state, if that is older than the log, as in restores and tiered
   * storage.
   */
  readonly stateIndex?: number
  /** Last entry that is written off, if any. Appends cannot bring it (R-D15). */
  readonly writtenOffIndex?: number | undefined
  /** Index of the configuration in effect at `index`; 0 for the bootstrap members. */
  readonly configurationIndex: number
  readonly configuration: Configuration
}

/** The files of moved messages before a log's start (R-S5). */
export interface MovedListing {
  /** In log order. A range request names one by its `movedPartName`. */
  readonly moved: readonly CopiedFile[]
  /** Names of those that the sender should have too, but that are missing or damaged there. */
  readonly lacking: readonly string[]
}

export interface CopiedFile {
  /** `<first position>-<end position>`, each with 20 digits. */
  readonly name: string
  readonly bytes: number
  /** Its last 4 bytes, big-endian: the CRC-32 of all bytes before them. */
  readonly crc: number
}

/** The copied part of a segment. Two nodes with the same last header CRC have the same bytes. */
export interface CopiedSegment {
  readonly firstPosition: number
  readonly firstIndex: number
  readonly lastIndex: number
  readonly lastHeaderCrc: number
  /**
   * From the segment's start to the end of its last entry, and the blank record except in the last
   * segment.
   */
  readonly bytes: number
}

const MOVED_FILE_NAME = /^\d{20}-\d{20}$/
/** About 90 bytes per segment or moved file: enough for 90 TB in segments of 1 GiB. */
const MANIFEST_BYTES_MAX = 8 * 1024 * 1024

/** Adds files to a manifest without any. If there are none, it keeps its version and its bytes. */
export function withMovedFiles(manifest: Manifest, { moved, lacking }: MovedListing): Manifest {
  return moved.length + lacking.length === 0
    ? manifest
    : { ...manifest, version: 2, moved, lacking }
}

/** @throws RangeError if it is too large for `decodeManifest`. */
export function encodeManifest(manifest: Manifest): Buffer {
  const json = Buffer.from(JSON.stringify(manifest))
  const size = 4 + json.length
  if (size > MANIFEST_BYTES_MAX)
    throw new RangeError(
      `a manifest of ${size} bytes, limit ${MANIFEST_BYTES_MAX}: the log has too many segments`
    )
  const bytes = Buffer.alloc(size)
  json.copy(bytes, 4)
  bytes.writeUInt32BE(crc32(json), 0)
  return bytes
}

/** Returns null if this program does not understand the manifest or it contradicts itself. */
export function decodeManifest(bytes: Buffer): Manifest | null {
  if (bytes.length < 4 || bytes.length > MANIFEST_BYTES_MAX) return null
  const json = bytes.subarray(4)
  if (crc32(json) !== bytes.readUInt32BE(0)) return null
  let manifest: Manifest
  try {
    manifest = JSON.parse(json.toString('utf8')) as Manifest
    return isConsistent(manifest) ? manifest : null
  } catch {
    return null
  }
}

/** Checks the manifest before anything is written for it, although it comes from a member. */
function isConsistent(m: Manifest): boolean {
  const { start, segments, segmentBytes } = m
  const numbers = [
    m.index,
    m.indexTerm,
    m.headerCrc,
    segmentBytes,
    m.endPosition,
    m.stateBytes,
    m.stateCrc,
    m.configurationIndex,
    start.index,
    start.term,
    start.headerCrc,
    start.position
  ]
  if (!hasValidFiles(m) || typeof m.snapshotId !== 'string') return false
  if (!numbers.every(isCount) || !Array.isArray(m.configuration.members)) return false
  if (start.position % segmentBytes !== 0 || segments.length === 0) return false
  let position = start.position
  let index = start.index
  for (const [at, segment] of segments.entries()) {
    const { firstPosition, firstIndex, lastIndex, lastHeaderCrc, bytes } = segment
    if (![firstPosition, firstIndex, lastIndex, lastHeaderCrc, bytes].every(isCount)) return false
    if (firstPosition !== position || firstIndex !== index + 1 || lastIndex < firstIndex)
      return false
    if (bytes < ENTRY_HEADER_BYTES || bytes > segmentBytes) return false
    const isLast = at === segments.length - 1
    if (isLast && (lastIndex !== m.index || lastHeaderCrc !== m.headerCrc)) return false
    if (isLast && firstPosition + bytes !== m.endPosition) return false
    position += segmentBytes
    index = lastIndex
  }
  return true
}

/** Returns the end position in the name of a file of moved messages; NaN for another name. */
export function movedEndOf(name: string): number {
  return Number(name.split('-')[1])
}

function hasValidFiles({ version, moved, lacking, start }: Manifest): boolean {
  if (moved === undefined || lacking === undefined) return version === 1 && moved === lacking
  if (version !== 2 || !Array.isArray(lacking)) return false
  // The names become paths.
  const names = [...moved.map(({ name }) => name), ...lacking]
  const isBeforeStart = (name: string): boolean =>
    MOVED_FILE_NAME.test(name) && movedEndOf(name) <= start.position
  if (!names.every(isBeforeStart) || new Set(names).size < names.length) return false
  return moved.every(({ bytes, crc }) => isCount(bytes) && bytes >= 4 && isCount(crc))
}

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

export function movedBytes({ moved = [] }: Manifest): number {
  return moved.reduce((sum, { bytes }) => sum + bytes, 0)
}

export function manifestBytes(manifest: Manifest): number {
  let bytes = manifest.stateBytes + movedBytes(manifest)
  for (const segment of manifest.segments) bytes += segment.bytes
  return bytes
}

/**
 * Describes the log up to entry `index` for a manifest. Rejects with an explanation if this log
 * cannot provide it.
 */
export async function logPart(
  log: RaftLog,
  index: number,
  segmentBytes: number
): Promise<Pick<Manifest, 'start' | 'segments' | 'endPosition' | 'headerCrc' | 'indexTerm'>> {
  const { start } = log.hardState
  if (index <= start.index) throw new Error(`its log contains nothing up to entry ${index}`)
  for (const fault of log.faults.keys())
    if (fault <= index) throw new Error(`its own entry ${fault} is damaged`)
  const infos = log.segments().filter(info => info.firstIndex > 0 && info.firstIndex <= index)
  const segments: CopiedSegment[] = []
  let endPosition = 0
  for (const [at, { firstPosition, firstIndex }] of infos.entries()) {
    const next = infos[at + 1]
    const lastIndex = next === undefined ? index : next.firstIndex - 1
    const location = await log.locate(lastIndex)
    endPosition = location.position + location.sizeBytes
    const used = endPosition - firstPosition
    const bytes = next === undefined ? used : Math.min(segmentBytes, used + BLANK_HEADER_BYTES)
    segments.push({
      firstPosition,
      firstIndex,
      lastIndex,
      lastHeaderCrc: location.headerCrc,
      bytes
    })
  }
  const last = segments.at(-1)
  const indexTerm = log.termAt(index)
  if (last === undefined || segments[0]?.firstPosition !== start.position || indexTerm === null)
    throw new Error('its log was trimmed concurrently')
  return { start, segments, endPosition, headerCrc: last.lastHeaderCrc, indexTerm }
}
