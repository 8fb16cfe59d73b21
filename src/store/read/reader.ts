/**
 * Serves pulls. It first selects units of the queue and then reads their messages from the log,
 * with adjacent messages of an entry as one view. It returns synchronously if everything is in
 * memory, otherwise a promise.
 */

import type { MemoryPool } from '../../platform/index.ts'
import { getQueueOffset, getStoreTimestamp } from '../../protocol/index.ts'
import { MovedDamagedError } from '../moved/movedFile.ts'
import type { LogRanges } from '../pages/pageReader.ts'
import type { Arrival } from '../queues/arrival.ts'
import {
  UNIT_BYTES,
  UnitSpan,
  unitPosition,
  unitSize,
  unitTagsLow
} from '../queues/consumeQueue.ts'
import { QueueDamagedError } from '../queues/queueFiles.ts'
import { invariant } from '../state/table.ts'
import { subjectIn, Visibility } from '../state/visibility.ts'
import { isMessageAt } from '../storedMessageView.ts'
import { DeliveryPool, poolAt } from './deliveryPools.ts'
import {
  BULK_BYTES_MAX,
  FILTER_WORK_MAX,
  type MessageFilter,
  type PullLimits,
  type PullRequest,
  type PullResult,
  PullStatus
} from './pull.ts'
import { boundaryResult, boundaryStatus, emptyResult, noMemory } from './pullResults.ts'
import type { ReadableQueue } from './readableQueues.ts'
import type { Pull, StoreReaderHost } from './readerHost.ts'
import { Selection } from './selection.ts'

/** Maximum number of lists of messages that one pull reads from disk for its filter. */
const FILTER_READS_MAX = 8

type Pulled = PullResult | Promise<PullResult>

export class Reader {
  readonly #host: StoreReaderHost
  readonly #limits: PullLimits
  readonly #span = new UnitSpan()
  readonly #openedMs: number
  readonly #compacted: { pull: Pull } | undefined
  /** Messages before it count as old. Set for each span. */
  #hotPosition = 0

  constructor(host: StoreReaderHost, limits: PullLimits) {
    this.#host = host
    this.#limits = limits
    this.#compacted = host.compactedReader(request => this.#pullQueued(request))
    this.#openedMs = host.clock.monotonicMs()
  }

  /** How long `deliveredOffset` has been tracked, ms. */
  get trackedMs(): number {
    return this.#host.clock.monotonicMs() - this.#openedMs
  }

  /** Returns the offset after the last message of a queue that this member has delivered. */
  deliveredOffset(topic: string, queueId: number): number {
    return this.#host.queues.find(topic, queueId)?.deliveredOffset ?? 0
  }

  /** Records the delivery of a message that was read without `pull`. */
  markDelivered(topic: string, queueId: number, offset: number): void {
    const queue = this.#host.queues.find(topic, queueId)
    if (queue?.deliveredOffset !== undefined)
      queue.deliveredOffset = Math.max(queue.deliveredOffset, offset + 1)
  }

  pull(request: PullRequest): Pulled {
    const isCompacted = this.#host.tables.compacted.has(request.topic)
    return isCompacted ? this.#compacted!.pull(request) : this.#pullQueued(request)
  }

  #pullQueued(request: PullRequest): Pulled {
    try {
      const result = this.#pull(request)
      return result instanceof Promise ? result.catch(error => this.#retry(request, error)) : result
    } catch (error) {
      return this.#retry(request, error)
    }
  }

  /** Releases the chunks of a pull with `holdsChunks`. */
  release(chunks: readonly Buffer[]): void {
    for (const chunk of chunks) this.#host.blocks.release(chunk)
  }

