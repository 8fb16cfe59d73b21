import { join } from 'node:path'
import { bufferLimit, RecentWarnings } from '../platform/index.ts'
import {
  entryBytesMax,
  finishDiscard,
  openForReading,
  openRaft,
  type PendingInstall,
  pendingInstall,
  type RaftOptions,
  RaftStartError,
  type RankReasons,
  readHardState
} from '../raft/index.ts'
import { WriteGate } from './append/writeGate.ts'
import { LocalSnapshot } from './checkpoint/localSnapshot.ts'
import { discard, restore } from './checkpoint/restore.ts'
import { loadState } from './checkpoint/stateDump.ts'
import { StoreCounters } from './counters.ts'
import { type KeyValueStore, NO_VALUE, StateDamagedError } from './database/keyValueStore.ts'
import { openLevelStore } from './database/levelStore.ts'
import { RecordKind } from './database/tablesCodec.ts'
import { CHUNK_RECORDS } from './keys/indexChunk.ts'
import { KeyIndex } from './keys/keyIndex.ts'
import { StoreEvents } from './listeners.ts'
import { skippableIndexOf } from './machine.ts'
import { MovedFiles } from './moved/movedFiles.ts'
import { MovedSource } from './moved/movedSource.ts'
import { OpenedStore } from './openedStore.ts'
import type { StoreOptions } from './options.ts'
import { UNIT_BYTES } from './queues/consumeQueue.ts'
import { BlockGeometry, QueueChecksums } from './queues/queueChecks.ts'
import { QueueFiles } from './queues/queueFiles.ts'
import { QueueTable } from './queues/queueTable.ts'
import { DEFAULT_PULL_LIMITS } from './read/pull.ts'
import { DISK_FORCE_PERCENT, DISK_FULL_PERCENT } from './retention/diskUsage.ts'
import type { RetentionSettings } from './retention/retention.ts'
import { SendThrottle } from './retention/sendThrottle.ts'
import { WritableStore } from './store.ts'
import { lockRealStore, type StoreLock } from './storeLock.ts'
import type { StoreParts } from './storeParts.ts'
import { createTables, MissingFeatureError } from './tables/tables.ts'

const HOUR_MS = 3_600_000
const CONSUME_QUEUE_FILE_BYTES = 6_000_000
const SCRUB_BYTES_PER_SECOND = 8 * 1024 * 1024
/**
 * RocketMQ's default messageDelayLevel: 1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h.
 */
const DELAY_LEVEL_SECONDS = [
  1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200
]

/** What the ranks of `OpenedStore.rank` stand for. */
const RANK_REASONS: RankReasons = {
  unfit: 'no name server lists this node, so clients cannot find it',
  limited: 'this node is still indexing or repairing older messages',
  refusal: id => `clients would not find ${id}, which no name server lists: see its namesrvAddr`
}

/**
 * Opens the store in `options.directory`, which is created if missing, and the Raft node on top of
 * it. Nothing is applied and no port is open before `start`. Rejects with RaftStartError,
 * StateOpenError, MissingFeatureError, or the disk's error.
 */
export async function openStore(requested: StoreOptions): Promise<WritableStore> {
  if (requested.coreOnly && requested.openTieredStore)
    throw new MissingFeatureError('tiered storage')
  const warnings = new RecentWarnings(requested.platform.clock, requested.logger)
  const options = { ...requested, logger: warnings.logger }
  const persistent = persistentOf(options, () => store.reopen())
  const store: WritableStore = new WritableStore(await openOnce(options, persistent), {
    ...persistent,
    warnings,
    open: () => openOnce(options, persistent),
    configure: ({ pullLimits, ...retention }) => {
      Object.assign(persistent.retention, retention)
      Object.assign(persistent.pullLimits, pullLimits)
    },
    failed: reason => {
      options.logger.error('LMQ2017: The store has failed', { reason })
      options.raft.onFatal?.(reason)
    }
  })
  return store
}

/** Opens a store for offline tools, which never reopen it. */
export function openOffline(options: StoreOptions): Promise<OpenedStore> {
  return openOnce(options, persistentOf(options))
}

/** State and settings that survive a reopening. */
interface Persistent
  extends Pick<StoreParts, 'events' | 'gate' | 'counters' | 'throttle' | 'pullLimits'> {
  /** Read at each use, so that changes take effect at once. */
  readonly retention: RetentionSettings
  readonly stateRepair: StoreParts['stateRepair'] & { isPending: boolean }
  onInstall(): void
}

