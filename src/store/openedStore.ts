/** The parts of the store, wired together. They live from one opening to the next. */

import { bufferLimit, directoryBytes, settlesWithin } from '../platform/index.ts'
import type { SendId } from '../protocol/index.ts'
import {
  type RaftNode,
  type RaftStatus,
  Rank,
  type SavedState,
  type StateMachine,
  type StopOptions
} from '../raft/index.ts'
import type { AppendRejection } from './append/append.ts'
import { Appender } from './append/appender.ts'
import { failureOf } from './append/failures.ts'
import { beginDueEpoch } from './append/forkStart.ts'
import { OffsetCommits } from './append/offsetCommits.ts'
import { Backfill } from './backfill/backfill.ts'
import { Checkpoints } from './checkpoint/checkpoint.ts'
import { redactRecord } from './checkpoint/redaction.ts'
import { DERIVED_NAMES } from './checkpoint/restore.ts'
import { dumpState } from './checkpoint/stateDump.ts'
import { FeatureLevel } from './featureLevel.ts'
import { type FeatureLookups, featuresOf } from './features.ts'
import { Machine } from './machine.ts'
import { MovedKeys } from './moved/movedKeys.ts'
import { MovedReader } from './moved/movedReader.ts'
import { PageIndex } from './pages/pageIndex.ts'
import { PageReader } from './pages/pageReader.ts'
import { QueueSizes } from './queues/queueSizes.ts'
import { Lookups } from './read/lookups.ts'
import { REPAIR_TIMEOUT_MS } from './read/pull.ts'
import { ReadableQueues } from './read/readableQueues.ts'
import { Reader } from './read/reader.ts'
import type { StoreReaderHost } from './read/readerHost.ts'
import { WholeLog } from './read/wholeLog.ts'
import { DerivedRepair } from './repair/derivedRepair.ts'
import { MovedRepair } from './repair/movedRepair.ts'
import { Scrubber } from './repair/scrubber.ts'
import { StateIntegrity } from './repair/stateIntegrity.ts'
import { dropIfHidden, Losses } from './retention/losses.ts'
import { type MovedUsage, Mover } from './retention/mover.ts'
import { Retention } from './retention/retention.ts'
import { Trimmer } from './retention/trimmer.ts'
import { WriteOffs } from './retention/writeOffs.ts'
import type { StoreRuntime, TieredRuntime } from './runtime.ts'
import { Pressure } from './state/table.ts'
import { StoreClock } from './storeClock.ts'
import type { StoreParts } from './storeParts.ts'
import { encodeCommand } from './tables/commandCodec.ts'
import type { Command } from './tables/commands.ts'
import type { SendPosition } from './tables/sendIdCodec.ts'
import type { Tables } from './tables/tables.ts'
import type { TieredStore } from './tieredService.ts'

const STOP_GRACE_MS = 3_000
/** Unwritten values get a quarter of the share `state`. More only makes checkpoints longer. */
const UNWRITTEN_VALUE_BYTES_MAX = 24 * 1024 * 1024

export class OpenedStore implements StateMachine {
  readonly tables: Tables
  readonly queues: ReadableQueues
  readonly storeClock: StoreClock
  readonly segmentBytes: number
  /** The Raft node pulls its proposals from here. */
  readonly appender: Appender
  readonly offsets: OffsetCommits
  readonly reader: Reader
  readonly lookups: FeatureLookups
  readonly sizes: QueueSizes
  readonly retention: Retention
  readonly losses: Losses
  readonly writeOffs: WriteOffs
  readonly featureLevel: FeatureLevel
  readonly integrity: StateIntegrity
  readonly sendIds: { bytes: number; find(id: SendId): SendPosition | 'pending' | null } | null
  readonly #parts: StoreParts
  readonly #machine: Machine
  readonly #checkpoints: Checkpoints
  readonly #repair: DerivedRepair
  readonly #backfill: Backfill
  readonly #scrubber: Scrubber
  readonly #trimmer: Trimmer
  readonly #mover: Mover
  readonly #movedReader: MovedReader
  readonly #movedRepair: MovedRepair
  readonly #movedKeys: MovedKeys
  readonly #pages: PageIndex
  readonly #wholeLog: WholeLog
  readonly #tiered: TieredStore | null
  /** The part of the rank that `Store.setListed` decides. */
  listing: Rank = Rank.unknown
  /** The memory of the features' tables. */
  readonly #memory: { caches: { memoryBytes: number }; state: { bytes: number } } | undefined
  #node: RaftNode | null = null
  #untrack: (() => void)[] = []
  #started = false
  /** Whether the current apply may have raised the feature level. */
  #haveValuesChanged = false
  #stopping: Promise<void> | null = null

