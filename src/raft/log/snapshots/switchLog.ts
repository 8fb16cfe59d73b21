import type { Clock, Disk } from '../../../platform/index.ts'
import { UnusableLogError } from '../errors.ts'
import { IndexFile, UNIT_BYTES } from '../indexFile.ts'
import { ConfigurationFile } from '../metadata/configurationFile.ts'
import { HardStateFile, type StoredState } from '../metadata/hardState.ts'
import { fileName, fileNumber, joinPath } from '../names.ts'
import { readCopiedManifest, removeCopy, STATE_NAME, surveyMoved } from './copy.ts'
import { COPY_NAME } from './copyFiles.ts'
import type { Manifest } from './manifest.ts'
import { adoptFetched, removeUnnamed } from './movedCopy.ts'

/**
 * Replaces the log with a complete copy of a snapshot (R-S in docs/internals/raft-design.md). The
 * old log is authoritative until the hard state refers to the copy. From then on the copy is, and
 * a restart resumes with the remaining steps:
 *
 *    copy/ complete and synced → hard state: `install`, log start, commit, watermark
 *        (switchToCopy, with the log closed)
 *      → derived state loaded from copy/state (by the state machine, before openLog)
 *      → copy/moved, copy/data and copy/index replace the log's files (installCopy, by openLog)
 *      → hard state without `install` → copy/ removed (openLog)
 */

/** Values of `install` while the log, or only its prefix, is discarded with the state (R-S2). */
const DISCARDS_LOG = 'discard log'
const DISCARDS_PREFIX = 'discard prefix'
const CHUNK_BYTES = 1024 * 1024
const UNITS_PER_CHUNK = CHUNK_BYTES / UNIT_BYTES

export interface SwitchOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly directory: string
  readonly unitsPerIndexFile: number
  /** The manifest's configuration, encoded as an entry's body. */
  readonly configurationBody: Buffer
}

/** The part of the closed log after the snapshot's last entry, which may have been acknowledged. */
export interface OldTail {
  readonly lastIndex: number
  readonly endPosition: number
}

/**
 * Makes the copy authoritative. The log must have been closed cleanly; afterwards it may only be
 * reopened. With `mayLose`, possibly acknowledged entries after the snapshot's last one are lost,
 * so the node recovers first (R-D6).
 */
export async function switchToCopy(
  options: SwitchOptions,
  manifest: Manifest,
  tail: OldTail | null,
  mayLose = false
): Promise<void> {
  if (tail !== null) await keepTail(options, manifest, tail)
  await adoptConfiguration(options, manifest.configurationIndex, manifest.index)
  await updateHardState(options, state => ({
    install: manifest.snapshotId,
    start: manifest.start,
    commit: Math.max(manifest.index, Math.min(state.commit, tail?.lastIndex ?? 0)),
    watermark: tail?.lastIndex ?? manifest.index,
    clean: false,
    ...(mayLose ? { recovering: true, bootId: '' } : {}),
    ...groupOf(manifest)
  }))
}

/** As `switchToCopy`, for a copy of the state only. The log has the snapshot's entries (R-S3). */
export async function switchToState(options: SwitchOptions, manifest: Manifest): Promise<void> {
  await adoptConfiguration(options, manifest.configurationIndex, manifest.index)
  await updateHardState(options, ({ start, commit }) => ({
    install: manifest.snapshotId,
    start: manifest.start.index > start.index ? manifest.start : start,
    commit: Math.max(manifest.index, commit)
  }))
}

/**
 * Makes the closed log begin where the snapshot's does, and marks the state as obsolete (R-S2).
 * Later entries stay if the log `continues` from there. The next opening deletes the files.
 */