function persistentOf(options: StoreOptions, onInstall = (): void => {}): Persistent {
  const { clock } = options.platform
  return {
    events: new StoreEvents(options.logger),
    gate: new WriteGate(clock),
    counters: new StoreCounters(),
    throttle: new SendThrottle(clock),
    onInstall,
    stateRepair: {
      isPending: false,
      hasDiffered: false,
      discard() {
        this.isPending = true
        onInstall()
      }
    },
    pullLimits: { ...DEFAULT_PULL_LIMITS, ...options.pullLimits },
    retention: {
      fileReservedMs: options.fileReservedMs ?? 72 * HOUR_MS,
      deleteWhenHours: options.deleteWhenHours ?? [4],
      diskMaxUsedPercent: options.diskMaxUsedPercent ?? 75,
      diskForcePercent: options.diskForcePercent ?? DISK_FORCE_PERCENT,
      diskFullPercent: options.diskFullPercent ?? DISK_FULL_PERCENT,
      cleanFileForcibly: options.cleanFileForcibly ?? null,
      protectsAllGroups: options.protectsAllGroups ?? false,
      tieredEnds: options.tieredEnds ?? false,
      tieredReservedMs: options.tieredReservedMs ?? Number.POSITIVE_INFINITY,
      cleanIntervalMs: options.cleanIntervalMs ?? 10_000
    }
  }
}

async function openOnce(options: StoreOptions, persistent: Persistent): Promise<OpenedStore> {
  const lock = await lockRealStore(options)
  try {
    return await openLocked(options, persistent, lock)
  } catch (error) {
    await lock?.release()
    throw error
  }
}

async function openLocked(
  requested: StoreOptions,
  persistent: Persistent,
  lock: StoreLock | null
): Promise<OpenedStore> {
  const { platform, logger, directory } = requested
  const { disk, clock } = platform
  const raftDirectory = join(directory, 'raft')
  // A newer version may use another format for its state as well. Reject it here, before that looks
  // like damage.
  const existing =
    lock === null ? null : await readHardState({ disk, clock, directory: raftDirectory })
  const options = existing === null ? requested : withSegmentsOf(existing.segmentBytes, requested)
  const bootId = await platform.host.bootId()
  // This comes first, because the database cannot be opened on a full disk.
  const isDiscarded = await finishDiscard(disk, clock, raftDirectory)
  const statePath = join(directory, 'state')
  if (isDiscarded && (await disk.exists(statePath))) {
    // Deleting the database's records would take space. Its directory may be a mount point.
    for (const { name } of await disk.list(statePath)) await disk.remove(join(statePath, name))
    await disk.syncDirectory(statePath)
  }
  const state = await openState(options)
  try {
    if (isDiscarded || persistent.stateRepair.isPending) await discard(state, disk, directory)
    persistent.stateRepair.isPending = false
    await installState(options, state, bootId, await pendingInstall(disk, clock, raftDirectory))
    try {
      return await openWithState(options, persistent, state, bootId, lock)
    } catch (error) {
      if (!(error instanceof RaftStartError && error.reason === 'stateBehindLog')) throw error
      const install = await localInstall(options, bootId)
      if (install === null) throw error
      await installState(options, state, bootId, install)
      return await openWithState(options, persistent, state, bootId, lock)
    }
  } catch (error) {
    if (!(error instanceof RaftStartError && error.reason === 'appliedBeyondLog')) {
      await state.close()
      throw error
    }
    logger.error('LMQ2018: Derived state discarded; rebuilding it from the log', {
      directory,
      reason: error.message
    })
  }
  try {
    await discard(state, platform.disk, directory)
    return await openWithState(options, persistent, state, bootId, lock)
  } catch (error) {
    await state.close()
    throw error
  }
}

/**
 * Keeps the segment size of an existing log: positions depend on it. A changed
 * `mappedFileSizeCommitLog` must not keep a whole group from starting.
 */
function withSegmentsOf(segmentBytes: number, options: StoreOptions): StoreOptions {
  if (segmentBytes === options.raft.segmentBytes) return options
  options.logger.warn(
    `LMQ2019: mappedFileSizeCommitLog=${options.raft.segmentBytes} is ignored: the log in ${options.directory} was created with ${segmentBytes}`
  )
  return { ...options, raft: { ...options.raft, segmentBytes } }
}

/** Opens the state database. A damaged one is quarantined and rebuilt from the log. */
async function openState(options: StoreOptions): Promise<KeyValueStore> {
  const { platform, logger } = options
  const directory = join(options.directory, 'state')
  const open = options.openState ?? ((path: string) => openLevelStore(path, platform, logger))
  try {
    return await open(directory)
  } catch (error) {
    if (!(error instanceof StateDamagedError)) throw error
    const quarantinePath = `${directory}.damaged`
    logger.error('LMQ2020: State database damaged; quarantined it and rebuilding it from the log', {
      directory,
      aside: quarantinePath,
      reason: error.message
    })
    await platform.disk.remove(quarantinePath)
    await platform.disk.rename(directory, quarantinePath)
    await platform.disk.syncDirectory(options.directory)
  }
  return await open(directory)
}

