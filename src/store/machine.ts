/**
 * The state machine. Applies committed entries to consume queues, key index and tables, identically
 * on every replica. Each kind of state skips the entries that its checkpoint contains, so a replay
 * from any earlier entry produces the same state.
 */

import {
  getPreparedTransactionOffset,
  isLightQueueAt,
  NO_GAPS,
  RESENT_MARK
} from '../protocol/index.ts'
import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  FLAG_FORK,
  type RaftStatus
} from '../raft/index.ts'
import type { Appender } from './append/appender.ts'
import { type CommandBatch, MessageBatch } from './append/batch.ts'
import { type Applied, CollectedChanges } from './applied.ts'
import type { StoreCounters } from './counters.ts'
import { topicSeed } from './keyHash.ts'
import type { KeyIndex } from './keys/keyIndex.ts'
import { addKeys } from './keys/keySink.ts'
import { feedsLightQueues, type LightQueue } from './light/lightQueue.ts'
import type { ConsumeQueue } from './queues/consumeQueue.ts'
import type { QueueTable } from './queues/queueTable.ts'
import { isCopy } from './state/relocated.ts'
import { invariant } from './state/table.ts'
import type { CommandResult, QueueRef } from './state/types.ts'
import { belongsToQueue, StoredMessageView } from './storedMessageView.ts'
import { decodeCommands, FLAG_COMMANDS_TRAILER, trailerStart } from './tables/commandCodec.ts'
import type { Command } from './tables/commands.ts'
import { MESSAGE_READERS, type Tables } from './tables/tables.ts'
import { SCHEDULE_TOPIC, tagsCodeOf, tagsHash } from './tagsCode.ts'

const NO_RESULTS: readonly CommandResult[] = []
const NO_QUEUES: readonly LightQueue[] = []
const COMMA = 0x2c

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
   * Ends of queues that have nothing built yet. A queue that gets no message from the log continues
   * at its end.
   */
  ends: readonly QueueEnd[]
}

export interface QueueEnd {
  readonly queue: ConsumeQueue
  readonly maxOffset: number
}

export interface MachineHost {
  readonly queues: QueueTable
  readonly tables: Tables
  /** null if messageIndexEnable is off. */
  readonly index: KeyIndex | null
  readonly appender: Appender
  readonly counters: StoreCounters
  readonly delayLevelsMs: readonly number[]
  /** Called once for each apply that changed something. */
  applied(changes: Applied): void
  /** The next checkpoint deletes the files of these queues. */
  queuesRemoved(queues: readonly ConsumeQueue[]): void
  trimDecided(): void
}

export class Machine {
  readonly #host: MachineHost
  readonly #restored: RestoredIndexes
  readonly #message = new StoredMessageView()
  /** Queues whose records in the state database are out of date. */
  changedQueues: ConsumeQueue[] = []
  appliedIndex: number
  /** End of the last applied entry in the log, in bytes. */
  appliedPosition: number
  #term = 0
  /**
   * Entries of earlier terms after this index are committed by a leader that did not write them, so
   * their senders have received no response.
   */
  #inheritsAfter = Number.POSITIVE_INFINITY
  #ends: readonly QueueEnd[]
  #arrivals: ConsumeQueue[] = []
  #changes = new CollectedChanges()
  #ownBatches: (MessageBatch | CommandBatch)[] = []
  #ownResults: (readonly CommandResult[])[] = []
  /**
   * The light message queues that this node looked up when it appended the entry, in the order of
   * its messages.
   */
  #lightQueues = NO_QUEUES
  /** Number of them that have received their message. */
  #lightTaken = 0

  constructor(host: MachineHost, restored: RestoredIndexes, appliedPosition: number) {
    this.#host = host
    this.#restored = restored
    this.appliedIndex = Math.min(restored.tables, restored.queues, restored.keys)
    this.appliedPosition = appliedPosition
    this.#ends = restored.ends
    if (!this.isReplaying) this.#finalizeEnds()
  }