  /** Retries the pull once the damaged units are rebuilt, within the request's repair timeout. */
  async #retry(request: PullRequest, error: unknown): Promise<PullResult> {
    const { repairTimeoutMs: timeoutMs } = request
    if (!(error instanceof QueueDamagedError) || timeoutMs === undefined) throw error
    if (!(await this.#host.whenRebuilt(error.queue, error.first, timeoutMs))) throw error
    return await this.#pull(request)
  }

  #pull(request: PullRequest): Pulled {
    const queue = this.#host.queues.find(request.topic, request.queueId)
    const offset = this.#host.queues.resolve(request.topic, request.queueId, request.offset)
    if (!Object.is(offset, request.offset))
      return this.#pullAtUnassignedOffset(request, queue, offset)
    const boundary = boundaryStatus(queue, offset)
    if (queue === undefined || boundary !== null) {
      this.#host.counters.getMissed += 1
      if (offset === (queue?.maxOffset ?? 0) && this.#epochBaseOffset(request) > offset)
        return this.#atEnd(request, queue)
      return boundaryResult(boundary ?? PullStatus.NO_MESSAGE_IN_QUEUE, queue, offset)
    }
    const selection = new Selection(offset, request.memory)
    if (!this.#select(request, queue, selection)) return this.#pullCold(request, queue, selection)
    return this.#read(request, queue, selection)
  }

  /** Serves a pull at an offset that no message has. The reader continues at `offset` (R-F3). */
  #pullAtUnassignedOffset(
    request: PullRequest,
    queue: ReadableQueue | undefined,
    offset: number
  ): Pulled {
    const isBeyond = request.offset > offset
    const mustReport = request.maxSpan !== undefined
    // Clients take up to 20 s to act on PULL_OFFSET_MOVED, so return the messages immediately.
    if (!isBeyond && !mustReport) return this.#pull({ ...request, offset })
    this.#host.counters.getMissed += 1
    if (!isBeyond) return emptyResult(PullStatus.OFFSET_TOO_SMALL, queue, offset)
    if (mustReport || request.offset > this.#epochBaseOffset(request))
      return emptyResult(PullStatus.OFFSET_OVERFLOW_BADLY, queue, offset)
    return this.#atEnd(request, queue)
  }

  /**
   * Returns the result for a queue that has no message of the current epoch yet. A server for many
   * readers is redirected to the next message's offset, because it waits for some of them to reach
   * its own position, which may lie in the gap.
   */
  #atEnd(request: PullRequest, queue: ReadableQueue | undefined): PullResult {
    const next = request.isBulk === true ? this.#epochBaseOffset(request) : request.offset
    const status =
      next > request.offset ? PullStatus.NO_MATCHED_MESSAGE : PullStatus.OFFSET_OVERFLOW_ONE
    return emptyResult(status, queue, next)
  }

  #epochBaseOffset({ topic, queueId }: PullRequest): number {
    return this.#host.tables.epochs.epochBaseOffset(topic, queueId)
  }

  /**
   * Whether any of the new messages passes the filter. Returns true if one is not in memory any
   * more.
   */
  arrivedMatches(arrival: Arrival, filter: MessageFilter): boolean {
    const queue = this.#host.queues.findUnits(arrival.topic, arrival.queueId)
    const span = this.#span
    if (queue === undefined || arrival.arrivedFrom < 0) return true
    if (!queue.spanInMemory(arrival.arrivedFrom, span)) return true
    const log = this.#host.log()
    for (let i = 0; i < span.units; i++) {
      const at = span.at + i * UNIT_BYTES
      const message = log.peek(unitPosition(span.bytes, at), unitSize(span.bytes, at), true)
      if (message === null) return true
      const matches = filter.matches(message, 0)
      this.#host.blocks.release(message)
      if (matches) return true
    }
    return false
  }

