import { BoundedMap } from '../../../platform/index.ts'
import { COPYING_GROUP, GATEWAY_GROUP, TOOLS_GROUP } from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { type ConsumerOffset, type QueueRef, sparkQueriesAt } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { ConsumerTable } from '../clients/consumers.ts'
import { isRecentFork } from './forks.ts'
import { SPARK_PREFIX } from './sparkQueries.ts'

/** Maximum number of tracked queues of groups. An evicted one is read again from the fork. */
const READS_MAX = 100_000
/** The same limit for one connection. */
const READS_PER_CONNECTION_MAX = 10_000
/** The group under which a connection's queries for offsets are tracked, since they name none. */
const ANY_GROUP = ''

type Needs = Pick<CoreContext, 'store' | 'config'> & { readonly consumers: ConsumerTable }
type GroupQueue = Omit<ConsumerOffset, 'offset'>

/** A commit, or a pull with its connection. */
export interface Reader extends ConsumerOffset {
  readonly connection?: Connection
  readonly isLite?: boolean
}

/** The position of one connection in one queue. */
interface Read {
  /** The offset that it was given last; -1 after a seek. */
  next: number
  /** The last epoch whose fork it has passed; 0 if none. */
  passed: number
  /** The fork that it has marked as passed before its first seek; else null. */
  marked: number | null
  /** That fork after the seek, which may have gone to a checkpoint in the lost tail; else null. */
  doubted: number | null
}

/**
 * Protects the readers of queues that stayed dense at a fork (R-F10). An offset beyond the fork may
 * be from the lost tail. It counts only if this member has given it to the reader, or if the reader
 * has passed the fork: by its group's offset, or else on this connection. A client id or a host
 * proves nothing, because readers with different offsets may share it.
 */