  constructor(parts: StoreParts) {
    const { platform, logger, tables, queues, index, counters, restored, events } = parts
    const { clock, disk, blocks, memory } = platform
    const node = (): RaftNode => this.node
    const log = (): RaftNode['log'] => this.node.log
    const leaderId = (): string | null => this.node.leaderId
    this.#parts = parts
    const features = featuresOf(tables)
    this.#memory = features?.budget(tables, memory)
    const sendIds = features && new features.SendIds(memory.shares.state.limitBytes / 16)
    this.sendIds = sendIds
    this.tables = tables
    const valueBytes = platform.memory.shares.state.limitBytes / 4
    tables.diskValues.attach(parts.state, Math.min(valueBytes, UNWRITTEN_VALUE_BYTES_MAX))
    this.segmentBytes = parts.segmentBytes
    const readable = new ReadableQueues(parts)
    this.queues = readable
    this.storeClock = new StoreClock(node, tables)
    this.appender = new Appender(
      {
        clock,
        blocks,
        pendingBytesMax: bufferLimit(memory, 'pendingAppends'),
        queues: readable,
        tables,
        sendIds,
        lightAppends: first => features && new features.LightOffsets(tables.light, first),
        counters,
        storeClock: this.storeClock,
        events,
        waiterFailed: error => logger.error('LMQ2021: Could not respond to a send', { error }),
        wake: () => this.node.wake(),
        leaderId,
        gate: parts.gate,
        validationRejection: freesSpace => this.validationRejection(freesSpace)
      },
      parts.entryBytesMax
    )
    const pages = new PageIndex({ ...parts, clock, disk, memory, log })
    this.#pages = pages
    let keptVersion = tables.kept.version
    this.#machine = new Machine(
      {
        sendIds,
        pages,
        queues,
        tables,
        index,
        counters,
        appender: this.appender,
        delayLevelsMs: parts.delayLevelsMs,
        applied: (changes, kinds) => {
          if (changes.tables.logStart || keptVersion !== tables.kept.version)
            clock.atTickEnd(() => this.#trimmer.check())
          keptVersion = tables.kept.version
          this.#haveValuesChanged ||= changes.tables.values
          events.applied.emit(changes, kinds)
        },
        queuesRemoved: removed => this.#checkpoints.queuesRemoved(removed)
      },
      restored.indexes,
      restored.appliedPosition
    )
    const machine = this.#machine
    const unindexed = { before: restored.unindexedBefore }
    const bucket = () => this.#tiered?.reader ?? null
    const pageReader = new PageReader(pages, log, blocks)
    const moved = new MovedReader({ ...parts, memory })
    this.#movedReader = moved
    const movedRepair = (): MovedRepair => this.#movedRepair
    const whole = new WholeLog({ tables, pageReader, moved, movedRepair, unindexed, log, bucket })
    this.#wholeLog = whole
    this.#movedKeys = new MovedKeys({ ...parts, clock, log })
    const shared = {
      ...parts,
      movedKeys: this.#movedKeys,
      readable,
      clock,
      blocks,
      disk,
      memory,
      machine,
      appender: this.appender,
      node,
      log,
      whole,
      pages,
      pageReader,
      storeClock: this.storeClock,
      activity: () => events.activity,
      execute: (command: Command) => this.appender.execute(command),
      appliedPosition: () => machine.appliedPosition
    }
    // Only features use the lookups that the core lacks.
    const lookups = new (features?.Lookups ?? (Lookups as typeof FeatureLookups))({
      ...shared,
      // Timers, transactions and pops are read in turn, so each lost one would delay all others.
      repairTimeoutMs: () => (this.writeOffs.unrepairedIndex === null ? REPAIR_TIMEOUT_MS : 0)
    })
    this.lookups = lookups
    this.sizes = new QueueSizes({ ...shared, lookups })
    const readerHost: StoreReaderHost = {
      clock,
      blocks,
      tables,
      queues: readable,
      counters,
      whole,
      log: () => (tables.tiered.isOn || tables.kept.segments.length > 0 ? whole : this.node.log),
      skipped: subject => this.appender.ready && dropIfHidden(this, subject),
      offsetAt: (queue, position) => lookups.offsetAt(queue, position),
      whenRebuilt: (...block) => this.#repair.whenRebuilt(...block),
      compactedReader: queued =>
        features
          ? new features.CompactedReader(readerHost, lookups, parts.pullLimits, queued)
          : undefined
    }
    this.reader = new Reader(readerHost, parts.pullLimits)
    this.#checkpoints = new Checkpoints(
      { ...shared, durableIndex: () => this.node.durableIndex },
      parts.checkpointIntervalMs,
      { checkpointIndex: restored.indexes.tables, syncedIndex: restored.syncedIndex },
      queues.all()
    )
    const checkpoints = this.#checkpoints
    this.#repair = new DerivedRepair({
      ...shared,
      checkpoints,
      markDirty: queue => machine.markDirty(queue)
    })
    const integrity = new StateIntegrity({ ...shared, checkpoints })
    this.integrity = integrity
    this.#scrubber = new Scrubber({ ...shared, integrity }, parts.scrub, restored.scrub)
    const mustTrim = (): boolean => this.retention.diskUsage.mustTrimAtOnce
    const saveState = parts.lock === null ? null : (path: string) => this.saveState(path, true)
    const rewriteFraction = (): number => this.retention.diskUsage.rewriteFraction
    const mover = new Mover({ ...shared, rewriteFraction })
    this.#mover = mover
    this.#trimmer = new Trimmer({
      ...shared,
      lookups,
      checkpoints,
      mover,
      mustTrim,
      saveState,
      trimmed: () => this.retention.check()
    })
    this.#movedRepair = new MovedRepair({ ...shared, repaired: () => this.#trimmer.check() })
    this.losses = new Losses({ ...shared, timeMs: () => this.node.timeMs() })
    this.featureLevel = new FeatureLevel({ ...shared, status: () => this.node.status() })
    this.#tiered =
      parts.openTieredStore?.({
        ...shared,
        checkpoints,
        indexProblem: () => this.#backfill.problem,
        featureLevel: this.featureLevel,
        execute: (command, term) =>
          term === this.node.term
            ? this.appender.execute(command)
            : Promise.reject(failureOf('notLeader', this.node.leaderId)),
        saveState: path => this.saveState(path, false, true)
      }) ?? null
    this.#backfill = new Backfill({ ...shared, lookups, checkpoints, unindexed }, this.#tiered)
    this.writeOffs = new WriteOffs({
      ...shared,
      lookups,
      checkpoints,
      mover,
      movedRepair: this.#movedRepair,
      tiered: this.#tiered
    })
    this.retention = new Retention(
      {
        ...shared,
        lookups,
        losses: this.losses,
        hasBucket: this.#tiered !== null,
        verifier: this.#tiered?.verifier ?? null,
        trimmer: this.#trimmer,
        moved: mover,
        sizes: this.sizes,
        pinned: events.pinned.emit
      },
      parts.retention
    )
    this.offsets = new OffsetCommits(
      {
        clock,
        tables,
        isReady: () => this.appender.ready,
        leaderId,
        propose: (command, waiter) =>
          this.appender.addCommand(encodeCommand(command), waiter, command.offsets)
      },
      parts.offsetCommitIntervalMs
    )
  }

  /** Sets the Raft node. Called once, before `start`. */
  attach(node: RaftNode): void {
    this.#node = node
    const { platform, files, index } = this.#parts
    const { log, caches } = platform.memory.shares
    const owners = [this.#pages, this.lookups, this.sizes, files, index, this.#memory?.caches]
    // The log counts the pending bytes that it has taken.
    const takenBytes = (): number => node.log.endPosition - this.#machine.appliedPosition
    this.#untrack = [
      log.track(() => Math.max(0, this.appender.pendingBytes - takenBytes())),
      caches.track(() => owners.reduce((sum, owner) => sum + (owner?.memoryBytes ?? 0), 0)),
      caches.track(() => this.#checkpoints.memoryBytes),
      caches.track(() => this.#mover.memoryBytes + this.#movedReader.memoryBytes)
    ]
  }

  get moved(): MovedUsage {
    return this.#mover
  }

  get node(): RaftNode {
    if (this.#node === null) throw new Error('the store has no Raft node yet')
    return this.#node
  }

  async start(): Promise<void> {
    this.featureLevel.throwIfUnsupported()
    this.#started = true
    await this.retention.start()
    await this.#pages.start()
    this.writeOffs.start()
    await this.node.start()
    this.#checkpoints.start()
    this.#repair.start()
    this.#movedRepair.start()
    this.#scrubber.start()
    this.integrity.start()
    this.#tiered?.start()
    this.#backfill.start()
    this.#movedKeys.check()
  }

  apply(entries: Parameters<StateMachine['apply']>[0]): void {
    this.#machine.apply(entries)
    if (this.tables.diskValues.isUrgent) this.#checkpoints.runNow()
    if (this.#machine.appliedPosition >= this.retention.checkPosition) this.retention.check()
    if (this.#haveValuesChanged) this.featureLevel.throwIfUnsupported()
    this.#haveValuesChanged = false
  }

  roleChanged(status: RaftStatus): void {
    const wasReady = this.appender.ready
    this.appender.timeout.roleChanged(status)
    this.appender.roleChanged(status.ready, status.term)
    const { queues, appender, storeClock } = this
    if (status.ready) beginDueEpoch({ ...this.#parts, queues, appender, storeClock })
    if (wasReady && !status.ready) this.offsets.clear('notLeader')
    if (status.ready) this.#trimmer.check()
    if (status.ready && !wasReady) this.retention.check()
    this.#parts.events.roles.emit(status)
  }

  mustWait(): boolean {
    const { index } = this.#parts
    // During a replay, no checkpoint captures changes of the tables.
    if (this.#machine.lagsTables) return this.#checkpoints.isBehind || index.isBehind
    if ((this.tables.pressure() & Pressure.pauseApply) !== 0 || this.tables.diskValues.isFarBehind)
      return true
    // A leader that serves has caught up, and must not delay its responses.
    return !this.appender.ready && this.#checkpoints.drainRecords()
  }

  rank(): Rank {
    const isLimited = this.isIndexing || this.#movedRepair.isLasting
    return this.listing + (isLimited ? Rank.limited : 0)
  }

  /** See `Store.isIndexing`. */
  get isIndexing(): boolean {
    return this.#wholeLog.isIndexing || this.#movedKeys.lacking.length > 0
  }

  isTrimming(): boolean {
    return this.#trimmer.isPending
  }

  derivedBytes(): Promise<number> {
    // The database may be what has filled the disk, and it is discarded too.
    const names = new Set([...DERIVED_NAMES, 'state'])
    return directoryBytes(this.#parts.platform.disk, this.#parts.directory, names)
  }

  repliesHandled(): void {
    this.#parts.events.replies.emit()
  }

  /** See `Store.checkpoint`. */
  async checkpoint(): Promise<void> {
    if (this.#stopping !== null) throw new Error('the store is shutting down')
    await this.#checkpoints.sync()
  }

  async saveState(path: string, isUrgent = false, forBackup = false): Promise<SavedState> {
    // Callers retry, and must not dump the whole state each time only to be rejected.
    if (this.integrity.damage !== null) await this.integrity.verify()
    // A checkpoint syncs the file of every active queue, which takes long on a slow disk.
    const hasState = this.#checkpoints.checkpointIndex >= this.node.log.firstIndex
    if (!isUrgent || !hasState) await this.#checkpoints.sync()
    const { platform, state } = this.#parts
    try {
      return await dumpState(platform.disk, state, path, forBackup ? redactRecord : undefined)
    } finally {
      // The dump gets a new checksum, which would hide any damage of the records that it has read.
      await this.integrity.verify()
    }
  }

  get tiered(): TieredRuntime {
    const isTieredLeader = this.tables.tiered.isOn && this.appender.ready
    return {
      status: this.#tiered?.status ?? null,
      unindexedBytes: this.#wholeLog.indexedPosition - this.#wholeLog.startPosition,
      blocker: isTieredLeader ? this.retention.tiered!.blocker : null
    }
  }

  runtime(): StoreRuntime {
    const { queues, index } = this.#parts
    return {
      diskFull: this.retention.diskUsage.isFull || !this.node.hasDiskSpace,
      logStartPosition: this.node.log.startPosition,
      logEndPosition: this.node.log.committedPosition,
      appliedIndex: this.#machine.appliedIndex,
      checkpointIndex: this.#checkpoints.checkpointIndex,
      queueCount: queues.count,
      indexRuns: index.runs.length,
      damage: this.#repair.damage,
      scrub: this.#scrubber.status,
      writeErrors: { log: this.node.log.shortage ?? null, checkpoints: this.#checkpoints.failure }
    }
  }

  /**
   * Verifies all queues and key index runs now. Resolves when the damaged ones are rebuilt, as far
   * as possible. For offline tools.
   */
  async repairDerived(): Promise<void> {
    await this.#scrubber.verifyDerived()
    await this.#repair.idle()
    await this.#backfill.run()
    await this.#movedKeys.run()
  }

  stop(options: StopOptions = {}): Promise<void> {
    this.#stopping ??= this.#stop(options, true)
    return this.#stopping
  }

  /** Closes without a last checkpoint, because a snapshot replaces this state. */
  abandon(): Promise<void> {
    this.#stopping ??= this.#stop({ transfer: false, graceMs: 0 }, false)
    return this.#stopping
  }

  async #stop(options: StopOptions, checkpoint: boolean): Promise<void> {
    const { clock } = this.#parts.platform
    const { state, files, index, logger } = this.#parts
    for (const untrack of this.#untrack) untrack()
    const integrityStopped = this.integrity.stop()
    this.writeOffs.stop()
    const movedRepairStopped = this.#movedRepair.stop()
    const retentionStopped = this.retention.stop()
    const indexingStopped = Promise.all([this.#backfill.stop(), this.#movedKeys.stop()])
    const tieredStopped = this.#tiered?.stop()
    if (this.appender.ready) this.offsets.flush()
    this.appender.rejectAll()
    const grace = settlesWithin(clock, options.graceMs ?? STOP_GRACE_MS, this.appender.whenIdle())
    if (this.appender.ready) await grace
    // The log is closed. A trim's checkpoint would wait forever for entries that found no space.
    if (!checkpoint) await this.#checkpoints.stop(false)
    await retentionStopped
    await integrityStopped
    await this.#scrubber.stop()
    await this.#repair.stop()
    await indexingStopped
    await this.#trimmer.stop()
    await this.#pages.stopBackfill()
    await this.sizes.stop()
    await this.node.stop(options)
    await movedRepairStopped
    this.appender.close()
    try {
      const durable =
        checkpoint && this.#started && this.node.durableIndex >= this.#machine.appliedIndex
      await this.#checkpoints.stop(durable && (await index.tryFlush()))
    } catch (error) {
      logger.error(
        'LMQ2024: The final checkpoint failed; the next start will replay more of the log',
        {
          error
        }
      )
    }
    await tieredStopped
    await this.#pages.close()
    await index.close()
    await files.close()
    await this.#parts.movedFiles.close()
    await state.close()
    await this.#parts.lock?.release()
  }

  get otherStateBytes(): number {
    const featureBytes = (this.#memory?.state.bytes ?? 0) + (this.sendIds?.bytes ?? 0)
    return this.tables.valueTable.bytes + featureBytes
  }

  validationRejection(freesSpace: boolean): AppendRejection | null {
    if (!freesSpace && (this.retention.diskUsage.isFull || !this.node.hasDiskSpace))
      return 'diskFull'
    const { tables, index } = this.#parts
    if (this.#checkpoints.isBehind || index.isBehind) return 'busy'
    return (tables.pressure() & Pressure.rejectSends) === 0 ? null : 'busy'
  }
}
