import type { Clock, Timer } from '../../platform/index.ts'
import { type Entry, EntryKind } from './entry.ts'
import { JOURNAL_WRITE_BYTES_MAX, type Journal } from './journal.ts'
import type { AcknowledgedMark } from './metadata/acknowledgedMark.ts'
import type { SegmentWriter } from './segmentWriter.ts'
import { ignoreShortage, isShortage, RETRY_SHORTAGE_MS } from './shortage.ts'
import type { FlushMode, WriteDone } from './types.ts'

/** Waiting entries are written together up to this size. */
const WRITE_BYTES_MAX = 8 * 1024 * 1024
/** Entries in the journal join the next write to the segments, or get their own after this time. */
const JOURNALED_WAIT_MS = 10
/** Waiting for a write that is faster than this costs less than a second write, ms. */
const JOURNAL_FROM_WRITE_MS = 0.8

interface WriteOperation {
  readonly kind: 'write'
  entries: readonly Entry[]
  readonly writeSeq: number
  journal: 'none' | 'writing' | 'durable'
}

export interface TruncateOperation {
  readonly kind: 'cut'
  readonly fromIndex: number
  readonly writeSeq: number
  /** Term of the entry before `fromIndex`. */
  readonly lastTerm: number
  /** End of the entry before `fromIndex`. */
  readonly end: number
  /** Positions of the truncated entries, in order. */
  readonly positions: readonly number[]
  /** The hard state must first record that the node is recovering (R-D6). */
  readonly forgets: boolean
}

/** The last entry that a write or sync will make durable. A truncation lowers it. */
interface WriteExtent {
  writeSeq: number
  lastIndex: number
  term: number
}

export interface QueueOptions {
  readonly clock: Clock
  readonly writer: SegmentWriter
  readonly journal: Journal
  readonly acknowledged: AcknowledgedMark
  readonly flushMode: FlushMode
  readonly flushIntervalMs: number
}

export interface QueueEvents {
  /** The segments have these entries, durable under the flush mode. */
  written(done: WriteDone): void
  /** These entries are durable, the last ones only in the journal. `written` follows. */
  journaled(done: WriteDone): void
  synced(index: number): void
  /** A write waits because of this shortage; null once it is over. */
  short(shortage: Error | null): void
  failed(operation: 'write' | 'sync' | 'cut', error: Error): void
  /** A write has returned. */
  progressed(): void
  /** Writes what must be on disk before the entries; null if there is nothing. */
  beforeWrite(): Promise<void> | null
  /** Updates watermark and index units before entries are overwritten with zeros (R-L5). */
  beforeTruncate(operation: TruncateOperation): Promise<void>
}

/**
 * R-D12: whether the write has a term's first entry, which commits the older ones before it. If a
 * majority lost only that entry, a log without those could win an election.
 */
function beginsTerm({ entries }: WriteOperation): boolean {
  return entries.some(({ kind }) => kind === EntryKind.noop)
}

/**
 * Orders everything that is written to the segments: one write at a time, batching all queued
 * entries, with truncations in between (R-L5). With SYNC_FLUSH a write returns once it is on disk,
 * which takes one thread pool call instead of two; on a slow disk, small entries that arrive
 * meanwhile go to the journal.
 *
 * With ASYNC_FLUSH one fdatasync at a time runs concurrently with the writes (R-D4) and
 * covers those that had returned when it began.
 */
export class StorageQueue {
  queuedBytes = 0
  readonly #o: QueueOptions
  readonly #events: QueueEvents
  #queue: (WriteOperation | TruncateOperation)[] = []
  /** Operations that the current write consists of. */
  #current: WriteOperation[] = []
  #state: 'idle' | 'writing' | 'cutting' | 'stopped' = 'idle'
  #running: WriteExtent | null = null
  #unsynced: WriteExtent | null = null
  #syncing: WriteExtent | null = null
  #syncDone: Promise<void> | null = null
  #runDone: Promise<void> | null = null
  /** Starts the next fdatasync, or with SYNC_FLUSH the write of the journal's entries. */
  #syncTimer: Timer | null = null
  #retry: { timer: Timer; wake: () => void } | null = null
  #hasShortage = false
  #queuedTruncations = 0
  #drained: (() => void)[] = []

