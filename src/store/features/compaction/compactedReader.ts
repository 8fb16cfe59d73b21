/**
 * Serves pulls from compacted topics. Their queues always begin at offset 0, and have two parts:
 *
 *   0 ··  7 ·· 19 ······ 230 ·· | start … max
 *   last messages, from copies  | all messages, as in any queue
 *
 * A relocated message keeps its offset, so it is delivered only to consumers that have not passed
 * it.
 */

import { getStoreTimestamp } from '../../../protocol/index.ts'
import { poolAt } from '../../read/deliveryPools.ts'
import {
  BULK_BYTES_MAX,
  FILTER_WORK_MAX,
  type PullLimits,
  type PullRequest,
  type PullResult,
  PullStatus
} from '../../read/pull.ts'
import { emptyResult } from '../../read/pullResults.ts'
import type { ReadableQueue } from '../../read/readableQueues.ts'
import type { Pull, StoreReaderHost } from '../../read/readerHost.ts'
import { originalOf } from '../../state/relocated.ts'
import { firstMismatch } from '../../storedMessageView.ts'
import type { LastMessages } from './lastMessages.ts'
import type { LastMessage } from './records.ts'

/** Maximum number of copies that one pull reads for its filter. */
const FILTER_READS_MAX = 64
const SKIPPING: readonly PullStatus[] = [
  PullStatus.OFFSET_TOO_SMALL,
  PullStatus.MESSAGE_WAS_REMOVING
]

export class CompactedReader {
  readonly #host: StoreReaderHost
  readonly #lastMessages: LastMessages
  readonly #limits: PullLimits
  readonly #pullQueued: Pull

  /** `pullQueued` reads the second part. */
  constructor(
    host: StoreReaderHost,
    { lastMessages }: { lastMessages: LastMessages },
    limits: PullLimits,
    pullQueued: Pull
  ) {
    this.#host = host
    this.#lastMessages = lastMessages
    this.#limits = limits
    this.#pullQueued = pullQueued
  }

