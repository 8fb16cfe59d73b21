/**
 * The state machine. Applies committed entries to consume queues, key index and tables, identically
 * on every replica. Each kind of state skips the entries that its checkpoint contains, so a replay
 * from any earlier entry produces the same state.
 */

import { NO_GAPS, storedTopicOf } from '../protocol/index.ts'
import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  FLAG_FORK,
  isPlaceholder
} from '../raft/index.ts'
import type { Appender } from './append/appender.ts'
import type { CommandBatch, MessageBatch } from './append/batch.ts'
import { type Applied, CollectedChanges, KIND_BITS } from './applied.ts'
import type { StoreCounters } from './counters.ts'
import { topicSeed } from './keyHash.ts'
import type { KeyIndex } from './keys/keyIndex.ts'
import { addKeys } from './keys/keySink.ts'
import { NO_STORE_TIMES, type StoreTimes } from './pages/pageBlock.ts'
import type { PageIndex } from './pages/pageIndex.ts'
import type { ConsumeQueue } from './queues/consumeQueue.ts'
import type { QueueTable } from './queues/queueTable.ts'
import { isCopy } from './state/relocated.ts'
import { invariant, type QueueChanges } from './state/table.ts'
import type { CommandResult, QueueRef } from './state/types.ts'
import { belongsToQueue, StoredMessageView } from './storedMessageView.ts'
import { decodeCommands, FLAG_COMMANDS_TRAILER, trailerStart } from './tables/commandCodec.ts'
import { COMMAND_TYPES, type Command } from './tables/commands.ts'
import { type SendIds, takeSendIds } from './tables/sendIdCodec.ts'
import { MESSAGE_FEATURES, type Tables } from './tables/tables.ts'
import { tagsCodeOf } from './tagsCode.ts'
import { writtenOff, writtenOffAt, writtenOffBefore } from './values/writtenOff.ts'

const NO_RESULTS: readonly CommandResult[] = []

/** Last entry that each kind of derived state had when it was restored from the disk. */
export interface RestoredIndexes {
  tables: number
  queues: number
  keys: number
  /**
   * Whether queues and key index are being built from the start of the log, with tables from a
   * snapshot.
   */
  isRebuilding: boolean
  /**
   * Ends of queues that lack units. A queue that does not get their messages from the log continues
   * at its end.
   */
  ends: readonly QueueEnd[]
}

/**
 * Returns the last entry that a replay may skip (R-D14). A queue that is being built from nothing
 * would begin after the skipped messages, and its consumers would not wait for them.
 */
export function skippableIndexOf({ isRebuilding, queues, tables }: RestoredIndexes): number {
  return isRebuilding ? queues : tables
}

export interface QueueEnd {
  readonly queue: ConsumeQueue
  readonly maxOffset: number
}

export interface MachineHost {
  readonly sendIds: SendIds | null
  readonly queues: QueueTable
  readonly tables: Tables
  readonly index: KeyIndex
  readonly pages: PageIndex
  readonly appender: Appender
  readonly counters: StoreCounters
  readonly delayLevelsMs: readonly number[]
  /** Called once for each apply that changed something. `kinds`: their `KIND_BITS`. */
  applied(changes: Applied, kinds: number): void
  /** The next checkpoint deletes the files of these queues. */
  queuesRemoved(queues: readonly ConsumeQueue[]): void
}

export class Machine implements QueueChanges {
  readonly #host: MachineHost
  readonly #restored: RestoredIndexes
  readonly #message = new StoredMessageView()
  /** Queues whose records in the state database are out of date. */
  changedQueues: ConsumeQueue[] = []
  appliedIndex: number
  /** End of the last applied entry in the log, in bytes. */
  appliedPosition: number
  /** Whether an entry was applied only in part. No checkpoint may contain that. */
  hasFailed = false
  /** Called once, when the entry that is being applied is complete. */
  afterEntry: (() => void) | null = null
  #ends: readonly QueueEnd[]
  /** Position of the last placeholder of this replay; -1 if there was none. */
  #lostPosition = -1
  #arrivals: ConsumeQueue[] = []
  #changes = new CollectedChanges()
  /** Whether a table has run since the last apply, and may have changes to report. */
  #tablesRan = true
  #ownBatches: (MessageBatch | CommandBatch)[] = []
  #ownResults: (readonly CommandResult[])[] = []

