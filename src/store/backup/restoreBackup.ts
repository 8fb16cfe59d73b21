/** Creates a single-member group from a backup. */

import { join } from 'node:path'
import { reasonOf } from '../../platform/index.ts'
import { getStoreTimestamp } from '../../protocol/index.ts'
import {
  copyNewLog,
  decodeEntry,
  ENTRY_HEADER_BYTES,
  EntryKind,
  entryHeaderCrc,
  entrySize,
  isHeaderValid,
  type Manifest,
  type MissingPart,
  makeNewGroup,
  manifestBytes,
  movedNameOf,
  type NewGroup,
  pendingInstall,
  STATE_NAME,
  withMovedFiles
} from '../../raft/index.ts'
import { loadState, recordsOf } from '../checkpoint/stateDump.ts'
import { openLevelStore } from '../database/levelStore.ts'
import { completeCrc } from '../migrations/partialChecksum.ts'
import { parseMovedName } from '../moved/movedFile.ts'
import { DERIVED_DIRECTORIES, rebuildStore } from '../offline/rebuildStore.ts'
import type { StoreOptions } from '../options.ts'
import { percentOf } from '../repair/percent.ts'
import { STORE_TIME_PREFIX_BYTES } from '../storedMessageView.ts'
import { lockRealStore } from '../storeLock.ts'
import { assertNoStore } from '../storeOwner.ts'
import type { BackupPoint } from './backupFiles.ts'
import { pointsFrom, readIfIntact, readManifest, readPoints } from './backupPoints.ts'
import type { BackupTarget } from './backupTarget.ts'
import { StoredBytes } from './storedBytes.ts'

/** Allows for the queues and the key index, which need less than this. */
const SPACE_FACTOR = 1.3
const MIB = 1024 * 1024

export interface BackupPlan {
  /** The log, the moved messages and the state to restore. */
  readonly manifest: Manifest
  /** The backup whose state and moved messages are used; null if the log alone is enough. */
  readonly base: BackupPoint | null
  /** The backups whose catalogs name the parts of the log. */
  readonly points: readonly BackupPoint[]
  /** The restore includes all messages stored up to this time, ms since 1970. */
  readonly timeMs: number
}

export interface RestoreBackupOptions
  extends Pick<StoreOptions, 'platform' | 'logger' | 'openState'> {
  readonly target: BackupTarget
  readonly plan: BackupPlan
  /** [storePathRootDir] of the new broker. */
  readonly directory: string
  /** [dLegerSelfId] */
  readonly selfId: string
  /** host:port for traffic within the group, as in dLegerPeers. */
  readonly raftAddress: string
  /** 0 to 100. */
  progress(part: 'copying' | 'queues', percent: number): void
}

/**
 * Determines what to restore: the last backup, or everything stored up to `untilMs`. Rejects if no
 * backup reaches that time.
 */
export async function planBackupRestore(
  target: BackupTarget,
  untilMs: number | null
): Promise<BackupPlan> {
  const points = await readPoints(target)
  const last = points.at(-1)
  if (last === undefined)
    throw new Error(
      'there is no complete backup of this group: check the directory or bucket, or specify another group with -g'
    )
  if (untilMs === null || untilMs === last.timeMs)
    return planOf({ point: last, manifest: await readManifest(target, last) })
  if (untilMs > last.timeMs)
    throw new Error(
      `the last backup is from ${dateText(last)}: specify that time or an earlier one`
    )
  let after = points.findIndex(({ timeMs }) => timeMs > untilMs)
  while (after + 1 < points.length && (await readIfIntact(target, points[after]!)) === null)
    after += 1
  let next: Found | null = null
  let before: Found | null = null
  for await (const found of pointsFrom(target, points.slice(0, after + 1))) {
    if (found.point.timeMs > untilMs) next = found
    else {
      before = found
      break
    }
  }
  if (next === null && before !== null) return planOf(before)
  if (next === null) throw new Error('the manifests of all backups are missing or damaged')
  if (before === null && next.manifest.start.index > 0)
    throw new Error(
      `the first backup is from ${dateText(next.point)}: specify that time or a later one`
    )
  const whole =
    before === null ? withoutState(next.manifest) : joined(before.manifest, next.manifest)
  // The log was trimmed between the two backups.
  if (whole === null) return planOf(before!)
  const base = before?.point ?? null
  const used = base === null ? [next.point] : [next.point, base]
  const log = await StoredBytes.ofLog(target, whole, used)
  return {
    manifest: await truncateAfter(log, whole, before?.manifest ?? null, base?.timeMs, untilMs),
    base,
    points: used,
    timeMs: untilMs
  }
}

interface Found {
  readonly point: BackupPoint
  readonly manifest: Manifest
}

