import type { KeyValueChange } from '../../database/keyValueStore.ts'
import {
  BLOCK_UNITS,
  blockKey,
  blockOf,
  LightEncoder,
  lightKey,
  lightNumberOf
} from './lightCodec.ts'
import { LightJournal } from './lightJournal.ts'
import { type LightMemory, LightQueue, Saved } from './lightQueue.ts'
import { NO_UNIT } from './unitPool.ts'

/**
 * Journal entries per queue before its record is rewritten. More slow down startup, fewer slow down
 * sends.
 */
const JOURNAL_PER_QUEUE = 4
/** The same for all queues together, if they are few. */
const JOURNAL_MIN = 262_144

/** Collects what checkpoints write for light message queues, and reads it at startup. */
export class LightCheckpoint {
  readonly #records: LightMemory
  readonly #encoder = new LightEncoder()
  readonly #journal = new LightJournal()
  readonly #changed: LightQueue[] = []
  /** The next record in the round robin that rewrites the queues in the journal. */
  #rewriteCursor = 0
  /** End of this round. Later queues are in later records of the journal. */
  #rewriteEnd = 0
  /** First record of the journal that this round does not replace. */
  #rewrittenUntil = 0
  /** Number of messages until the next queue is rewritten. */
  #messagesUntilRewrite = 1
  readonly #rewritten: KeyValueChange[] = []
  /** Keys of queues and blocks to delete. */
  readonly #deletedKeys: Buffer[] = []
  /** Queues whose units up to `until` are in blocks that are being written. */
  readonly #spilled: { queue: LightQueue; until: number }[] = []
  /** Records of the queues by their numbers, while they are loaded. */
  #loading: number[] = []

  constructor(records: LightMemory) {
    this.#records = records
  }

  /** Queues that the next checkpoint writes. */
  get changes(): number {
    return this.#changed.length + this.#rewritten.length
  }

  /** Marks the queue for the next checkpoint. */
  markDirty(queue: LightQueue): void {
    if (queue.isRemoved || queue.saved === Saved.soon) return
    queue.saved = Saved.soon
    this.#changed.push(queue)
  }

  /** Records the queue's last message, which is not its first. */
  appended(queue: LightQueue, position: number, size: number, tags: number): void {
    const isLong = queue.maxOffset - queue.memoryFrom >= 2 * BLOCK_UNITS
    if (isLong || queue.saved === Saved.nowhere) this.markDirty(queue)
    else if (queue.saved !== Saved.soon) {
      queue.saved = Saved.inJournal
      this.#journal.add(queue, position, size, tags)
      if (--this.#messagesUntilRewrite === 0) this.#rewriteNext()
    }
  }

  /** Deletes the queue's record. */
  deleteRecord(queue: LightQueue): void {
    if (queue.saved !== Saved.nowhere) this.#deletedKeys.push(lightKey(queue))
  }

  /** Deletes blocks that end at `until` or before. */
  deleteBlocks(queue: LightQueue, until: number): void {
    for (let block = blockOf(queue.minOffset); (block + 1) * BLOCK_UNITS <= until; block++)
      this.#deletedKeys.push(blockKey(queue.name, block))
  }

  /**
   * Encodes the record of one queue that is in the journal. After a full round, the older part of
   * the journal is no longer needed.
   */
  #rewriteNext(): void {
    const records = this.#records
    this.#messagesUntilRewrite = Math.max(JOURNAL_PER_QUEUE, Math.ceil(JOURNAL_MIN / records.count))
    if (this.#rewriteCursor === this.#rewriteEnd) {
      this.#journal.trim(this.#rewrittenUntil)
      this.#rewrittenUntil = this.#journal.sequence
      this.#rewriteCursor = 0
      this.#rewriteEnd = records.queues.end
    }
    while (this.#rewriteCursor < this.#rewriteEnd && !records.has(this.#rewriteCursor))
      this.#rewriteCursor += 1
    if (this.#rewriteCursor === this.#rewriteEnd) return
    const queue = new LightQueue(records, this.#rewriteCursor++)
    if (queue.saved !== Saved.inJournal) return
    queue.saved = Saved.inRecord
    const value = this.#encoder.queue(queue, queue.memoryFrom, records.units)
    this.#rewritten.push({ key: lightKey(queue), value })
  }

  /** Adds records of all changes since the last call. */
  capture(into: KeyValueChange[]): void {
    for (const record of this.#rewritten.splice(0)) into.push(record)
    for (const key of this.#deletedKeys.splice(0)) into.push({ key, value: null })
    for (const queue of this.#changed.splice(0)) {
      if (queue.isRemoved) continue
      queue.saved = queue.isEmpty ? Saved.nowhere : Saved.inRecord
      const value = queue.isEmpty
        ? null
        : this.#encoder.queue(queue, this.#spill(queue, into), this.#records.units)
      into.push({ key: lightKey(queue), value })
    }
    this.#journal.capture(into)
  }

  /** Writes old units of a long queue as blocks. Returns the first unit that stays in memory. */
  #spill(queue: LightQueue, into: KeyValueChange[]): number {
    const { units } = this.#records
    let from = queue.memoryFrom
    let unit = queue.first
    while (queue.maxOffset - from >= 2 * BLOCK_UNITS) {
      const block = blockOf(from)
      const until = (block + 1) * BLOCK_UNITS
      const value = this.#encoder.block(from, unit, until - from, units)
      into.push({ key: blockKey(queue.name, block), value })
      for (; from < until; from++) unit = units.next(unit)
    }
    if (from > queue.memoryFrom) this.#spilled.push({ queue, until: from })
    return from
  }

  /** Called when the captured records are written. */
  flushed(): void {
    for (const { queue, until } of this.#spilled.splice(0))
      while (queue.first !== NO_UNIT && queue.memoryFrom < until) queue.dropFirstUnit()
  }

  /** Adds the queue of a record, to be filled in. */
  load(key: Buffer, value: Buffer): LightQueue {
    const record = this.#records.add(key, 1, key.length, lightNumberOf(value))
    const queue = new LightQueue(this.#records, record)
    queue.saved = Saved.inRecord
    this.#loading[queue.number] = queue.record
    return queue
  }

  /** Adds messages from the journal to the queues, which are all loaded. */
  loadJournal(key: Buffer, value: Buffer): void {
    this.#journal.load(key, value, (number, offset, { position, size, tags }, storedS) => {
      this.#records.lastNumber = Math.max(this.#records.lastNumber, number)
      const record = this.#loading[number]
      if (record === undefined) return
      const queue = new LightQueue(this.#records, record)
      // The journal has the low 48 bits of the offset.
      const ahead = ((offset - (queue.maxOffset % 2 ** 48) + 1.5 * 2 ** 48) % 2 ** 48) - 2 ** 47
      // Its record is newer.
      if (ahead < 0) return
      if (ahead > 0)
        throw new Error(`light queue ${queue.name}: the journal lacks message ${queue.maxOffset}`)
      queue.appendUnit(position, size, tags)
      queue.maxOffset += 1
      queue.storedS = storedS
      queue.saved = Saved.inJournal
    })
  }

  loaded(): void {
    this.#loading = []
  }
}