  pull(request: PullRequest): PullResult | Promise<PullResult> {
    const queue = this.#host.queues.find(request.topic, request.queueId)
    const { offset } = request
    // The topic may have been deleted, or recreated as an ordinary one, since the pull began.
    if (queue === undefined || !this.#host.tables.compacted.has(request.topic))
      return this.#pullQueued(request)
    if (!Number.isSafeInteger(offset) || offset < 0)
      return withZeroMinOffset(emptyResult(PullStatus.OFFSET_TOO_SMALL, queue, 0))
    if (offset < queue.minOffset) return this.#pullRelocated(request, queue, queue.minOffset)
    const result = this.#pullQueued(request)
    if (!(result instanceof Promise)) return withZeroMinOffset(result)
    // The client would skip messages that were relocated and then trimmed during the read.
    return result.then(read =>
      SKIPPING.includes(read.status) && !queue.removed
        ? this.#pullRelocated(request, queue, read.nextBeginOffset)
        : withZeroMinOffset(read)
    )
  }

  /** `start` is the offset from which the log contains all messages. */
  async #pullRelocated(
    request: PullRequest,
    queue: ReadableQueue,
    start: number
  ): Promise<PullResult> {
    const { offset, tagHashes, filter = null, maxSpan = Number.POSITIVE_INFINITY } = request
    const { counters } = this.#host
    const limits = this.#limits
    const count = Math.min(request.maxMessages, request.isBulk ? Infinity : limits.memoryCount)
    const scanned = tagHashes !== null ? limits.filterUnits : filter !== null ? FILTER_READS_MAX : 0
    const max = Math.max(count, scanned)
    const latestMessages = await this.#lastMessages.relocated(queue, offset, start, max)
    if (queue.removed) return await this.pull(request)
    const first = latestMessages[0]?.offset ?? start
    const countUntil = (end: number): number => queue.gaps?.count(offset, end) ?? end - offset
    if (first - offset >= maxSpan) {
      counters.withheld.compacted += countUntil(first)
      return withZeroMinOffset(emptyResult(PullStatus.OFFSET_TOO_SMALL, queue, first))
    }
    if (latestMessages.length === 0 && start > offset && start < queue.maxOffset) {
      counters.withheld.compacted += countUntil(start)
      return await this.pull({ ...request, offset: start })
    }

    const bytesMax = Math.min(
      request.maxBytes ?? Number.MAX_SAFE_INTEGER,
      request.isBulk ? BULK_BYTES_MAX : limits.memoryBytes
    )
    const workMax = (filter?.work ?? 0) + FILTER_WORK_MAX
    const chunks: Buffer[] = []
    let bytes = 0
    let next = latestMessages.length < max ? start : latestMessages.at(-1)!.offset + 1
    let position = this.#host.log().committedPosition
    const tagged = latestMessages.filter(({ tags }) => tagHashes?.has(tags) ?? true)
    let unused: Buffer[] = []
    const earlierBytes = request.memory?.bytes ?? 0
    for (const [i, last] of tagged.entries()) {
      const isFull = chunks.length >= count || (bytes > 0 && bytes + last.size > bytesMax)
      const isFirst = last === latestMessages[0]
      const ends = isFull || last.offset - offset >= maxSpan || (filter?.work ?? 0) > workMax
      if (ends && !isFirst) unused = []
      else if (unused.length === 0) {
        const following = tagged.slice(i, i + Math.max(1, count - chunks.length))
        const batch = firstWithin(following, bytesMax - bytes)
        const total = batch.reduce((sum, { size }) => sum + size, earlierBytes + bytes)
        if (request.memory?.tryResize(total, poolAt(this.#host.whole, last.position)) !== false)
          unused = await this.#read(request, queue, batch, bytes === 0)
        else if (isFirst) return withZeroMinOffset(emptyResult(PullStatus.NO_MEMORY, queue, offset))
      }
      const message = unused.shift()
      if (message === undefined) {
        next = last.offset
        break
      }
      if (filter !== null && !filter.matches(message, 0)) continue
      chunks.push(message)
      bytes += message.length
      position = last.position
    }
    // The first copy was relocated again and trimmed during the read.
    if (queue.removed || (chunks.length === 0 && next === latestMessages[0]?.offset))
      return await this.pull(request)
    const empty = withZeroMinOffset(emptyResult(PullStatus.NO_MATCHED_MESSAGE, queue, next))
    const passed = latestMessages.filter(last => last.offset < next).length
    counters.withheld.compacted += Math.max(0, countUntil(next) - passed)
    counters.withheld.filter += passed - chunks.length
    counters.getFromDisk += 1
    if (chunks.length === 0) {
      counters.getMissed += 1
      return empty
    }
    counters.getFound += 1
    counters.getMessages += chunks.length
    return {
      ...empty,
      status: PullStatus.FOUND,
      chunks,
      bytes,
      messageCount: chunks.length,
      behindBytes: this.#host.log().committedPosition - position,
      lastStoreTimestamp: getStoreTimestamp(chunks.at(-1)!, 0)
    }
  }

  /**
   * Resolves to the first of these messages, up to one that is unreadable or has been relocated
   * again. Rejects if the first message of a response is unreadable.
   */
  async #read(
    request: PullRequest,
    queue: ReadableQueue,
    batch: readonly LastMessage[],
    isFirst: boolean
  ): Promise<Buffer[]> {
    const { offset, position } = batch[0]!
    const positions = batch.map(last => last.position)
    const lengths = batch.map(last => last.size)
    try {
      const options = isFirst ? request : { ...request, repairTimeoutMs: 0 }
      const copies = await this.#host.whole.readEach({ positions, lengths }, options)
      const messages = copies.map(copy => originalOf(copy))
      const wrong = messages.findIndex(
        (each, i) => firstMismatch(each, queue, batch[i]!.offset) >= 0
      )
      if (wrong !== 0) return wrong < 0 ? messages : messages.slice(0, wrong)
      throw new Error(
        `${queue.topic}/${queue.queueId}: the copy of ${offset} is not at ${position}`
      )
    } catch (error) {
      if (!isFirst) return []
      const [now] = await this.#lastMessages.relocated(queue, offset, offset + 1, 1)
      if (now?.position !== position) return []
      throw error
    }
  }
}

/** Returns the first messages that fit into `bytesMax`, at least one. */
function firstWithin(messages: readonly LastMessage[], bytesMax: number): LastMessage[] {
  let bytes = 0
  return messages.filter(({ size }, i) => {
    bytes += size
    return i === 0 || bytes <= bytesMax
  })
}

function withZeroMinOffset(result: PullResult): PullResult {
  result.minOffset = 0
  return result
}
