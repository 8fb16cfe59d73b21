/**
 * Uploads a restore point: the moved messages, the state, the tail of the log, and their catalog
 * and manifest (R-H5).
 */
import { join } from 'node:path'
import { type CopiedSegment, type Manifest, withMovedFiles } from '../raft/index.ts'
import type { BackupTarget } from '../store/index.ts'
import {
  type BackupPoint,
  catalogName,
  damageOf,
  encodeCatalog,
  logPart,
  movedFileName,
  POINT_STATE,
  publishPoint,
  readCatalog,
  readLatest,
  type StoredPart,
  statePart,
  type TieredHead,
  type TieredHost,
  type TieredPoint,
  writeVerified
} from '../store/parts.ts'
import { attemptAt, PART_BYTES } from './layout.ts'
import { partsOf } from './logParts.ts'
import type { MovedUploads, UploadSteps } from './movedUploads.ts'

/** Number of earlier chunks whose size a new point checks. The auditor checks all of them. */
const CHUNKS_CHECKED = 32

export interface PointSteps extends UploadSteps {
  readonly moved: MovedUploads
}

/** Resolves to the point's record once all of its objects are verified. `target` is its folder. */
export async function writePoint(
  host: TieredHost,
  target: BackupTarget,
  head: TieredHead,
  steps: PointSteps
): Promise<TieredPoint> {
  const { node, storeClock, machine, tables, checkpoints, saveState, platform } = host
  const path = join(host.directory, POINT_STATE)
  // Files from before the state have all messages that it keeps.
  const moved = await steps.moved.upload(target, steps)
  try {
    const saved = await saveState(path)
    // The log grows while the state is saved. The point needs everything stored up to its time.
    const at = { index: machine.appliedIndex, timeMs: storeClock.storeMs() }
    const { trim } = tables
    const listed = [...tables.kept.segments]
    await checkpoints.sync()
    const described = await node().manifestOf(`point-${at.index}`, { ...saved, index: at.index })
    const uploaded = new Set(moved.map(({ name }) => name))
    const lacksFile = listed.some(
      segment => segment.end <= described.start.position && !uploaded.has(movedFileName(segment))
    )
    // The restored group would not know where its log starts, or lack the segment's messages.
    if (described.start.position > trim.position || lacksFile)
      throw new Error('the log was trimmed concurrently')
    const manifest = withMovedFiles(
      { ...described, stateIndex: saved.index },
      { moved: moved.map(({ name, bytes, crc }) => ({ name, bytes, crc })), lacking: [] }
    )
    await steps.storeBefore(manifest.segments.at(-1)!.firstPosition)
    const previous = (await readLatest(target)) ?? undefined
    const chunks = await uploadChunks(host, target, head, manifest, previous, steps)
    const state = await uploadState(host, target, at, path, saved.bytes)
    const earlier = earlierSegments(host, head, manifest.start.position)
    const sealed = [...earlier, ...manifest.segments.slice(0, -1)]
    const partsIn = (layout?: 'sorted'): StoredPart[] =>
      sealed.flatMap(segment => storedParts(host, head, segment, layout))
    const log = [...partsIn(), ...chunks]
    const sorted = partsIn('sorted')
    const write = (name: string, bytes: Buffer): Promise<void> => writeVerified(target, name, bytes)
    await write(catalogName(at), encodeCatalog({ log, sorted, state, moved, verifiedUntil: 0 }))
    await publishPoint(target, write, at, { ...manifest, earlier, previous })
    steps.moved.published()
    const { index, endPosition: position, start } = manifest
    return { index, position, start: start.position, timeMs: node().timeMs() }
  } finally {
    await platform.disk.remove(path)
  }
}