export async function discardBefore(
  options: SwitchOptions,
  manifest: Manifest,
  continues: boolean
): Promise<void> {
  const { start, configurationIndex } = manifest
  // After the hard state's write, the remaining files count as those of the snapshot's log. A crash
  // before it leaves the old log with missing files, which is damage that its peers repair.
  await (await surveyMoved(options.disk, options.directory, manifest, continues)).keepOnlyOffered()
  if (continues) {
    await updateHardState(options, ({ commit }) => ({
      install: DISCARDS_PREFIX,
      start,
      commit: Math.max(start.index, commit)
    }))
    return
  }
  const index = Math.min(configurationIndex, start.index)
  await adoptConfiguration(options, index, Number.POSITIVE_INFINITY)
  await updateHardState(options, () => ({
    install: DISCARDS_LOG,
    start,
    commit: start.index,
    watermark: start.index,
    ...groupOf(manifest)
  }))
}

/**
 * Deletes the files that `discardBefore` has given up. Resolves to true if the derived state must
 * be discarded too, before the log is opened.
 */
export async function finishDiscard(disk: Disk, clock: Clock, directory: string): Promise<boolean> {
  return await removeDiscarded(disk, directory, await savedState(disk, clock, directory))
}

/** As `finishDiscard`, with a known hard state. Idempotent, and needs no free space. */
export async function removeDiscarded(
  disk: Disk,
  directory: string,
  state: StoredState | null
): Promise<boolean> {
  if (state === null || !isDiscarding(state)) return false
  const data = joinPath(directory, 'data')
  const keptFrom = state.install === DISCARDS_LOG ? Number.POSITIVE_INFINITY : state.start.position
  for (const { name } of await disk.list(data))
    if ((fileNumber(name) ?? 0) < keptFrom) await disk.remove(joinPath(data, name))
  if (state.install === DISCARDS_LOG) await disk.remove(joinPath(directory, 'index'))
  await removeCopy(disk, directory)
  return true
}

function isDiscarding({ install }: StoredState): boolean {
  return install === DISCARDS_LOG || install === DISCARDS_PREFIX
}

function groupOf({ configuration: { clusterId, members } }: Manifest): Partial<StoredState> {
  return { clusterId, founders: members.map(({ id, uid }) => ({ id, uid })) }
}

async function updateHardState(
  { disk, clock, directory }: SwitchOptions,
  patchOf: (state: StoredState) => Partial<StoredState>
): Promise<void> {
  const file = await HardStateFile.open(disk, clock, directory)
  try {
    await file.update(patchOf(file.state as StoredState))
  } finally {
    await file.close()
  }
}

/** Resolves to null if there is no hard state, or if it is unusable, which `openLog` reports. */
async function savedState(
  disk: Disk,
  clock: Clock,
  directory: string
): Promise<StoredState | null> {
  if (!(await disk.exists(joinPath(directory, 'hardstate')))) return null
  try {
    const file = await HardStateFile.open(disk, clock, directory)
    await file.close()
    return file.state
  } catch (error) {
    // After any other error `openLog` may succeed, and would finish the switch with the old state.
    if (error instanceof UnusableLogError) return null
    throw error
  }
}

/**
 * Adds the snapshot's configuration to the known ones, because the old log stays in effect until
 * the hard state refers to the copy. Drops later ones up to `lastIndex`: they were never committed,
 * and would count as committed before the log's start.
 */
async function adoptConfiguration(
  options: SwitchOptions,
  index: number,
  lastIndex: number
): Promise<void> {
  const file = await ConfigurationFile.open(options.disk, options.directory)
  try {
    const others = file.items.filter(item => item.index < index || item.index > lastIndex)
    const item = { index, term: 0, body: options.configurationBody }
    file.replace([...others, item].sort((a, b) => a.index - b.index))
    await file.save()
  } finally {
    await file.close()
  }
}

/**
 * Copies the entries after the snapshot's last one, and their index records (units), byte for byte:
 * positions are the same in every log.
 */
