/** Copies one sealed segment to the bucket, with its indexes. */
import { bufferLimit } from '../platform/index.ts'
import { getStoreTimestamp } from '../protocol/index.ts'
import {
  BLANK_HEADER_BYTES,
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  entryHeaderCrc
} from '../raft/index.ts'
import {
  decodeCommands,
  differenceFrom,
  nameOf,
  numbersOf,
  readIfExists,
  StoredMessageView,
  type StoredSegment,
  type TieredChange,
  type TieredHead,
  type TieredHost,
  windowNames,
  writeVerified
} from '../store/parts.ts'
import type { SegmentAttempts } from './attempts.ts'
import type { Bucket } from './bucket.ts'
import { SegmentIndexer } from './indexObjects.ts'
import {
  attemptAt,
  decodeSums,
  encodeSums,
  PART_BYTES,
  partName,
  partsFolder,
  type Range,
  sliceAt,
  sumsName
} from './layout.ts'
import { type EntryRange, type Part, partsOf } from './logParts.ts'
import { sortedPartsOf } from './sorted/sortedParts.ts'

/** Maximum number of parts in flight, with the one that is being read. */
const PARTS_AT_ONCE = 3
const PAGE = 1000

/**
 * The folder contains different bytes for a part: a clone of this group's directories also writes
 * to it.
 */
export class ForeignPartError extends Error {
  override readonly name = 'ForeignPartError'
}

/** Resolves to the change that records the segment, once all of it was read back (R-H1). */
export async function uploadSegment(
  host: TieredHost,
  bucket: Bucket,
  { folder, beganAt }: TieredHead,
  range: EntryRange,
  attempts: SegmentAttempts,
  isSorted: boolean
): Promise<Extract<TieredChange, { kind: 'stored' }>> {
  const deleted: [string, number][] = []
  const [last] = await host.log().readEntries(range.lastIndex, 1)
  if (last === undefined) throw new Error(`the log has no entry ${range.lastIndex}`)
  const lastHeaderCrc = entryHeaderCrc(last.bytes)
  const indexer = new SegmentIndexer(bucket, { folder, lastHeaderCrc }, range)
  const seen: { messages: Entry | null; firstStoreMs: number | null } = {
    messages: null,
    firstStoreMs: null
  }
  const visit = (entry: Entry): void => {
    const { kind, bytes, position } = entry
    indexer.add(entry)
    if (kind === EntryKind.messages) {
      seen.messages = entry
      seen.firstStoreMs ??= getStoreTimestamp(bytes, ENTRY_HEADER_BYTES)
    } else if (kind === EntryKind.commands && position <= beganAt) {
      for (const command of decodeCommands(bytes, ENTRY_HEADER_BYTES, bytes.length))
        if (command.type === 'deleteTopic') deleted.push([command.topic, position])
    }
  }
  const location = isSorted ? { folder, layout: 'sorted' as const } : { folder }
  const uploads: Promise<void>[] = []
  const { clock, memory } = host.platform
  const bytesMax = bufferLimit(memory, 'tieredUpload')
  const partsAtOnce = Math.min(PARTS_AT_ONCE, Math.ceil(bytesMax / PART_BYTES / 2))
  const source = { log: host.log(), clock, sortBytes: bytesMax - (partsAtOnce - 1) * PART_BYTES }
  const untrack = memory.shares.caches.track(() =>
    Math.min(bytesMax, 2 * (range.end - range.first))
  )
  try {
    for await (const part of (isSorted ? sortedPartsOf : partsOf)(source, range, visit)) {
      const upload = checkOtherLayout(bucket, folder, part).then(() =>
        uploadPart(bucket, partsFolder(location), part, attempts)
      )
      upload.catch(() => {})
      if (uploads.push(upload) >= partsAtOnce) await uploads.shift()
      await indexer.upload()
      if (!host.node().ready) throw new Error('this member no longer leads')
    }
    await Promise.all(uploads)
    await indexer.finish()
  } finally {
    // The next attempt must not add its parts to these.
    await Promise.allSettled(uploads)
    untrack()
  }
  const before = host.tables.tiered.segments.findLast(each => each.firstPosition < range.first)
  const ownMs = seen.messages === null ? 0 : lastStoreTime(seen.messages)
  const lastStoreMs = Math.max(before?.lastStoreMs ?? 0, ownMs)
  const used = attempts.publish()
  const segment = {
    ...location,
    firstPosition: range.first,
    firstIndex: range.firstIndex,
    lastIndex: range.lastIndex,
    lastHeaderCrc,
    bytes: last.position + last.bytes.length + BLANK_HEADER_BYTES - range.first,
    lastTimeMs: last.timeMs,
    firstStoreMs: seen.firstStoreMs ?? lastStoreMs,
    lastStoreMs,
    ...(used.some(attempt => attempt > 0) ? { attempts: used } : {})
  }
  return { kind: 'stored', segment, deleted }
}

