/**
 * Writes derived state to disk: changes of the tables, new units of the queues, and finally the
 * index up to which both are complete. Only that last write makes the others valid.
 *
 *   capture (at applied index A) → wait until A is durable here (R-D5) → files of removed queues
 *     → queue units → one batch of the state database with A in it
 *
 * A failed step is retried with the same capture: the state in memory stays correct, and only a
 * restart would take longer. Files are also synced every 10 s, before the log is trimmed, when a
 * topic was deleted, and at shutdown. After a power loss, startup resumes from the last synced
 * index; no queue was removed since then.
 */
import {
  bufferLimit,
  endOfTick,
  LogThrottle,
  Mutex,
  pause,
  type Timer
} from '../../platform/index.ts'
import type { StoreContext } from '../context.ts'
import type { KeyValueChange } from '../database/keyValueStore.ts'
import { encodeQueue, queueKey } from '../database/tablesCodec.ts'
import { STATE_VERSION } from '../migrations/stateVersions.ts'
import { type ConsumeQueue, UNIT_BYTES } from '../queues/consumeQueue.ts'
import { type MergedChanges, Pressure } from '../state/table.ts'
import { unsavedRecords } from '../tables/tables.ts'
import { encodeMeta, type MetaRecord } from './metaRecord.ts'

const SYNC_INTERVAL_MS = 10_000
const DURABLE_POLL_MS = 10
/**
 * The pause between checkpoints is 19 times their duration. With ten thousand active queues, each
 * with its own file, one takes more than a second. When they ran a fifth of the time, they reduced
 * sends by two thirds (bench/usage.md, row `queues`).
 */
const PAUSE_FACTOR = 19
const PAUSE_MAX_MS = 30_000
/**
 * Each changed queue costs a write and a sync. A checkpoint of many queues therefore waits until
 * they have enough new messages. It also pauses after each file, because a burst of syncs would
 * delay those of the log.
 */
const SPARSE_QUEUES_MIN = 64
const SPARSE_MESSAGES_PER_QUEUE = 256
const SPARSE_INTERVAL_MS = 60_000
const FILE_PAUSE_MS = 4
/** Time after which a checkpoint stops pausing. */
const THROTTLED_MS_MAX = 20_000
/** For rebuilt queues, which grow as fast as the log is read, and for `Pressure.shortPauses`. */
const SHORT_PAUSE_MS = 100
const LOG_INTERVAL_MS = 30_000
/** Above this fraction of the unwritten units' limit, no pause exceeds the checkpoint interval. */
const URGENT_FRACTION = 1 / 4
/**
 * The same for the records of all tables: one for so many bytes of the memory, within this range.
 * Until it is written, each takes about 600 bytes, and 5 µs of one tick.
 */
const BYTES_PER_URGENT_RECORD = 32 * 1024
const [URGENT_RECORDS_MIN, URGENT_RECORDS_MAX] = [4_096, 50_000]
const HOT_UNITS_MIN = 32
const HOT_UNITS_MAX = 4096

export interface CheckpointHost extends StoreContext {
  durableIndex(): number
}

interface Capture {
  readonly index: number
  readonly changes: KeyValueChange[]
  readonly queues: ConsumeQueue[]
  /** End of each of `queues` at the capture. */
  readonly ends: number[]
  readonly removed: readonly ConsumeQueue[]
  readonly meta: MetaRecord
  readonly putMessages: number
  /** Checksums of the blocks that the capture completed. */
  readonly checks: KeyValueChange[]
  /** Removals of checksums of removed queues; null until they are collected. */
  removedChecks: KeyValueChange[] | null
  readonly merged: readonly MergedChanges[]
  /** Their records; null until they are collected. A failed write may have changed their source. */
  mergedRecords: Iterable<KeyValueChange>[] | null
  sync: boolean
}