export class DenseReaders {
  readonly #broker: Needs
  /** The highest offset that a group was given, whichever connection commits it. */
  readonly #served = new BoundedMap<string, number>(READS_MAX)
  readonly #reads = new WeakMap<Connection, BoundedMap<string, Read>>()

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Returns the offset to which a reader must go back; null if its offset is of this log. */
  fallback(reader: Reader): number | null {
    const { queues, tables } = this.#broker.store
    const { topic, queueId, offset } = reader
    if (isExempt(reader.group)) return null
    // The first leader accepts commits before it has applied its record of the ends.
    if (tables.epochs.due !== null && this.#willStayDense(topic)) {
      const end = Math.max(
        queues.maxOffset(topic, queueId),
        tables.epochs.epochBaseOffset(topic, queueId)
      )
      if (offset > end) return end
    }
    if (!this.#isDense(reader)) return null
    const fork = this.#readOf(reader)?.doubted ?? this.#forkAhead(reader)
    if (fork === null) return null
    // Retention, or the deletion of the topic, may have removed the messages after the fork.
    const first = Math.max(fork, queues.minOffset(topic, queueId))
    return offset > first && !this.#wasServed(reader) ? first : null
  }

  /** Records the response to a pull that `fallback` has accepted. */
  served(reader: Reader & { readonly connection: Connection }, next: number): void {
    if (!this.#isDense(reader) || isExempt(reader.group)) return
    const read = this.#obtainRead(reader.connection, reader)
    const first = this.#broker.store.queues.minOffset(reader.topic, reader.queueId)
    if (read.doubted !== null && reader.offset <= Math.max(read.doubted, first)) read.doubted = null
    read.next = reader.isLite === true ? next : Math.max(read.next, next)
    const fork = this.#forkAhead(reader)
    if (fork !== null || read.passed > 0) this.accept(reader, next)
    if (fork === null) return
    if (reader.offset <= fork || this.#storedOffset(reader) >= 0) return
    read.marked ??= fork
    read.passed = this.#broker.store.tables.denseForks.lastEpoch
  }

  /** Lets the group commit up to the offset, which it has from a pull or a reset. */
  accept(queue: GroupQueue, offset: number): void {
    if (!this.#isDense(queue)) return
    const key = keyOf(queue)
    this.#served.set(key, Math.max(offset, this.#served.get(key) ?? 0))
  }

  /** Records the response to a query for an offset, at which a new reader may begin. */
  reported(connection: Connection, { topic, queueId }: QueueRef, offset: number): void {
    const queue = { topic, queueId, group: ANY_GROUP }
    if (offset > 0 && this.#isDense(queue)) this.#obtainRead(connection, queue).next = offset
  }

  /** Returns whether the offset is the response to the connection's last such query. */
  wasReported(connection: Connection, { topic, queueId, offset }: ConsumerOffset): boolean {
    const key = keyOf({ topic, queueId, group: ANY_GROUP })
    return this.#reads.get(connection)?.get(key)?.next === offset
  }

  /** Records a seek. The client discards what it had pulled before it. */
  sought(connection: Connection, queue: GroupQueue): void {
    if (!this.#isDense(queue)) return
    const read = this.#obtainRead(connection, queue)
    Object.assign(read, { next: -1, marked: null, doubted: read.marked ?? read.doubted })
    this.#reads.get(connection)!.delete(keyOf({ ...queue, group: ANY_GROUP }))
    this.#served.delete(keyOf(queue))
  }

  #isDense({ topic, queueId }: QueueRef): boolean {
    const { denseForks } = this.#broker.store.tables
    return !denseForks.isEmpty && denseForks.of(topic, queueId).length > 0
  }

  #willStayDense(topic: string): boolean {
    const { tables } = this.#broker.store
    if (tables.epochs.due?.offsets === 'dense') return true
    return sparkQueriesAt(tables, tables.stored.storeMs).some(query => query.topic === topic)
  }

  /** Returns the queue's end at the first fork that the reader has not passed; else null. */
  #forkAhead(reader: Reader): number | null {
    const broker = this.#broker
    const forks = broker.store.tables.denseForks.of(reader.topic, reader.queueId)
    const stored = this.#storedOffset(reader)
    // An end of 0 also stands for all topics that are ever created.
    if (stored >= 0)
      return (
        forks.find(fork => fork.end >= stored && (fork.end > 0 || isRecentFork(broker, fork)))
          ?.end ?? null
      )
    if (!isRecentFork(broker, forks.at(-1)!)) return null
    const passed = this.#readOf(reader)?.passed ?? 0
    return forks.find(fork => fork.epoch > passed && isRecentFork(broker, fork))?.end ?? null
  }

  #wasServed(reader: Reader): boolean {
    const { connection, offset } = reader
    const isServed = offset <= (this.#served.get(keyOf(reader)) ?? 0)
    if (connection === undefined) return isServed
    if (this.wasReported(connection, reader)) return true
    const next = this.#readOf(reader)?.next ?? -1
    // A lite pull consumer pulls before it seeks, and may get as far as its checkpoint.
    if (reader.isLite === true) return offset === next
    return offset <= next || (isServed && this.#storedOffset(reader) >= 0)
  }

  /** Returns -1 if the group has no offset, or if its clients do not share one. */
  #storedOffset({ group, topic, queueId }: GroupQueue): number {
    const { store, consumers } = this.#broker
    if (consumers.find(group)?.messageModel === 'BROADCASTING') return -1
    return store.tables.consumerOffset(group, topic, queueId)
  }

  #readOf(reader: Reader): Read | undefined {
    return reader.connection && this.#reads.get(reader.connection)?.get(keyOf(reader))
  }

  #obtainRead(connection: Connection, queue: GroupQueue): Read {
    const reads = this.#reads.get(connection) ?? new BoundedMap(READS_PER_CONNECTION_MAX)
    this.#reads.set(connection, reads)
    const read = reads.get(keyOf(queue)) ?? { next: -1, passed: 0, marked: null, doubted: null }
    reads.set(keyOf(queue), read)
    return read
  }
}

/** Tools keep no position. Gateways (R-F12) and Spark (R-F11) are protected in other ways. */
export function isExempt(group: string): boolean {
  return (
    group === TOOLS_GROUP ||
    group === COPYING_GROUP ||
    group === GATEWAY_GROUP ||
    group.startsWith(SPARK_PREFIX)
  )
}

function keyOf({ group, topic, queueId }: GroupQueue): string {
  return `${topic}@${group}@${queueId}`
}