/** @throws ForeignPartError if a clone at another feature level has stored this range. */
async function checkOtherLayout(bucket: Bucket, folder: string, part: Part): Promise<void> {
  const { first, entryPosition, logCrcs: crcs } = part
  const other = crcs === undefined ? partsFolder({ folder, layout: 'sorted' }) : folder
  const name = sumsName(other, first, 0)
  const found = await readIfExists(bucket, name)
  if (found === null || decodeSums(name, found) === null) return
  // The level never decreases, so a group's own upload in log order never follows a sorted one.
  if (crcs === undefined || !found.equals(encodeSums(name, { entryPosition, crcs })))
    throw new ForeignPartError(`${name} was written for another log`)
}

/** Skips a part that an earlier attempt, or an earlier leader, has completed. */
async function uploadPart(
  bucket: Bucket,
  folder: string,
  part: Part,
  attempts: SegmentAttempts
): Promise<void> {
  const hasSums = async (attempt: number): Promise<boolean> => {
    const name = sumsName(folder, part.first, attempt)
    const found = await readIfExists(bucket, name)
    if (found === null || decodeSums(name, found) === null) return false
    if (found.equals(encodeSums(name, part))) return true
    throw new ForeignPartError(`${name} was written for another log`)
  }
  const last = attempts.last(part)
  const lastObjects = objectsOf(folder, part, last)
  let isComplete = await hasSums(last)
  // An object that cannot be read is replaced too.
  for (const [name, bytes] of lastObjects)
    isComplete &&= (await differenceFrom(bucket, name, bytes).catch(String)) === null
  if (isComplete) return
  if (attempts.isDisposable(part))
    for (const name of [sumsName(folder, part.first, last), ...lastObjects.keys()])
      await bucket.remove(name).catch(() => {})
  const attempt = attempts.next(part)
  // A copy of this member would choose the same number.
  if (attempt !== last) await hasSums(attempt)
  for (const [name, bytes] of objectsOf(folder, part, attempt))
    await writeVerified(bucket, name, bytes)
  const name = sumsName(folder, part.first, attempt)
  await writeVerified(bucket, name, encodeSums(name, part))
}

/** Returns what an attempt writes before the part's checksums, by name. */
function objectsOf(folder: string, part: Part, attempt: number): Map<string, Buffer> {
  const objects = new Map([[partName(folder, part, attempt), part.bytes]])
  if (part.window === undefined) return objects
  const { first, directory, positions } = part.window
  const names = windowNames(folder, first, attempt)
  return objects.set(names.directory, directory).set(names.positions, positions)
}

/** The messages of an entry have one store time, unless they were imported. */
function lastStoreTime({ bytes, count }: Entry): number {
  const view = new StoredMessageView()
  for (let i = 0, at = ENTRY_HEADER_BYTES; i < count; i++, at += view.size)
    view.read(bytes, at, bytes.length)
  return view.storeTimestamp
}

/**
 * Removes the chunks that restore points added while the segment was growing. Its parts replace
 * them. Attempts above `lastAttempt` may belong to a later leader. Parts in log order stay even if
 * the segment is sorted: a clone of this group may depend on them.
 */
export async function removeChunks(
  bucket: Bucket,
  segment: Range,
  stored: StoredSegment,
  lastAttempt: number
): Promise<void> {
  const { folder } = stored
  const isChunk = async (first: number, bytes: number, attempt: number): Promise<boolean> => {
    const part = sliceAt(segment, first, PART_BYTES)
    if (part.first !== first || part.end - first !== bytes) return true
    if (attempt === 0 || attempt === attemptAt(stored, first) || attempt > lastAttempt) return false
    return (await readIfExists(bucket, sumsName(folder, first, attempt))) === null
  }
  for (let after = nameOf(segment.first); ; ) {
    const names = await bucket.list(`${folder}/log`, { after, max: PAGE })
    for (const name of names) {
      const [first, bytes = 0, attempt = 0] = numbersOf(name)
      if (first === undefined || first < segment.first) continue
      if (first >= segment.end) return
      if (await isChunk(first, bytes, attempt)) await bucket.remove(`${folder}/log/${name}`)
    }
    const last = names.at(-1) ?? ''
    if (names.length < PAGE || last <= after) return
    after = last
  }
}