export class Checkpoints {
  readonly #host: CheckpointHost
  readonly #intervalMs: number
  readonly #unflushedMax: number
  readonly #urgentRecords: number
  #timer: Timer | null = null
  readonly #mutex = new Mutex()
  #stopped = false
  #capture: Capture | null = null
  #removed: ConsumeQueue[] = []
  /** Records that the next capture includes. */
  #amended: KeyValueChange[] = []
  /** Queues with flushed units that are not fdatasynced. */
  readonly #unsynced = new Set<ConsumeQueue>()
  /** Queues with more units in memory than an idle queue should have. */
  #warm = new Set<ConsumeQueue>()
  #syncDueMs: number
  /** Monotonic time at which the last scheduled checkpoint began, ms. */
  #startedMs: number
  readonly #failureLog: LogThrottle
  #syncedIndex: number
  #flushedMessages = 0
  /** Last entry that the state database and the queues' files contain. */
  checkpointIndex: number
  /** Why the last checkpoint has failed; null if it has not. */
  failure: unknown = null

  /** `restored`: indexes from the state database. `queues`: as restored from it. */
  constructor(
    host: CheckpointHost,
    intervalMs: number,
    restored: { readonly checkpointIndex: number; readonly syncedIndex: number },
    queues: Iterable<ConsumeQueue>
  ) {
    this.#host = host
    this.#unflushedMax = Math.floor(bufferLimit(host.memory, 'unwrittenUnits') / UNIT_BYTES)
    const records = Math.floor(host.memory.totalBytes / BYTES_PER_URGENT_RECORD)
    this.#urgentRecords = Math.min(Math.max(records, URGENT_RECORDS_MIN), URGENT_RECORDS_MAX)
    this.#intervalMs = intervalMs
    this.#failureLog = new LogThrottle(host.clock, LOG_INTERVAL_MS)
    this.checkpointIndex = restored.checkpointIndex
    this.#syncedIndex = restored.syncedIndex
    // A killed process has left these units in the page cache. The next power loss would lose them.
    for (const queue of queues) {
      if (queue.flushedOffset <= queue.syncedOffset) continue
      this.#unsynced.add(queue)
      host.files.notSynced(queue, queue.syncedOffset, queue.flushedOffset)
    }
    this.#startedMs = host.clock.monotonicMs()
    this.#syncDueMs = host.clock.monotonicMs() + SYNC_INTERVAL_MS
    this.#flushedMessages = host.counters.putMessages
  }

  /** Whether the disk is too slow, so that unwritten state would outgrow the memory. */
  get isBehind(): boolean {
    return this.#unflushedMessages > this.#unflushedMax
  }