/**
 * Replaces the state with that of an installed snapshot (R-S). Every start repeats this until the
 * snapshot's log is in place.
 */
async function installState(
  { platform, logger, directory }: StoreOptions,
  state: KeyValueStore,
  bootId: string,
  install: PendingInstall | null
): Promise<void> {
  const { disk } = platform
  if (install === null) return
  const { snapshotId, index, firstIndex } = install
  logger.info(`Loading the state of snapshot ${snapshotId}`, { index })
  await discard(state, disk, directory)
  await state.write([{ key: Buffer.from(RecordKind.copied), value: NO_VALUE }], { sync: false })
  await loadState(disk, state, install, bootId)
  logger.info(
    `Snapshot ${snapshotId} is installed; rebuilding consume queues and key index from the log`,
    {
      firstIndex,
      index
    }
  )
}

/** See `LocalSnapshot.install`. */
async function localInstall(
  { platform, directory, raft }: StoreOptions,
  bootId: string
): Promise<PendingInstall | null> {
  const { disk, clock, random } = platform
  const files = { disk, clock, random, directory: join(directory, 'raft'), bootId }
  const log = await openForReading(files, raft.segmentBytes)
  try {
    return await new LocalSnapshot(disk, directory, log).install()
  } finally {
    await log.close({ orderly: false })
  }
}

async function openWithState(
  options: StoreOptions,
  persistent: Persistent,
  state: KeyValueStore,
  bootId: string,
  lock: StoreLock | null
): Promise<OpenedStore> {
  const { platform, logger, directory } = options
  const tables = createTables(bootId, options.coreOnly)
  const queues = new QueueTable()
  const restored = await restore(state, tables, queues, bootId, logger)
  const fileBytes =
    restored.queueFileUnits === null
      ? (options.consumeQueueFileBytes ?? CONSUME_QUEUE_FILE_BYTES)
      : restored.queueFileUnits * UNIT_BYTES
  const checks = new QueueChecksums(state, new BlockGeometry(fileBytes))
  const files = new QueueFiles(platform, join(directory, 'consumequeue'), checks)
  const index = new KeyIndex(
    platform.disk,
    join(directory, 'index'),
    state,
    logger,
    CHUNK_RECORDS,
    bufferLimit(platform.memory, 'keyFilters'),
    bufferLimit(platform.memory, 'unwrittenKeys')
  )
  await index.open(restored.runs)
  const movedFiles = new MovedFiles(platform.disk, directory, logger)
  const store = new OpenedStore({
    ...persistent,
    platform,
    logger,
    directory,
    state,
    tables,
    queues,
    files,
    index,
    movedFiles,
    restored,
    lock,
    bootId,
    delayLevelsMs:
      options.delayLevelsMs ??
      restored.delayLevelsMs ??
      DELAY_LEVEL_SECONDS.map(seconds => seconds * 1000),
    segmentBytes: options.raft.segmentBytes,
    openTieredStore: options.openTieredStore ?? null,
    uniqueQueueOffsets: options.uniqueQueueOffsets ?? false,
    entryBytesMax: entryBytesMax(options.raft.segmentBytes),
    scrub: {
      bytesPerSecond: options.scrubBytesPerSecond ?? SCRUB_BYTES_PER_SECOND,
      intervalMs: options.scrubIntervalMs ?? 7 * 24 * HOUR_MS
    },
    checkpointIntervalMs: options.checkpointIntervalMs ?? 1_000,
    offsetCommitIntervalMs: options.offsetCommitIntervalMs ?? 100
  })
  const raftOptions: RaftOptions = {
    // Use one threshold for this node's own rejections and for what it reports to the leader.
    diskRejectRatio: diskBytes => store.retention.diskUsage.rejectPercent(diskBytes) / 100,
    ...options.raft,
    rankReasons: RANK_REASONS,
    platform,
    logger,
    directory: join(directory, 'raft'),
    appliedIndex: restored.appliedIndex,
    stateIndex: restored.indexes.tables,
    skippableIndex: skippableIndexOf(restored.indexes),
    movedSource: new MovedSource({ movedFiles, tables }),
    onInstall: persistent.onInstall
  }
  try {
    store.attach(await (options.openNode ?? openRaft)(raftOptions, store.appender, store))
    // The Raft node may just have installed a snapshot with its files.
    await movedFiles.open()
    // The directory holds leftovers only; the log recreates the queues.
    if (restored.isNew) await platform.disk.remove(join(directory, 'consumequeue'))
  } catch (error) {
    store.appender.close()
    throw error
  }
  return store
}