type LogEnd = Pick<Manifest, 'index' | 'indexTerm' | 'headerCrc' | 'endPosition'>

function planOf({ point, manifest }: Found): BackupPlan {
  return { manifest, base: point, points: [point], timeMs: point.timeMs }
}

function dateText({ timeMs }: BackupPoint): string {
  return `${new Date(timeMs).toISOString()} (${timeMs})`
}

function withoutState(manifest: Manifest): Manifest {
  return { ...manifest, stateIndex: 0, stateBytes: 0, stateCrc: 0, configurationIndex: 0 }
}

/** Joins the log of both with the state of the first; null if entries between them are missing. */
function joined(before: Manifest, next: Manifest): Manifest | null {
  const between = next.earlier?.filter(each => each.firstPosition >= before.start.position) ?? []
  const newer = [...between, ...next.segments]
  const first = newer[0]!
  const older = before.segments.filter(({ firstPosition }) => firstPosition < first.firstPosition)
  const { start } = older.length + between.length === 0 ? next : before
  const reached = older.at(-1)?.lastIndex ?? start.index
  if (reached + 1 !== first.firstIndex || before.index + 1 < first.firstIndex) return null
  const { snapshotId, stateBytes, stateCrc, configuration, configurationIndex } = before
  const { moved: _moved, lacking: _lacking, ...log } = next
  const manifest: Manifest = {
    ...log,
    version: 1,
    start,
    segments: [...older, ...newer],
    snapshotId,
    stateIndex: before.stateIndex ?? before.index,
    stateBytes,
    stateCrc,
    configuration,
    configurationIndex
  }
  // The files of `next` may lack messages that were deleted between the two. The restored member
  // moves the segments that it gets itself, when it applies their trims.
  const moved = before.moved?.filter(({ name }) => parseMovedName(name)!.end <= start.position)
  return withMovedFiles(manifest, { moved: moved ?? [], lacking: [] })
}

/**
 * Truncates the log after the last message and the commands stored up to `untilMs`. Commands have
 * only the log time, so their wall time is derived from the preceding message, or from `beforeMs`,
 * the time of `before`.
 */
async function truncateAfter(
  log: StoredBytes,
  whole: Manifest,
  before: Manifest | null,
  beforeMs: number | undefined,
  untilMs: number
): Promise<Manifest> {
  let end: LogEnd | null = before
  /** Wall-clock time minus log time, ms. */
  let clockOffsetMs: number | null = null
  let cut: Manifest | null = null
  for (const [at, segment] of whole.segments.entries()) {
    if (end !== null && segment.lastIndex <= end.index) continue
    let index = Math.max(segment.firstIndex, (end?.index ?? 0) + 1)
    let position = index === segment.firstIndex ? segment.firstPosition : end!.endPosition
    for (; index <= segment.lastIndex; index++) {
      const header = await log.readAll(position, ENTRY_HEADER_BYTES)
      const entry = decodeEntry(header)
      if (!isHeaderValid(header) || entry.index !== index)
        throw new Error(`the backup is damaged: no entry ${index} at ${position} of its log`)
      if (entry.kind === EntryKind.messages) {
        const head = await log.readAll(position + ENTRY_HEADER_BYTES, STORE_TIME_PREFIX_BYTES)
        const storeMs = getStoreTimestamp(head, 0)
        if (storeMs > untilMs) return cut ?? endingWith(whole, end, at)
        clockOffsetMs = storeMs - entry.timeMs
        cut = null
      } else {
        clockOffsetMs ??= beforeMs === undefined ? null : beforeMs - entry.timeMs
        if (clockOffsetMs !== null && entry.timeMs + clockOffsetMs > untilMs)
          cut ??= endingWith(whole, end, at)
      }
      position += entrySize(header)
      end = {
        index,
        indexTerm: entry.term,
        headerCrc: entryHeaderCrc(header),
        endPosition: position
      }
    }
  }
  return cut ?? whole
}

/** `at`: the segment of the first entry that is left out. */
function endingWith(whole: Manifest, end: LogEnd | null, at: number): Manifest {
  if (end === null) throw new Error('no message was stored until then')
  const { index, indexTerm, headerCrc, endPosition } = end
  const segments = whole.segments.slice(0, at + 1).filter(({ firstIndex }) => firstIndex <= index)
  const last = segments.pop()!
  const bytes = endPosition - last.firstPosition
  segments.push({ ...last, lastIndex: index, lastHeaderCrc: headerCrc, bytes })
  return { ...whole, segments, index, indexTerm, headerCrc, endPosition }
}

/**
 * Restores into an empty directory, verifying every entry. It can be repeated after an
 * interruption. Rejects if the directory contains a store, or if the disk lacks space.
 */
