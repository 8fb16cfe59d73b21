import { backoffMs, forEachConcurrently, type Platform, pause } from '../../platform/index.ts'
import { isSystemTopic, RETRY_PREFIX, ResponseCode } from '../../protocol/index.ts'
import {
  REPAIR_TIMEOUT_MS,
  REQUEST_MODES,
  type Store,
  type TopicSettings
} from '../../store/index.ts'
import { offsetsIn, type SharedSettings } from '../files/sourceSettings.ts'
import { hasLaggingQueues } from '../layouts.ts'
import {
  BrokerRejection,
  DISPATCH_POLL_MS,
  DISPATCH_STALL_MS,
  type LogState,
  type RemoteBroker
} from '../live/remoteBroker.ts'
import { queueIdsOf, type TopicRanges } from '../queueRanges.ts'

/** The settings of a broker and the ranges of its queues at one time. */
export interface Snapshot extends SharedSettings {
  /** By topic. */
  readonly ranges: ReadonlyMap<string, TopicRanges>
}

/**
 * Returns up to `count` consecutive stored messages from `offset` on, which the caller may modify.
 * The result is empty if there is none at that offset, and null if clients may not read the queue.
 */
export type ReadMessages = (
  topic: string,
  queueId: number,
  offset: number,
  count: number
) => Promise<Buffer | null>

export type ReadableStore = Pick<Store, 'tables' | 'reader'> & {
  readonly queues: Pick<Store['queues'], 'minOffset' | 'maxOffset' | 'queueIds'>
}

/** `levels`: the number of delay levels. */
export function storeSnapshot(store: ReadableStore, levels: number): Snapshot {
  const { tables, queues } = store
  const topics = new Map<string, TopicSettings>(tables.topics)
  const offsets = offsetsIn(tables.offsets)
  const ranges = new Map<string, TopicRanges>()
  for (const [topic, ids] of queueIdsOf({ topics, offsets }, name => queues.queueIds(name))) {
    const rangeOf = (id: number) => ({
      first: queues.minOffset(topic, id),
      end: queues.maxOffset(topic, id)
    })
    ranges.set(topic, new Map([...ids].map(id => [id, rangeOf(id)])))
  }
  return {
    topics,
    groups: [...tables.groups.values()],
    offsets,
    delays: new Map(Array.from({ length: levels }, (_, i) => [i + 1, tables.delayProgress(i + 1)])),
    modes: new Map(REQUEST_MODES.entries(tables)),
    ranges
  }
}

/** Reads with the code that serves pulls. */
export function storeReader({ reader }: ReadableStore): ReadMessages {
  return async (topic, queueId, offset, maxMessages) => {
    const result = reader.pull({
      topic,
      queueId,
      offset,
      maxMessages,
      isBulk: true,
      isPeek: true,
      tagHashes: null,
      repairTimeoutMs: REPAIR_TIMEOUT_MS,
      holdsChunks: true
    })
    const { chunks } = result instanceof Promise ? await result : result
    const bytes = Buffer.concat(chunks)
    reader.release(chunks)
    return bytes
  }
}

/**
 * The copy may know queues that the broker no longer lists. `known` is the state of its log, if
 * that was just read.
 */
export async function remoteSnapshot(
  broker: RemoteBroker,
  { queues }: Pick<ReadableStore, 'queues'>,
  known?: LogState
): Promise<Snapshot> {
  const [settings, log] = await Promise.all([broker.shared(), known ?? broker.log()])
  const ranges = new Map<string, TopicRanges>()
  const idsByTopic = queueIdsOf(settings, topic => queues.queueIds(topic))
  await forEachConcurrently(idsByTopic, async ([topic, ids]) => {
    const found = new Map(await broker.ranges(settings.topics.get(topic)!, ids))
    // RocketMQ 4 advances a queue's first offset only to a message that exists, so it still lists
    // the messages of a queue that once expired completely (`ConsumeQueue.correctMinOffset`).
    for (const [queueId, { first, end }] of log.start > 0 ? found : []) {
      const ownFirst = queues.minOffset(topic, queueId)
      const begin = ownFirst < queues.maxOffset(topic, queueId) ? Math.min(ownFirst, end) : end
      if (first >= begin) continue
      const before = await broker.positionAt(topic, queueId, begin - 1)
      if (before !== null && before < log.start) found.set(queueId, { first: begin, end })
    }
    ranges.set(topic, found)
  })
  return { ...settings, ranges }
}

/**
 * Takes a `remoteSnapshot` once a master with lagging queues shows all that the copy has. A queue
 * that stays shorter belongs to a recreated topic, or RocksDB has stalled. The next alignment
 * corrects a wrong guess, but none follows the `finalLog` of a cutover, which therefore rejects.
 */
export async function queuedSnapshot(
  master: RemoteBroker,
  { store, platform: { clock } }: { store: ReadableStore; platform: Platform },
  settings: ReadonlyMap<string, string>,
  finalLog?: LogState
): Promise<Snapshot> {
  if (!hasLaggingQueues(settings)) return remoteSnapshot(master, store, finalLog)
  const copied = [...storeSnapshot(store, 0).ranges]
  const log = finalLog ?? (await master.log())
  const deadlineMs = clock.monotonicMs() + DISPATCH_STALL_MS
  for (let polls = 0; ; polls++) {
    const snapshot = await remoteSnapshot(master, store, log)
    const shorter = copied.find(([topic, ranges]) =>
      [...ranges].some(([id, { end }]) => (snapshot.ranges.get(topic)?.get(id)?.end ?? end) < end)
    )
    const isLate = clock.monotonicMs() > deadlineMs
    if (shorter === undefined || (isLate && finalLog === undefined)) return snapshot
    if (isLate) throw new Error(`the queues of ${shorter[0]} lack messages of the log: try again`)
    await pause(clock, backoffMs(polls, DISPATCH_POLL_MS, DISPATCH_STALL_MS / 10))
  }
}

/** Reads by pulls. `topics` are the broker's own. */
export function remoteReader(broker: RemoteBroker, { topics }: SharedSettings): ReadMessages {
  return async (topic, queueId, offset, count) => {
    if (queueId >= (topics.get(topic)?.readQueueNums ?? 0)) return null
    try {
      const { bytes } = await broker.pull(topic, queueId, offset, count)
      if (bytes.length === 0) await assertExpired(broker, topic, queueId, offset)
      return bytes
    } catch (error) {
      const isForbidden =
        error instanceof BrokerRejection &&
        (error.code === ResponseCode.NO_PERMISSION || isSystemTopic(topic))
      if (!isForbidden) throw error
      // With authorization, RocketMQ 5.5.1 lets only its own group pull a retry topic.
      return topic.startsWith(RETRY_PREFIX) ? broker.messageAt(topic, queueId, offset) : null
    }
  }
}

/** A broker also returns nothing when it has become a slave, for example after an election. */
async function assertExpired(
  broker: RemoteBroker,
  topic: string,
  queueId: number,
  offset: number
): Promise<void> {
  const position = await broker.positionAt(topic, queueId, offset)
  if (position !== null && position >= (await broker.log()).start)
    throw new Error(
      `${broker.address} has offset ${offset} of ${topic}/${queueId}, but does not return it. If it is no longer the master, try again`
    )
}