  /** Approximate memory of the units of active queues. */
  get memoryBytes(): number {
    let bytes = 0
    for (const queue of this.#warm) bytes += queue.memoryBytes
    return Math.max(bytes, this.#unflushedMessages * UNIT_BYTES)
  }

  get #unflushedMessages(): number {
    return this.#host.counters.putMessages - this.#flushedMessages
  }

  start(): void {
    this.#schedule(this.#intervalMs)
  }

  /** Begins the next checkpoint without its pause, unless one is running or has failed. */
  runNow(): void {
    if (this.#stopped || this.#mutex.pending > 0 || this.#capture !== null) return
    this.#timer?.cancel()
    this.#runScheduled()
  }

  /**
   * Begins a checkpoint if far too many records are unsaved, and returns whether one is running
   * then. A member that catches up applies minutes of changes within one checkpoint interval.
   */
  drainRecords(): boolean {
    const { tables, machine } = this.#host
    const isBehind = (tables.pressure() & Pressure.rejectSends) !== 0
    if (unsavedRecords(tables) < 2 * this.#urgentRecords && !isBehind) return false
    if (machine.appliedIndex <= this.checkpointIndex) return false
    this.runNow()
    return this.#mutex.pending > 0
  }

  /** The next checkpoint deletes the files of these queues. */
  queuesRemoved(queues: readonly ConsumeQueue[]): void {
    this.#removed.push(...queues)
  }

  /** Resolves when everything applied before the call is fdatasynced. Rejects if that failed. */
  async sync(): Promise<void> {
    const target = this.#host.machine.appliedIndex
    // A capture from before the call may be in progress. At most one more covers it.
    for (let round = 0; round < 3; round++) {
      await this.#enqueue(true, false)
      if (this.#syncedIndex >= target) return
    }
    // Trimming the log relies on this: entries that startup would replay must not be deleted.
    throw new Error(`the state up to entry ${target} could not be written yet`)
  }

  /**
   * Writes a checkpoint of exactly the entries applied so far, and calls `read` before the next
   * one begins. Resolves to null if another one is in progress: applying must not wait for it.
   */
  async readAtApplied<T>(read: () => Promise<T>): Promise<T | null> {
    if (this.#stopped || this.#mutex.pending > 0 || this.#capture !== null) return null
    const capture = this.#take(false, false)
    if (capture === null) return null
    this.#capture = capture
    this.#startedMs = this.#host.clock.monotonicMs()
    const { reading } = await this.#mutex.run(async () => {
      await this.#run(false, false, true)
      return { reading: this.checkpointIndex === capture.index ? read() : null }
    })
    return await reading
  }

  /** Runs `work` between two checkpoints, so that it can change the files of queues. */
  exclusively(work: () => Promise<void>): Promise<void> {
    return this.#mutex.run(work)
  }

  /**
   * As `exclusively`, for work that changes queues' records. The next checkpoint syncs its files,
   * and writes the records that it adds to `changes` together with those of the queues.
   */
  amend(work: (changes: KeyValueChange[]) => Promise<void>): Promise<void> {
    return this.exclusively(async () => {
      // A retried capture would contain the queues' new records, but not the others.
      if (this.#capture !== null) throw new Error('the last checkpoint could not be written yet')
      await work(this.#amended)
    })
  }

  /**
   * Writes the last checkpoint. `clean` means that the node shut down cleanly and everything is
   * durable.
   */
  async stop(clean: boolean): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    this.#timer = null
    if (!clean) {
      await this.#mutex.settled()
      return
    }
    await this.#enqueue(true, false)
    await this.#enqueue(true, true)
  }

  #schedule(restMs: number): void {
    if (this.#stopped) return
    this.#timer?.cancel()
    const waitMs = Math.min(restMs, this.#intervalMs)
    this.#timer = this.#host.clock.after(waitMs, () => {
      if (this.#isUrgent) this.#runScheduled()
      else if (restMs > waitMs) this.#schedule(restMs - waitMs)
      else if (this.#awaitsMessages) this.#schedule(this.#intervalMs)
      else this.#runScheduled()
    })
  }

  /** Whether unwritten state takes much memory. */
  get #isUrgent(): boolean {
    const { tables, index } = this.#host
    return (
      this.#unflushedMessages >= this.#unflushedMax * URGENT_FRACTION ||
      (tables.pressure() & Pressure.checkpointNow) !== 0 ||
      tables.diskValues.isUrgent ||
      unsavedRecords(tables) >= this.#urgentRecords ||
      index.isUrgent
    )
  }

  get #awaitsMessages(): boolean {
    const { machine, clock } = this.#host
    const queues = machine.changedQueues.length
    return (
      queues >= SPARSE_QUEUES_MIN &&
      this.#unflushedMessages < queues * SPARSE_MESSAGES_PER_QUEUE &&
      clock.monotonicMs() - this.#startedMs < SPARSE_INTERVAL_MS &&
      this.#capture === null &&
      this.#removed.length + this.#amended.length === 0
    )
  }

  /** Pauses between two files of a scheduled checkpoint, unless something waits for it. */
  readonly #throttle = async (factor = 1): Promise<void> => {
    const { clock, machine } = this.#host
    const isAwaited = this.#mutex.pending > 1 || this.#stopped || machine.isRebuilding
    if (isAwaited || this.#isUrgent || clock.monotonicMs() - this.#startedMs > THROTTLED_MS_MAX)
      return
    await pause(clock, factor * FILE_PAUSE_MS)
  }

  #runScheduled(): void {
    const { clock, machine, tables } = this.#host
    const startedMs = clock.monotonicMs()
    const sync = startedMs >= this.#syncDueMs
    this.#startedMs = startedMs
    this.#mutex
      .run(() => this.#run(sync, false, true))
      .catch((error: unknown) => this.#failed(error))
      .finally(() => {
        const tookMs = clock.monotonicMs() - startedMs
        const restMs = Math.min(tookMs * PAUSE_FACTOR, PAUSE_MAX_MS)
        const isUrgent =
          machine.isRebuilding ||
          (tables.pressure() & Pressure.shortPauses) !== 0 ||
          tables.diskValues.isUrgent
        this.#schedule(
          isUrgent && this.#capture === null ? SHORT_PAUSE_MS : Math.max(this.#intervalMs, restMs)
        )
      })
  }

  /** Logs a failure, but not each time: a disk may stay full for hours. */
  #failed(error: unknown): void {
    this.failure = error
    if (!this.#failureLog.isDue()) return
    this.#host.logger.error('LMQ2010: The checkpoint failed; retrying every second', { error })
  }

  /** Runs checkpoints one after the other. */
  #enqueue(sync: boolean, clean: boolean): Promise<void> {
    return this.#mutex.run(() => this.#run(sync, clean))
  }

  async #run(sync: boolean, clean: boolean, isScheduled = false): Promise<void> {
    const capture = this.#capture ?? this.#take(sync, clean)
    if (capture === null) return
    capture.sync ||= sync
    this.#capture = capture
    while (this.#host.durableIndex() < capture.index) {
      await pause(this.#host.clock, DURABLE_POLL_MS)
      // The log has stopped and will not become more durable. Abandon the capture: startup replays
      // these entries.
      if (this.#stopped && this.#host.durableIndex() < capture.index) return
    }
    await this.#write(capture, isScheduled && capture.queues.length >= SPARSE_QUEUES_MIN)
    this.#capture = null
    this.checkpointIndex = capture.index
    this.failure = null
    this.#flushedMessages = capture.putMessages
    if (capture.sync) this.#syncedIndex = capture.index
    this.#host.index.maintain(this.#host.durableIndex())
  }

  /** Captures all changes; null if there are none. */
  #take(sync: boolean, clean: boolean): Capture | null {
    const { machine, tables, index, counters, bootId } = this.#host
    if (machine.lagsTables && !machine.isRebuilding) return null
    if (machine.hasFailed) return null
    const applied = machine.appliedIndex
    const nothing =
      applied === this.checkpointIndex &&
      machine.changedQueues.length === 0 &&
      (tables.pressure() & Pressure.unfinished) === 0
    const isAmended = this.#amended.length > 0
    if (nothing && !clean && !isAmended && !(sync && this.#syncedIndex < applied)) return null
    const changes = this.#amended
    this.#amended = []
    const removed = this.#removed
    this.#removed = []
    // Remove these first: a topic may have been recreated with the same name.
    for (const queue of removed) {
      changes.push({ key: queueKey(queue.topic, queue.queueId), value: null })
    }
    tables.notify('save', changes)
    const queues = machine.changedQueues.filter(queue => !queue.removed)
    machine.changedQueues = []
    const ends = queues.map(queue => queue.maxOffset)
    for (const queue of queues) queue.changed = false
    const meta: MetaRecord = {
      version: STATE_VERSION,
      light: tables.light.isOn,
      history: tables.tiered.isOn,
      appliedIndex: machine.tablesIndex,
      ...(machine.isRebuilding ? { queuesIndex: applied } : {}),
      appliedPosition: machine.appliedPosition,
      syncedIndex: this.#syncedIndex,
      indexedIndex: index.completeIndex(applied),
      bootId,
      clean,
      queueFileUnits: this.#host.files.checks.geometry.fileUnits,
      delayLevelsMs: this.#host.delayLevelsMs,
      timeMs: tables.timeMs,
      stored: tables.stored,
      topicsVersion: { ...tables.topicsVersion },
      groupsVersion: { ...tables.groupsVersion },
      trim: { ...tables.trim }
    }
    return {
      index: applied,
      changes,
      queues,
      ends,
      removed,
      meta,
      putMessages: counters.putMessages,
      checks: [],
      removedChecks: null,
      merged: tables.collect('capture'),
      mergedRecords: null,
      sync: sync || removed.length > 0 || isAmended
    }
  }

  async #write(capture: Capture, isThrottled: boolean): Promise<void> {
    const { files, state, clock } = this.#host
    for (const queue of capture.removed) {
      await files.remove(queue.topic, queue.queueId)
      this.#unsynced.delete(queue)
      this.#warm.delete(queue)
    }
    for (const topic of new Set(capture.removed.map(queue => queue.topic))) {
      await files.removeTopicDirectory(topic)
    }
    // This must happen only once, before recreated queues with the same names have checksums.
    capture.removedChecks ??= await this.#checksumRemovalsOf(capture.removed)
    const yieldTick = (): Promise<void> => endOfTick(clock)
    if (capture.mergedRecords === null) {
      const lists: Iterable<KeyValueChange>[] = []
      for (const merged of capture.merged) lists.push(...(await merged.records(state, yieldTick)))
      capture.mergedRecords = lists
    }
    await this.#host.tables.diskValues.settle()
    for (let i = 0; i < capture.queues.length; i++) {
      const queue = capture.queues[i]!
      const end = capture.ends[i]!
      if (end <= queue.flushedOffset) continue
      const bytes = queue.unflushedBytes(queue.flushedOffset, end)
      await files.write(queue, queue.flushedOffset, bytes)
      files.checks.flushed(queue, bytes, capture.checks)
      this.#unsynced.add(queue)
      if (isThrottled) await this.#throttle()
    }
    if (capture.sync) {
      await files.syncAll(isThrottled ? this.#throttle : undefined)
      capture.meta.syncedIndex = capture.index
    }
    const records = new Set(capture.queues)
    const synced = capture.sync ? [...this.#unsynced] : []
    for (const queue of synced) records.add(queue)
    const changes = capture.removedChecks.concat(capture.changes, capture.checks)
    // Include queues removed since the capture: they exist as of the capture's entry.
    for (const queue of records) {
      const { topic, queueId, minOffset, flushedOffset: maxOffset, flushedCrc: maxCrc } = queue
      const syncedOffset = capture.sync ? maxOffset : queue.syncedOffset
      const syncedCrc = capture.sync ? maxCrc : queue.syncedCrc
      const { checkedFrom, lacksFrom } = queue
      changes.push(
        encodeQueue({
          topic,
          queueId,
          minOffset,
          maxOffset,
          syncedOffset,
          maxCrc,
          syncedCrc,
          checkedFrom,
          lacksFrom
        })
      )
    }
    changes.push(encodeMeta(capture.meta))
    await state.write(chain(changes, ...capture.mergedRecords), { sync: capture.sync })
    files.checks.committed()
    this.#host.tables.notify('saved')
    for (const merged of capture.merged) merged.flushed()
    this.#compactTombstones()
    for (const queue of synced) {
      queue.syncedOffset = queue.flushedOffset
      queue.syncedCrc = queue.flushedCrc
      this.#unsynced.delete(queue)
    }
    if (capture.sync) this.#syncDueMs = clock.monotonicMs() + SYNC_INTERVAL_MS
    this.#shrinkCaches(capture.queues)
  }

  /** Compacts ranges of deleted records in the background. */
  #compactTombstones(): void {
    const { state, tables, logger } = this.#host
    for (const { from, to } of tables.collect('tombstones'))
      state.compact(from, to).catch((error: unknown) => {
        logger.warn('LMQ2011: Could not compact the state database', { error })
      })
  }

  async #checksumRemovalsOf(removed: readonly ConsumeQueue[]): Promise<KeyValueChange[]> {
    const changes: KeyValueChange[] = []
    for (const { topic, queueId } of removed) {
      await this.#host.files.checks.remove(topic, queueId, changes)
    }
    return changes
  }

  /** Frees memory: active queues keep an equal portion of the budget, idle ones a few units. */
  #shrinkCaches(active: readonly ConsumeQueue[]): void {
    const units = bufferLimit(this.#host.memory, 'queueTails') / UNIT_BYTES
    const share = Math.floor(units / Math.max(1, active.length))
    const hotUnits = Math.max(HOT_UNITS_MIN, Math.min(HOT_UNITS_MAX, share))
    const warm = this.#warm
    this.#warm = new Set(active)
    for (const queue of active) queue.compact(hotUnits)
    for (const queue of warm) if (!this.#warm.has(queue)) queue.compact(HOT_UNITS_MIN)
  }
}

function* chain<T>(...lists: Iterable<T>[]): Generator<T> {
  for (const list of lists) yield* list
}
