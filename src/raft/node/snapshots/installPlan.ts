import { type Disk, directoryBytes, type Platform } from '../../../platform/index.ts'
import type { Raft } from '../../core/index.ts'
import {
  COPY_NAME,
  type Manifest,
  manifestBytes,
  movedBytes,
  type RaftLog,
  surveyMoved
} from '../../log/index.ts'
import type { RaftOptions } from '../../types.ts'
import { reserveBytesOf } from '../watch.ts'

export type SnapshotOptions = Pick<Platform, 'clock' | 'disk'> &
  Pick<RaftOptions, 'logger' | 'directory' | 'segmentBytes'>

/**
 * How a follower takes a snapshot.
 * - `copy`: it fetches segments and state, next to its log (R-S).
 * - `discard`: it first deletes what the leader has trimmed (R-S2).
 * - `state`: it fetches the state, and gets missing entries by appends (R-S3).
 *
 * With `copy` and `state` it also fetches the files of moved messages that it lacks (R-S5).
 */
export type InstallPlan = 'copy' | 'discard' | 'state'

export interface Follower {
  readonly disk: Disk
  readonly directory: string
  readonly log: RaftLog
  readonly core: Pick<Raft, 'lacksState' | 'configuration'>
  derivedBytes(): Promise<number>
}

/** Chooses the plan that deletes least. Rejects with the reason if none helps. */
export async function planInstall(follower: Follower, manifest: Manifest): Promise<InstallPlan> {
  const { disk, directory, log, core } = follower
  const { start, stateBytes, endPosition } = manifest
  const continues = await continuesFrom(log, manifest)
  const sentAfter = Math.max(start.index, manifest.writtenOffIndex ?? 0)
  const lacksWrittenOff = sentAfter > Math.max(start.index, log.commitIndex)
  const keepsLog =
    continues === true && !lacksWrittenOff && (log.faults.first?.index ?? Infinity) > sentAfter
  const space = await disk.space(directory)
  const reserveBytes = reserveBytesOf(space.totalBytes)
  // Some file systems do not report their size.
  const freeBytes = space.totalBytes === 0 ? Number.POSITIVE_INFINITY : space.freeBytes
  const wholeBytes = manifestBytes(manifest)
  const moved = await surveyMoved(disk, directory, manifest, keepsLog)
  // A follower that has its state moves the messages itself, and frees a segment after each file.
  const fileBytes = keepsLog && !core.lacksState ? moved.largestMissingBytes : moved.missingBytes
  const logBytes = keepsLog
    ? stateBytes + Math.max(0, endPosition - log.endPosition)
    : wholeBytes - movedBytes(manifest)
  const copiedBytes = (await directoryBytes(disk, `${directory}/${COPY_NAME}`)) - moved.usableBytes
  const missingBytes = fileBytes + logBytes - copiedBytes
  const fits = freeBytes >= Math.max(0, missingBytes) + reserveBytes
  if (fits && !keepsLog) return 'copy'
  if (fits && !core.lacksState) throw new Error('its log can continue without a snapshot')
  if (fits) return 'state'
  if (await moved.removeOutdated()) return await planInstall(follower, manifest)
  if (continues !== null && start.index >= log.firstIndex && core.configuration !== null) {
    const ownBytes = (await directoryBytes(disk, directory)) + (await follower.derivedBytes())
    if (freeBytes + ownBytes >= wholeBytes + reserveBytes) return 'discard'
  }
  // Appends also use the zeros after the log's end, which do not count as free.
  if (keepsLog && core.lacksState && freeBytes > stateBytes + fileBytes) return 'state'
  throw new Error(`${missingBytes} bytes are missing, the disk has ${freeBytes} left`)
}

/**
 * Resolves to whether the log reaches the snapshot's start on the same branch. Resolves to null if
 * damage hides that, or if another entry is committed here: nothing may be deleted then.
 */
export async function continuesFrom(log: RaftLog, { start }: Manifest): Promise<boolean | null> {
  if (start.index < log.firstIndex) return true
  if (start.index > log.lastIndex) return false
  const headerCrc = await log.headerCrcAt(start.index)
  if (headerCrc === start.headerCrc) return true
  return headerCrc === null || start.index <= log.commitIndex ? null : false
}
