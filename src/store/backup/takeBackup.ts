/** Incrementally copies a snapshot of a running member to a backup target. */
import { getOrInsert } from '../../platform/index.ts'
import {
  decodeManifest,
  ENTRY_HEADER_BYTES,
  entryPrevCrc,
  isHeaderValid,
  type Manifest,
  manifestBytes
} from '../../raft/index.ts'
import { parseMovedName } from '../moved/movedFile.ts'
import { BackupCopy, type BackupSource, type CopyOptions } from './backupCopy.ts'
import {
  type BackupPoint,
  type Catalog,
  catalogName,
  encodeCatalog,
  movedKey,
  nameOf,
  pointName,
  readCatalog,
  readLogParts,
  readStateParts
} from './backupFiles.ts'
import { isBefore, pointsFrom, publishPoint, readPoints } from './backupPoints.ts'
import type { BackupTarget } from './backupTarget.ts'
import { readMovedParts } from './movedParts.ts'
import { damageOf } from './verify.ts'

export interface BackupOptions extends CopyOptions {
  /** Keeps the points of this period, and the last one before it. */
  readonly keepMs: number | null
  /**
   * Keeps this many of the newest points. A point is kept if either rule keeps it, or if both are
   * null.
   */
  readonly keepCount?: number | null
}

export interface BackupReport {
  readonly point: BackupPoint
  /** Bytes of the log, the moved messages and the state as of this point. */
  readonly allBytes: number
  readonly copiedBytes: number
  /** The damage of each part from earlier runs that had to be copied again. */
  readonly repaired: readonly string[]
  /** The namespaces of the secrets that were copied in clear, because the member is too old. */
  readonly clearSecrets: readonly string[]
  readonly removedPoints: number
  /** The oldest point that is left. */
  readonly oldest: BackupPoint
}

/**
 * Resolves when all files of the new point are verified. It can be repeated after an interruption,
 * and keeps the parts already copied. Rejects if the target contains backups of another log.
 */
export async function takeBackup(options: BackupOptions): Promise<BackupReport> {
  const { source, target } = options
  const snapshot = await source.make()
  const manifest = decodeManifest(snapshot.manifest)
  if (manifest === null)
    throw new Error('this version does not understand the snapshot: use the mqadmin of the broker')
  const [lacking] = manifest.lacking ?? []
  if (lacking !== undefined)
    throw new Error(
      `the broker's file of moved messages ${lacking} is missing or damaged: copy from another member, or try again after its repair`
    )
  const point = { index: manifest.index, timeMs: snapshot.timeMs }
  const newest = await pointsFrom(target, await readPoints(target)).next()
  const last = newest.done === true ? null : newest.value
  if (last !== null) await assertSameLog(source, manifest, last.manifest)
  const copy = new BackupCopy(options, manifest, point)
  const catalog = await copy.run(last === null ? null : await readCatalog(target, last.point))
  await assertPartsExist(target, manifest, catalog)
  await copy.write(catalogName(point), encodeCatalog(catalog))
  await publishPoint(target, (name, bytes) => copy.write(name, bytes), point, {
    ...manifest,
    previous: last?.point
  })
  const movedParts = catalog.moved?.flatMap(({ parts }) => parts) ?? []
  const used = new Set([...catalog.log, ...movedParts].map(({ name }) => name))
  // An account that may not delete can still back up.
  for (const name of copy.damage.keys())
    if (!used.has(name)) await target.remove(name).catch(() => {})
  return {
    point,
    allBytes: manifestBytes(manifest),
    copiedBytes: copy.copiedBytes,
    repaired: [...copy.damage.values()],
    clearSecrets: [...copy.clearSecrets],
    ...(await removeOld(options, point))
  }
}

