import { getPhysicalOffset, getQueueOffset, isLightQueue } from '../../../../protocol/index.ts'
import { NotLeaderError } from '../../../../raft/index.ts'
import {
  type Command,
  POP_MESSAGES_MAX,
  type PopQueueRef,
  PullStatus,
  REPAIR_TIMEOUT_MS,
  type TopicSettings
} from '../../../../store/index.ts'
import type { ConsumeContext } from '../../../consume/context.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import { ConsumptionRecords, openCount } from '../consumption/index.ts'
import { firstOffset } from '../delivery/firstOffset.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { Passing, type PopRead } from './passing.ts'
import { asDelivered, deliverablePrefix, markOf, messagesIn } from './poppedMessages.ts'
import type { PopResult } from './popResult.ts'
import type { PopPositions } from './positions.ts'
import { retriesSingly } from './singleRetry.ts'
import { takeCommand } from './takeCommand.ts'

type Needs = Pick<
  ConsumeContext,
  'platform' | 'config' | 'store' | 'consumers' | 'topics' | 'groups' | 'resets' | 'gate' | 'term'
>

/** Offsets that a pop may span in a compacted queue. A batch acknowledgement has a bit each. */
const SPAN_MAX = 65_536

/** A read at `offset`. `known` is the group's offset as the leader knew it, or -1. */
export interface QueueRead {
  readonly known: number
  readonly offset: number
  readonly result: PopRead
}

/** Read results after which a group's offset advances although nothing is delivered. */
const skippingStatuses: readonly PullStatus[] = [
  PullStatus.NO_MATCHED_MESSAGE,
  PullStatus.MESSAGE_WAS_REMOVING
]
const wrongOffset: readonly PullStatus[] = [
  PullStatus.OFFSET_TOO_SMALL,
  PullStatus.OFFSET_OVERFLOW_BADLY
]

/** The readers of all modes move the same offsets, so they share this state in a leader term. */
export class ReaderParts {
  readonly broker: Needs
  readonly positions: PopPositions
  readonly passing: Passing
  /** Limit the batches in flight, and the memory of ordered batches. */
  readonly inFlight: FairLimit
  readonly orders: FairLimit

  constructor(broker: Needs, positions: PopPositions, inFlight: FairLimit, orders: FairLimit) {
    this.broker = broker
    this.positions = positions
    this.passing = new Passing(broker.store, inFlight)
    this.inFlight = inFlight
    this.orders = orders
  }
}

/** A reader whose pops name a topic. */
export interface TopicReader {
  /**
   * Reads the queues of a pop until it is full. Rejects if no queue yields messages and one cannot
   * be read.
   */
  take(pop: PopRequest, topic: TopicSettings, reviveQueueId: number): Promise<PopResult>
}

/**
 * Reads messages for one pop. It reads each queue at the group's offset, and in the same step
 * proposes the command that makes the messages invisible and advances the offset, so that no other
 * pop can interfere. Messages are delivered only when their command is applied. The subclass of
 * each mode chooses the queues.
 */
export abstract class PopReader {
  protected readonly broker: Needs
  protected readonly positions: PopPositions
  readonly #passing: Passing
  readonly #inFlight: FairLimit

  constructor({ broker, positions, passing, inFlight }: ReaderParts) {
    this.broker = broker
    this.positions = positions
    this.#passing = passing
    this.#inFlight = inFlight
  }

  /** Returns whether the mode lets the pop read a queue now. It may record why not in `taken`. */
  protected abstract mayRead(pop: PopRequest, taken: PopResult, queue: PopQueueRef): boolean

  /** Reads the queues of a topic in turn, beginning with number `from`, until the pop is full. */
  protected async takeTopic(
    pop: PopRequest,
    taken: PopResult,
    { topicName, readQueueNums }: TopicSettings,
    from: number,
    { isReversed = false, byPriority = false } = {}
  ): Promise<void> {
    let isHigherPending = false
    for (let i = 0; i < readQueueNums; i++) {
      const at = (from + i) % readQueueNums
      const queueId = isReversed ? readQueueNums - 1 - at : at
      if (isHigherPending) {
        this.skip(taken, { group: pop.group, topic: topicName, queueId })
        continue
      }
      const restBefore = taken.restNum
      // A batch has at most 32 messages, so a bulk pop may take several from one queue.
      for (let before = -1; taken.count > before; ) {
        const { count, restNum } = taken
        await this.takeQueue(pop, taken, topicName, queueId)
        if (!pop.isBulk || taken.isOrdered || taken.isFull(pop) || taken.restNum === restNum) break
        before = count
        if (taken.count > before) taken.restNum = restNum
      }
      // A read that only skips messages ends at its scan limit, or at a gap. The next continues it.
      isHigherPending = byPriority && taken.moved && taken.restNum > restBefore
    }
  }

