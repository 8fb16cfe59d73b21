import { groupOfLock } from '../../../protocol/index.ts'
import {
  bytesOfLock,
  bytesOfOffsets,
  type GroupQueue,
  offsetsKey,
  type QueueRef,
  type QuotaUsageView
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { type FairLimit, STATE_FULL } from '../../core/limits/index.ts'
import { OffsetMarks } from './expiredOffsets.ts'

type Needs = Pick<CoreContext, 'platform' | 'store' | 'term' | 'limits'>

/** Backoff before a failed write of marks is retried, ms. */
const RETRY_MS = 200

/**
 * Admits a group's first offset or lock in a queue. Later ones replace that. Clients
 * hide a rejection from their application, so a rejected group then starts at the oldest message
 * wherever it has no offset.
 */
export class GroupMemory {
  readonly marks: OffsetMarks
  /** Returns the memory of offsets in other tables, which counts against the same limit. */
  otherOffsetBytes = (): number => 0
  readonly #broker: Needs
  readonly #offsets: FairLimit
  readonly #locks: FairLimit
  /** The term that is writing marks, or waits to retry that. */
  #writer: LeaderTerm | null = null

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
    this.marks = new OffsetMarks(store)
    this.#offsets = limitOf(
      'offsets',
      () => store.tables.offsetBytes,
      () => this.otherOffsetBytes()
    )
    this.#locks = limitOf('queue locks', () => store.tables.lockBytes)
  }

  /** Returns whether the group has offsets in the topic, or may get them in so many queues. */
  admitsTopic(group: string, topic: string, queues: number): boolean {
    if (this.#offsets.isAmple) return true
    const pair = offsetsKey(topic, group)
    if (this.#broker.store.tables.offsets.has(pair)) return true
    if (this.#admitsOffsets(group, bytesOfOffsets(pair, queues))) return true
    this.#mark(group, topic)
    return false
  }

  /** Returns whether the group has an offset in the queue, or may commit one. */
  admitsOffset(queue: GroupQueue): boolean {
    if (this.#fitsOffset(queue)) return true
    this.#mark(queue.group, queue.topic)
    return false
  }

  /** Returns whether the log may lack the mark of a rejected commit. Writes nothing. */
  mayLackMark(queue: GroupQueue): boolean {
    return this.marks.isPending(offsetsKey(queue.topic, queue.group)) || !this.#fitsOffset(queue)
  }

  /** Marks the topics in which a group has not begun, if `error` rejects it for lack of memory. */
  recordRejection(error: unknown, group: string, reads: readonly { topic: string }[]): void {
    if (!(error instanceof Error && error.message.endsWith(STATE_FULL))) return
    const { topics, offsets } = this.#broker.store.tables
    for (const { topic } of reads)
      if (topics.has(topic) && !offsets.has(offsetsKey(topic, group))) this.#mark(group, topic)
  }

  /** Marks a queue's topic after a rejection, unless the group has an offset in the queue. */
  markUnlessBegun({ group, topic, queueId }: GroupQueue): void {
    if (this.#broker.store.tables.consumerOffset(group, topic, queueId) < 0)
      this.#mark(group, topic)
  }

  #mark(group: string, topic: string): void {
    const { term } = this.#broker
    if (!term.isActive) return
    this.marks.add(offsetsKey(topic, group))
    if (this.#writer !== term) void this.writeMarks(term)
  }

  /** Writes the pending marks, and retries that until the term ends. */
  async writeMarks(term: LeaderTerm): Promise<void> {
    this.#writer = term
    try {
      while (this.marks.hasPending) await this.marks.flush(term)
      if (this.#writer === term) this.#writer = null
    } catch {
      term.after(RETRY_MS, () => void this.writeMarks(term))
    }
  }

  #fitsOffset({ group, topic, queueId }: GroupQueue): boolean {
    const { store, term } = this.#broker
    return (
      store.tables.consumerOffset(group, topic, queueId) >= 0 ||
      this.#offsets.isAmple ||
      !term.isActive ||
      this.#admitsOffsets(group, bytesOfOffsets(offsetsKey(topic, group), 1))
    )
  }

  #admitsOffsets(group: string, bytes: number): boolean {
    const { store, platform } = this.#broker
    const limit = this.#offsets
    const total = limit.usage.total + bytes
    // Unknown groups are unlimited in number, so they get nothing of the consumers' reserve. So are
    // known ones over time, because the offsets of evicted groups remain.
    const hasReserve =
      store.tables.groups.has(group) && total <= platform.memory.shares.state.limitBytes
    return (hasReserve || total <= limit.max) && limit.admits(group, bytes)
  }

  /** Runs `lock` for the queues that are locked already, and for as many others as fit. */
  withLocks<T>(
    group: string,
    clientId: string,
    queues: readonly QueueRef[],
    lock: (admitted: QueueRef[]) => Promise<T>
  ): Promise<T> {
    const { tables } = this.#broker.store
    // An expired lock counts too: the new one replaces it.
    const sizes = queues.map(queue =>
      tables.lockOwner(group, queue, Number.NEGATIVE_INFINITY) === null
        ? bytesOfLock(queue.topic, clientId)
        : 0
    )
    const allBytes = sizes.reduce((sum, size) => sum + size, 0)
    // Each check measures all tables, so most requests get only one.
    const fitsAll = allBytes === 0 || this.#locks.admitsAll(group, allBytes)
    let bytes = 0
    let isFull = false
    const admitted = queues.filter((queue, at) => {
      const more = sizes[at]!
      if (more === 0) return true
      isFull ||= !fitsAll && !this.#locks.admitsAll(group, bytes + more)
      if (isFull) this.markUnlessBegun({ ...queue, group: groupOfLock(group).group })
      else bytes += more
      return !isFull
    })
    return this.#locks.reserving(bytes, () => lock(admitted))
  }
}