  constructor(host: MachineHost, restored: RestoredIndexes, appliedPosition: number) {
    this.#host = host
    this.#restored = restored
    this.appliedIndex = Math.min(restored.tables, restored.queues, restored.keys)
    this.appliedPosition = appliedPosition
    this.#ends = restored.ends
    if (!this.isReplaying) this.#finalizeEnds()
  }

  /** Whether the tables have entries that are not applied again yet. No checkpoint fits both. */
  get lagsTables(): boolean {
    return this.appliedIndex < this.#restored.tables
  }

  /** Whether one kind of state still lags behind the others, as the last checkpoint left it. */
  get isReplaying(): boolean {
    const { tables, queues, keys } = this.#restored
    return this.appliedIndex < Math.max(tables, queues, keys)
  }

  /**
   * Whether queues and key index are being rebuilt from the whole log. They are written as they
   * grow.
   */
  get isRebuilding(): boolean {
    return this.#restored.isRebuilding && this.isReplaying
  }

  /** Last entry contained in the tables. */
  get tablesIndex(): number {
    return Math.max(this.appliedIndex, this.#restored.tables)
  }

  /**
   * Applies entries in order. Throws if the log contradicts the state, so that the node halts
   * rather than diverges.
   */
  apply(entries: readonly Entry[]): void {
    try {
      for (let i = 0; i < entries.length; i++) this.#applyEntry(entries[i]!)
    } catch (error) {
      this.hasFailed = true
      throw error
    }
    // Acknowledge sends before waking consumers that wait.
    this.#notifyOwn()
    this.#notifyChanges()
  }

  #applyEntry(entry: Entry): void {
    const { tables, counters } = this.#host
    invariant(entry.index === this.appliedIndex + 1, 'each entry is applied once and in order')
    const fresh = entry.index > this.#restored.tables
    if (fresh) tables.timeMs = entry.timeMs
    counters.appliedEntries += 1
    const own = this.#host.appender.appliedEntry(entry.index, entry.term)
    let results = NO_RESULTS
    let times = NO_STORE_TIMES
    if (entry.kind === EntryKind.messages) {
      const hasCommands = (entry.flags & FLAG_COMMANDS_TRAILER) !== 0
      const end = hasCommands ? trailerStart(entry.bytes, ENTRY_HEADER_BYTES) : entry.bytes.length
      times = this.#applyMessages(entry, end)
      if (hasCommands) results = this.#readCommands(entry, end, entry.bytes.length - 4, fresh)
    } else if (entry.kind === EntryKind.commands && (fresh || this.#rebuilds(entry))) {
      results = this.#readCommands(entry, ENTRY_HEADER_BYTES, entry.bytes.length, fresh)
    } else if (isPlaceholder(entry)) {
      invariant(!fresh, 'the tables have the effects of a lost entry')
      this.#lostPosition = entry.position
    } else if (fresh && (entry.flags & FLAG_FORK) !== 0) tables.epochs.forked(entry.timeMs)
    this.#host.pages.add(entry, times)
    this.appliedIndex = entry.index
    if (entry.index === this.#restored.tables || (fresh && this.#ends.length > 0))
      this.#finalizeEnds()
    if (fresh) {
      this.appliedPosition = entry.position + entry.bytes.length
    }
    if (own !== null) {
      this.#ownBatches.push(own)
      this.#ownResults.push(results)
    }
    this.afterEntry?.()
    this.afterEntry = null
  }

  #applyMessages(entry: Entry, end: number): StoreTimes {
    const { queues, index, counters } = this.#host
    const message = this.#message
    const bytes = entry.bytes
    const { tables } = this.#host
    const fresh = entry.index > this.#restored.tables
    const intoQueues = entry.index > this.#restored.queues
    // Otherwise the tables would miss these messages, whose hooks run with the queues.
    invariant(intoQueues || !fresh, 'the tables never lag behind the queues')
    const intoIndex = entry.index > this.#restored.keys
    let at = ENTRY_HEADER_BYTES
    let [earliestMs, latestMs] = NO_STORE_TIMES
    for (let i = 0; i < entry.count; i++) {
      const problem = message.read(bytes, at, end)
      if (problem !== null)
        throw new Error(`entry ${entry.index}, byte ${at}: no message: ${problem}`)
      if (message.physicalOffset !== entry.position + at) {
        throw new Error(
          `entry ${entry.index}: a message at ${entry.position + at} has the physical offset ${message.physicalOffset}`
        )
      }
      earliestMs = Math.min(earliestMs, message.storeTimestamp)
      latestMs = Math.max(latestMs, message.storeTimestamp)
      message.scanProperties()
      if (intoQueues && belongsToQueue(message.sysFlag) && (fresh || !this.#mayMissDeletion())) {
        const queue = queues.obtainByBytes(
          bytes,
          message.topicStart,
          message.topicEnd,
          message.queueId
        )
        this.#appendUnit(entry, queue)
        for (const { name, topic, field, hook } of MESSAGE_FEATURES) {
          const isUsed = tables.used.has(name)
          const isSelected = field === undefined ? topic === queue.topic : message[field] > 0
          if (!isSelected && !(isUsed && (topic ?? field) === undefined)) continue
          if (!isUsed) tables.use(name)
          if (fresh) hook?.(tables, message, queue.topic, entry.timeMs)
          this.#tablesRan = true
        }
        if (intoIndex) addKeys(index, message, queue.keySeed, entry.index)
      } else {
        if (fresh && isCopy(message)) {
          tables.notify('copyApplied', message)
          this.#tablesRan = true
        }
        const topic = bytes.subarray(message.topicStart, message.topicEnd)
        if (intoIndex) addKeys(index, message, topicSeed(topic), entry.index)
      }
      at += message.size
    }
    if (at !== end) throw new Error(`entry ${entry.index}: ${end - at} bytes after its messages`)
    if (fresh) tables.stored = { storeMs: message.storeTimestamp, logMs: entry.timeMs }
    if (intoQueues) {
      counters.putMessages += entry.count
      counters.putBytes += end - ENTRY_HEADER_BYTES
    }
    return [earliestMs, latestMs]
  }

  /** Whether the message's topic was deleted later, by an entry that is written off. */
  #mayMissDeletion(): boolean {
    const { tables } = this.#host
    if (writtenOff(tables).ranges.length === 0) return false
    const { bytes, at, physicalOffset } = this.#message
    const start = tables.topicEpochs.startOf(storedTopicOf(bytes, at))
    return physicalOffset < start && writtenOffAt(tables, start - 1) !== undefined
  }

  /** Extends a queue to `units` with empty units that point to a lost entry, if there is one. */
  #fill(queue: ConsumeQueue, units: number, position: number): void {
    if (position < 0 || queue.maxOffset >= units) return
    while (queue.maxOffset < units) queue.append(position, 0, 0)
    this.markDirty(queue)
  }

