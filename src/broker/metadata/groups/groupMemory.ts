import { Mutex } from '../../../platform/index.ts'
import {
  bytesOfLock,
  bytesOfOffsets,
  type PopQueueRef,
  type QueueRef,
  type QuotaUsageView
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import { hasUnrecordedSubscriptions, preSubscribeToAll } from './awaitedTopics.ts'
import { hadExpiredOffsets, markExpiredOffsets } from './expiredOffsets.ts'

type Needs = Pick<CoreContext, 'store' | 'term' | 'limits'>

/** Maximum number of rejections that wait to be recorded. */
const MARKING_MAX = 1_000

/** Admits a group's first offset, lock or ordered batch in a queue. Later ones replace that. */
export class GroupMemory {
  readonly #broker: Needs
  readonly #offsets: FairLimit
  readonly #locks: FairLimit
  readonly #orders: FairLimit
  /** Pairs `topic@group` whose rejection is being recorded. */
  readonly #marking = new Set<string>()
  readonly #filterMutex = new Mutex()

  constructor(broker: Needs) {
    const { store, limits } = broker
    const limitOf = (name: string, usage: () => QuotaUsageView, otherBytes = () => 0): FairLimit =>
      limits.add({
        name: `memory of ${name}`,
        ownedBy: 'group',
        usage,
        memory: { unitBytes: 1, bytes: () => usage().total + otherBytes(), isForConsumers: true }
      })
    this.#broker = broker
    this.#offsets = limitOf(
      'offsets',
      () => store.tables.offsetBytes,
      () => store.tables.light.offsetBytes
    )
    this.#locks = limitOf('queue locks', () => store.tables.lockBytes)
    this.#orders = limitOf('ordered batches', () => store.tables.orderBytes)
  }

  /** Returns whether the group has offsets in the topic, or may get them in so many queues. */
  admitsTopic(group: string, topic: string, queues: number): boolean {
    if (this.#offsets.isAmple) return true
    const pair = `${topic}@${group}`
    return (
      this.#broker.store.tables.offsets.has(pair) ||
      this.#admitsOffsets(group, bytesOfOffsets(pair, queues))
    )
  }

  /**
   * Returns whether the group has an offset in the queue, or may get one. Clients ignore a rejected
   * commit, so the group then starts at the oldest message wherever it has no offset.
   */
  admitsOffset({ group, topic, queueId }: PopQueueRef): boolean {
    const { store, term } = this.#broker
    if (this.#offsets.isAmple || !term.isActive) return true
    if (store.tables.consumerOffset(group, topic, queueId) >= 0) return true
    const pair = `${topic}@${group}`
    if (this.#admitsOffsets(group, bytesOfOffsets(pair, 1))) return true
    if (this.#marking.has(pair) || this.#marking.size >= MARKING_MAX) return false
    this.#marking.add(pair)
    // After a failure, the next commit tries again.
    const done = () => this.#marking.delete(pair)
    this.#recordRejection(term, group, pair).then(done, done)
    return false
  }

  async #recordRejection(term: LeaderTerm, group: string, pair: string): Promise<void> {
    const { store } = this.#broker
    // 0.4.0 reads only this mark, which exists no longer than the group's settings.
    if (store.tables.groups.has(group) && !hasUnrecordedSubscriptions(store, group))
      await preSubscribeToAll(term, group)
    if (!hadExpiredOffsets(store.tables, pair)) await this.markMissingOffsets(term, pair)
  }

  /** Makes `topic@group` without an offset start at the oldest message. Rejects like `execute`. */
  async markMissingOffsets(term: LeaderTerm, pair: string): Promise<void> {
    const { tables } = this.#broker.store
    await this.#filterMutex.run(async () => {
      // A mark that timed out must not be overwritten.
      await term.barrier()
      await term.execute(markExpiredOffsets(tables, pair))
    })
  }

  #admitsOffsets(group: string, bytes: number): boolean {
    const limit = this.#offsets
    // Unknown groups are unlimited in number, so they get nothing of the consumers' reserve.
    const isKnown = this.#broker.store.tables.groups.has(group)
    return (isKnown || limit.usage.total + bytes <= limit.max) && limit.admits(group, bytes)
  }

  /** Returns whether the group has an ordered batch in the queue, or may get one. */
  admitsOrder(queue: PopQueueRef): boolean {
    const limit = this.#orders
    return (
      limit.isAmple ||
      this.#broker.store.tables.popOrder(queue) !== undefined ||
      limit.admits(queue.group)
    )
  }

  /** Runs `lock` for the queues that are locked already, and for as many others as fit. */
  withLocks<T>(
    group: string,
    clientId: string,
    queues: readonly QueueRef[],
    lock: (admitted: QueueRef[]) => Promise<T>
  ): Promise<T> {
    const { tables } = this.#broker.store
    let bytes = 0
    let isFull = false
    const admitted = queues.filter(queue => {
      // An expired lock counts too: the new one replaces it.
      if (tables.lockOwner(group, queue, Number.NEGATIVE_INFINITY) !== null) return true
      const more = bytesOfLock(queue.topic, clientId)
      isFull ||= !this.#locks.admitsAll(group, bytes + more)
      if (!isFull) bytes += more
      return !isFull
    })
    return this.#locks.reserving(bytes, () => lock(admitted))
  }
}