/** Rejects if the member's log is not that of the last backup. */
async function assertSameLog(source: BackupSource, now: Manifest, before: Manifest): Promise<void> {
  const another = 'back up to an empty location'
  if (now.configuration.clusterId !== before.configuration.clusterId)
    throw new Error(`the location contains backups of another group: ${another}`)
  if (now.index < before.index)
    throw new Error(
      `the broker has entries up to ${now.index}, the last backup has ${before.index}: back up a member that is not behind. If the group has lost entries, ${another}`
    )
  const position = before.segments.at(-1)!.firstPosition
  const segment = now.segments.find(({ firstPosition }) => firstPosition === position)
  // Trimmed meanwhile: there is nothing to compare.
  if (segment === undefined) return
  let crc = segment.lastHeaderCrc
  if (segment.lastIndex > before.index) {
    const offset = before.endPosition - position
    const next = await source.read(now.snapshotId, nameOf(position), offset, ENTRY_HEADER_BYTES)
    crc = isHeaderValid(next) ? entryPrevCrc(next) : -1
  }
  if (crc !== before.headerCrc)
    throw new Error(`the group has another entry ${before.index} than the last backup: ${another}`)
}

/** Rejects if a run at another member has removed parts of this backup meanwhile. */
async function assertPartsExist(
  target: BackupTarget,
  { segmentBytes }: Manifest,
  { log, state, moved = [] }: Catalog
): Promise<void> {
  // Such a run removes whole segments and files, each from its start.
  for (const { name, first, end } of [
    ...log.filter(part => part.first % segmentBytes === 0),
    ...moved.map(({ parts }) => parts[0]!),
    ...state
  ])
    if ((await damageOf(target, name, end - first)) !== null)
      throw new Error('another run has removed parts of this backup: run one at a time')
}

/** Removes points that are too old, and what only they needed. */
async function removeOld(
  { target, keepMs, keepCount = null }: BackupOptions,
  newest: BackupPoint
): Promise<Pick<BackupReport, 'removedPoints' | 'oldest'>> {
  const listed = await readPoints(target)
  if (keepMs === null && keepCount === null)
    return { removedPoints: 0, oldest: listed[0] ?? newest }
  const points: (BackupPoint & { start: number })[] = []
  const files = new Map<string, NeededFile>()
  for await (const { point, manifest } of pointsFrom(target, listed)) {
    points.push({ ...point, start: manifest.start.position })
    for (const file of manifest.moved ?? [])
      getOrInsert(files, movedKey(file), () => ({ name: file.name, until: point }))
  }
  points.reverse()
  const firsts: number[] = []
  // A restore to a time continues from the point before it.
  if (keepMs !== null)
    firsts.push(points.findLastIndex(({ timeMs }) => timeMs <= newest.timeMs - keepMs))
  if (keepCount !== null) firsts.push(points.length - keepCount)
  const first = Math.max(0, Math.min(...firsts))
  const oldest = points[first] ?? newest
  if (first === 0) return { removedPoints: 0, oldest }
  // A later backup may start earlier, because members trim their logs at different times.
  const start = points.slice(first).reduce((min, point) => Math.min(min, point.start), Infinity)
  const old = [...points, ...listed].filter(point => isBefore(point, oldest))
  for (const point of new Map(old.map(each => [pointName(each), each])).values()) {
    await target.remove(pointName(point))
    await target.remove(catalogName(point))
  }
  for (const { name, point } of await readStateParts(target))
    if (isBefore(point, oldest)) await target.remove(name)
  for (const { name, end } of await readLogParts(target))
    if (end <= start) await target.remove(name)
  await removeOldMoved(target, files, oldest, start)
  return { removedPoints: first, oldest }
}

/** A file of moved messages, and the newest point that has it. */
interface NeededFile {
  readonly name: string
  readonly until: BackupPoint
}

/**
 * Removes the files of moved messages that no point from `oldest` on needs. `files` are by
 * `movedKey`. `start`: the lowest start of the log in those points.
 */
async function removeOldMoved(
  target: BackupTarget,
  files: ReadonlyMap<string, NeededFile>,
  oldest: BackupPoint,
  start: number
): Promise<void> {
  const kept = [...files.values()].filter(({ until }) => !isBefore(until, oldest))
  const segments = new Set(kept.map(({ name }) => name))
  for (const { file, part } of await readMovedParts(target)) {
    const until = files.get(movedKey(file))?.until
    // A run at another member may be writing a file that no point has yet. If an interrupted run
    // has left it instead, it is removed with the last file of its segment.
    const isObsolete =
      until === undefined
        ? !segments.has(file.name) && parseMovedName(file.name)!.end <= start
        : isBefore(until, oldest)
    if (isObsolete) await target.remove(part.name)
  }
}
