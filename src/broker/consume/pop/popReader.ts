import {
  getPhysicalOffset,
  getQueueOffset,
  hasPriorities,
  isLightQueue,
  POP_ORDER_REVIVE_QUEUE,
  retryMarkOf
} from '../../../protocol/index.ts'
import { NotLeaderError } from '../../../raft/index.ts'
import {
  type BucketWait,
  type Command,
  orderFreeMs,
  type PopQueueRef,
  type PullResult,
  PullStatus,
  REPAIR_TIMEOUT_MS,
  StoreError,
  type TopicSettings
} from '../../../store/index.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import type { ConsumeContext } from '../context.ts'
import { firstOffset } from '../delivery/firstOffset.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { nextOffsetOf, retryQueuesOf } from '../delivery/remainingRetries.ts'
import { asDelivered, leadingOwn, messagesIn } from './poppedMessages.ts'
import type { PopPositions } from './positions.ts'

/** How long a pop waits for tiered storage, across all of its queues, in ms. */
const BUCKET_WAIT_MS = 2_500

type Needs = Pick<
  ConsumeContext,
  | 'platform'
  | 'logger'
  | 'config'
  | 'store'
  | 'term'
  | 'consumers'
  | 'topics'
  | 'groups'
  | 'resets'
  | 'stats'
  | 'gate'
  | 'storeHost'
>

/** Offsets that a pop may span in a compacted queue. A batch acknowledgement has a bit each. */
const SPAN_MAX = 65_536

/** Messages that one pop read from one queue. Deliver them only after `done` has resolved. */
export interface PoppedQueue extends PopQueueRef {
  readonly mark: string
  readonly startOffset: number
  readonly offsets: readonly number[]
  readonly messages: readonly Buffer[]
  readonly bytes: number
  readonly behindBytes: number
  readonly lastStoreMs: number
  /** Resolves to whether the command applied as proposed. */
  readonly done: Promise<boolean>
}

/** The result of one pass over the queues of a pop. */
export class PopResult {
  /** Wall clock time in ms: clients compare it with theirs. */
  readonly popTime: number
  readonly reviveQueueId: number
  readonly queues: PoppedQueue[] = []
  count = 0
  bytes = 0
  /** Messages that remain in all queues together. */
  restNum = 0
  /** Whether the log is applying backpressure. */
  busy = false
  /** Whether an in-flight limit kept the pop from a queue. */
  limited = false
  /** Whether an offset skipped messages that did not match. */
  moved = false
  /** Why the first unreadable queue cannot be read: its files are damaged and being repaired. */
  unreadable: unknown = null
  /** Shared by the queues of the pop; null before its first read. */
  bucketWait: BucketWait | null = null
  /** Log time at which the first blocked queue becomes free, in ms. */
  freeMs = Number.POSITIVE_INFINITY

  constructor(popTime: number, reviveQueueId: number) {
    this.popTime = popTime
    this.reviveQueueId = reviveQueueId
  }

  get isOrdered(): boolean {
    return this.reviveQueueId === POP_ORDER_REVIVE_QUEUE
  }
}

/** Read results after which a group's offset advances although nothing is delivered. */
const passing: readonly PullStatus[] = [
  PullStatus.NO_MATCHED_MESSAGE,
  PullStatus.OFFSET_FOUND_NULL,
  PullStatus.MESSAGE_WAS_REMOVING,
  PullStatus.NO_MATCHED_LOGIC_QUEUE
]
const wrongOffset: readonly PullStatus[] = [
  PullStatus.OFFSET_TOO_SMALL,
  PullStatus.OFFSET_OVERFLOW_BADLY,
  PullStatus.OFFSET_FOUND_NULL
]

/**
 * Reads messages for one pop. It reads each queue at the group's offset, and in the same step
 * proposes the command that makes the messages invisible and advances the offset, so that no other
 * pop can interfere. Messages are delivered only when their command is applied.
 */
export class PopReader {
  readonly #broker: Needs
  readonly #positions: PopPositions
  readonly #inFlight: FairLimit

  constructor(broker: Needs, positions: PopPositions, inFlight: FairLimit) {
    this.#broker = broker
    this.#inFlight = inFlight
    this.#positions = positions
  }

