/**
 * Looks up single messages and positions by log position, queue offset, time or key. Lookups are
 * rare, so promises are fine here.
 */

import { type Blocks, type MemoryReservation, reasonOf } from '../../platform/index.ts'
import {
  getStoreTimestamp,
  getUint32,
  NO_GAPS,
  STORED_MESSAGE_FIXED_BYTES
} from '../../protocol/index.ts'
import { ENTRY_HEADER_BYTES, EntryKind, ifDamaged } from '../../raft/index.ts'
import type { KeyValueStore } from '../database/keyValueStore.ts'
import type { KeyIndex } from '../keys/keyIndex.ts'
import { LIGHT_QUEUES } from '../metadata/moved.ts'
import type { MovedKeys } from '../moved/movedKeys.ts'
import { decodeUnit, type QueueUnit, UNIT_BYTES, UnitSpan } from '../queues/consumeQueue.ts'
import type { QueueTable } from '../queues/queueTable.ts'
import { originalOf } from '../state/relocated.ts'
import {
  isMessageAt,
  MARKERS_TOPIC,
  STORE_TIME_PREFIX_BYTES,
  StoredMessageView
} from '../storedMessageView.ts'
import type { Tables } from '../tables/tables.ts'
import { writtenOffAt } from '../values/writtenOff.ts'
import { BucketWait, limited } from './bucketWait.ts'
import { DeliveryPool, LARGE_MESSAGE_BYTES } from './deliveryPools.ts'
import { hashesOf, KeyCandidates, type KeySelection } from './keyCandidates.ts'
import { type PullLimits, REPAIR_TIMEOUT_MS } from './pull.ts'
import { NOT_INDEXED, type ReadableQueue, type ReadableQueues } from './readableQueues.ts'
import { SingleMessages, type SingleMessagesHost } from './singleMessages.ts'
import type { WholeLog } from './wholeLog.ts'

const MESSAGE_HEAD_BYTES = 40
/** Number of messages that one `preload` reads by default, and the limit of their bytes. */
export const PRELOAD_MESSAGES = 64
const PRELOAD_BYTES_MAX = PRELOAD_MESSAGES * 64 * 1024
/** How long a round of work for many consumers waits for the bucket, ms. */
const ROUND_WAIT_MS = 500
/** Limit of the search for an entry with messages. */
const NEAR_BYTES = 65_536
/** Extra candidates to read, to allow for hash collisions and messages of other topics. */
const CANDIDATES_EXTRA = 64
/** Collisions can be deliberate, so a query stops after skipping this many messages or bytes. */
const SKIPPED_MAX = 100_000
const SKIPPED_BYTES_MAX = 1024 * 1024 * 1024
/**
 * Size limit of a query's result, which always has at least one message. The older messages are
 * left out.
 */
export const QUERY_BYTES_MAX = 16 * 1024 * 1024
/** The same for `visit`, which retains no messages. A message of 4 MiB with 16 retries fits. */
const VISIT_BYTES_MAX = 96 * 1024 * 1024

/**
 * The precision of a store time. `local` estimates times in tiered storage. `indexed` also accepts
 * the page index's time, up to 66 s early, instead of reading the disk.
 */
export type TimePrecision = 'exact' | 'local' | 'indexed'

export interface KeyQuery extends KeySelection {
  /** Maximum number of messages, at least 1. */
  maxMessages: number
  /** Whether to search tiered storage too. The log and moved messages always are. */
  includeTiered?: boolean
  /** Selects the messages before this log position, to continue a query that was cut. */
  beforePosition?: number | undefined
  /** Receives the messages one by one, newest first, instead of the result. */
  visit?: (message: Buffer) => unknown
  /** Grows with the result, which is truncated if that is denied. */
  memory?: MemoryReservation
}

export interface KeyQueryResult {
  /** Stored messages, by physical offset ascending. */
  messages: Buffer[]
  /** Messages that may have the key but are damaged, and not repaired yet. */
  unreadable: number
  /** Set if older messages may have the key too. */
  isCut?: true
  /** The reason why messages before the log may be missing; absent if none can be. */
  incomplete?: string
  /** Store time and position of the newest indexed message; 0 if there is none. */
  lastUpdateTimestamp: number
  lastUpdatePhysicalOffset: number
}