  /** Skips a queue, but counts its remaining messages. */
  protected skip(taken: PopResult, queue: PopQueueRef): void {
    const { store } = this.broker
    const next = Math.max(
      this.positions.next(queue),
      store.queues.minOffset(queue.topic, queue.queueId)
    )
    taken.restNum += Math.max(0, store.queues.count(queue.topic, queue.queueId, next))
  }

  /** Returns null if it is done already, which is usual for messages in memory. */
  protected takeQueue(
    pop: PopRequest,
    taken: PopResult,
    topic: string,
    queueId: number
  ): Promise<void> | null {
    const queue = { group: pop.group, topic, queueId }
    if (taken.isFull(pop)) {
      this.skip(taken, queue)
      return null
    }
    const { positions } = this
    const known = positions.isBeingRead(queue) ? -1 : positions.next(queue)
    if (known < 0)
      return positions.exclusively(queue, async () => {
        if (this.begin(pop, taken, queue)) await this.read(pop, taken, queue, positions.next(queue))
      })
    if (!this.begin(pop, taken, queue)) return null
    const result = this.#pull(pop, taken, queue, known)
    if (result instanceof Promise || wrongOffset.includes(result.status)) {
      // `read` handles a rejection, but begins later.
      if (result instanceof Promise) result.catch(() => {})
      return positions.exclusively(queue, () => this.read(pop, taken, queue, known, result))
    }
    this.#applyRead(pop, taken, queue, { known, offset: known, result })
    return null
  }

  /** Returns whether the queue may be read now. Throws NotLeaderError. */
  protected begin(pop: PopRequest, taken: PopResult, queue: PopQueueRef): boolean {
    const { resets } = this.broker
    this.positions.term.throwIfEnded()
    if (!this.mayRead(pop, taken, queue)) return false
    if (this.#isLimited(queue)) {
      taken.limited = true
      return false
    }
    // The group's offset was reset already.
    resets.complete(queue.group, queue.topic, queue.queueId)
    return true
  }