  /**
   * Reads the queues of a pop in RocketMQ's order until it is full. Rejects if no queue yields
   * messages and one cannot be read.
   */
  async take(pop: PopRequest, topic: TopicSettings, reviveQueueId: number): Promise<PopResult> {
    const { store, topics } = this.#broker
    const taken = new PopResult(store.dates.wallMs(), reviveQueueId)
    if (pop.fromMax && pop.queueId < 0 && !pop.order && hasPriorities(topic))
      await this.#initOffsets(pop, taken, topic)
    const { isRetryFirst, firstQueue, isReversed, isOldRetry } = this.#choose(pop, topic)
    const [newer, older = newer] = retryTopicsOfPop(pop.topic, pop.group, this.#broker)
    const retryName = isOldRetry ? older : newer
    const retry = pop.order ? undefined : topics.find(retryName)
    if (isRetryFirst && retry !== undefined) await this.#takeTopic(pop, taken, retry, firstQueue)
    if (pop.queueId < 0) await this.#takeTopic(pop, taken, topic, firstQueue, isReversed)
    else await this.#takeQueue(pop, taken, topic.topicName, pop.queueId)
    if (!isRetryFirst && retry !== undefined) await this.#takeTopic(pop, taken, retry, firstQueue)
    if (taken.count === 0 && taken.unreadable !== null) throw taken.unreadable
    return taken
  }

  /** Reads only a retry topic. */
  async takeRetries(
    pop: PopRequest,
    retry: TopicSettings,
    reviveQueueId: number
  ): Promise<PopResult> {
    const taken = new PopResult(this.#broker.store.dates.wallMs(), reviveQueueId)
    await this.#takeTopic(pop, taken, retry, 0)
    return taken
  }

  /** Reads light message queues in this order until the pop is full. */
  async takeLight(pop: PopRequest, names: Iterable<string>): Promise<PopResult> {
    const taken = new PopResult(this.#broker.store.dates.wallMs(), POP_ORDER_REVIVE_QUEUE)
    if (pop.maxMessages > 0)
      for (const name of names) {
        await this.#takeQueue(pop, taken, name, 0)
        if (taken.busy || taken.count >= pop.maxMessages) break
      }
    if (taken.count === 0 && taken.unreadable !== null) throw taken.unreadable
    return taken
  }

  /**
   * Sets the initial offsets of a new group at all priorities. A low priority may not be read for a
   * long time, and starting at its end then would skip the messages sent meanwhile.
   */
  async #initOffsets(pop: PopRequest, taken: PopResult, topic: TopicSettings): Promise<void> {
    for (let queueId = 0; queueId < topic.readQueueNums; queueId++) {
      const queue = { group: pop.group, topic: topic.topicName, queueId }
      if (this.#positions.next(queue) >= 0) continue
      await this.#positions.exclusively(queue, async () => {
        // A damaged queue must not block the others.
        const first = await firstOffset(this.#broker, queue, pop.fromMax, pop.fromNext).catch(
          () => null
        )
        if (first === null || this.#positions.next(queue) >= 0) return
        const command = this.#moveCommand(pop, taken, queue, -1, first)
        this.#propose(taken, queue, first, command)?.catch(() => {})
      })
    }
  }

  /** Chooses the order of a pop's queues. One random number decides it all, as in RocketMQ. */
  #choose(pop: PopRequest, topic: TopicSettings) {
    const { values } = this.#broker.config
    const chance = this.#broker.platform.random.below(100)
    const byPriority = this.#goesByPriority(pop, topic, chance)
    const retryPercent = byPriority
      ? values.popFromRetryProbabilityForPriority
      : values.popFromRetryProbability
    return {
      // Gateways restore the order of redelivered messages.
      isRetryFirst: pop.gateway !== undefined || pop.retriesFirst || chance < retryPercent,
      firstQueue: byPriority ? 0 : chance,
      isReversed: byPriority && values.priorityOrderAsc,
      isOldRetry: chance % 2 === 0
    }
  }

  /** Returns whether the pop reads its queues by their number, which is a priority (5.5). */
  #goesByPriority({ group, order }: PopRequest, topic: TopicSettings, chance: number): boolean {
    if (order || !hasPriorities(topic)) return false
    const attributes = this.#broker.groups.find(group)?.['attributes'] as
      | Record<string, string>
      | undefined
    return chance < Number(attributes?.['priority.factor'] ?? 100)
  }