  /**
   * Whether one kind of state still lags behind the others, as the last checkpoint left it. No
   * consistent state can be written meanwhile.
   */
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
   * All members track the sends that a leader left pending, because any of them may be the leader
   * when a send is retried.
   */
  roleChanged({ term, commitIndex }: RaftStatus): void {
    if (term <= this.#term) return
    this.#term = term
    // Entries left by an earlier change may still wait to be applied.
    const before = Math.max(this.#inheritsAfter, this.appliedIndex)
    this.#inheritsAfter = Math.min(before, commitIndex)
  }

  /**
   * Applies entries in order. Throws if the log contradicts the state, so that the node halts
   * rather than diverges.
   */
  apply(entries: readonly Entry[]): void {
    for (let i = 0; i < entries.length; i++) this.#applyEntry(entries[i]!)
    // Acknowledge sends before waking consumers that wait.
    this.#notifyOwn()
    this.#notifyChanges()
  }

  #applyEntry(entry: Entry): void {
    const { tables, counters } = this.#host
    invariant(entry.index > this.appliedIndex, 'entries are applied once and in order')
    const fresh = entry.index > this.#restored.tables
    if (fresh) tables.timeMs = entry.timeMs
    counters.appliedEntries += 1
    const own = this.#host.appender.appliedEntry(entry.index, entry.term)
    this.#lightQueues = own instanceof MessageBatch ? own.lightQueues : NO_QUEUES
    this.#lightTaken = 0
    let results = NO_RESULTS
    if (entry.kind === EntryKind.messages) {
      const hasCommands = (entry.flags & FLAG_COMMANDS_TRAILER) !== 0
      const end = hasCommands ? trailerStart(entry.bytes, ENTRY_HEADER_BYTES) : entry.bytes.length
      this.#applyMessages(entry, end)
      if (hasCommands && fresh) results = this.#applyCommands(entry, end, entry.bytes.length - 4)
      else if (hasCommands && this.#rebuilds(entry))
        this.#rebuildQueues(entry, end, entry.bytes.length - 4)
    } else if (entry.kind === EntryKind.commands && fresh) {
      results = this.#applyCommands(entry, ENTRY_HEADER_BYTES, entry.bytes.length)
    } else if (entry.kind === EntryKind.commands && this.#rebuilds(entry)) {
      this.#rebuildQueues(entry, ENTRY_HEADER_BYTES, entry.bytes.length)
    } else if (fresh && (entry.flags & FLAG_FORK) !== 0) tables.epochs.forked()
    this.appliedIndex = entry.index
    if (this.#ends.length > 0 && entry.index >= this.#restored.tables) this.#finalizeEnds()
    if (fresh) {
      this.appliedPosition = entry.position + entry.bytes.length
    }
    if (own !== null) {
      this.#ownBatches.push(own)
      this.#ownResults.push(results)
    }
  }

  #applyMessages(entry: Entry, end: number): void {
    const { queues, index, counters } = this.#host
    const message = this.#message
    const bytes = entry.bytes
    const { tables } = this.#host
    // The tables never lag behind the queues: an entry that is new to the tables is new to the
    // queues too.
    const fresh = entry.index > this.#restored.tables
    const intoQueues = entry.index > this.#restored.queues
    const intoIndex = index !== null && entry.index > this.#restored.keys
    const inherited = entry.index > this.#inheritsAfter && entry.term < this.#term
    let at = ENTRY_HEADER_BYTES
    for (let i = 0; i < entry.count; i++) {
      const problem = message.read(bytes, at, end)
      if (problem !== null)
        throw new Error(`entry ${entry.index}, byte ${at}: no message: ${problem}`)
      if (message.physicalOffset !== entry.position + at) {
        throw new Error(
          `entry ${entry.index}: a message at ${entry.position + at} has the physical offset ${message.physicalOffset}`
        )
      }
      message.scanProperties()
      if (inherited && message.uniqueKeyEnd > message.uniqueKeyStart)
        this.#changes.inherited.push({ bytes, at, timeMs: entry.timeMs })
      if (intoQueues && belongsToQueue(message.sysFlag)) {
        const queue = queues.obtainByBytes(
          bytes,
          message.topicStart,
          message.topicEnd,
          message.queueId
        )
        this.#appendUnit(entry, queue)
        if (fresh && tables.light.isOn && message.lightOffsetsEnd > 0) this.#dispatch(queue)
        if (fresh)
          for (const reader of MESSAGE_READERS)
            if (queue.topic === reader.topic) reader.read(tables, message, entry.timeMs)
        if (fresh && tables.compacted.isUsed) {
          if (queue.topic === SCHEDULE_TOPIC) tables.waitingValues.begin(message, queue.queueId + 1)
          else tables.compacted.stored(queue.topic, message)
        }
        if (intoIndex) addKeys(index, message, queue.keySeed, entry.index)
      } else {
        if (fresh && isCopy(message)) tables.notify('copyApplied', message)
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
    const { topic, queueId, maxOffset } = queue
    const offset = this.#message.queueOffset
    const { gaps } = this.#host.tables
    if (entry.index > this.#restored.tables) this.#recordGap(topic, queueId, maxOffset, offset)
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

  /** Records a gap if `offset` is the first of an epoch. `unit` is the queue's next one. */
  #recordGap(topic: string, queueId: number, unit: number, offset: number): void {
    const { epochs, gaps } = this.#host.tables
    const end = gaps.of(topic, queueId).offsetOf(unit)
    if (offset > end && offset === epochs.epochBaseOffset(topic))
      gaps.add(topic, queueId, end, offset)
  }

  /** Adds the message to the light message queues that it names. */
  #dispatch({ topic }: ConsumeQueue): void {
    const message = this.#message
    const feeds =
      feedsLightQueues(topic) ||
      feedsLightQueues(
        topic,
        getPreparedTransactionOffset(message.bytes, message.at) === RESENT_MARK
      )
    if (!feeds) return
    const { bytes, lightNamesStart, lightNamesEnd, lightOffsetsStart, lightOffsetsEnd } = message
    const tags = tagsHash(message)
    let at = lightNamesStart
    let offsetAt = lightOffsetsStart
    while (offsetAt < lightOffsetsEnd && at < lightNamesEnd) {
      const end = indexOf(bytes, COMMA, at, lightNamesEnd)
      const offsetEnd = indexOf(bytes, COMMA, offsetAt, lightOffsetsEnd)
      if (offsetEnd > offsetAt)
        this.#appendLight(at, end, numberOf(bytes, offsetAt, offsetEnd), tags)
      at = end + 1
      offsetAt = offsetEnd + 1
    }
  }

  /**
   * Adds the message to the light message queue whose name is in its bytes from `start` to `end`.
   */
  #appendLight(start: number, end: number, offset: number, tags: number): void {
    const message = this.#message
    const { light, gaps } = this.#host.tables
    let queue = this.#lightQueues[this.#lightTaken]
    if (queue?.isNamed(message.bytes, start, end)) this.#lightTaken += 1
    else {
      if (!isLightQueueAt(message.bytes, start, end)) return
      queue = light.obtainByBytes(message.bytes, start, end)
    }
    let unit = offset
    // An empty light message queue can begin at any offset, without a gap.
    if (offset !== queue.maxOffset && queue.maxOffset > 0) {
      this.#recordGap(queue.name, 0, queue.maxOffset, offset)
      unit = gaps.of(queue.name, 0).unitOf(offset)
    }
    this.#changes.lightArrivals.push(light.append(queue, unit, message, tags))
  }

  /** Whether the tables contain the entry while its queues are being rebuilt. */
  #rebuilds({ index }: Entry): boolean {
    const { isRebuilding, tables, queues } = this.#restored
    return isRebuilding && index <= tables && index > queues
  }

  /** Replays the effects of commands on queues. The tables already reflect them. */
  #rebuildQueues(entry: Entry, start: number, end: number): void {
    for (const command of decodeCommands(entry.bytes, start, end)) this.#changeQueues(command)
  }

  #changeQueues(command: Command): void {
    if (command.type === 'deleteTopic') this.#removeQueues(command.topic)
    else if (command.type === 'beginQueues') this.#beginQueues(command.queues)
  }

