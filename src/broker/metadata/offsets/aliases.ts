/**
 * Aliases of queue offsets (R-F7). RocketMQ's clients and tools subtract the offsets that a broker
 * reports, so they get the messages before a gap under offsets that end where the gap ends.
 */
import {
  type ClientVersion,
  type Gap,
  getQueueOffset,
  getTotalSize,
  isCompacted,
  isLightQueue,
  isOwnClient,
  NO_GAPS,
  putQueueOffset,
  QueueGaps,
  type TopicOffset
} from '../../../protocol/index.ts'
import { type QueueRef, type Store, StoredMessageView } from '../../../store/index.ts'

/**
 * Returns the gaps in which a client's offset may be an alias, one for each epoch. They include the
 * one that the queue's next message will leave, so that a new reader never meets it.
 */
export function aliasGaps({ tables, queues }: Store, topic: string, queueId: number): QueueGaps {
  const { epochs } = tables
  if (epochs.current === null) return NO_GAPS
  // These kinds are not numbered by the consecutive offsets of their messages.
  const settings = tables.topics.get(topic)
  if (settings?.mapping !== undefined) return NO_GAPS
  if (isLightQueue(topic) || isCompacted(settings?.attributes)) return NO_GAPS
  const byEpoch = ([from, to]: Gap): Gap[] => {
    const start = epochs.startOf(to - 1)
    return start > from ? [...byEpoch([from, start]), [start, to]] : [[from, to]]
  }
  const next: Gap = [queues.maxOffset(topic, queueId), epochs.epochBaseOffset(topic, queueId)]
  const all = [
    ...tables.gaps.of(topic, queueId).list,
    ...(settings !== undefined && next[0] < next[1] ? [next] : [])
  ]
  return all.length === 0 ? NO_GAPS : new QueueGaps(all.flatMap(byEpoch))
}

/**
 * Returns the gaps that a response to this request hides, with `aliasOf`. Our own clients know
 * about gaps and get none.
 */
function hiddenGaps(
  request: ClientVersion,
  store: Store,
  topic: string,
  queueId: number
): QueueGaps {
  return isOwnClient(request) ? NO_GAPS : aliasGaps(store, topic, queueId)
}

/** Returns an offset of the store as the sender of a request numbers it. */
export function shownOffset(
  request: ClientVersion,
  store: Store,
  { topic, queueId }: QueueRef,
  offset: number
): number {
  return hiddenGaps(request, store, topic, queueId).aliasOf(offset)
}

/** Returns the store's offset for one that a client has sent. */
export function storedOffset(store: Store, { topic, queueId }: QueueRef, offset: number): number {
  const gaps = aliasGaps(store, topic, queueId)
  const end = store.queues.maxOffset(topic, queueId)
  return offset === gaps.aliasOf(end) ? end : gaps.unalias(offset)
}

/** Returns a queue's range as the sender of a request numbers it, with the gaps that it sees. */
export function shownRange(
  request: ClientVersion,
  store: Store,
  { topic, queueId }: QueueRef
): Pick<TopicOffset, 'minOffset' | 'maxOffset' | 'gaps'> {
  const hidden = hiddenGaps(request, store, topic, queueId)
  const first = store.queues.minOffset(topic, queueId)
  const maxOffset = hidden.aliasOf(store.queues.maxOffset(topic, queueId))
  const range = { minOffset: hidden.aliasOf(first), maxOffset }
  const gaps = store.tables.gaps.of(topic, queueId).list.filter(([, to]) => to >= first)
  const isShown = gaps.length > 0 && range.minOffset === first
  return isShown ? { ...range, gaps: gaps.map(gap => [...gap]) } : range
}

/** Returns a copy of a queue's stored messages, with other offsets. */
export function renumbered(chunks: readonly Buffer[], shown: (offset: number) => number): Buffer {
  const bytes = Buffer.concat(chunks)
  for (let at = 0; at < bytes.length; at += getTotalSize(bytes, at))
    putQueueOffset(bytes, at, shown(getQueueOffset(bytes, at)))
  return bytes
}

/** Returns a message that a tool has looked up. Tools compare its offset with consume stats. */
export function shownMessage(request: ClientVersion, store: Store, message: Buffer): Buffer {
  if (store.tables.epochs.current === null) return message
  const view = new StoredMessageView()
  view.read(message, 0, message.length)
  const topic = message.toString('utf8', view.topicStart, view.topicEnd)
  const gaps = hiddenGaps(request, store, topic, view.queueId)
  return renumbered([message], offset => gaps.aliasOf(offset))
}