  async #takeTopic(
    pop: PopRequest,
    taken: PopResult,
    { topicName, readQueueNums }: TopicSettings,
    from: number,
    isReversed: boolean = false
  ): Promise<void> {
    for (let i = 0; i < readQueueNums; i++) {
      const at = (from + i) % readQueueNums
      const queueId = isReversed ? readQueueNums - 1 - at : at
      await this.#takeQueue(pop, taken, topicName, queueId)
    }
  }

  /** Skips a queue, but counts its remaining messages. */
  #skip(taken: PopResult, queue: PopQueueRef): void {
    const { store } = this.#broker
    const next = Math.max(
      this.#positions.next(queue),
      store.queues.minOffset(queue.topic, queue.queueId)
    )
    taken.restNum += Math.max(0, store.queues.count(queue.topic, queue.queueId, next))
  }

  async #takeQueue(
    pop: PopRequest,
    taken: PopResult,
    topic: string,
    queueId: number
  ): Promise<void> {
    const queue = { group: pop.group, topic, queueId }
    if (taken.busy || taken.count >= pop.maxMessages) {
      this.#skip(taken, queue)
      return
    }
    await this.#positions.exclusively(queue, async () => {
      if (this.#positions.ended || !this.#broker.store.ready) throw this.#broker.term.notLeader()
      const retries =
        taken.isOrdered && !isLightQueue(topic) ? retryQueuesOf(this.#broker, queue) : []
      if ([queue, ...retries].some(each => this.#isBlocked(pop, taken, each))) return
      if (this.#isLimited(queue)) {
        taken.limited = true
        return
      }
      if (retries.length > 0 && (await this.#readRetries(pop, taken, queue, retries))) return
      await this.#read(pop, taken, queue)
    })
  }

  /** Reads a retry queue in place of its ordered queue. Resolves to whether it found messages. */
  async #readRetries(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    retries: readonly PopQueueRef[]
  ): Promise<boolean> {
    const { store } = this.#broker
    // The pop repeats one whose response was lost.
    if (orderFreeMs(store.tables.popOrder(queue)) > store.raft.timeMs()) return false
    const retry = retries.find(each => nextOffsetOf(store, each) !== null)
    const { count } = taken
    if (retry !== undefined)
      await this.#positions.exclusively(retry, () => this.#read(pop, taken, retry))
    return taken.count > count
  }

  /**
   * Returns whether an ordered batch of the group, neither acknowledged nor expired, blocks the
   * queue.
   */
  #isBlocked(pop: PopRequest, taken: PopResult, queue: PopQueueRef): boolean {
    if (!taken.isOrdered) return false
    if (this.#positions.isPending(queue)) return true
    const order = this.#broker.store.tables.popOrder(queue)
    if (order === undefined) return false
    if (order.attemptId !== null && order.attemptId === pop.attemptId) return false
    const freeMs = orderFreeMs(order)
    if (freeMs <= this.#broker.store.raft.timeMs()) return false
    taken.freeMs = Math.min(taken.freeMs, freeMs)
    return true
  }

  #isLimited(queue: PopQueueRef): boolean {
    const { config, store } = this.#broker
    const { enablePopMessageThreshold, popInflightMessageThreshold } = config.values
    return (
      !this.#inFlight.admits(queue.group) ||
      (enablePopMessageThreshold && store.tables.pops.inFlight(queue) > popInflightMessageThreshold)
    )
  }

  async #read(pop: PopRequest, taken: PopResult, queue: PopQueueRef): Promise<void> {
    const known = this.#positions.next(queue)
    const { resets } = this.#broker
    // The group's offset was reset already.
    if (resets.find(queue.group, queue.topic, queue.queueId) !== null)
      resets.complete(queue.group, queue.topic, queue.queueId)
    const read = await this.#tryRead(pop, taken, queue, known)
    if (read === null) return
    const { offset, result } = read
    const next = passing.includes(result.status) ? Math.max(offset, result.nextBeginOffset) : offset
    if (result.messageCount > 0) this.#found(pop, taken, queue, { known, offset, result })
    else if (next !== known) {
      taken.moved ||= next > offset
      this.#propose(taken, queue, next, this.#moveCommand(pop, taken, queue, known, next))?.catch(
        () => {}
      )
    }
    const seen = result.messageCount > 0 ? result.nextBeginOffset : next
    const { queues } = this.#broker.store
    taken.restNum += Math.max(0, queues.count(queue.topic, queue.queueId, seen, result.maxOffset))
  }

  /**
   * Resolves to null if the queue cannot be read. Messages from other queues are already invisible
   * and must be delivered: pops that fail each time would use up their retries.
   */
  async #tryRead(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    known: number
  ): Promise<{ offset: number; result: PullResult } | null> {
    try {
      const offset = known >= 0 ? known : await firstOffset(this.#broker, queue, pop.fromMax)
      const result = await this.#pull(pop, taken, queue, offset)
      if (!wrongOffset.includes(result.status)) return { offset, result }
      const next = result.nextBeginOffset
      const again = await this.#pull(pop, taken, queue, next)
      return { offset: next, result: again }
    } catch (error) {
      if (error instanceof NotLeaderError) throw error
      taken.unreadable ??= error
      this.#skip(taken, queue)
      return null
    }
  }

  async #pull(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    offset: number
  ): Promise<PullResult> {
    const { topic, queueId } = queue
    const { tagHashes, filter } = pop
    const isSingle =
      pop.retriesSeparately && this.#broker.store.tables.popOrder(queue) !== undefined
    // Wait for a repair once per pop, and only while it hides no messages from others.
    const repairWaitMs = taken.count === 0 && taken.unreadable === null ? REPAIR_TIMEOUT_MS : 0
    taken.bucketWait ??= this.#broker.store.lookups.bucketWait(BUCKET_WAIT_MS)
    // Followers' queues may be read at any time; a pop reads only the leader's.
    return await this.#broker.store.reader.pull({
      topic,
      queueId,
      offset,
      maxMessages: isSingle ? 1 : pop.maxMessages - taken.count,
      maxSpan: SPAN_MAX,
      tagHashes,
      filter,
      repairTimeoutMs: repairWaitMs,
      bucketWait: taken.bucketWait
    })
  }

  #found(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    read: { known: number; offset: number; result: PullResult }
  ): void {
    const { known, offset, result } = read
    const all = messagesIn(result)
    const stored = isLightQueue(queue.topic) ? leadingOwn(all, pop) : all
    if (stored.length === 0) {
      const next = offset + 1
      const command = this.#moveCommand(pop, taken, queue, known, next)
      this.#propose(taken, queue, next, command)?.catch(() => {})
      taken.moved = true
      return
    }
    // A message in a light queue has the offset of its other queue.
    const offsets = isLightQueue(queue.topic)
      ? stored.map((_, i) => offset + i)
      : stored.map(message => getQueueOffset(message, 0))
    const command = this.#takeCommand(pop, taken, queue, {
      known,
      offset,
      next: result.nextBeginOffset,
      offsets,
      position: Math.min(...stored.map(message => getPhysicalOffset(message, 0)))
    })
    const next = taken.isOrdered ? offset : result.nextBeginOffset
    const done = this.#propose(taken, queue, next, command)
    if (done === null) return
    // It is awaited after all queues were read.
    done.catch(() => {})
    const mark = retryMarkOf(queue.topic)
    const messages = asDelivered(
      this.#broker,
      pop,
      taken,
      { ...queue, startOffset: offset },
      stored
    )
    taken.count += messages.length
    taken.bytes += result.bytes
    taken.queues.push({
      ...queue,
      mark,
      startOffset: offset,
      offsets,
      messages,
      bytes: result.bytes,
      behindBytes: result.behindBytes,
      lastStoreMs: result.lastStoreTimestamp,
      done
    })
  }

  #moveCommand(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    known: number,
    next: number
  ): Command {
    const read = { known, offset: next, next, offsets: [], position: 0 }
    return this.#takeCommand(pop, taken, queue, read)
  }

  #takeCommand(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    read: {
      known: number
      offset: number
      next: number
      offsets: readonly number[]
      position: number
    }
  ): Command {
    const common = {
      ...queue,
      startOffset: read.offset,
      popTime: taken.popTime,
      invisibleMs: this.#broker.store.raft.timeMs() + pop.invisibleMs - taken.popTime,
      expectedOffset: read.known,
      offsets: read.offsets
    }
    if (taken.isOrdered)
      return { type: 'popOrderTake', take: { ...common, attemptId: pop.attemptId } }
    const { attempt, gateway } = pop
    const { next: nextOffset, position } = read
    return { type: 'popTake', take: { ...common, nextOffset, position, attempt, gateway } }
  }

  /** Returns null if the log is applying backpressure; nothing is popped then. */
  #propose(
    taken: PopResult,
    queue: PopQueueRef,
    next: number,
    command: Command
  ): Promise<boolean> | null {
    const { store } = this.#broker
    if (this.#positions.ended || !store.ready) throw this.#broker.term.notLeader()
    if (store.isFullOfCommands) {
      taken.busy = true
      return null
    }
    return this.#positions.move(queue, next, command)
  }
}

/** Returns whether the log was too busy, so that the client may retry the request. */
export function isBusy(error: unknown): boolean {
  return error instanceof StoreError && (error.reason === 'busy' || error.reason === 'timeout')
}