  #isLimited(queue: PopQueueRef): boolean {
    const { config, store } = this.broker
    const { enablePopMessageThreshold, popInflightMessageThreshold } = config.values
    return (
      !this.#inFlight.admits(queue.group) ||
      (enablePopMessageThreshold && openCount(store.tables, queue) > popInflightMessageThreshold)
    )
  }

  /**
   * Skips a queue that cannot be read. Messages from other queues are already invisible and must be
   * delivered: pops that fail each time would use up their retries. `begun` is a read at `known`.
   */
  protected async read(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    known: number,
    begun?: PopRead | Promise<PopRead>
  ): Promise<void> {
    let offset = known
    let result: PopRead
    try {
      if (known < 0) offset = await firstOffset(this.broker, queue, pop.fromMax)
      result = await (begun ?? this.#pull(pop, taken, queue, offset))
      if (wrongOffset.includes(result.status)) {
        offset = result.nextBeginOffset
        result = await this.#pull(pop, taken, queue, offset)
      }
    } catch (error) {
      if (error instanceof NotLeaderError) throw error
      taken.unreadable ??= error
      this.skip(taken, queue)
      return
    }
    if (known < 0) this.recordStart(queue, offset)
    this.#applyRead(pop, taken, queue, { known, offset, result })
  }

  protected recordStart(queue: PopQueueRef, offset: number): void {
    this.positions.term.find(ConsumptionRecords)?.recordStart({ ...queue, offset })
  }

  #applyRead(pop: PopRequest, taken: PopResult, queue: PopQueueRef, read: QueueRead): void {
    const { known, offset, result } = read
    if (result.status === PullStatus.NO_MEMORY) taken.deferred.push(queue.topic)
    const next = skippingStatuses.includes(result.status)
      ? Math.max(offset, result.nextBeginOffset)
      : offset
    if (result.messageCount > 0) this.#addMessages(pop, taken, queue, read)
    else if (next !== known) {
      taken.moved ||= next > offset
      this.advanceOffset(pop, taken, queue, known, next, next > offset ? result.passes : undefined)
    }
    const seen = result.messageCount > 0 ? result.nextBeginOffset : next
    const { queues } = this.broker.store
    taken.restNum += Math.max(0, queues.count(queue.topic, queue.queueId, seen, result.maxOffset))
  }

  #pull(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    offset: number
  ): PopRead | Promise<PopRead> {
    const { topic, queueId } = queue
    const isSingle = taken.isOrdered && retriesSingly(this.broker.store.tables, pop, queue)
    // Wait for a repair once per pop, and only while the pop has made no messages invisible.
    const repairWaitMs = taken.count === 0 && taken.unreadable === null ? REPAIR_TIMEOUT_MS : 0
    // Followers' queues may be read at any time; a pop reads only the leader's.
    return this.#passing.pull(pop, taken, {
      account: pop.account,
      // The messages of an LMQ must be consecutive, so `deliverablePrefix` skips completed ones.
      group: isLightQueue(topic) ? '' : pop.group,
      topic,
      queueId,
      offset,
      maxMessages: isSingle ? 1 : Math.min(POP_MESSAGES_MAX, pop.maxMessages - taken.count),
      maxBytes: pop.memory.prepareRead(taken.bytes),
      memory: pop.memory,
      maxSpan: SPAN_MAX,
      tagHashes: null,
      repairTimeoutMs: repairWaitMs,
      bucketWait: taken.bucketWait(this.broker.store),
      holdsChunks: true
    })
  }

  #addMessages(pop: PopRequest, taken: PopResult, queue: PopQueueRef, read: QueueRead): void {
    const { offset: startOffset, result } = read
    const { group, topic, queueId } = queue
    pop.memory.adopt(result.chunks)
    const all = messagesIn(result)
    const stored = isLightQueue(topic) ? deliverablePrefix(all, pop, this.broker.store) : all
    if (stored.length === 0) {
      taken.moved = true
      const own = all.findIndex(
        each => deliverablePrefix([each], pop, this.broker.store).length > 0
      )
      const skipped = Math.max(1, own < 0 ? all.length : own)
      this.advanceOffset(pop, taken, queue, read.known, startOffset + skipped)
      return
    }
    // A message in an LMQ contains the offset of its regular queue.
    const offsets = isLightQueue(topic)
      ? stored.map((_, i) => startOffset + i)
      : stored.map(message => getQueueOffset(message, 0))
    const done = this.proposeTake(pop, taken, queue, read, stored, offsets)
    if (done === null) return
    const messages = asDelivered(
      this.broker,
      pop,
      taken,
      { group, topic, queueId, startOffset },
      stored
    )
    taken.count += messages.length
    taken.bytes += result.bytes
    taken.queues.push({
      group,
      topic,
      queueId,
      mark: markOf(pop, topic),
      startOffset,
      offsets,
      messages,
      bytes: result.bytes,
      lastStoreMs: result.lastStoreTimestamp,
      done
    })
  }

  /** Returns null like `#propose`. The result is awaited only after all queues were read. */
  protected proposeTake(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    { known, offset, result }: QueueRead,
    stored: readonly Buffer[],
    offsets: readonly number[]
  ): Promise<boolean> | null {
    const next = result.nextBeginOffset
    // Only a compacted topic's messages can be out of the log's order.
    const position = this.broker.store.tables.compacted.has(queue.topic)
      ? Math.min(...stored.map(message => getPhysicalOffset(message, 0)))
      : getPhysicalOffset(stored[0]!, 0)
    const command = takeCommand(this.broker.store, pop, taken, queue, {
      known,
      offset,
      next,
      offsets,
      position
    })
    const done = this.#propose(
      taken,
      queue,
      taken.isOrdered ? offset : next,
      command,
      result.passes
    )
    done?.catch(() => {})
    return done
  }

  /** Moves the group's offset without delivering anything. */
  protected advanceOffset(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    known: number,
    next: number,
    passes?: readonly Command[]
  ): void {
    const read = { known, offset: next, next, offsets: [], position: 0 }
    const command = takeCommand(this.broker.store, pop, taken, queue, read)
    taken.moving = this.#propose(taken, queue, next, command, passes)?.catch(() => {})
  }

  /** Returns null if the log is applying backpressure; nothing is popped then. */
  #propose(
    taken: PopResult,
    queue: PopQueueRef,
    next: number,
    command: Command,
    passes: readonly Command[] | undefined
  ): Promise<boolean> | null {
    if (!this.mayPropose(taken)) return null
    return this.positions.propose([this.positions.reserve(queue, next)], queue, command, passes)
  }

  protected mayPropose(taken: PopResult): boolean {
    const { store } = this.broker
    this.positions.term.throwIfEnded()
    taken.busy ||= store.isFullOfCommands
    return !taken.busy
  }
}
