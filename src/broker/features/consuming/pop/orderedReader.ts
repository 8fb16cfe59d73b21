import { isLightQueue } from '../../../../protocol/index.ts'
import { orderUnblockAtMs, type PopQueueRef, type TopicSettings } from '../../../../store/index.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { nextOffsetOf, retryQueuesOf } from '../delivery/remainingRetries.ts'
import { expiredBatchEndMs } from '../formerLeases/formerLeases.ts'
import { PopReader, type ReaderParts, type TopicReader } from './popReader.ts'
import { PopResult } from './popResult.ts'
import { queueOrderOf } from './queueOrder.ts'

/** Base class of the readers for which a batch blocks its queue. */
export abstract class BlockingReader extends PopReader {
  readonly #orders: FairLimit

  constructor(parts: ReaderParts) {
    super(parts)
    this.#orders = parts.orders
  }

  protected mayRead(pop: PopRequest, taken: PopResult, queue: PopQueueRef): boolean {
    if (this.isBlocked(pop, taken, queue)) return false
    const { store, groups } = this.broker
    // A batch that replaces another one needs no further memory.
    if (this.#orders.isAmple || store.tables.popOrder(queue) !== undefined) return true
    if (this.#orders.admits(queue.group)) return true
    groups.memory.markUnlessBegun(queue)
    taken.limited = true
    return false
  }

  /**
   * Returns whether an ordered batch of the group, neither acknowledged nor expired, blocks the
   * queue.
   */
  protected isBlocked(pop: PopRequest, taken: PopResult, queue: PopQueueRef): boolean {
    if (this.positions.isPending(queue)) return true
    const order = this.broker.store.tables.popOrder(queue)
    if (order === undefined) return false
    if (order.attemptId !== null && order.attemptId === pop.attemptId) return false
    const nowMs = this.broker.store.raft.timeMs()
    let unblockAtMs = orderUnblockAtMs(order)
    if (unblockAtMs > 0 && unblockAtMs <= nowMs)
      unblockAtMs = expiredBatchEndMs(this.broker, queue, order)
    if (unblockAtMs <= nowMs) return false
    taken.unblockAtMs = Math.min(taken.unblockAtMs, unblockAtMs)
    return true
  }
}

/** Reads for pops in queue order. The retries of a queue come before its other messages. */
export class OrderedReader extends BlockingReader implements TopicReader {
  async take(pop: PopRequest, topic: TopicSettings, reviveQueueId: number): Promise<PopResult> {
    const taken = new PopResult(this.broker.store.storeClock.wallMs(), reviveQueueId)
    const { firstQueue } = queueOrderOf(this.broker, pop, topic)
    if (pop.queueId < 0) await this.takeTopic(pop, taken, topic, firstQueue)
    else await this.takeQueue(pop, taken, topic.topicName, pop.queueId)
    if (taken.count === 0 && taken.unreadable !== null) throw taken.unreadable
    return taken
  }

  protected override takeQueue(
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
    const hasRetries = !isLightQueue(topic)
    return positions.exclusively(queue, async () => {
      const retries = hasRetries ? retryQueuesOf(this.broker, queue) : []
      if (retries.some(each => this.isBlocked(pop, taken, each))) return
      if (!this.begin(pop, taken, queue)) return
      if (retries.length > 0 && (await this.#readRetries(pop, taken, queue, retries))) return
      await this.read(pop, taken, queue, positions.next(queue))
    })
  }

  /** Reads a retry queue in place of its ordered queue. Resolves to whether it found messages. */
  async #readRetries(
    pop: PopRequest,
    taken: PopResult,
    queue: PopQueueRef,
    retries: readonly PopQueueRef[]
  ): Promise<boolean> {
    const { store } = this.broker
    // This is the retry of a pop whose response was lost.
    if (orderUnblockAtMs(store.tables.popOrder(queue)) > store.raft.timeMs()) return false
    const retry = retries.find(each => nextOffsetOf(store, each) !== null)
    const { count, stops } = taken
    const deferred = taken.deferred.length
    if (retry !== undefined)
      await this.positions.exclusively(retry, () =>
        this.read(pop, taken, retry, this.positions.next(retry))
      )
    return taken.count > count || taken.deferred.length > deferred || taken.stops > stops
  }
}