  constructor(options: QueueOptions, events: QueueEvents) {
    this.#o = options
    this.#events = events
  }

  write(entries: readonly Entry[], writeSeq: number): void {
    for (const entry of entries) this.queuedBytes += entry.bytes.length
    this.#queue.push({ kind: 'write', entries, writeSeq, journal: 'none' })
    this.#pump()
  }

  truncate(operation: TruncateOperation): void {
    for (const waiting of this.#queue) {
      if (waiting.kind === 'write') this.#keepBelow(waiting, operation.fromIndex)
    }
    for (const claim of [this.#running, this.#unsynced, this.#syncing]) {
      if (claim === null || claim.lastIndex < operation.fromIndex) continue
      claim.lastIndex = operation.fromIndex - 1
      claim.term = operation.lastTerm
    }
    this.#queue.push(operation)
    this.#queuedTruncations += 1
    this.#retry?.wake()
    this.#pump()
  }

  #keepBelow(operation: WriteOperation, fromIndex: number): void {
    const last = operation.entries.at(-1)
    if (last === undefined || last.index < fromIndex) return
    for (const entry of operation.entries) {
      if (entry.index >= fromIndex) this.queuedBytes -= entry.bytes.length
    }
    operation.entries = operation.entries.filter(entry => entry.index < fromIndex)
  }