async function keepTail(options: SwitchOptions, manifest: Manifest, tail: OldTail): Promise<void> {
  const { disk, directory } = options
  const { segmentBytes } = manifest
  const data = joinPath(directory, 'data')
  const copied = joinPath(joinPath(directory, COPY_NAME), 'data')
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
  let position = manifest.endPosition
  while (position < tail.endPosition) {
    const first = position - (position % segmentBytes)
    const end = Math.min(first + segmentBytes, tail.endPosition)
    const from = await disk.open(joinPath(data, fileName(first)))
    const to = await disk.open(joinPath(copied, fileName(first)), { create: true })
    try {
      while (position < end) {
        const length = Math.min(chunk.length, end - position)
        const bytesRead = await from.read(chunk, 0, length, position - first)
        if (bytesRead === 0) break
        await to.write([chunk.subarray(0, bytesRead)], position - first)
        position += bytesRead
      }
      await to.datasync()
    } finally {
      await from.close()
      await to.close()
    }
    position = end
  }
  await disk.syncDirectory(copied)
  const old = indexIn(options, directory)
  const index = indexIn(options, joinPath(directory, COPY_NAME))
  try {
    for (let at = manifest.index + 1; at <= tail.lastIndex; at += UNITS_PER_CHUNK) {
      const count = Math.min(UNITS_PER_CHUNK, tail.lastIndex - at + 1)
      await index.writeRaw(at, await old.readRaw(at, count))
    }
    await index.sync()
    await disk.syncDirectory(joinPath(joinPath(directory, COPY_NAME), 'index'))
  } finally {
    await old.close()
    await index.close()
  }
}

function indexIn({ disk, clock, unitsPerIndexFile }: SwitchOptions, directory: string): IndexFile {
  const unitsPerFile = unitsPerIndexFile
  return new IndexFile({
    disk,
    clock,
    directory: joinPath(directory, 'index'),
    unitsPerFile,
    delayMs: 0
  })
}

/** Moves the copy's files over the log's. Idempotent, even after an interruption. */
export async function installCopy(disk: Disk, directory: string): Promise<void> {
  const copy = joinPath(directory, COPY_NAME)
  const replacesLog = await disk.exists(joinPath(copy, 'data'))
  const manifest = replacesLog ? await readCopiedManifest(disk, directory) : null
  if (manifest !== null) await removeUnnamed(disk, directory, manifest)
  await adoptFetched(disk, directory)
  for (const name of ['data', 'index']) {
    const from = joinPath(copy, name)
    if (!(await disk.exists(from))) continue
    await disk.remove(joinPath(directory, name))
    await disk.rename(from, joinPath(directory, name))
    await disk.syncDirectory(directory)
    await disk.syncDirectory(copy)
  }
}

/** Removes a copy that is not in effect, unless it can be resumed. */
export async function removeStaleCopy(
  disk: Disk,
  directory: string,
  commit: number
): Promise<void> {
  const path = joinPath(directory, COPY_NAME)
  if (!(await disk.exists(path))) return
  const manifest = await readCopiedManifest(disk, directory)
  if (manifest === null || manifest.index <= commit) await removeCopy(disk, directory)
}

/**
 * A switch to a snapshot that was decided and may be unfinished. Its derived state must be loaded
 * before the log is opened.
 */
export interface PendingInstall {
  readonly snapshotId: string
  /** The last entry in the state. */
  readonly index: number
  /** First entry that the log will hold. */
  readonly firstIndex: number
  readonly firstPosition: number
  readonly statePath: string
}

/** Reads the pending switch from the hard state below `directory`; null if there is none. */
export async function pendingInstall(
  disk: Disk,
  clock: Clock,
  directory: string
): Promise<PendingInstall | null> {
  const state = await savedState(disk, clock, directory)
  if (state === null || state.install === '' || isDiscarding(state)) return null
  const { install, start } = state
  const manifest = await readCopiedManifest(disk, directory)
  if (manifest?.snapshotId !== install) {
    throw new Error(
      `${directory} was about to switch to snapshot ${install}, and the copy is no longer readable: move the directory away and let the node rejoin as a new member`
    )
  }
  const { index, stateIndex } = manifest
  const statePath = joinPath(joinPath(directory, COPY_NAME), STATE_NAME)
  const firstIndex = start.index + 1
  return {
    snapshotId: install,
    index: stateIndex ?? index,
    firstIndex,
    firstPosition: start.position,
    statePath
  }
}