  /** The rebuild is complete: queues that got no message have none in the log. */
  #finalizeEnds(): void {
    for (const { queue, maxOffset } of this.#ends)
      if (queue.maxOffset === 0 && !queue.removed) queue.beginAt(maxOffset)
    this.#ends = []
  }

  #removeQueues(topic: string): void {
    const removed = this.#host.queues.remove(topic)
    for (const queue of removed) queue.removed = true
    if (removed.length > 0) this.#host.queuesRemoved(removed)
  }

  #beginQueues(begins: readonly (QueueRef & { offset: number })[]): void {
    for (const { topic, queueId, offset } of begins) {
      const queue = this.#host.queues.obtain(topic, queueId)
      // After a power loss the command may be applied again.
      if (queue.maxOffset > 0) continue
      queue.beginAt(offset)
      this.markDirty(queue)
    }
  }

  /** Marks the queue's record as dirty. */
  markDirty(queue: ConsumeQueue): void {
    if (queue.changed) return
    queue.changed = true
    this.changedQueues.push(queue)
  }

  #applyCommands(entry: Entry, start: number, end: number): readonly CommandResult[] {
    const { tables, counters } = this.#host
    const results: CommandResult[] = []
    const entryEnd = entry.position + entry.bytes.length
    for (const command of decodeCommands(entry.bytes, start, end)) {
      const result = tables.apply(command, entry.timeMs, entry.position, entryEnd)
      results.push(result)
      counters.appliedCommands += 1
      this.#changeQueues(command)
      if (!result.changed) continue
      const change = this.#changes.tables
      if (command.type === 'deleteTopic') change.deletedTopics.push(command.topic)
      if (command.type === 'putTopic' && command.topic.mapping !== undefined)
        change.staticTopics.push(command.topic.topicName)
      if (command.type === 'putTopic' || command.type === 'deleteTopic') change.topics = true
      else if (command.type === 'putGroup' || command.type === 'deleteGroup') change.groups = true
      else if (command.type === 'putBrokerConfig') change.brokerConfig = true
      else if (command.type === 'putValue') change.values = true
      else if (command.type === 'trimPrefix' || command.type === 'tiered') this.#host.trimDecided()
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
    this.#changes.arrivals = arrivals
    const changes = this.#changes.complete(this.#host.tables)
    if (changes === null) return
    this.#changes = new CollectedChanges()
    this.#arrivals = []
    this.#host.applied(changes)
    for (const queue of arrivals) queue.arrivedFrom = -1
  }
}

/** Returns `end` if the byte is not there. */
function indexOf(bytes: Uint8Array, byte: number, start: number, end: number): number {
  let at = start
  while (at < end && bytes[at] !== byte) at++
  return at
}

/** Reads ASCII digits. */
function numberOf(bytes: Uint8Array, start: number, end: number): number {
  let value = 0
  for (let at = start; at < end; at++) value = value * 10 + bytes[at]! - 48
  return value
}