  /** Continues with units, or messages to filter, from the disk. */
  async #pullCold(
    request: PullRequest,
    queue: ReadableQueue,
    selection: Selection
  ): Promise<PullResult> {
    this.#host.counters.getFromDisk += 1
    do {
      const ended =
        selection.lacked === null
          ? await this.#loadUnits(request, queue, selection)
          : await this.#loadMessages(request, queue, selection, selection.lacked)
      // The topic was deleted meanwhile. There may be a new one with its name.
      if (queue.removed) return await this.pull(request)
      if (ended !== null) return ended
    } while (!this.#select(request, queue, selection))
    const result = await this.#read(request, queue, selection)
    return queue.removed ? await this.pull(request) : result
  }

  /** Returns a result if the first unit no longer exists. */
  async #loadUnits(
    request: PullRequest,
    queue: ReadableQueue,
    selection: Selection
  ): Promise<PullResult | null> {
    const span = new UnitSpan()
    if (await this.#host.queues.loadSpan(queue, selection.next, span)) {
      if (!queue.removed) this.#selectFromSpan(request, queue, span, selection)
      return null
    }
    // The unit was trimmed during the read. The client pulls again from the first remaining
    // message.
    const boundary = boundaryStatus(queue, selection.next) ?? PullStatus.OFFSET_TOO_SMALL
    return boundaryResult(boundary, queue, selection.next)
  }

  /**
   * Reads the messages that the filter needs. Returns a result if the pull's first one was trimmed.
   */
  async #loadMessages(
    request: PullRequest,
    queue: ReadableQueue,
    selection: Selection,
    lacked: LogRanges
  ): Promise<PullResult | null> {
    const position = lacked.positions[0]!
    const isFirst = selection.next === selection.first
    selection.done = !selection.tryReserve(poolAt(this.#host.whole, position))
    selection.lacked = null
    if (selection.done) return isFirst ? noMemory(queue, selection) : null
    selection.diskReads += 1
    try {
      const options = isFirst ? request : { ...request, repairTimeoutMs: 0 }
      selection.loaded ??= new Map()
      for (const [i, message] of (await this.#host.whole.readEach(lacked, options)).entries())
        selection.loaded.set(lacked.positions[i]!, message)
      return null
    } catch (error) {
      // Return the messages before the unreadable position. The client pulls the rest again.
      selection.done = true
      if (!isFirst) return null
      if (this.#host.whole.readableFrom(position) === position) throw error
      return await this.#skipDeleted(queue, position, Math.max(selection.next + 1, queue.minOffset))
    }
  }

  /**
   * Responds to a pull whose first message, at `position`, was deleted. The client continues from
   * `next`.
   */
  async #skipDeleted(queue: ReadableQueue, position: number, next: number): Promise<PullResult> {
    const { whole, counters, offsetAt } = this.#host
    counters.getMissed += 1
    // A gap or a write-off may span millions of messages, and the min offset does not skip them.
    const isGap = whole.isRemote(position) || whole.keptFrom(position) === position
    const afterGap = isGap ? await offsetAt(queue, whole.readableFrom(position)) : 0
    return emptyResult(PullStatus.MESSAGE_WAS_REMOVING, queue, Math.max(next, afterGap))
  }

  /** Selects units in memory. Returns false if the first one, or a message to filter, is not. */
  #select(request: PullRequest, queue: ReadableQueue, selection: Selection): boolean {
    const span = this.#span
    while (!selection.done && selection.lacked === null && selection.next < queue.maxOffset) {
      const next = queue.gaps?.resolve(selection.next) ?? selection.next
      const spansUntil = request.maxSpan === undefined ? (request.spansGapsUntil ?? next) : 0
      if (next > selection.next && next > spansUntil) break
      selection.next = next
      const hasSpan =
        queue.spanInMemory(next, span) || this.#host.queues.spanInCache(queue, next, span)
      if (!hasSpan) return next > selection.first
      this.#selectFromSpan(request, queue, span, selection)
    }
    return selection.lacked === null
  }

  /** Selects units until the response is full, the span ends, or a message must be read. */
  #selectFromSpan(
    request: PullRequest,
    queue: ReadableQueue,
    span: UnitSpan,
    selection: Selection
  ): void {
    const { tagHashes, isPeek = false } = request
    const { tables, counters } = this.#host
    const visibility = isPeek ? Visibility.OPEN : tables.visibility(queue.topic, request.group)
    const hides = visibility !== Visibility.OPEN
    const filter = hides ? this.#filterOf(request, queue, visibility) : (request.filter ?? null)
    const limits = this.#limits
    const unitsMax = Math.max(limits.filterUnits, request.maxMessages)
    this.#hotPosition = this.#host.log().committedPosition - limits.hotDataBytes
    for (let i = 0; i < span.units; i++) {
      // A full response ends after its last message, as in RocketMQ.
      const isComplete =
        tagHashes !== null && selection.messages >= Math.max(1, request.maxMessages)
      if (isComplete || selection.units >= unitsMax) {
        selection.done = true
        return
      }
      const at = span.at + i * UNIT_BYTES
      const position = unitPosition(span.bytes, at)
      if (hides && position < visibility.start) {
        selection.skipsTo = visibility.start
        selection.done = true
        return
      }
      const size = unitSize(span.bytes, at)
      // The tag of an empty unit is unknown.
      const hasOtherTag = tagHashes?.has(unitTagsLow(span.bytes, at)) === false && size > 0
      if (hasOtherTag || (hides && visibility.reasonAt(position) !== null)) {
        if (hasOtherTag) counters.withheld.filter += 1
        selection.skip(position)
        continue
      }
      if (filter !== null) {
        if (selection.messages >= request.maxMessages || selection.work >= FILTER_WORK_MAX) {
          selection.done = true
          return
        }
        const passes = this.#passes(filter, position, size, selection)
        if (passes === null) {
          this.#lack(request, visibility, span, i, selection)
          return
        }
        if (!passes) {
          if (request.filter) counters.withheld.filter += 1
          selection.skip(position)
          continue
        }
      }
      const { messages, bytes } = selection
      if (messages > 0 && !this.#fits(request, position, messages + 1, bytes + size)) {
        selection.done = true
        return
      }
      selection.add(position, size)
      if (!isPeek && selection.next > (queue.deliveredOffset ?? selection.next))
        queue.deliveredOffset = selection.next
    }
  }

  /** Returns the request's filter, preceded by the rules that need a message's content. */
  #filterOf(
    { filter = null, group }: PullRequest,
    { topic, queueId }: ReadableQueue,
    visibility: Visibility
  ): MessageFilter | null {
    if (visibility.rules.every(({ test }) => test === undefined)) return filter
    return {
      get work() {
        return filter?.work ?? 0
      },
      matches: (bytes, at) => {
        const subject = subjectIn(bytes, group, at)
        const reason = visibility.reasonAt(subject.position, subject)
        if (reason === null) return filter?.matches(bytes, at) ?? true
        const offset = getQueueOffset(bytes, at)
        if (offset >= this.deliveredOffset(topic, queueId)) this.#host.skipped(subject)
        this.markDelivered(topic, queueId, offset)
        return false
      }
    }
  }

  /** Skips all messages before `Visibility.start` by a binary search: there may be millions. */
  async #skipToStart(
    request: PullRequest,
    queue: ReadableQueue,
    { skipsTo }: Selection
  ): Promise<PullResult> {
    const next = await this.#host.offsetAt(queue, skipsTo)
    if (queue.removed) return await this.pull(request)
    return emptyResult(PullStatus.NO_MATCHED_MESSAGE, queue, next)
  }

  /** Returns null if the message is not in memory. */
  #passes(
    filter: MessageFilter,
    position: number,
    size: number,
    selection: Selection
  ): boolean | null {
    const loaded = selection.loaded?.get(position)
    const message = loaded ?? this.#host.log().peek(position, size, true)
    if (message === null) return null
    // The read of an empty unit starts its rebuild.
    if (size === 0) return true
    const before = filter.work
    const passes = filter.matches(message, 0)
    selection.work += filter.work - before
    if (loaded === undefined) this.#host.blocks.release(message)
    return passes
  }

  /**
   * Requests the span's messages from unit `from` on for the filter, or ends the pull. It requests
   * only as many as fit into the response, because the next pull would read the rest again.
   */
  #lack(
    request: PullRequest,
    visibility: Visibility,
    span: UnitSpan,
    from: number,
    selection: Selection
  ): void {
    const lacked = { positions: [] as number[], lengths: [] as number[] }
    let { messages, bytes } = selection
    for (let i = from; i < span.units && selection.diskReads < FILTER_READS_MAX; i++) {
      const at = span.at + i * UNIT_BYTES
      const position = unitPosition(span.bytes, at)
      const hasOtherTag = request.tagHashes?.has(unitTagsLow(span.bytes, at)) === false
      if (hasOtherTag || visibility.reasonAt(position) !== null) continue
      const size = unitSize(span.bytes, at)
      bytes += size
      if (++messages > 1 && !this.#fits(request, position, messages, bytes)) break
      lacked.positions.push(position)
      lacked.lengths.push(size)
    }
    if (lacked.positions.length === 0) selection.done = true
    else selection.lacked = lacked
  }

  /** Whether a response may have so many messages and bytes, the last of them at `position`. */
  #fits(request: PullRequest, position: number, messages: number, bytes: number): boolean {
    const limits = this.#limits
    if (messages > request.maxMessages || bytes > (request.maxBytes ?? bytes)) return false
    if (request.isBulk === true) return bytes <= BULK_BYTES_MAX
    // Small pulls reduce the disk load. Messages outside the log are sorted by queue, and are read
    // in larger ranges either way.
    return position < this.#hotPosition && !this.#host.whole.isOutside(position)
      ? messages <= limits.diskCount && bytes <= limits.diskBytes
      : messages <= limits.memoryCount && bytes <= limits.memoryBytes
  }

  #read(request: PullRequest, queue: ReadableQueue, selection: Selection): Pulled {
    if (selection.messages === 0) {
      this.#host.counters.getMissed += 1
      if (selection.skipsTo > 0) return this.#skipToStart(request, queue, selection)
      return {
        ...emptyResult(PullStatus.NO_MATCHED_MESSAGE, queue, selection.next),
        behindBytes: Math.max(0, this.#host.log().committedPosition - selection.passedPosition)
      }
    }
    const loaded = selection.loaded && selection.loadedChunk()
    if (loaded !== null) {
      const instead = this.#reserve(request, queue, selection, DeliveryPool.disk)
      return instead ?? this.#found(queue, selection, [loaded])
    }
    const log = this.#host.log()
    const chunks: Buffer[] = []
    for (let i = 0; i < selection.positions.length; i++) {
      const chunk = log.peek(selection.positions[i]!, selection.lengths[i]!, request.holdsChunks)
      if (chunk === null) {
        if (request.holdsChunks) this.release(chunks)
        const pool = poolAt(this.#host.whole, selection.positions[i]!)
        const instead = this.#reserve(request, queue, selection, pool)
        return instead ?? this.#readCold(request, queue, selection)
      }
      chunks.push(chunk)
    }
    const instead = this.#reserve(request, queue, selection, DeliveryPool.cache)
    if (instead === null) return this.#found(queue, selection, chunks)
    if (request.holdsChunks) this.release(chunks)
    return instead
  }

  /** Returns null if the selection has its memory; otherwise fewer messages, or NO_MEMORY. */
  #reserve(
    request: PullRequest,
    queue: ReadableQueue,
    selection: Selection,
    pool: MemoryPool
  ): Pulled | null {
    const maxBytes = selection.smallerBytes(pool)
    if (maxBytes !== null) return this.#pull({ ...request, maxBytes })
    return selection.tryReserve(pool) ? null : noMemory(queue, selection)
  }

  async #readCold(
    request: PullRequest,
    queue: ReadableQueue,
    selection: Selection
  ): Promise<PullResult> {
    const { whole, counters } = this.#host
    counters.getFromDisk += 1
    let chunks: Buffer[]
    try {
      // It may end before an unreadable position. The client pulls the rest again.
      chunks = await whole.read(selection, request)
    } catch (error) {
      const position = selection.positions[0]!
      // A file of moved messages may have only some messages of a run, which is read as a whole.
      const isRun = selection.counts[0]! > 1 && selection.lengths[0]! > 0
      if (isRun && whole.isMoved(position) && !(error instanceof MovedDamagedError))
        return await this.#pull({ ...request, maxMessages: 1 })
      const kept = whole.readableFrom(position)
      if (kept === position) throw error
      // Skip only trimmed messages: the rest of the selection may still exist.
      const last = selection.positions.findLastIndex(at => at < kept)
      return await this.#skipDeleted(queue, position, selection.nexts[last]!)
    }
    return this.#found(queue, selection, chunks)
  }

  #found(queue: ReadableQueue, selection: Selection, chunks: Buffer[]): PullResult {
    let last = -1
    let bytes = 0
    for (const chunk of chunks) {
      let at = 0
      do {
        if (chunk.length === 0)
          throw this.#host.queues.damaged(queue, selection.nexts[last + 1]! - 1, 'are empty')
        // This fails the pull, not the member.
        invariant(
          isMessageAt(chunk, at, selection.positions[++last]!),
          'a unit points to a message'
        )
        at += selection.lengths[last]!
      } while (at < chunk.length)
      bytes += chunk.length
    }
    const whole = last === selection.positions.length - 1
    const lastChunk = chunks.at(-1)!
    const lastRunAt = lastChunk.length - selection.lengths[last]!
    const messageCount = selection.counts[last]!
    const lastAt = whole ? selection.lastPosition - selection.positions[last]! : 0
    const counters = this.#host.counters
    counters.getFound += 1
    counters.getMessages += messageCount
    return {
      status: PullStatus.FOUND,
      nextBeginOffset: whole ? selection.next : selection.nexts[last]!,
      minOffset: queue.minOffset,
      maxOffset: queue.maxOffset,
      chunks,
      bytes,
      messageCount,
      behindBytes:
        this.#host.log().committedPosition - selection.positions[last]! - selection.lengths[last]!,
      lastStoreTimestamp: getStoreTimestamp(lastChunk, lastRunAt + lastAt)
    }
  }
}