  #appendUnit(entry: Entry, queue: ConsumeQueue): void {
    const message = this.#message
    // This is the queue's first message that is still in the log.
    if (queue.minOffset === queue.maxOffset && this.#rebuilds(entry))
      queue.beginAt(
        this.#host.tables.gaps.of(queue.topic, queue.queueId).unitOf(message.queueOffset)
      )
    if (message.queueOffset !== queue.maxOffset + queue.skipped) this.#skipGap(entry, queue)
    const tagsCode = tagsCodeOf(message, queue, this.#host.delayLevelsMs)
    if (queue.arrivedFrom < 0) {
      queue.arrivedFrom = queue.maxOffset
      this.#arrivals.push(queue)
    }
    queue.append(message.physicalOffset, message.size, tagsCode)
    this.markDirty(queue)
  }

  /** Continues the queue at the message's offset. Throws if no gap explains that offset. */
  #skipGap(entry: Entry, queue: ConsumeQueue): void {
    const { topic, queueId } = queue
    const offset = this.#message.queueOffset
    const { gaps, epochs } = this.#host.tables
    if (entry.index <= this.#restored.tables) {
      const { from = -1 } = writtenOffBefore(this.#host.tables, entry.position) ?? {}
      const position = Math.max(from, this.#lostPosition)
      // The gaps of a deleted topic are no longer known, and must not be filled.
      if (position >= 0 && !this.#host.tables.topicEpochs.isDeleted(topic, entry.position))
        this.#fill(queue, gaps.of(topic, queueId).unitOf(offset), position)
    }
    const { maxOffset } = queue
    if (entry.index > this.#restored.tables) gaps.record(topic, queueId, maxOffset, offset, epochs)
    const known = gaps.of(topic, queueId)
    // A rebuild also encounters messages of deleted topics, whose gaps the tables have removed.
    const mayBeDeleted = this.#rebuilds(entry) && (known !== NO_GAPS || offset > maxOffset)
    if (known.offsetOf(maxOffset) !== offset && !mayBeDeleted) {
      throw new Error(
        `entry ${entry.index}: queue ${topic}/${queueId} has ${maxOffset} messages, but the next has offset ${offset}`
      )
    }
    queue.skipped = offset - maxOffset
  }

  /** Whether the tables contain the entry while its queues are being rebuilt. */
  #rebuilds({ index }: Entry): boolean {
    const { isRebuilding, tables, queues } = this.#restored
    return isRebuilding && index <= tables && index > queues
  }

  /** Applies commands to each kind of state that lacks them. `fresh`: the tables do. */
  #readCommands(
    entry: Entry,
    start: number,
    end: number,
    fresh: boolean
  ): readonly CommandResult[] {
    const commands = decodeCommands(entry.bytes, start, end)
    const ids = takeSendIds(commands)
    if (ids !== undefined) this.#host.sendIds?.applied(ids, entry.position + ENTRY_HEADER_BYTES)
    if (fresh) return this.#applyCommands(entry, commands)
    if (this.#rebuilds(entry))
      for (const command of commands) COMMAND_TYPES.get(command.type)!.changeQueues?.(this, command)
    return NO_RESULTS
  }

  /** The rebuild is complete: queues that got no message have none in the log. */
  #finalizeEnds(): void {
    const { tables, queues } = this.#host
    const { isRebuilding } = this.#restored
    for (const { queue, maxOffset } of this.#ends) {
      if (queue.removed) continue
      if (queue.maxOffset === 0 && isRebuilding) queue.beginAt(maxOffset)
      else this.#fill(queue, maxOffset, this.#lostPosition)
    }
    // A rebuild that was interrupted no longer knows the ends of the queues that it had begun.
    for (const [topic, queueId, units, position] of isRebuilding ? writtenOff(tables).ends : [])
      if (!tables.topicEpochs.isDeleted(topic, position))
        this.#fill(queues.obtain(topic, queueId), units, position)
    this.#ends = []
  }

  removeQueues(topic: string): void {
    const removed = this.#host.queues.remove(topic)
    for (const queue of removed) queue.removed = true
    if (removed.length > 0) this.#host.queuesRemoved(removed)
  }

  beginQueue({ topic, queueId, offset }: QueueRef & { offset: number }): void {
    const queue = this.#host.queues.obtain(topic, queueId)
    // After a power loss the command may be applied again.
    if (queue.maxOffset > 0) return
    queue.beginAt(offset)
    this.markDirty(queue)
  }

  /** Marks the queue's record as dirty. */
  markDirty(queue: ConsumeQueue): void {
    if (queue.changed) return
    queue.changed = true
    this.changedQueues.push(queue)
  }

  #applyCommands(entry: Entry, commands: readonly Command[]): readonly CommandResult[] {
    const { tables, counters } = this.#host
    const results: CommandResult[] = []
    const entryEnd = entry.position + entry.bytes.length
    for (const command of commands) {
      const result = tables.apply(command, entry.timeMs, entry.position, entryEnd)
      results.push(result)
      this.#tablesRan = true
      counters.appliedCommands += 1
      const { sets, report, changeQueues } = COMMAND_TYPES.get(command.type)!
      changeQueues?.(this, command)
      if (!result.changed || sets === undefined) continue
      this.#changes.tables[sets] = true
      this.#changes.kinds |= KIND_BITS[sets]
      report?.(this.#changes.tables, command)
    }
    return results
  }

  #notifyOwn(): void {
    if (this.#ownBatches.length === 0) return
    const own = this.#ownBatches
    const results = this.#ownResults
    this.#ownBatches = []
    this.#ownResults = []
    for (let i = 0; i < own.length; i++) this.#host.appender.notify(own[i]!, results[i]!)
  }

  #notifyChanges(): void {
    const arrivals = this.#arrivals
    const changes = this.#changes
    changes.arrivals = arrivals
    if (this.#tablesRan) changes.takeLists(this.#host.tables)
    this.#tablesRan = false
    const kinds = changes.kinds | (arrivals.length > 0 ? KIND_BITS.arrivals : 0)
    if (kinds === 0) return
    // Most applies change only queues, and leave nothing to reset.
    if (changes.kinds !== 0) this.#changes = new CollectedChanges()
    this.#arrivals = []
    this.#host.applied(changes as CollectedChanges & Applied, kinds)
    for (const queue of arrivals) queue.arrivedFrom = -1
  }
}