export interface LookupsHost extends SingleMessagesHost {
  readonly blocks: Blocks
  readonly queues: QueueTable
  readonly readable: ReadableQueues
  readonly state: KeyValueStore
  readonly index: KeyIndex
  readonly movedKeys: MovedKeys
  readonly whole: WholeLog
  readonly tables: Tables
  readonly pullLimits: PullLimits
  /** End of the last applied entry. Nothing after it is visible. */
  appliedPosition(): number
  /** Time for which the lookup of one message waits for its repair, ms. */
  repairTimeoutMs(): number
}

export class Lookups {
  readonly #host: LookupsHost
  readonly #singles: SingleMessages
  /** Cached, because it takes a read for each queue. Only retention changes it. */
  #earliest = { decision: '', timeMs: -1 }

  constructor(host: LookupsHost) {
    this.#host = host
    this.#singles = new SingleMessages(host)
  }

  /** Memory of the cached messages. */
  get memoryBytes(): number {
    return this.#singles.memoryBytes
  }

  /** End of the last applied entry in the log, bytes. */
  get endPosition(): number {
    return this.#host.appliedPosition()
  }

  /** Returns a time budget, in ms, for the bucket reads of one round of work. */
  bucketWait(limitMs = ROUND_WAIT_MS): BucketWait {
    return new BucketWait(this.#host.clock, this.#host.whole, limitMs)
  }

  /**
   * Returns the message stored at this position, even if only a relocated copy is left
   * (relocated.ts). Returns null if no committed message starts there. Accepts any number, because
   * ids come from clients.
   */
  messageAt(position: number, wait?: BucketWait): Promise<Buffer | null> {
    const recent = this.peekMessage(position)
    if (recent !== null) return Promise.resolve(this.retain(recent))
    return this.messageAtOrThrow(position, wait).catch(() => null)
  }

  /** Returns a result of `peekMessage` that stays valid. It must not be changed. */
  retain(message: Buffer): Buffer {
    // A view excludes its block of the log's memory from reuse, which costs more than a small copy.
    if (message.length <= LARGE_MESSAGE_BYTES) return Buffer.from(message)
    this.#host.blocks.keep(message)
    return message
  }

  /**
   * Like `messageAt`, but returns null if the message is not in memory. The view is valid only
   * until the caller returns or awaits.
   */
  peekMessage(position: number): Buffer | null {
    const [current = position] = this.#host.tables.collect('copyOf', position)
    try {
      if (!this.#isLocal(current)) return null
      const head = this.#peek(current, MESSAGE_HEAD_BYTES)
      const bytes = head ? this.#peek(current, getUint32(head, 0)) : this.#singles.peek(current)
      const message = this.#checked(bytes, current)
      return message && originalOf(message)
    } catch {
      // No message starts at this position.
      return null
    }
  }

  /**
   * Reads up to `max` local messages as one list, for a caller that then looks them up one after
   * the other. It omits those that are too large. Never rejects: those lookups report errors.
   */
  async preload(positions: readonly number[], max = PRELOAD_MESSAGES): Promise<void> {
    const { cachedPosition } = this.#host.log()
    const reads: Promise<unknown>[] = []
    for (const position of positions.slice(0, max))
      if (position < cachedPosition && this.#isLocal(position))
        reads.push(this.#singles.load(position, PRELOAD_BYTES_MAX / max))
    await Promise.allSettled(reads)
  }

  /** Returns a view that nothing holds but the log's own cache. */
  #peek(position: number, length: number): Buffer | null {
    const view = this.#host.log().peek(position, length, true)
    if (view !== null) this.#host.blocks.release(view)
    return view
  }

  /**
   * Like `messageAt`, but rejects if tiered storage cannot be read, because a client would
   * otherwise assume that the message was deleted.
   */
  async messageAtOrThrow(position: number, wait?: BucketWait): Promise<Buffer | null> {
    const [current = position] = this.#host.tables.collect('copyOf', position)
    try {
      const message = await this.#message(current, this.#host.repairTimeoutMs(), wait)
      return message === null ? null : originalOf(message)
    } catch (error) {
      // The position is inside an entry, or the message is trimmed or damaged.
      if (!this.#host.whole.isRemote(current) || this.isDeleted(current)) return null
      throw new Error(`tiered storage cannot be read, try again: ${reasonOf(error)}`, {
        cause: error
      })
    }
  }

  /** Like `messageAt` on the local disk, for a guessed position: reads no more than `bytes`. */
  async messageOfSize(position: number, bytes: number): Promise<Buffer | null> {
    const found = await this.#localMessage(position, REPAIR_TIMEOUT_MS, bytes).catch(() => null)
    return found !== null && getUint32(found, 0) === bytes ? found : null
  }

  /**
   * Whether the position is written off, or deleted from both the disk and tiered storage. Call it
   * after a read has found nothing: only that shows which messages of a moved segment are deleted.
   */
  isDeleted(position: number): boolean {
    return this.#host.whole.readableFrom(position) > position
  }

  /** Whether only the bucket can have the message at this position. */
  isRemote(position: number): boolean {
    return this.#host.whole.isRemote(position)
  }

  /** As `messageAt`, but rejects if the message is unreadable. */
  #message(position: number, timeoutMs: number, wait?: BucketWait): Promise<Buffer | null> {
    const local = () => this.#localMessage(position, timeoutMs)
    return this.#host.whole.fromEitherTier(position, local, () =>
      this.#outsideMessage(position, wait)
    )
  }

  async #outsideMessage(position: number, wait?: BucketWait): Promise<Buffer | null> {
    const { whole } = this.#host
    if (!Number.isSafeInteger(position) || this.isDeleted(position)) return null
    if (whole.isMoved(position)) return await whole.movedMessage(position)
    const head = await limited(whole.lookUp(position, STORED_MESSAGE_FIXED_BYTES), wait)
    if (!isMessageAt(head, 0, position)) return null
    const message = await limited(whole.lookUp(position, getUint32(head, 0)), wait)
    return (await this.#isQueued(message)) ? message : null
  }

  /**
   * Whether its queue refers to the message. It does not if the topic was deleted, or if the bytes
   * are another message's body. Marker records have no queue, and count as queued.
   */
  async #isQueued(message: Buffer): Promise<boolean> {
    const view = new StoredMessageView()
    if (view.read(message, 0, message.length) !== null) return false
    const topic = message.toString('utf8', view.topicStart, view.topicEnd)
    if (topic === MARKERS_TOPIC) return true
    const unit = await this.unit(topic, view.queueId, view.queueOffset)
    return unit?.physicalOffset === view.physicalOffset
  }

  async #localMessage(
    position: number,
    timeoutMs: number,
    bytesMax?: number
  ): Promise<Buffer | null> {
    if (!this.#isLocal(position) || this.isDeleted(position)) return null
    const read = (): Promise<Buffer | null> => this.#singles.read(position, bytesMax)
    return this.#checked(await this.#host.log().awaitingRepair(read, timeoutMs), position)
  }

  /** Whether the head of a message at this position would be in the applied part of the log. */
  #isLocal(position: number): boolean {
    if (!Number.isSafeInteger(position) || position < this.#host.log().startPosition) return false
    return position + MESSAGE_HEAD_BYTES <= this.#host.appliedPosition()
  }

  #checked(message: Buffer | null, position: number): Buffer | null {
    if (message === null || position + message.length > this.#host.appliedPosition()) return null
    return isMessageAt(message, 0, position) ? message : null
  }

  /** Returns the unit at a queue offset, null if there is none. */
  async unit(topic: string, queueId: number, offset: number): Promise<QueueUnit | null> {
    const queue = this.#host.readable.find(topic, queueId)
    if (queue === undefined || (queue.gaps?.resolve(offset) ?? offset) !== offset) return null
    return await this.unitOf(queue, offset)
  }

  /** As `unit`, but returns the next unit for an offset in a gap. */
  async unitOf(queue: ReadableQueue, offset: number): Promise<QueueUnit | null> {
    const span = new UnitSpan()
    return (await this.#span(queue, offset, span)) ? decodeUnit(span.bytes, span.at) : null
  }

  /** Returns false if memory shows that no message from `offset` on has one of these tags. */
  mayMatch(topic: string, queueId: number, offset: number, tags: ReadonlySet<number>): boolean {
    return this.#host.queues.find(topic, queueId)?.mayMatch(offset, tags) ?? true
  }

  /**
   * Returns the offset of the queue's first message at or after a position of the log. Units that
   * this member has not built yet count as before it.
   */
  async offsetAt(queue: ReadableQueue, position: number): Promise<number> {
    const first = queue.builtOffset ?? queue.minOffset
    let low = first
    let high = queue.maxOffset
    while (low < high) {
      // Most queues have nothing before the position, so check the first unit first.
      const middle = low === first ? low : middleOf(queue, low, high)
      const unit = await this.unitOf(queue, middle)
      // A missing unit belongs to a trimmed message.
      if (unit === null || unit.physicalOffset < position) low = offsetAfter(queue, middle, 1)
      else high = middle
    }
    return low
  }

  /**
   * As `offsetAt`; 0 if there is no such queue. Rejects if the position is among moved messages
   * whose units are not built yet, because callers would skip those.
   */
  async offsetByPosition(topic: string, queueId: number, position: number): Promise<number> {
    const { readable, tables } = this.#host
    const queue = readable.find(topic, queueId)
    if (queue === undefined) return 0
    if (isUnbuilt(queue, queue.minOffset) && position < (tables.kept.segments.at(-1)?.end ?? 0))
      throw new Error(NOT_INDEXED)
    return await this.offsetAt(queue, position)
  }

  /**
   * Returns up to `maxUnits` units from `offset` on, at least one unless it is the queue's end.
   * There may be fewer than the queue has. In a gap they begin after it, and they never cross one.
   */
  async units(
    topic: string,
    queueId: number,
    offset: number,
    maxUnits: number
  ): Promise<QueueUnit[]> {
    const queue = this.#host.readable.find(topic, queueId)
    const span = new UnitSpan()
    if (queue === undefined || !(await this.#span(queue, offset, span))) return []
    const units: QueueUnit[] = []
    for (let i = 0; i < Math.min(span.units, maxUnits); i++) {
      units.push(decodeUnit(span.bytes, span.at + i * UNIT_BYTES))
    }
    return units
  }

  /** Whether the message is further back than `hotDataBytes`, or only in the bucket. */
  async isInDisk(topic: string, queueId: number, offset: number): Promise<boolean> {
    if (isUnbuilt(this.#host.readable.find(topic, queueId), offset)) return true
    const unit = await this.unit(topic, queueId, offset)
    if (unit === null) return false
    if (this.#host.whole.isRemote(unit.physicalOffset)) return true
    const behindBytes = this.#host.log().committedPosition - unit.physicalOffset
    return behindBytes > this.#host.pullLimits.hotDataBytes
  }

  /**
   * Returns the store time of the message at this queue offset, or -1 if there is none. Statistics
   * must not fail when the bucket does, so a time in tiered storage is estimated if it cannot be
   * read.
   */
  async storeTimeAt(
    topic: string,
    queueId: number,
    offset: number,
    precision: TimePrecision = 'exact'
  ): Promise<number> {
    const { readable, whole, tables } = this.#host
    const queue = readable.find(topic, queueId)
    if (isUnbuilt(queue, offset))
      return tables.kept.segments[0]?.storeMs ?? tables.tiered.estimateStoreTime(0)
    const unit = queue === undefined ? null : await this.unitOf(queue, offset)
    if (unit === null) return -1
    const at = unit.physicalOffset
    if (whole.isMoved(at)) return await this.#storeTimeOf(at).catch(() => -1)
    if (!whole.isRemote(at)) return await this.#storeTimeOf(at, precision).catch(ifDamaged(-1))
    const estimatedMs = tables.tiered.estimateStoreTime(at)
    if (precision !== 'exact' || whole.isFailing) return estimatedMs
    return await this.#storeTimeOf(at).catch(() => estimatedMs)
  }

  /** Returns the store time of the queue's first message; -1 for an empty queue. */
  earliestStoreTime(topic: string, queueId: number): Promise<number> {
    return this.storeTimeAt(topic, queueId, this.#host.readable.minOffset(topic, queueId))
  }

  /** Whether a message was stored before `timeMs`. Reads it only if the index cannot tell. */
  async #isStoredBefore(position: number, timeMs: number): Promise<boolean> {
    const isLost = writtenOffAt(this.#host.tables, position) !== undefined
    const times = !isLost && (await this.#host.pages.load(position))?.timesAt(position)
    if (times && (timeMs <= times[0] || times[1] < timeMs)) return times[1] < timeMs
    return (await this.#storeTimeOf(position)) < timeMs
  }

  async #storeTimeOf(position: number, precision?: TimePrecision): Promise<number> {
    const { whole, pages, tables } = this.#host
    const lost = writtenOffAt(tables, position)
    if (lost !== undefined) return lost.storeMs
    const times = (await pages.load(position))?.timesAt(position)
    const isRough = precision === 'indexed' && position < this.#host.log().cachedPosition
    if (times && (isRough || times[0] === times[1])) return times[0]
    const read = (): Promise<Buffer> => this.#singles.readHead(position, STORE_TIME_PREFIX_BYTES)
    const local = async (): Promise<Buffer> => {
      const head = this.#peek(position, STORE_TIME_PREFIX_BYTES)
      if (head) return Buffer.from(head)
      return await this.#host.log().awaitingRepair(read, REPAIR_TIMEOUT_MS)
    }
    const remote = (): Promise<Buffer> => whole.lookUp(position, STORE_TIME_PREFIX_BYTES)
    return getStoreTimestamp(await whole.fromEitherTier(position, local, remote), 0)
  }

  /** Returns the store time of the first message at or after an entry; -1 if none is near. */
  async storeTimeFrom(index: number): Promise<number> {
    const entries = await this.#host.log().readEntries(index, NEAR_BYTES).catch(ifDamaged([]))
    for (const { kind, bytes } of entries)
      if (kind === EntryKind.messages) return getStoreTimestamp(bytes, ENTRY_HEADER_BYTES)
    return -1
  }

  /** Returns the store time of the oldest message that any queue still has; -1 if all are empty. */
  async earliestLogTime(): Promise<number> {
    const { trim, tiered, kept } = this.#host.tables
    const isInBucket = this.#host.tables.keptFrom(0) < trim.position
    if (isInBucket && kept.segments.length === 0) return tiered.estimateStoreTime(0)
    const decision = `${trim.position} ${kept.version} ${this.#host.whole.isIndexing}`
    if (this.#earliest.timeMs < 0 || this.#earliest.decision !== decision)
      this.#earliest = { decision, timeMs: await this.#earliestTime() }
    return this.#earliest.timeMs
  }

  async #earliestTime(): Promise<number> {
    let position = Number.MAX_SAFE_INTEGER
    for (const queue of [...this.#host.queues.all()]) {
      const unit = await this.unitOf(queue, queue.minOffset)
      if (unit !== null && unit.physicalOffset < position) position = unit.physicalOffset
    }
    // Min offsets follow the start of tiered storage with a delay.
    if (position === Number.MAX_SAFE_INTEGER || this.#host.whole.isRemote(position)) return -1
    const isMoved = this.#host.whole.isMoved(position)
    return await this.#storeTimeOf(position).catch(isMoved ? () => -1 : ifDamaged(-1))
  }

  /**
   * Returns a queue offset by store time, as RocketMQ 5.3.3 does; 0 if there is no such queue.
   * `lower`: the first message stored at or after the time, or the queue's end.
   * `upper`: the last message stored at or before it, or 0.
   */
  async offsetByTime(
    topic: string,
    queueId: number,
    timestamp: number,
    boundary: 'lower' | 'upper' = 'lower'
  ): Promise<number> {
    const queue = this.#host.readable.find(topic, queueId)
    if (queue === undefined) return 0
    const fromMs = boundary === 'lower' ? timestamp : Math.floor(timestamp) + 1
    let [low, high] = await this.#offsetsNear(queue, fromMs)
    while (low < high) {
      const middle = middleOf(queue, low, high)
      const unit = await this.unitOf(queue, middle)
      // Trimmed during the search: everything up to here is older than what is left.
      if (unit === null || (await this.#isStoredBefore(unit.physicalOffset, fromMs)))
        low = offsetAfter(queue, middle, 1)
      else high = middle
    }
    if (boundary === 'lower') return low
    return Math.max(queue.minOffset, offsetAfter(queue, low, -1))
  }

  /** Returns bounds for `offsetByTime`, so that it reads at most one segment from the bucket. */
  async #offsetsNear(queue: ReadableQueue, fromMs: number): Promise<[low: number, high: number]> {
    const { tables, whole } = this.#host
    if (!tables.tiered.isOn) return [await this.#firstCandidate(queue, fromMs), queue.maxOffset]
    const [from, to] = tables.tiered.rangeOfTime(tables.trim.position, fromMs)
    if (from < whole.indexedPosition && isUnbuilt(queue, queue.minOffset))
      throw new Error(NOT_INDEXED)
    // Moved messages are older than the bucket, and its ranges do not describe them.
    const isFirst = from <= tables.keptFrom(0) && tables.kept.segments.length > 0
    return [
      isFirst ? queue.minOffset : await this.offsetAt(queue, from),
      await this.offsetAt(queue, to)
    ]
  }

  /** Returns where a search by time begins. Rejects if it needs units that are not built yet. */
  async #firstCandidate(queue: ReadableQueue, fromMs: number): Promise<number> {
    const { minOffset, builtOffset = minOffset } = queue
    if (builtOffset === minOffset) return minOffset
    const { segments } = this.#host.tables.kept
    if (segments.every(({ storeMs }) => storeMs >= 0 && storeMs < fromMs)) return builtOffset
    throw new Error(NOT_INDEXED)
  }

  /**
   * Returns the positions of messages that may have a key, newest first, at most `max`.
   * `origin`: see `KeySelection`.
   */
  async positionsOfKey(
    topic: string,
    key: string,
    max: number,
    origin?: string
  ): Promise<number[]> {
    const { index, tables } = this.#host
    const from = Math.max(
      this.#startOf(topic),
      tables.compacted.has(topic) ? tables.trim.position : 0
    )
    const candidates = new KeyCandidates({ topic, key, origin }, this.#topics)
    return await candidates.search(index, max, from, this.endPosition, this.#movedFrom(topic))
  }

  readonly #topics = (): Iterable<string> => this.#host.tables.topics.keys()

  /**
   * Returns false if this member's disk has no message with this key from `sinceMs` on, nor tiered
   * storage with `includeTiered`. Reads nothing from the disk; after true, `query` decides.
   */
  mayHaveKey(
    selection: Pick<KeySelection, 'topic' | 'key' | 'origin'>,
    sinceMs = 0,
    includeTiered = false
  ): boolean {
    const { index, tables } = this.#host
    const startPosition = includeTiered && tables.tiered.isOn ? 0 : this.#host.log().startPosition
    const hashes = hashesOf(selection, this.#topics)
    for (const hash of hashes) if (index.mayContain(hash, sinceMs, startPosition)) return true
    if (tables.kept.segments.length === 0) return false
    const movedFrom = this.#movedFrom(selection.topic)
    for (const hash of hashes) if (index.mayContainMoved(hash, sinceMs, movedFrom)) return true
    return this.#lacksMovedKeys(selection.topic, sinceMs)
  }

  /** Returns the position from which a topic's moved messages count; infinite if it has none. */
  #movedFrom(topic: string): number {
    const { kept, compacted } = this.#host.tables
    if (kept.segments.length === 0 || compacted.has(topic)) return Number.POSITIVE_INFINITY
    // A marker is also kept with the message after it, whatever the markers' own start.
    if (topic === MARKERS_TOPIC) return 0
    // The files may still have older ones, but not on every member.
    const start = Math.min(kept.topicStart(topic), kept.startOf(LIGHT_QUEUES, 0))
    return Math.max(start, this.#startOf(topic))
  }

  /**
   * Whether moved messages from a time on may be missing from the key index. Markers never count:
   * a missed one allows a duplicate, which is better than rejecting all sends with a key.
   */
  #lacksMovedKeys(topic: string, sinceMs: number): boolean {
    const last = this.#host.movedKeys.lacking.at(-1)
    if (last === undefined || topic === MARKERS_TOPIC) return false
    return last.end > this.#movedFrom(topic) && (last.storeMs < 0 || last.storeMs >= sinceMs)
  }

  /** Finds messages by key, the newest first if there are too many. */
  async query(query: KeyQuery): Promise<KeyQueryResult> {
    const { index, whole, tables } = this.#host
    const candidates = new KeyCandidates(query, this.#topics)
    const includeTiered = query.includeTiered === true && !tables.compacted.has(query.topic)
    const localPosition = includeTiered ? 0 : this.#host.log().startPosition
    const fromPosition = Math.max(localPosition, this.#startOf(query.topic))
    const endPosition = Math.min(this.endPosition, query.beforePosition ?? Number.POSITIVE_INFINITY)
    let max = query.maxMessages + CANDIDATES_EXTRA
    const movedFrom = this.#movedFrom(query.topic)
    const lacksMoved =
      movedFrom < endPosition && this.#lacksMovedKeys(query.topic, query.beginTimestamp ?? 0)
    const positions = await candidates.search(index, max, fromPosition, endPosition, movedFrom)
    const messages: Buffer[] = []
    const { visit = (message: Buffer) => messages.push(message) } = query
    const bytesMax = query.visit === undefined ? QUERY_BYTES_MAX : VISIT_BYTES_MAX
    let count = 0
    let bytes = 0
    let skippedBytes = 0
    let unreadable = 0
    let isCut = false
    let incomplete: string | null = null
    for (const [at, position] of positions.entries()) {
      isCut =
        count === query.maxMessages || at - count > SKIPPED_MAX || skippedBytes > SKIPPED_BYTES_MAX
      if (isCut) break
      if (at === positions.length - 1 && at >= max - 1) {
        max *= 4
        for (const older of await candidates.search(
          index,
          max,
          fromPosition,
          endPosition,
          movedFrom
        ))
          if (older < position) positions.push(older)
      }
      if (whole.isRemote(position)) whole.prefetch(positions.slice(at), 'lookUp')
      else if (at % PRELOAD_MESSAGES === 0 && positions.length > 1)
        await this.preload(positions.slice(at, at + query.maxMessages - count))
      // Wait for the repair of one damaged message per query at most.
      const timeoutMs = unreadable === 0 ? REPAIR_TIMEOUT_MS : 0
      const message = await this.#message(position, timeoutMs).catch((error: unknown) => {
        if (whole.isRemote(position)) incomplete = reasonOf(error)
        else unreadable += 1
        return null
      })
      if (incomplete !== null) break
      if (message === null || !candidates.includes(message)) {
        skippedBytes += message?.length ?? 0
        continue
      }
      bytes += message.length
      isCut = bytes > bytesMax && count > 0
      isCut ||= query.memory?.tryResize(bytes, DeliveryPool.disk) === false
      if (isCut) break
      // A visitor returns false for a message that is not to count for `maxMessages`.
      if (visit(message) !== false) count += 1
    }
    const isUnindexed =
      lacksMoved || (includeTiered && tables.tiered.isOn && this.#lacksStoredKeys(query))
    if (isUnindexed && count < query.maxMessages) incomplete ??= NOT_INDEXED
    const result: KeyQueryResult = {
      messages: messages.reverse(),
      unreadable,
      lastUpdateTimestamp: index.lastTimestamp,
      lastUpdatePhysicalOffset: index.lastPosition
    }
    if (isCut) result.isCut = true
    if (incomplete !== null) result.incomplete = incomplete
    return result
  }

  /** Whether selected messages in tiered storage may be missing from the key index. */
  #lacksStoredKeys({ beginTimestamp = 0 }: KeySelection): boolean {
    const { whole, tables } = this.#host
    const [from] = tables.tiered.rangeOfTime(tables.trim.position, beginTimestamp)
    return whole.isRemote(from) && from < whole.indexedPosition
  }

  /**
   * Returns the position before which the topic's keys belong to a deleted topic of the same name.
   */
  #startOf(topic: string): number {
    if (topic === MARKERS_TOPIC) return 0
    const { topicEpochs, tiered } = this.#host.tables
    return Math.max(topicEpochs.startOf(topic), tiered.topicStartPosition(topic))
  }

  async #span(queue: ReadableQueue, offset: number, into: UnitSpan): Promise<boolean> {
    if (!(offset >= queue.minOffset && offset < queue.maxOffset)) return false
    if (queue.spanInMemory(offset, into)) return true
    if (this.#host.readable.spanInCache(queue, offset, into)) return true
    return await this.#host.readable.loadSpan(queue, offset, into)
  }
}

/** Returns the offset of the message halfway between two others. */
function middleOf({ gaps = NO_GAPS }: ReadableQueue, low: number, high: number): number {
  return gaps.advance(low, Math.floor(gaps.count(low, high) / 2))
}

function offsetAfter({ gaps = NO_GAPS }: ReadableQueue, offset: number, messages: number): number {
  return gaps.advance(offset, messages)
}

/** Whether the unit exists, but is still to be built on this member. */
function isUnbuilt(queue: ReadableQueue | undefined, offset: number): boolean {
  return queue !== undefined && offset >= queue.minOffset && offset < (queue.builtOffset ?? 0)
}