  get #isStopped(): boolean {
    return this.#state === 'stopped'
  }

  /** Begins the next operation. `isDue`: also a write whose entries are all in the journal. */
  #pump(isDue = this.#drained.length > 0): void {
    if (this.#state === 'writing') this.#writeToJournal()
    if (this.#state !== 'idle') return
    const head = this.#queue[0]
    if (head === undefined) {
      if (this.#syncing === null) this.#notifyDrained()
      return
    }
    const last = this.#queue.at(-1)!
    if (!isDue && last.kind === 'write' && last.journal !== 'none') {
      this.#syncTimer ??= this.#o.clock.after(JOURNALED_WAIT_MS, () => {
        this.#syncTimer = null
        this.#pump(true)
      })
      return
    }
    this.#state = head.kind === 'cut' ? 'cutting' : 'writing'
    const run = head.kind === 'cut' ? this.#runTruncate(head) : this.#runWrites()
    this.#runDone = run
      .catch(error => this.#fail(head.kind, error as Error))
      .finally(() => {
        if (this.#state !== 'stopped') this.#state = 'idle'
        this.#pump()
      })
  }

  /** Writes the entries that no write covers yet to the journal, if they all fit into a slot. */
  #writeToJournal(): void {
    const { journal, writer, flushMode } = this.#o
    if (flushMode === 'async' || writer.writes.sustainedMs < JOURNAL_FROM_WRITE_MS) return
    if (this.#queuedTruncations > 0 || !journal.hasFreeSlot) return
    const operations: WriteOperation[] = []
    let bytes = 0
    for (const operation of this.#queue as WriteOperation[]) {
      if (operation.journal !== 'none') continue
      for (const entry of operation.entries) {
        bytes += entry.bytes.length
        // A start must be able to restore the entry without another file or free space.
        const isRestorable = entry.kind !== EntryKind.configuration && writer.hasSpaceFor(entry)
        if (!isRestorable || bytes > JOURNAL_WRITE_BYTES_MAX) return
      }
      operations.push(operation)
    }
    if (bytes === 0) return
    for (const operation of operations) operation.journal = 'writing'
    const entries = operations.flatMap(operation => operation.entries)
    journal
      .write(entries, bytes)
      .then(() => {
        for (const operation of operations) operation.journal = 'durable'
        this.#reportJournaled()
        this.#pump()
      })
      .catch(error => {
        // After a shortage, the entries wait for the segments.
        if (!isShortage(error)) this.#fail('write', error as Error)
      })
  }

  /** Reports the entries in the journal that follow the segments' durable ones without a gap. */
  #reportJournaled(): void {
    if (this.#isStopped || this.#queuedTruncations > 0) return
    const pending = this.#current.concat(this.#queue as WriteOperation[])
    const gap = pending.findIndex(({ journal }) => journal !== 'durable')
    const claim = this.#extentOf(gap === -1 ? pending : pending.slice(0, gap))
    if (claim === null) return
    try {
      this.#o.acknowledged.raise(claim.lastIndex)
    } catch (error) {
      ignoreShortage(error)
      return
    }
    this.#events.journaled(claim)
  }

  #takeWrites(): void {
    let bytes = 0
    let count = 0
    for (const operation of this.#queue) {
      if (operation.kind === 'cut' || (count > 0 && bytes >= WRITE_BYTES_MAX)) break
      for (const entry of operation.entries) bytes += entry.bytes.length
      count += 1
    }
    const taken = this.#queue.splice(0, count)
    this.#current = taken.filter(operation => operation.kind === 'write')
  }

  async #runWrites(): Promise<void> {
    this.#takeWrites()
    const claim = await this.#retryOnShortage(() => this.#writeCurrent())
    if (claim !== null) {
      const { acknowledged } = this.#o
      await this.#retryOnShortage(async () => acknowledged.raise(claim.lastIndex))
      if (this.#o.flushMode === 'async' && this.#current.some(beginsTerm))
        await this.#syncWrite().catch(error => this.#fail('sync', error as Error))
      if (!this.#isStopped) this.#onWriteCompleted(claim)
    }
    this.#running = null
    this.#current = []
    if (this.#queue.length > 0) this.#reportJournaled()
  }

  /** Syncs the current write before it counts. The periodic sync reports it afterwards. */
  async #syncWrite(): Promise<void> {
    while (this.#syncDone !== null) await this.#syncDone
    // No other sync may begin meanwhile (R-D4).
    this.#unsynced = null
    if (!this.#isStopped) await this.#o.writer.sync()
  }

  /** Returns null if a later truncation removed every entry of this write. */
  async #writeCurrent(): Promise<WriteExtent | null> {
    // Omit entries that were truncated while the write waited to be retried.
    for (const later of this.#queue) {
      if (later.kind !== 'cut') continue
      for (const operation of this.#current) this.#keepBelow(operation, later.fromIndex)
    }
    const claim = this.#extentOf(this.#current)
    this.#running = claim
    if (claim === null) return null
    const before = this.#events.beforeWrite()
    if (before !== null) await before
    await this.#writeAll(this.#current)
    return claim
  }

  /** Repeats `write` until there is space. Returns null if the queue was stopped meanwhile. */
  async #retryOnShortage<T>(write: () => Promise<T>): Promise<T | null> {
    for (;;) {
      try {
        const result = await write()
        this.#setShortage(null)
        return result
      } catch (error) {
        if (!isShortage(error)) throw error
        this.#setShortage(error as Error)
      }
      await this.#waitForSpace()
      if (this.#isStopped) return null
    }
  }

  #extentOf(operations: readonly WriteOperation[]): WriteExtent | null {
    for (let i = operations.length - 1; i >= 0; i--) {
      const last = operations[i]!.entries.at(-1)
      if (last === undefined) continue
      return { writeSeq: operations.at(-1)!.writeSeq, lastIndex: last.index, term: last.term }
    }
    return null
  }

  async #writeAll(operations: readonly WriteOperation[]): Promise<void> {
    const entries = operations.flatMap(operation => operation.entries)
    await this.#o.writer.append(entries)
    for (const { bytes } of entries) this.queuedBytes -= bytes.length
  }

  #onWriteCompleted(claim: WriteExtent): void {
    this.#o.journal.release(claim.lastIndex)
    this.#events.written({ ...claim })
    if (this.#o.flushMode === 'async') {
      this.#unsynced = claim
      if (this.#o.writer.takeRolled()) this.#startSync()
      this.#syncLater()
    } else {
      this.#events.synced(claim.lastIndex)
    }
    this.#events.progressed()
  }

  #syncLater(): void {
    this.#syncTimer ??= this.#o.clock.after(this.#o.flushIntervalMs, () => {
      this.#syncTimer = null
      this.#startSync()
    })
  }

  #startSync(): void {
    if (this.#syncing !== null || this.#state === 'cutting' || this.#isStopped) return
    const claim = this.#unsynced
    if (claim === null) return
    this.#unsynced = null
    this.#syncing = claim
    this.#syncDone = this.#sync(claim)
      .catch(error => this.#fail('sync', error as Error))
      .finally(() => {
        this.#syncing = null
        this.#syncDone = null
        // Writes that returned meanwhile were not covered by this sync.
        if (this.#unsynced !== null && !this.#isStopped) this.#syncLater()
        if (this.#syncing === null) this.#pump()
      })
  }

  async #sync(claim: WriteExtent): Promise<void> {
    await this.#o.writer.sync()
    if (!this.#isStopped) this.#events.synced(claim.lastIndex)
  }

  async #runTruncate(operation: TruncateOperation): Promise<void> {
    while (this.#syncDone !== null) await this.#syncDone
    if (this.#isStopped) return
    const wasTruncated = await this.#retryOnShortage(async () => {
      await this.#events.beforeTruncate(operation)
      await this.#o.acknowledged.lower(operation.fromIndex - 1)
      await this.#o.journal.clear()
      await this.#o.writer.zeroFrom(operation.end, operation.positions)
    })
    if (wasTruncated === null) return
    // Entries before the truncation may still be unsynced.
    await this.#o.writer.sync()
    this.#unsynced = null
    this.#o.writer.endsAt(operation.end)
    this.#queue.shift()
    this.#queuedTruncations -= 1
    // Later truncations in the queue have already removed more.
    let lowest = operation
    for (const later of this.#queue) {
      if (later.kind === 'cut' && later.fromIndex < lowest.fromIndex) lowest = later
    }
    const lastIndex = lowest.fromIndex - 1
    this.#events.written({ writeSeq: operation.writeSeq, lastIndex, term: lowest.lastTerm })
    this.#events.synced(lastIndex)
  }

  #setShortage(shortage: Error | null): void {
    if (this.#hasShortage === (shortage !== null)) return
    this.#hasShortage = shortage !== null
    this.#events.short(shortage)
    this.#notifyDrained()
  }

  #waitForSpace(): Promise<void> {
    if (this.#isStopped) return Promise.resolve()
    return new Promise(resolve => {
      const wake = (): void => {
        this.#retry?.timer.cancel()
        this.#retry = null
        resolve()
      }
      this.#retry = { timer: this.#o.clock.after(RETRY_SHORTAGE_MS, wake), wake }
    })
  }

  #fail(operation: 'write' | 'sync' | 'cut', error: Error): void {
    if (this.#isStopped) return
    this.stop()
    this.#events.failed(operation, error)
  }

  /** Starts nothing more; the result of the current operation is ignored. */
  stop(): void {
    this.#state = 'stopped'
    this.#syncTimer?.cancel()
    this.#syncTimer = null
    this.#retry?.wake()
    this.#notifyDrained()
  }

  #notifyDrained(): void {
    const drained = this.#drained
    this.#drained = []
    for (const resolve of drained) resolve()
  }

  /** Resolves when nothing is pending. Also resolves after `stop` and during a shortage. */
  async drain(): Promise<void> {
    while (
      !this.#isStopped &&
      !this.#hasShortage &&
      (this.#state !== 'idle' || this.#queue.length > 0 || this.#syncing !== null)
    ) {
      const drained = new Promise<void>(resolve => this.#drained.push(resolve))
      this.#pump()
      await drained
    }
  }

  /** Resolves when the current operation has ended. Call it after `stop`. */
  async idle(): Promise<void> {
    await this.#runDone
    while (this.#syncDone !== null) await this.#syncDone
  }

  /** Syncs what `drain` has left unsynced. */
  async syncNow(): Promise<void> {
    await this.#o.writer.sync()
    const claim = this.#unsynced
    this.#unsynced = null
    if (claim !== null) this.#events.synced(claim.lastIndex)
  }
}