/** Returns the parts of a segment; none if it has another layout. */
function storedParts(
  { tables }: TieredHost,
  { folder, segmentBytes }: TieredHead,
  { firstPosition }: CopiedSegment,
  layout: 'sorted' | undefined
): StoredPart[] {
  const stored = tables.tiered.segmentAt(firstPosition)
  if (stored?.folder !== folder) throw new Error('the log was trimmed concurrently')
  if (stored.layout !== layout) return []
  const end = firstPosition + segmentBytes
  const parts: StoredPart[] = []
  for (let at = firstPosition; at < end; at += PART_BYTES)
    parts.push(logPart(at, Math.min(end, at + PART_BYTES), attemptAt(stored, at), null))
  return parts
}

/**
 * Uploads what was appended to the active segment since the last point. Resolves to all its chunks.
 */
async function uploadChunks(
  { log, platform }: TieredHost,
  target: BackupTarget,
  { point }: TieredHead,
  manifest: Manifest,
  previous: BackupPoint | undefined,
  { reusesChunks, nextAttempt }: PointSteps
): Promise<StoredPart[]> {
  const { firstPosition, firstIndex } = manifest.segments.at(-1)!
  const chunks =
    reusesChunks && point !== null && previous !== undefined && point.position > firstPosition
      ? await intactChunks(target, previous, firstPosition, point.position)
      : []
  const range = {
    first: chunks.length > 0 ? point!.position : firstPosition,
    firstIndex: chunks.length > 0 ? point!.index + 1 : firstIndex,
    end: manifest.endPosition,
    lastIndex: manifest.index
  }
  for await (const { first, end, bytes } of partsOf({ log: log(), clock: platform.clock }, range)) {
    // A checksum would stall the event loop, and each entry of the log has one.
    const chunk = logPart(first, end, nextAttempt(), null)
    await writeVerified(target, chunk.name, bytes)
    chunks.push(chunk)
  }
  return chunks
}

/** Returns a point's chunks of [first, end), or none if any is missing. */
async function intactChunks(
  target: BackupTarget,
  point: BackupPoint,
  first: number,
  end: number
): Promise<StoredPart[]> {
  const { log = [] } = (await readCatalog(target, point)) ?? {}
  const chunks = log.filter(chunk => chunk.first >= first && chunk.end <= end)
  if (chunks[0]?.first !== first || chunks.at(-1)!.end !== end) return []
  for (const chunk of chunks.slice(-CHUNKS_CHECKED))
    if ((await damageOf(target, chunk.name, chunk.end - chunk.first)) !== null) return []
  return chunks
}

/** Needs no attempt numbers: a failed point is retried with another timestamp. */
async function uploadState(
  { platform }: TieredHost,
  target: BackupTarget,
  point: BackupPoint,
  path: string,
  size: number
): Promise<StoredPart[]> {
  const file = await platform.disk.open(path)
  try {
    const parts: StoredPart[] = []
    for (let offset = 0; offset < size; offset += PART_BYTES) {
      const bytes = Buffer.allocUnsafeSlow(Math.min(PART_BYTES, size - offset))
      if ((await file.read(bytes, 0, bytes.length, offset)) !== bytes.length)
        throw new Error(`${path} ends too early`)
      const part = statePart(point, offset, offset + bytes.length, 0, null)
      await writeVerified(target, part.name, bytes)
      parts.push(part)
    }
    return parts
  } finally {
    await file.close()
  }
}

/** Returns the segments that were deleted locally since the last point, up to a gap among them. */
function earlierSegments(
  { tables }: TieredHost,
  { folder, point, segmentBytes }: TieredHead,
  start: number
): CopiedSegment[] {
  const earlier: CopiedSegment[] = []
  for (let end = start; point !== null && end >= point.position; end -= segmentBytes) {
    const segment = tables.tiered.segmentAt(end - 1)
    if (segment?.folder !== folder) break
    const { firstPosition, firstIndex, lastIndex, lastHeaderCrc, bytes } = segment
    earlier.push({ firstPosition, firstIndex, lastIndex, lastHeaderCrc, bytes })
  }
  return earlier.reverse()
}