export async function restoreBackup(requested: RestoreBackupOptions): Promise<NewGroup> {
  const options = { ...requested, plan: await withVerifiableState(requested) }
  const { platform, directory, logger, selfId, raftAddress, plan } = options
  const { disk, clock, random } = platform
  const { manifest } = plan
  await assertNoStore(disk, directory)
  await disk.makeDirectory(directory)
  const { freeBytes } = await disk.space(directory)
  const neededBytes = manifestBytes(manifest) * SPACE_FACTOR
  if (freeBytes < neededBytes)
    throw new Error(
      `${directory} needs ${Math.ceil(neededBytes / MIB)} MiB, but only ${Math.floor(freeBytes / MIB)} MiB are free`
    )
  const bootId = await platform.host.bootId()
  const lock = await lockRealStore(options)
  let group: NewGroup
  try {
    // The restored log becomes valid when it is renamed.
    const unfinished = join(directory, 'restore')
    for (const name of ['restore', ...DERIVED_DIRECTORIES]) await disk.remove(join(directory, name))
    const common = { disk, clock, random, logger, directory: unfinished, bootId }
    const { segmentBytes } = manifest
    await copyNewLog({ ...common, segmentBytes }, manifest, await partsOf(options))
    const install = await pendingInstall(disk, clock, unfinished)
    if (plan.base !== null) {
      const path = join(directory, 'state')
      const state = await (options.openState?.(path) ?? openLevelStore(path, platform, logger))
      await loadState(disk, state, install!, bootId).finally(() => state.close())
    }
    group = await makeNewGroup({ ...common, selfId, raftAddress, cutFrom: null })
    await disk.rename(unfinished, join(directory, 'raft'))
    await disk.syncDirectory(directory)
  } finally {
    await lock?.release()
  }
  // Startup would do this too, but that would delay the broker.
  await rebuildStore({
    platform,
    logger,
    directory,
    openState: options.openState,
    everything: false,
    progress: (index, last) => options.progress('queues', percentOf(index, last))
  })
  return group
}

/** Returns the plan, adapted if the backup's checksum covers only a part of its state. */
async function withVerifiableState({
  target,
  plan,
  logger
}: RestoreBackupOptions): Promise<BackupPlan> {
  const { manifest, base } = plan
  if (base === null) return plan
  const state = await StoredBytes.ofState(target, base, manifest.stateBytes)
  const stateCrc = await completeCrc(state, manifest, recordsOf)
  if (stateCrc === null) return plan
  // Every entry has a checksum, so a complete log yields a state that is fully verified.
  if (manifest.start.index === 0) return { ...plan, manifest: withoutState(manifest), base: null }
  logger.error(
    "LMQ2090: The backup's checksum covers only a part of its state; check topics, groups and offsets after the restore"
  )
  return { ...plan, manifest: { ...manifest, stateCrc } }
}

/** Returns a reader of the backup's files, by their names in the snapshot. */
async function partsOf({
  target,
  plan,
  progress
}: RestoreBackupOptions): Promise<(part: MissingPart) => Promise<Buffer>> {
  const { manifest, base, points } = plan
  const log = await StoredBytes.ofLog(target, manifest, points)
  const state =
    base === null
      ? new StoredBytes(target, [])
      : await StoredBytes.ofState(target, base, manifest.stateBytes)
  const readMoved = await movedReaderOf(target, plan)
  const read = ({ file, offset, bytes }: MissingPart): Promise<Buffer> => {
    const moved = movedNameOf(file)
    if (moved !== null) return readMoved(moved, offset, bytes)
    return file === STATE_NAME ? state.read(offset, bytes) : log.read(Number(file) + offset, bytes)
  }
  const allBytes = manifestBytes(manifest)
  let doneBytes = 0
  return async part => {
    const chunk = await read(part)
    doneBytes += chunk.length
    progress('copying', percentOf(doneBytes, allBytes))
    return chunk
  }
}

/** Returns a reader of the files of moved messages. It keeps one part of one file in memory. */
async function movedReaderOf(
  target: BackupTarget,
  { manifest: { moved = [] }, points, base }: BackupPlan
): Promise<(name: string, offset: number, length: number) => Promise<Buffer>> {
  const open = await StoredBytes.ofMoved(target, base ?? points[0]!)
  let last: { name: string; bytes: StoredBytes } | null = null
  return (name, offset, length) => {
    if (last?.name !== name) last = { name, bytes: open(moved.find(file => file.name === name)!) }
    return last.bytes.read(offset, length).catch((error: unknown) => {
      throw new Error(`the file of moved messages ${name}: ${reasonOf(error)}`, { cause: error })
    })
  }
}
