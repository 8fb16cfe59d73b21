import { BoundedMap } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import {
  type ConsumerOffset,
  offsetOfQueue,
  type Payer,
  type QueueRef,
  SPARK_QUERIES,
  sparkQueriesAt
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { consumerGroupsOf } from '../clients/clientInfo.ts'
import { queueCount } from '../topics/index.ts'
import { isRecentFork } from './forks.ts'
import { type PassedForks, SPARK_READER } from './passedForks.ts'

/** Prefix of all groups of Spark's connector, those of batch queries included. */
export const SPARK_PREFIX = 'spark-rocketmq-'
/**
 * The groups of a streaming query (`RocketMQSourceProvider`). The UUID changes at every start. The
 * hash of the checkpoint's path follows it, and identifies the query.
 */
const QUERY_GROUP = /^spark-rocketmq-source-[\da-f-]{36}-([\da-f]{1,8})-(?:executor|driver-\d+)$/
/** Maximum number of recorded queries. The one that has not read for longest is replaced. */
const QUERIES_MAX = 1_000
const REFRESH_MS = 86_400_000
const REPORTED_MAX = 100_000

type Needs = Pick<CoreContext, 'store' | 'term' | 'config'>

/** `lost`: the pull's batch reaches into the lost tail. `ahead`: the query has skipped messages. */
export type SparkVerdict =
  | { readonly kind: 'lost' | 'ahead'; readonly backTo: number }
  | Promise<void>
  | null

/**
 * Keeps the queries of Spark's connector from skipping messages (R-F11). A query accepts only the
 * offset that it asks for, so its topics stay dense, and no pull can move it back. But it returns
 * to the end that its driver is told, if that is before its checkpoint.
 */
export class SparkQueries {
  readonly #broker: Needs
  readonly #passed: PassedForks
  /** The offsets that drivers have been told to return to, by queue and query. */
  readonly #reported = new BoundedMap<string, number>(REPORTED_MAX)
  /** Records that are being written, by key. */
  readonly #writing = new Map<string, Promise<unknown>>()
  /** Connections that were given a queue's end before their heartbeat named a query. */
  readonly #anonymous = new WeakSet<Connection>()

  constructor(broker: Needs, passed: PassedForks) {
    this.#broker = broker
    this.#passed = passed
  }

  /**
   * Checks a pull; returns null if it is fine. After a promise, check it again: the log must know
   * first that the query has passed a fork, or the next leader would stop it.
   */
  check(pull: ConsumerOffset): SparkVerdict {
    const id = pull.group.startsWith(SPARK_PREFIX) ? QUERY_GROUP.exec(pull.group)?.[1] : undefined
    if (id === undefined) return null
    const { store, term } = this.#broker
    const { topic, queueId, offset } = pull
    void this.#record(topic, id, false, { group: pull.group })
    const last = store.tables.denseForks.of(topic, queueId).at(-1)
    if (last === undefined) return null
    const reader = `${SPARK_READER}${id}`
    const backTo = this.#returnOffset(pull, id)
    const end = this.#endOf(pull)
    if (offset >= end && term.isActive) {
      // This log has never reported an end beyond its own.
      const to = Math.min(backTo ?? end, offset > end ? last.end : end)
      if (backTo === null || to < this.#rawReturnOffset(pull, id)!)
        return this.#passed.put(pull, reader, to)
      this.#reported.delete(keyOf(pull, id))
      return { kind: 'lost', backTo }
    }
    if (backTo === null) return null
    if (offset <= backTo) return this.#passed.put(pull, reader)
    this.#reported.delete(keyOf(pull, id))
    return { kind: 'ahead', backTo }
  }

  /** Returns whether a driver's request for the queue's end may get another response. */
  mayMoveBack(queue: QueueRef): boolean {
    const { tables, storeClock } = this.#broker.store
    if (tables.denseForks.isEmpty) return false
    if (tables.denseForks.of(queue.topic, queue.queueId).length === 0) return false
    return (
      this.#isAfterFork(queue) ||
      sparkQueriesAt(tables, storeClock.wallMs()).some(
        ({ topic, id }) => topic === queue.topic && this.#returnOffset(queue, id) !== null
      )
    )
  }

  /**
   * Resolves to the offset that a driver gets as the queue's end, once, so that its query returns
   * there; null for all others. A query that is not beyond that offset is unaffected.
   */
  async endFor(connection: Connection, queue: QueueRef): Promise<number | null> {
    const deletedEnd = this.#deletedEnd(queue)
    if (deletedEnd !== null) return deletedEnd
    const id = queryOf(connection)
    if (id === null) {
      this.#anonymous.add(connection)
      return null
    }
    // A query that has got the true end may be new, and would take a lower one for data loss.
    const mayBeOlder = this.#isAfterFork(queue) && !this.#anonymous.has(connection)
    const recording = this.#record(queue.topic, id, mayBeOlder, {
      account: connection.account ?? ''
    })
    if (mayBeOlder) await recording
    const backTo = this.#returnOffset(queue, id)
    if (backTo === null || this.#reported.get(keyOf(queue, id)) === backTo) return null
    this.#reported.set(keyOf(queue, id), backTo)
    return backTo
  }

  /** Returns the end that a queue of a deleted topic had. At 0, its queries would report a loss. */
  #deletedEnd({ topic, queueId }: QueueRef): number | null {
    const { tables, storeClock } = this.#broker.store
    if (tables.topics.has(topic) || tables.topicEpochs.startOf(topic) === 0) return null
    if (!sparkQueriesAt(tables, storeClock.wallMs()).some(each => each.topic === topic)) return null
    const end = offsetOfQueue(tables.topicEpochs.firstOffsets(topic), queueId)
    return Math.max(end, tables.epochs.epochBaseOffset(topic, queueId))
  }

  #isAfterFork({ topic, queueId }: QueueRef): boolean {
    const last = this.#broker.store.tables.denseForks.of(topic, queueId).at(-1)
    return last !== undefined && isRecentFork(this.#broker, last)
  }

  #endOf({ topic, queueId }: QueueRef): number {
    const { queues, tables } = this.#broker.store
    return Math.max(queues.maxOffset(topic, queueId), tables.epochs.epochBaseOffset(topic, queueId))
  }

  /** Returns the offset that the query must pull, or an earlier one; null if it has done that. */
  #returnOffset(queue: QueueRef, id: string): number | null {
    const offset = this.#rawReturnOffset(queue, id)
    const first = this.#broker.store.queues.minOffset(queue.topic, queue.queueId)
    return offset === null ? null : Math.max(offset, first)
  }

  /** Like `#returnOffset`, but the message may have been deleted. */
  #rawReturnOffset(queue: QueueRef, id: string): number | null {
    const { tables } = this.#broker.store
    const mark = this.#passed.find(queue, `${SPARK_READER}${id}`)
    const began = SPARK_QUERIES.get(tables, `${queue.topic}@${id}`)?.epoch ?? Infinity
    const forks = tables.denseForks.of(queue.topic, queue.queueId)
    const end = forks.find(({ epoch }) => epoch > Math.max(began, mark.epoch))?.end ?? null
    return mark.backTo === null ? end : Math.min(mark.backTo, end ?? Infinity)
  }

  /** Records the query in the log, if this member leads. The next request repeats a failure. */
  #record(
    topic: string,
    id: string,
    mayBeOlder: boolean,
    payer: Payer
  ): Promise<unknown> | undefined {
    const { store, term } = this.#broker
    const { tables } = store
    const key = `${topic}@${id}`
    const known = SPARK_QUERIES.get(tables, key)
    const seenMs = Math.floor(store.storeClock.wallMs())
    const settings = tables.topics.get(topic)
    if (known !== undefined && seenMs - known.seenMs < REFRESH_MS) return
    if (!term.isActive || settings === undefined || this.#writing.has(key))
      return this.#writing.get(key)
    const { lastEpoch } = tables.denseForks
    const epoch = known?.epoch ?? (mayBeOlder ? lastEpoch - 1 : lastEpoch)
    const commands = [SPARK_QUERIES.put(key, { seenMs, epoch })]
    // The connector takes a new queue that does not begin at 0 for data loss.
    const { current } = tables.epochs
    const queues = Math.max(queueCount(settings), ...store.queues.queueIds(topic).map(at => at + 1))
    const newQueues = current && tables.denseForks.commandForNewQueues(current, topic, queues)
    if (newQueues !== null) commands.push(newQueues)
    if (known === undefined && SPARK_QUERIES.size(tables) >= QUERIES_MAX) {
      const all = [...SPARK_QUERIES.entries(tables)].sort((a, b) => b[1].seenMs - a[1].seenMs)
      commands.push(...all.slice(QUERIES_MAX - 1).map(([old]) => SPARK_QUERIES.put(old, null)))
    }
    const writing = Promise.allSettled(commands.map(command => term.execute(command, payer)))
    this.#writing.set(key, writing)
    return writing.finally(() => this.#writing.delete(key))
  }
}

/** Returns the id of the one query whose groups the connection's heartbeats name; else null. */
function queryOf(connection: Connection): string | null {
  const ids = new Set([...consumerGroupsOf(connection)].map(group => QUERY_GROUP.exec(group)?.[1]))
  return (ids.size === 1 ? [...ids][0] : null) ?? null
}

function keyOf({ topic, queueId }: QueueRef, id: string): string {
  return `${topic}@${queueId}@${id}`
}
